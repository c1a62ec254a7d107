"""The hub's events: `MessageEvent` for a step of a message, `Notice` for an operational fact.

Each event is one line of JSON in the log, and `hubex watch` gets the same line. Keys are flat
("event.action") and follow the Elastic Common Schema (ECS), or begin with `hubex.` where ECS has no
name. Other programs depend on the keys: add fields, never rename them.

No event holds a body or a payload value, except the ids, the parties and the use case.
"""

import os
import socket
from collections.abc import Mapping, Sequence
from datetime import datetime
from importlib.metadata import version
from operator import attrgetter
from typing import Any, Final, Literal

import msgspec

from router.cause import BrokenRule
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
    """Return a field default that is written to the log even though it is the default.

    msgspec's `omit_defaults` leaves out plain defaults, but not those made by a factory.
    """
    return msgspec.field(default_factory=lambda: value)


def constants(worker: int | None) -> bytes:
    """Return the constant fields that end each log line of this process: `,"ecs.version":…}`.

    The result includes the final newline.
    """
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
    """The fields that every log line has.

    `at` is UTC. `text` is meant for people, and `action` for programs. The supervisor's lines have
    no `worker`.
    """

    at: datetime
    level: Level = always("info")
    text: str = always("")
    action: str = always("")
    dataset: str = always(MESSAGES)
    worker: int | None = None
    vhost: str = ""


class Action:
    """The values of `MessageEvent.action`.

    Each delivery has a `RECEIVED` event and then one outcome. A message that is forwarded at its
    first attempt has only `FORWARDED`, which stands for both, unless its confirm is late (see
    `MessageEvent.steps`).
    """

    RECEIVED: Final = "received"
    FORWARDED: Final = "forwarded"
    REFUSED: Final = "refused"
    RETRIED: Final = "retried"
    PARKED: Final = "parked"
    DISCARDED: Final = "discarded"
    EXPIRED: Final = "expired"
    UNREPORTED: Final = "unreported"
    """An overdue notice was logged as undeliverable. The message keeps its state."""
    NOTICED: Final = "noticed"
    """An overdue notice was sent; `reason` is the recipient's status. The message keeps its state.
    """
    LOST: Final = "lost"
    """The broker has lost its data, and the sender was asked to send the message again.

    The action is the same if that report was logged as undeliverable.
    """
    DROPPED: Final = "dropped"
    """`hubex parked drop` has deleted the parked message."""
    REPLAYED: Final = "replayed"
    """`hubex parked replay` has handed the parked message back to the routers."""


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
    Action.DROPPED: ("warning", "parked message dropped by an operator", "failure"),
    Action.REPLAYED: ("info", "parked message replayed by an operator", "unknown"),
}
"""The level, text and ECS outcome of each action."""
LEFT_OUT_TEXT: Final = (
    "message confirmed in its inbox, without the parts that the models have no place for"
)
"""The text for a message whose EDXL-DE envelope has elements that the models do not know."""
UNDELIVERABLE_TEXTS: Final = {
    Action.FORWARDED: (
        "message confirmed in its inbox without a vehicle or a status, its sender not told"
    ),
    Action.REFUSED: "message refused, its sender not told",
    Action.PARKED: "message parked, its sender not told",
    Action.DISCARDED: "error report recorded, its recipient not told",
    Action.EXPIRED: "parked message expired, its sender not told",
    Action.LOST: "message unacknowledged when the broker lost its data, its sender not told",
}
"""The text of each action when its error report was logged as undeliverable."""


_FIELDS_OF_RECEIVED: Final = (
    *("at", "worker", "host", "vhost", "distribution_id", "message_id", "case_id", "references"),
    *("sender", "recipient", "kind", "use_case", "client", "body_sha256", "body_bytes"),
)
"""The fields that are equal in the `received` and the `forwarded` event of a first attempt."""


ID_FIELDS: Final = ("distribution_id", "message_id", "case_id", "references")
"""The fields of a `MessageEvent` that hold one id each. Any others are in `more_references`."""
main_ids: Final = attrgetter(*ID_FIELDS)


class MessageEvent(Event):
    """One step of one message. A field at its default is left out of the line.

    An outcome has the time of its `received` event, and `duration_ns` runs from the delivery to the
    last confirm. So an event always has a later time than the event that caused it.

    The watch's file knows the fields by their names here: give a new one a default, and rename
    none.
    """

    distribution_id: str = ""
    message_id: str = ""
    """The id inside the message, or "" if it equals the distributionID."""
    case_id: str = ""
    references: str = ""
    """The distributionID that an acknowledgement or an error report is about."""
    sender: str = ""
    recipient: str = ""
    kind: str = ""
    use_case: str = ""
    client: str = ""
    """The client that published the message: the sender, or the partner hub that speaks for it."""
    queue: str = ""
    """The queue that a received message came from; in an outcome, where it or its report went."""
    body_sha256: str = ""
    """The hash of the body as received. `forwarded` has it only if `received` was not logged."""
    body_bytes: int = 0
    attempt: int = 0
    """The number of retries so far."""
    redelivered: bool = False
    replayed: bool = False
    """Whether `hubex parked replay` published the message, even if it has been retried since."""
    possible_duplicate: bool = False
    outcome: str = ""
    duration_ns: int = 0
    not_persistent: bool = False
    """Whether a partner hub published the message as transient; the hub made it persistent."""
    converted: str = ""
    """The format that the message was converted to ("json", "xml"), or both vhosts' models."""
    lost: str = ""
    """The fields that the recipient's models cannot carry exactly."""
    filled: str = ""
    """The fields whose values the hub made up, because the recipient's models require them."""
    warnings: int = 0
    """The number of the message's codes that are not in their published code list."""
    ack_refused: bool = False
    ack_step: str = ""
    """The step of processing that an acknowledgement reports, as a French word.

    The values are RECU (received), ERREUR (error), INTEGRE (taken into the recipient's software),
    CONSULTE (viewed) and SUPPRIME (deleted).
    """
    inbox_vhost: str = ""
    """The recipient's vhost, if not the sender's. The answer and a dead letter are logged there."""
    traceparent: str = ""
    """The sender's W3C trace context, if it is well-formed."""
    life_ms: int = 0
    """The message's time to live in its inbox, from `at`; 0 if only the inbox's limit applies."""
    status_code: int = 0
    """The code of the error report to the message's sender."""
    reason: str = ""
    """Why the message had this outcome.

    This is the name of `status_code`, the broker's reason for a dead letter, the reason for a
    retry, parking or discard, or the recipient's status in an overdue notice.
    """
    cause: str = ""
    """The report's `errorCause`, shortened, without text from the sender (see `router.cause`)."""
    rule: str = ""
    """The rule of the sharing policy that refused the message."""
    dead_in: str = ""
    """The inbox in which the message expired or was rejected."""
    over_quota: bool = False
    """Whether the message was refused because its client has too much unread in the inbox."""
    unreported: str = ""
    """Why an error report could not be delivered: a value of `UndeliverableReason`.

    The report is either the one about this message, or this message if it is itself a report.
    """
    unreported_to: str = ""
    """The client that did not get the undeliverable report."""
    more_references: tuple[Reference, ...] = ()
    """The further answers of an envelope that has several, each as [id, refused, step, code].

    Only outcomes have this field. The first answer is in `references`.
    """
    host: str = ""
    """The machine's name. Set only in decoded events, because the log appends it to each line."""
    exercise: bool = False
    """Whether the distributionStatus is Exercise. Only outcomes have this field."""
    faults: tuple[BrokenRule, ...] = ()
    """Up to ten [field, rule] of a refusal, or of the warnings about a forwarded message.

    A parked message has them only if it is an error report that was refused by its sender's fault.
    A field is a dotted path in the model, without its root element and list indexes. It begins with
    `envelope.` or `header.` outside the model. It ends with "other" in place of the first name
    that the sender invented, and is "" if the fault is of no single field.
    """
    waited_ns: int = 0
    """In `forwarded`, the time from the broker's first acceptance until this delivery.

    It includes retries, and the time that a replayed message was parked. So the time to the inbox
    is `waited_ns + duration_ns` (docs/concepts/broker.md#waits).
    """
    delivered_as: tuple[str, ...] = ()
    """The models in which a converted message was delivered, unless that is just its `use_case`."""
    trial_pack: str = ""
    """The pack on trial in the vhost. Only the last outcome of a valid message has this field."""
    trial_outcome: str = ""
    """What that pack says of the message: "passed", "refused" or "unchecked"."""
    trial_faults: tuple[BrokenRule, ...] = ()
    """The `faults` for which that pack would refuse the message."""

    @property
    def ids(self) -> set[str]:
        """The ids by which a search finds this event."""
        answered = (each.about for each in self.more_references)
        return {*main_ids(self), *answered} - {""}

    def steps(self) -> list[MessageEvent]:
        """Return the event, preceded by its `received` event if that was left out of the log."""
        if self.action != Action.FORWARDED or not self.body_sha256:
            return [self]
        shared = {name: getattr(self, name) for name in _FIELDS_OF_RECEIVED}
        return [message_event(Action.RECEIVED, queue=dispatch_queue(self.client), **shared), self]

    def per_reference(self) -> list[MessageEvent]:
        """Return one copy of the event for each message that it answers, with only that answer."""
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
    """Decode a line of a log file. Return None if it is not a well-formed event.

    The hub's lines that are not about a message decode too; their `dataset` tells them apart.
    """
    try:
        return decode_event(text)
    except msgspec.MsgspecError:
        return None


class Notice(Event):
    """A log line about the hub's operation, such as a lost connection (not an overdue notice).

    Programs can rely on `action`, whereas `text` may change between releases. Neither `text` nor
    `facts` holds a payload value.
    """

    dataset: str = always(NOTICES)
    facts: dict[str, Fact] = {}


class AuditEvent(Event):
    """A log line about what a person did (see `router.observe.audit`).

    `facts` also say how the person's name was determined.
    """

    dataset: str = always(AUDIT)
    outcome: str = ""
    user: str = ""
    facts: Mapping[str, str | bool | Sequence[str]] = {}
