"""Implements `hubex recv`: shows and acknowledges a client's messages, and reconnects as needed.

On request, each message is also answered with a functional acknowledgement (RC-REF).
Acknowledgements and error reports are never answered.

Invariant: a message is acknowledged to the broker only after it was shown and its answer was
confirmed.
"""

import asyncio
from collections.abc import Callable
from contextlib import nullcontext
from datetime import datetime
from typing import Final

from aiormq.abc import AbstractChannel

from clientlib.acknowledge import answer_to
from clientlib.connect import (
    RPC_TIMEOUT_SECONDS,
    Login,
    as_in_force,
    client_in,
    client_login,
    connected,
    refusals,
)
from clientlib.display import printable, printable_body
from clientlib.inboxes import Inboxes, Received
from clientlib.reconnect import Retries
from clientlib.send import publish
from router import names
from router.core.directory.clients import Client
from router.settings.config import Config
from router.settings.pack_cache import pack_of
from validators import Pack

GHOST_HEARTBEATS: Final = 4.0
"""How many heartbeats a reader waits for the broker to drop the consumers of its dead connection.

The broker needs between two and three (docs/protocol.md#when-a-machine-dies).
"""


async def receive(
    config: Config,
    client_id: str,
    show: Callable[[str], None],
    *,
    ack: bool = False,
    body: bool = False,
    count: int = 0,
    timeout_seconds: float | None = None,
    vhost: str = "",
    say: Callable[[str], None] = lambda _: None,
) -> int:
    """Read a client's inboxes until `count` messages (0: no limit) have come, or until the timeout.

    Returns the number of messages read. `show` is called with the text of each message, and `say`
    with a line for each lost connection. After a cancel, messages that were not acknowledged are
    back in their queues. With `ack`, each message of the `message` inbox is answered with a
    functional acknowledgement. With `body`, the text for `show` includes the payload.

    Raises SettingsError, and ClientError if the broker refuses or no connection was ever made.
    """
    retries = Retries(say, for_ever=True)
    deadline = (
        None if timeout_seconds is None else asyncio.get_running_loop().time() + timeout_seconds
    )
    client, directory = await retries.run(lambda: client_in(config, client_id, vhost), deadline)
    login = client_login(config, client, directory.vhost)
    pack = pack_of(config, directory) if ack else None
    retries.ghost_seconds = GHOST_HEARTBEATS * login.heartbeat_seconds
    settled = 0

    async def read() -> None:
        nonlocal settled
        async with (
            connected(login) as connection,
            # Publish on a separate connection: during a resource alarm, the broker stops reading
            # from a connection that publishes.
            connected(login, say) if ack else nullcontext(connection) as answering,
            Inboxes(connection, login, await as_in_force(config, client)) as inboxes,
        ):
            async with refusals(login):
                channel = await answering.channel(timeout=RPC_TIMEOUT_SECONDS)
            retries.connected()
            while not count or settled < count:
                async with asyncio.timeout_at(deadline):
                    received = await inboxes.next()
                show(format_received(received, datetime.now().astimezone(), body))
                if pack is not None and received.kind == names.MESSAGE:
                    async with asyncio.timeout_at(deadline):
                        show(await _answer(channel, login, client, received, pack))
                await inboxes.done(received)
                settled += 1

    try:
        await retries.run(read, deadline)
    except TimeoutError:
        return settled
    return settled


async def _answer(
    channel: AbstractChannel, login: Login, client: Client, received: Received, pack: Pack
) -> str:
    try:
        body = answer_to(received.read, client.id, pack)
    except ValueError as error:
        return f"  not acknowledged: {error}"
    sent = await publish(channel, login, client, names.ACK, body)
    return (
        f"  acknowledged to {printable(sent.recipient)}: "
        f"RC-REF {sent.distribution_id} ({sent.latency_ms:.1f} ms)"
    )


def format_received(received: Received, now: datetime, body: bool) -> str:
    """Format a message as one line of its type, ids and flags; add the payload if `body` is set."""
    read = received.read
    facts = (
        now.timetz().isoformat("seconds"),
        received.queue,
        read.use_case or "?",
        read.distribution_kind or "?",
        read.distribution_id or names.NO_REFERENCE,
        f"from {read.sender}" if read.sender else "",
        f"({read.about})" if read.about else "",
        "OVERDUE: telephone, it may still arrive" if received.is_notice else "",
        "POSSIBLE DUPLICATE" if received.marked else "",
        "redelivered" if received.redelivered else "",
    )
    line = "  ".join(printable(fact) for fact in facts if fact)
    return f"{line}\n{printable_body(received.body)}" if body else line
