"""The messages of the event stream `hub.events`: one JSON object a line, in batches of one stage.

They have no payload value beyond the ids. Listeners (live map, test interface, `hubex watch`) depend on this form:
fields may be added, never renamed.
"""

import socket
from collections.abc import Iterable
from datetime import datetime
from typing import Final

import msgspec

from router.observe.events import Discarded, Expired, Forwarded, MessageEvent, Parked, Received, Refused, Retried

CONTENT_TYPE: Final = "application/x-ndjson"
_HOST: Final = socket.gethostname()


class StageEvent(msgspec.Struct, omit_defaults=True, gc=False):
    """One step of one message; the fields are those of its log line (`router.observe.events`). `stage` is also the
    routing key. `code` is the status code. `client` is set only for a partner hub that publishes for another `sender`.
    A field at its default is left out.
    """

    stage: str
    at: datetime
    worker: int = 0
    host: str = ""
    vhost: str = ""
    distribution_id: str = ""
    message_id: str = ""
    case_id: str = ""
    references: str = ""
    sender: str = ""
    recipient: str = ""
    kind: str = ""
    use_case: str = ""
    queue: str = ""
    attempt: int = 0
    possible_duplicate: bool = False
    code: int = 0
    reason: str = ""
    duration_ms: float = 0.0
    ack_refused: bool = False
    ack_step: str = ""
    client: str = ""
    redelivered: bool = False
    replayed: bool = False
    converted: str = ""
    dead_in: str = ""
    lost: str = ""
    inbox_vhost: str = ""
    filled: str = ""


STAGES: Final[dict[type[MessageEvent], str]] = {
    Received: "received",
    Forwarded: "forwarded",
    Refused: "refused",
    Retried: "retried",
    Parked: "parked",
    Discarded: "discarded",
    Expired: "expired",
}

_encode_lines: Final = msgspec.json.Encoder().encode_lines
_decode_lines: Final = msgspec.json.Decoder(StageEvent).decode_lines


def encoded(stage: str, events: Iterable[MessageEvent]) -> bytes:
    """A message body from log events of one stage. Raises ValueError when an id has a lone surrogate."""
    with_duration = stage not in ("received", "discarded", "expired")
    with_code = stage in ("refused", "parked")
    received, forwarded, refused = stage == "received", stage == "forwarded", stage == "refused"
    with_reason = stage not in ("received", "forwarded")
    return _encode_lines(
        [
            StageEvent(
                stage,
                event.at,
                event.worker or 0,
                _HOST,
                event.vhost,
                event.distribution_id,
                event.message_id,
                event.case_id,
                event.references,
                event.sender,
                event.recipient,
                event.kind,
                event.use_case,
                event.queue,
                event.attempt,
                event.possible_duplicate,
                event.status_code if with_code else 0,  # type: ignore[attr-defined]
                event.reason if with_reason else "",  # type: ignore[attr-defined]
                event.duration_ns / 1e6 if with_duration else 0.0,  # type: ignore[attr-defined]
                event.ack_refused if forwarded else False,  # type: ignore[attr-defined]
                event.ack_step if forwarded else "",  # type: ignore[attr-defined]
                event.client if event.client != event.sender else "",
                event.redelivered if received else False,  # type: ignore[attr-defined]
                event.replayed if received else False,  # type: ignore[attr-defined]
                event.converted if forwarded else "",  # type: ignore[attr-defined]
                event.dead_in if refused else "",  # type: ignore[attr-defined]
                event.lost if forwarded else "",  # type: ignore[attr-defined]
                event.inbox_vhost if forwarded else "",  # type: ignore[attr-defined]
                event.filled if forwarded else "",  # type: ignore[attr-defined]
            )
            for event in events
        ]
    )


def decoded(body: bytes) -> list[StageEvent]:
    """The events of a message body; an empty one, with which the hub asks for listeners, has none. Raises
    msgspec.DecodeError."""
    return _decode_lines(body)
