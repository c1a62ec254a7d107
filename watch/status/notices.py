"""Asks the workers to notify the senders of late or lost messages
(docs/delivery/watch.md#overdue)."""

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
from watch.status.waiting import WaitingMessage, WaitingTable

TURN_MAX_REQUESTS: Final = 100
"""The most requests for one sender in a turn. Senders take turns so that none waits for a flood."""
PUBLISH_SECONDS: Final = 1.0
"""No new turn begins after this time; the remaining requests wait for the next round.

A watch that is storing a flood publishes slowly, and another client's notice must not wait until
all notices for the flooding client are sent.
"""

Request = tuple[WaitingMessage, Overdue]


async def publish_requests(
    login: Login, requests: list[Request], table: WaitingTable, sent: Counter[Reason]
) -> None:
    """Publish requests for notices, each in the vhost of its message.

    A confirmed request is noted in `table` and counted in `sent`. The requests whose turn has not
    begun after `PUBLISH_SECONDS` are left for the next round.

    If the watch dies before the broker confirms, the next watch repeats the request, and the notice
    has the same id. Raises BrokerRefusal, sqlite3.Error.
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
        table.set_notified(message)
        sent[overdue.reason] += 1

    async def publish_in(vhost_login: Login) -> None:
        async with connected(vhost_login) as connection, refusals(vhost_login):
            channel = await connection.channel(timeout=RPC_TIMEOUT_SECONDS, on_return_raises=True)
            ends_at = time.monotonic() + PUBLISH_SECONDS
            for turn in in_turns(each for each in requests if each[0].vhost == vhost_login.vhost):
                await _finish_all(ask(channel, *each) for each in turn)
                if time.monotonic() > ends_at:
                    break

    vhosts = {message.vhost for message, _ in requests}
    await _finish_all(publish_in(replace(login, vhost=vhost)) for vhost in vhosts)


def in_turns(requests: Iterable[Request]) -> Iterable[list[Request]]:
    """Group requests so that each group has the next `TURN_MAX_REQUESTS` of each sender."""
    turns = defaultdict[int, list[Request]](list)
    counts = Counter[tuple[str, str]]()
    for message, overdue in requests:
        sender = message.client, message.sender
        turns[counts[sender] // TURN_MAX_REQUESTS].append((message, overdue))
        counts[sender] += 1
    return turns.values()


async def _finish_all(work: Iterable[Awaitable[None]]) -> None:
    """Run all awaitables concurrently, even if some fail. Then raise the first error."""
    for result in await asyncio.gather(*work, return_exceptions=True):
        if result is not None:
            raise result
