"""The events of the hub: `MessageEvent` for a step of a message, `Notice` for an operational fact.

Each is one line of JSON in the log, and `hubex watch` gets the same line. Keys are flat
("event.action") and follow the Elastic Common Schema, or begin with `hubex.` where it has no name.
Readers depend on them: add fields, never rename.

No event has a body or a value of the payload, except the ids, the parties and the use case.
"""

import os
import socket
from collections.abc import Mapping, Sequence
from datetime import datetime
from importlib.metadata import version
from typing import Any, Final, Literal

import msgspec

from router.core.protocol.reference import Reference
from router.names import dispatch_queue

ECS_VERSION: Final = "8.11.0"
SERVICE: Final = "hubex"
MESSAGES: Final = "hubex.message"
"""`event.dataset` of a line about a message."""
NOTICES: Final = "hubex.notice"
"""`event.dataset` of an operational fact."""
AUDIT: Final = "hubex.audit"
"""`event.dataset` of the copy of a line of the audit log."""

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
    "host": "host.name",
    "user": "user.name",
}


def field_name(attribute: str) -> str:
    """Return the key of an event's attribute in a log line."""
    return _ECS.get(attribute) or _OWN + attribute


def always(value: str) -> Any:
    """Return a default that is always written: `omit_defaults` leaves out plain defaults, not those
    of a factory."""
    return msgspec.field(default_factory=lambda: value)


def constants(worker: int | None) -> bytes:
    """Return the end of every line of a process: `,"ecs.version":…}` and the newline."""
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
    """The fields of every line. `at` is UTC, `text` is for people and `action` for programs. Lines
    of the supervisor have no `worker`.
    """

    at: datetime
    level: Level = always("info")
    text: str = always("")
    action: str = always("")
    dataset: str = always(MESSAGES)
    worker: int | None = None
    vhost: str = ""


class Action:
    """The values of `action` in a `MessageEvent`. Each delivery is `RECEIVED`, then has one of the
    other outcomes.

    A message that is forwarded at its first attempt has only `FORWARDED` (`MessageEvent.steps`).
    """

    RECEIVED: Final = "received"
    FORWARDED: Final = "forwarded"
    REFUSED: Final = "refused"
    RETRIED: Final = "retried"
    PARKED: Final = "parked"
    DISCARDED: Final = "discarded"
    EXPIRED: Final = "expired"
    UNREPORTED: Final = "unreported"
    """No outcome of a delivery: an overdue notice was recorded instead of sent. Its message keeps
    its state."""
    NOTICED: Final = "noticed"
    """The same for a notice that was sent. `reason` is the verdict on the recipient."""
    LOST: Final = "lost"
    """The broker has lost its data, and the sender was told to send the message again (or that was
    recorded)."""


ACTIONS: Final[dict[str, tuple[Level, str, str]]] = {
    Action.RECEIVED: ("info", "message received and checked", ""),
    Action.FORWARDED: ("info", "message confirmed in its inbox", SUCCESS),
    Action.REFUSED: ("warning", "message refused, its sender told", "failure"),
    Action.RETRIED: ("warning", "message put into a retry queue", "unknown"),
    Action.PARKED: ("error", "message parked", "failure"),
    Action.DISCARDED: ("info", "input settled without an output", ""),
    Action.EXPIRED: ("warning", "parked message expired", "failure"),
    Action.UNREPORTED: ("warning", "message overdue, its sender not told", "failure"),
    Action.NOTICED: ("info", "message overdue, its sender told", ""),
    Action.LOST: (
        "error",
        "message unacknowledged when the broker lost its data, its sender told",
        "failure",
    ),
}
"""The level, text and ECS outcome of each action."""
LEFT_OUT_TEXT: Final = (
    "message confirmed in its inbox, without the parts that JSON has no place for"
)
"""The text for a message whose EDXL-DE envelope has elements that the models do not know."""
UNTOLD_TEXTS: Final = {
    Action.FORWARDED: (
        "message confirmed in its inbox without a vehicle or a status, its sender not told"
    ),
    Action.REFUSED: "message refused, its sender not told",
    Action.PARKED: "message parked, its sender not told",
    Action.DISCARDED: "error report recorded, its recipient not told",
    Action.EXPIRED: "parked message expired, its sender not told",
    Action.LOST: "message unacknowledged when the broker lost its data, its sender not told",
}
"""The texts of the actions whose error report was recorded instead of sent."""


_FIELDS_OF_RECEIVED: Final = (
    *("at", "worker", "host", "vhost", "distribution_id", "message_id", "case_id", "references"),
    *("sender", "recipient", "kind", "use_case", "client", "body_sha256", "body_bytes"),
)
"""The fields that are equal in the `received` and the `forwarded` event of a first attempt."""


class MessageEvent(Event):
    """One step of one message. A field at its default is left out of the line.

    An outcome has the time of its `received` event, and `duration_ns` runs from the delivery to the
    last confirm. So an event always has a later time than the event that caused it.

    The recorder passes the fields up to `life_ms` by position, for speed: keep their order.
    """

    distribution_id: str = ""
    message_id: str = ""
    """Empty if it equals the distributionID."""
    case_id: str = ""
    references: str = ""
    """The distributionID that an acknowledgement or an error report is about."""
    sender: str = ""
    recipient: str = ""
    kind: str = ""
    use_case: str = ""
    client: str = ""
    """The publisher: the sender, or the partner hub that speaks for it."""
    queue: str = ""
    """Where a received message came from; for an outcome, where the message or its error report
    went."""
    body_sha256: str = ""
    """Of the body as it came. `forwarded` has it only if no `received` event was written."""
    body_bytes: int = 0
    attempt: int = 0
    """The number of retries so far."""
    redelivered: bool = False
    replayed: bool = False
    """`hubex parked replay` published it."""
    possible_duplicate: bool = False
    outcome: str = ""
    duration_ns: int = 0
    not_persistent: bool = False
    """A partner hub published it as transient, and the hub made it persistent."""
    converted: str = ""
    """The format that it was converted to ("json", "xml"), or the models of both vhosts."""
    lost: str = ""
    """The fields that the recipient's models cannot carry exactly."""
    filled: str = ""
    """The fields whose values the hub made up, because the recipient's models require them."""
    warnings: int = 0
    """The number of codes outside their nomenclature."""
    ack_refused: bool = False
    ack_step: str = ""
    """What an acknowledgement says of the message that it references: RECU, ERREUR, INTEGRE,
    CONSULTE or SUPPRIME."""
    inbox_vhost: str = ""
    """The recipient's vhost, if it is another one. The answer and a dead letter are logged
    there."""
    traceparent: str = ""
    """The sender's W3C trace context, if it is well-formed."""
    life_ms: int = 0
    """For how long after `at` its inbox keeps it; 0: for as long as it keeps any message."""
    status_code: int = 0
    """The code of the error report to its sender."""
    reason: str = ""
    """The name of that code, the broker's reason for a dead letter, why it was retried, parked or
    discarded, or the verdict in a notice.
    """
    cause: str = ""
    """The report's `errorCause`, shortened, and without anything that the sender wrote
    (`router.cause`)."""
    rule: str = ""
    """The rule of the sharing policy that refused it."""
    dead_in: str = ""
    """The inbox in which it expired or was rejected."""
    over_quota: bool = False
    """It was refused because its client has too much unread in the recipient's inbox."""
    unreported: str = ""
    """Why the error report about it, or the one that it is, was recorded instead of sent: a value
    of `UndeliverableReason`."""
    unreported_to: str = ""
    """The client that did not get this report."""
    more_references: tuple[Reference, ...] = ()
    """In the outcome of an envelope with several answers, those after the first: [id, refused,
    step, code]."""
    host: str = ""
    """Set only in events that were read back: the log appends it to each line."""

    @property
    def ids(self) -> set[str]:
        """The ids by which a search finds this event."""
        answered = (each.about for each in self.more_references)
        return {self.distribution_id, self.message_id, self.case_id, self.references, *answered} - {
            ""
        }

    def steps(self) -> list["MessageEvent"]:
        """Return the event, preceded by the `received` event that it stands for, if any."""
        if self.action != Action.FORWARDED or not self.body_sha256:
            return [self]
        shared = {name: getattr(self, name) for name in _FIELDS_OF_RECEIVED}
        return [message_event(Action.RECEIVED, queue=dispatch_queue(self.client), **shared), self]

    def per_reference(self) -> list["MessageEvent"]:
        """Return the event once for each message that it answers, as if its envelope had that
        answer alone."""
        if not self.more_references:
            return [self]
        first = msgspec.structs.replace(self, more_references=())
        others = (
            msgspec.structs.replace(
                first, references=each.about, ack_refused=each.refused, ack_step=each.step
            )
            for each in self.more_references
        )
        return [first, *others]


def message_event(action: str, **fields: Any) -> MessageEvent:
    """Return an event with the level, text and outcome of its action."""
    level, text, outcome = ACTIONS[action]
    return MessageEvent(
        **{"level": level, "text": text, "action": action, "outcome": outcome, **fields}
    )


_DECODER: Final = msgspec.json.Decoder(MessageEvent)
decode_event: Final = _DECODER.decode
decode_events: Final = _DECODER.decode_lines


def read_line(text: bytes) -> MessageEvent | None:
    """Decode a line of a log file. Return None if another program wrote it."""
    try:
        return decode_event(text)
    except msgspec.MsgspecError:
        return None


class Notice(Event):
    """An operational fact. `action` never changes, `text` may. Neither `text` nor `facts` has a
    value of a payload."""

    dataset: str = always(NOTICES)
    facts: dict[str, Fact] = {}


class AuditEvent(Event):
    """What a person did (`router.observe.audit`). `facts` also say how their name is known."""

    dataset: str = always(AUDIT)
    user: str = ""
    facts: Mapping[str, str | bool | Sequence[str]] = {}
