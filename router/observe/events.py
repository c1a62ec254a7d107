"""The log lines: one Struct for each kind of line, written as one JSON object.

Fields have the names of the Elastic Common Schema, as ecs-logging writes them, and `hubex.…` where it has none. Keys
are flat ("event.action"). What is the same in every line of a process (`constants`) stands at its end.

No line has a body or any value of the payload beyond the ids, the parties and the use case. Text that a sender chose is
shortened first (`router.core.error_codes.cut`). `at` is read once for each batch of input and shared by its events.
"""

import os
import socket
from datetime import datetime
from importlib.metadata import version
from typing import Any, Final, Literal

import msgspec

ECS_VERSION: Final = "8.11.0"
SERVICE: Final = "hubex"
MESSAGES: Final = "hubex.message"
"""`event.dataset` of a line about a message."""
NOTICES: Final = "hubex.notice"
"""`event.dataset` of an operational fact."""

_OWN: Final = "hubex."
_ECS: Final = {
    "at": "@timestamp",
    "level": "log.level",
    "text": "message",
    "action": "event.action",
    "dataset": "event.dataset",
    "outcome": "event.outcome",
    "reason": "event.reason",
    "duration_ns": "event.duration",
    "facts": "labels",
}


def field_name(attribute: str) -> str:
    """The name that an event's attribute has in a log line."""
    return _ECS.get(attribute) or _OWN + attribute


def always(value: str) -> Any:
    """A default that is written too: with `omit_defaults` msgspec leaves out default values, not those of a factory."""
    return msgspec.field(default_factory=lambda: value)


def constants(worker: int | None) -> bytes:
    """The end of every line of a process: `,"ecs.version":…}` and the newline. `service.node.name` is host/worker-N, or
    host/pid for a process that is no worker."""
    host = socket.gethostname()
    node = f"{host}/{os.getpid()}" if worker is None else f"{host}/worker-{worker}"
    fields = {
        "ecs.version": ECS_VERSION,
        "service.name": SERVICE,
        "service.version": version(SERVICE),
        "service.node.name": node,
        "host.name": host,
    }
    return b"," + msgspec.json.encode(fields)[1:] + b"\n"


SUCCESS: Final = "success"
Level = Literal["info", "warning", "error"]
Fact = str | int | float | bool


class Event(msgspec.Struct, rename=field_name, omit_defaults=True, gc=False):
    """What every line has: the time (UTC), the level, a text for people, `action` for machines, and the worker's index,
    which is absent in lines of the supervisor."""

    at: datetime
    level: Level = always("info")
    text: str = always("")
    action: str = always("")
    dataset: str = always(MESSAGES)
    worker: int | None = None
    vhost: str = ""


class MessageEvent(Event):
    """One step of one message on its way. `client` published it; `queue` is where it came from or went; `references` is
    the distributionID that an acknowledgement or an error report is about; `attempt` counts its retries.

    A field at its default is left out of the line, and so is a message id that equals the distributionID."""

    distribution_id: str = ""
    message_id: str = ""
    case_id: str = ""
    references: str = ""
    sender: str = ""
    recipient: str = ""
    kind: str = ""
    use_case: str = ""
    client: str = ""
    queue: str = ""
    body_sha256: str = ""
    body_bytes: int = 0
    attempt: int = 0
    possible_duplicate: bool = False


def _constants(kind: type[Event]) -> tuple[Level, str, str, str]:
    """The fields between `at` and `worker` of a class of events. The recorder passes them by position, because keywords
    and default factories are the largest cost of an event, and each message has two."""
    sample = kind(at=datetime.min)
    return sample.level, sample.text, sample.action, sample.dataset


class Received(MessageEvent):
    """A delivery from `queue` was decided. `replayed`: `hubex parked replay` published it."""

    text: str = always("message received and checked")
    action: str = always("received")
    redelivered: bool = False
    replayed: bool = False


class Forwarded(MessageEvent):
    """Every output is confirmed. `queue` is the inbox; `duration_ns` runs from the delivery to the last confirm.

    - `not_persistent`: the sender, a partner hub, published it transient; the hub made it persistent.
    - `converted`: the format ("json", "xml") that it was converted to; or, when its recipient is on another vhost, the
      models of both; absent when it was not.
    - `inbox_vhost`: that other vhost. The answer and a dead letter are logged there.
    - `lost`: the fields that the recipient's models do not have, or not so exactly.
    - `filled`: the fields whose values the hub made up, because the recipient's models require them.
    - `warnings`: the number of codes outside their nomenclature.
    - `ack_refused`, `ack_step`: what an acknowledgement says of the message that it `references`: the recipient refused
      it, and its state there (RECU, ERREUR, INTEGRE, CONSULTE, SUPPRIME).
    """

    text: str = always("message confirmed in its inbox")
    action: str = always("forwarded")
    outcome: str = always(SUCCESS)
    duration_ns: int = 0
    not_persistent: bool = False
    converted: str = ""
    lost: str = ""
    filled: str = ""
    warnings: int = 0
    ack_refused: bool = False
    ack_step: str = ""
    inbox_vhost: str = ""


RECEIVED: Final = _constants(Received)
FORWARDED: Final = _constants(Forwarded)
LEFT_OUT_TEXT: Final = "message confirmed in its inbox, without the parts that JSON has no place for"
"""The text for a message whose EDXL-DE envelope has elements that the models do not know."""


class Refused(MessageEvent):
    """The sender got an error report with `status_code` in its inbox `queue`. `rule`: the rule of the sharing policy
    that refused the message. `reason` is the code's name; for a dead letter it is the broker's reason, and `dead_in`
    the inbox where the message died."""

    level: Level = always("warning")
    text: str = always("message refused, its sender told")
    action: str = always("refused")
    outcome: str = always("failure")
    duration_ns: int = 0
    status_code: int = 0
    reason: str = ""
    rule: str = ""
    dead_in: str = ""


class Retried(MessageEvent):
    """The input is in a retry queue, `queue`, because of the publish outcome `reason`."""

    level: Level = always("warning")
    text: str = always("message put into a retry queue")
    action: str = always("retried")
    outcome: str = always("unknown")
    duration_ns: int = 0
    reason: str = ""


class Parked(MessageEvent):
    """The input is parked. `status_code` is that of the report to its sender, if there is one."""

    level: Level = always("error")
    text: str = always("message parked")
    action: str = always("parked")
    outcome: str = always("failure")
    duration_ns: int = 0
    status_code: int = 0
    reason: str = ""


class Discarded(MessageEvent):
    """The input was acknowledged without an output, for instance a dead error report."""

    text: str = always("input settled without an output")
    action: str = always("discarded")
    reason: str = ""


class Expired(MessageEvent):
    """A parked message has expired."""

    level: Level = always("warning")
    text: str = always("parked message expired")
    action: str = always("expired")
    outcome: str = always("failure")
    reason: str = ""


class Notice(Event):
    """An operational fact. `action` never changes, `text` may. Neither `text` nor `facts` has a value of a payload."""

    dataset: str = always(NOTICES)
    facts: dict[str, Fact] = {}
