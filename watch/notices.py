"""Asks the workers to tell senders what the verdict calls for (docs/delivery.md#overdue)."""

import asyncio
import time
from collections import Counter, defaultdict
from collections.abc import Awaitable, Iterable
from typing import Final

import msgspec
from aiormq.abc import AbstractChannel
from msgspec.structs import replace
from pamqp.commands import Basic

from clientlib.connect import RPC_TIMEOUT_SECONDS, Login, connected, refusals
from router import names
from router.core.protocol.overdue import Overdue, Reason
from watch.waiting import WaitingMessage, WaitingTable

TURN_MAX_REQUESTS: Final = 100
PUBLISH_SECONDS: Final = 1.0
"""Clients take turns of so many requests, and no turn begins after this time. The rest are due in
the next round: a watch that stores a flood publishes slowly, and another client's notice must not
wait for all of the flooder's.
"""

Request = tuple[WaitingMessage, Overdue]


async def publish_requests(
    login: Login, requests: list[Request], table: WaitingTable, sent: Counter[Reason]
) -> None:
    """Publish each request in the vhost of its message, and count it in `sent`. Raises
    BrokerRefusal, sqlite3.Error.

    A watch that ends before the confirm leaves the request to the next one. The notice then has the
    same id.
    """

    async def ask(channel: AbstractChannel, message: WaitingMessage, overdue: Overdue) -> None:
        properties = Basic.Properties(
            "application/json", headers={names.HEADER_CLIENT: message.client}, delivery_mode=2
        )
        await channel.basic_publish(
            msgspec.json.encode(overdue),
            exchange=names.OVERDUE,
            mandatory=True,
            properties=properties,
            timeout=RPC_TIMEOUT_SECONDS,
        )
        table.set_told(message)
        sent[overdue.reason] += 1

    async def publish_in(there: Login) -> None:
        async with connected(there) as connection, refusals(there):
            channel = await connection.channel(timeout=RPC_TIMEOUT_SECONDS, on_return_raises=True)
            ends_at = time.monotonic() + PUBLISH_SECONDS
            for turn in in_turns(each for each in requests if each[0].vhost == there.vhost):
                await _finish_all(ask(channel, *each) for each in turn)
                if time.monotonic() > ends_at:
                    break

    vhosts = {message.vhost for message, _ in requests}
    await _finish_all(publish_in(replace(login, vhost=vhost)) for vhost in vhosts)


def in_turns(requests: Iterable[Request]) -> Iterable[list[Request]]:
    """Group requests so that each group has the next `TURN_MAX_REQUESTS` of each client."""
    turns = defaultdict[int, list[Request]](list)
    counts = Counter[str]()
    for message, overdue in requests:
        turns[counts[message.client] // TURN_MAX_REQUESTS].append((message, overdue))
        counts[message.client] += 1
    return turns.values()


async def _finish_all(work: Iterable[Awaitable[None]]) -> None:
    """Run all at once and to their end, so that one that fails holds up no other. Then raise the
    first error."""
    for result in await asyncio.gather(*work, return_exceptions=True):
        if result is not None:
            raise result
