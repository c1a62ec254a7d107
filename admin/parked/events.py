"""Writes the events of the messages that an operator takes out of the parking queue.

No router sees a drop, and a replay only when it takes the message. Without these events, a trace
would go on saying "parked" (docs/reference/logs.md#events).
"""

import secrets
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

import msgspec
from pamqp.commands import Basic

from admin.parked.message import Parked
from clientlib.connect import RPC_TIMEOUT_SECONDS, ClientError, connected, refusals, router_login
from router import names
from router.core.protocol.error_codes import cut
from router.core.protocol.message_ids import redact
from router.observe.events import MessageEvent, constants, message_event
from router.observe.sink import STDOUT_TARGET, Sink
from router.observe.stream import ENDED
from router.settings.config import Config
from router.tls.contexts import Tell

BATCH_EVENTS: Final = 100
_PERSISTENT: Final = 2


def event_of(action: str, parked: Parked) -> MessageEvent:
    """Return the event of an action that is done now to a parked message."""
    # This machine's clock may be behind the router's, and the event must follow the parking.
    parked_at = datetime.fromtimestamp((parked.parked_at_ms + 1) / 1000, UTC)
    has_id = parked.reference != names.NO_REFERENCE
    return message_event(
        action,
        at=max(datetime.now(UTC), parked_at),
        vhost=parked.vhost,
        distribution_id=redact(parked.reference) if has_id else "",
        client=cut(parked.client),
        body_sha256=parked.body_sha256,
        body_bytes=parked.body_bytes,
    )


async def record(config: Config, events: Sequence[MessageEvent], tell: Tell) -> None:
    """Write events to this machine's log file and to the watches' stream.

    The actions are done already, so a failure is only told.
    """
    if not events:
        return
    ending = constants(None)
    lines = [msgspec.json.encode(event)[:-1] + ending for event in events]
    target = config.log.target
    # A file that a command created might not be writable for the router.
    if target != STDOUT_TARGET and Path(target).is_file():  # noqa: ASYNC240
        sink = Sink(target)
        _, failure = sink.write(b"".join(lines))
        sink.close()
        if failure is not None:
            tell(f"the log {target} does not say what was done ({failure.strerror})")
    try:
        await _publish(config, lines)
    except ClientError as error:
        tell(f"`hubex watch` was not told, so a trace may still say parked: {error}")


async def _publish(config: Config, lines: Sequence[bytes]) -> None:
    """Publish lines as a worker that has stopped would, so that no watch waits for more."""
    login = router_login(config, config.hub.vhost, "hubex parked")
    stream = f"parked.{secrets.token_hex(8)}"
    properties = Basic.Properties(content_type="application/x-ndjson", delivery_mode=_PERSISTENT)
    async with connected(login) as connection, refusals(login):
        channel = await connection.channel(timeout=RPC_TIMEOUT_SECONDS, on_return_raises=True)
        for number, start in enumerate(range(0, len(lines), BATCH_EVENTS), 1):
            await channel.basic_publish(
                b"".join(lines[start : start + BATCH_EVENTS]),
                exchange=names.EVENTS,
                routing_key=f"{stream}:{number}:{int(ENDED * 1000)}:0",
                properties=properties,
                mandatory=True,
                timeout=RPC_TIMEOUT_SECONDS,
            )
