"""The inputs and results of `decide`: `Rules`, and one class for each kind of decision.

Every decision has `client_id`, the client that published the message, and `facts`, the fields of
the message that may be logged.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import Struct, field

from router.cause import NO_CONVERSION, BrokenRule, Cause
from router.conversions.convert import Conversion
from router.conversions.vehicles import Fleet
from router.core.directory.clients import Client, Format
from router.core.directory.sharing import Sharing
from router.core.directory.vhost_view import Directory
from router.core.limits.quota import QueueLimits
from router.core.message.envelope import Envelope, ValidMessage
from router.core.message.trial import Trial, TrialResult
from router.core.protocol.error_codes import Code, conversion_code
from router.core.protocol.message_ids import (
    ABOUT_NONE,
    MESSAGE_ID,
    case_id_in,
    first_id,
    look_like_ids,
    redact,
)
from router.core.protocol.overdue import Deadline
from router.core.protocol.reference import Reference
from router.names import MAX_ID_CHARACTERS, TRACE_HEADERS
from validators import Fault, Pack


class OtherVhost(Struct, frozen=True):
    """Another vhost that messages can be routed to, and the conversion to its models."""

    name: str
    directory: Directory
    pack: Pack
    conversion: Conversion


class Rules(Struct, frozen=True):
    """Everything that `decide` needs to know about one vhost.

    The value is immutable, and is replaced as a whole when the directory changes.
    """

    vhost: str
    directory: Directory
    pack: Pack
    max_message_bytes: int
    inbox_ttl_ms: int
    sharing: Sharing
    other_vhosts: Mapping[str, OtherVhost] = field(default_factory=dict)
    """The hub's other vhosts, by name. A vhost is left out if this worker lacks its pack."""
    forwarded_headers: tuple[str, ...] = TRACE_HEADERS
    """The names of the client's AMQP headers that the hub passes on to the recipient."""
    deadlines: tuple[Deadline, ...] = ()
    limits: QueueLimits = QueueLimits()
    trial: Trial | None = None

    def home_directory(self, home: str) -> Directory:
        """Return the directory of the vhost in which a message was published (`Delivery.home`).

        If `home` is not in `other_vhosts`, return this vhost's directory.
        """
        other = self.other_vhosts.get(home)
        return self.directory if other is None else other.directory

    def pack_in(self, vhost: str) -> Pack:
        """Return the schemas of the named vhost, or this vhost's if the worker lacks those."""
        other = self.other_vhosts.get(vhost)
        return self.pack if other is None else other.pack

    def conversion_code(self, client: Client) -> Code:
        """Return the error code for a failed conversion, chosen so that the client can parse it."""
        return conversion_code(self.pack_in(self.directory.report_route(client).vhost))


class Facts(Struct, frozen=True, gc=False):
    """The fields of a message that may be logged (see `message_ids`). Unreadable fields are empty.

    `message_id` is set only if it differs from the distributionID. For an Ack or an Error,
    `references` is the distributionID of the message that it answers; `ack_refused` and `ack_step`
    come from an Ack. `reference` is the message's own distributionID, truncated but not redacted:
    only the sender may see it.
    """

    distribution_id: str = ""
    sender: str = ""
    recipient: str = ""
    kind: str = ""
    use_case: str = ""
    references: str = ""
    message_id: str = ""
    case_id: str = ""
    reference: str = ""
    ack_refused: bool = False
    ack_step: str = ""
    status_code: int = 0
    """The status code in the message, if the message is an error report."""
    sent_at: float = 0.0
    """The message's `dateTimeSent`, in epoch seconds."""
    more_references: tuple[Reference, ...] = ()
    """The answered messages after the first, if the envelope contains several answers."""
    is_exercise: bool = False
    trial: TrialResult | None = None


NO_FACTS: Final = Facts()


def read_facts(
    envelope: Envelope | None, rules: Rules, use_case: str = "", answers: Sequence[Reference] = ()
) -> Facts:
    """Extract the fields of a message that may be logged.

    `answers` lists the messages that an acknowledgement or an error report refers to.
    """
    if envelope is None:
        return Facts(use_case=use_case)
    first = answers[0] if answers else ABOUT_NONE
    content = bytes(envelope.content)
    identifier = envelope.distributionID
    sender = envelope.senderID
    recipient = envelope.descriptor.explicitAddress.explicitAddressValue
    reference = identifier[:MAX_ID_CHARACTERS]
    message_id = first_id(content, MESSAGE_ID)
    if message_id == identifier:
        message_id = ""
    elif not look_like_ids(identifier):  # what `first_id` has found does look like one
        identifier = redact(identifier)
    # Ids in the directory may have unusual characters and are never redacted.
    known = rules.directory.routes.clients
    return Facts(
        distribution_id=identifier,
        sender=sender if sender in known else redact(sender),
        recipient=recipient if recipient in known else redact(recipient),
        kind=envelope.distributionKind,
        use_case=use_case,
        references=first.about,
        message_id=message_id,
        case_id=case_id_in(content, use_case),
        reference=reference,
        ack_refused=first.refused,
        ack_step=first.step,
        status_code=first.code,
        sent_at=envelope.sent_at,
        more_references=tuple(answers[1:]) if answers else (),
        is_exercise=envelope.distributionStatus == "Exercise",
    )


class Forward(Struct, frozen=True):
    """The decision to publish the message to the inbox `queue`, in the same vhost.

    If `expiration_ms` is None, the inbox's own TTL applies. `body` is the delivery's body, byte for
    byte, unless the hub rewrote it in the format `converted_to`, or corrected its XML prolog.
    """

    queue: str
    expiration_ms: int | None
    body: bytes
    content_type: str
    converted_to: Format | None
    warnings: tuple[Fault, ...]
    client: Client
    client_id: str
    facts: Facts
    lost: tuple[str, ...] = ()
    """The fields that were changed for XML, or removed because the reader may not see them."""
    filled: tuple[str, ...] = ()
    """The fields whose values the hub supplied."""
    drops_properties: bool = False
    """Whether to forward the message without any of the client's AMQP headers and properties."""


class Convert(Struct, frozen=True):
    """The decision to convert the message for a client of another vhost.

    `relay.convert_for_reader` turns this into `Relay` or `Refuse`. The conversion may need the
    vehicle state of the message's case (see `fleets`).
    """

    other: OtherVhost
    reader: Client
    """The client that will consume the message: the recipient, or the recipient's partner hub."""
    reading: ValidMessage
    queue: str
    expiration_ms: int | None
    client: Client
    client_id: str
    facts: Facts
    leaves_health: bool
    """Whether the message may come from the health services, and goes outside them."""
    is_bare_answer: bool = False
    """Whether the sharing policy lets this answer pass only without free text (see `answers`).

    If so, the free text is already removed from `reading`.
    """


class Relay(Struct, frozen=True):
    """The decision to publish converted messages to the inbox `queue` of another vhost.

    The `bodies` form one unit: all must be confirmed. `conversion` names the conversion, and `lost`
    the fields that it dropped or changed. If there are no `bodies`, `left_out` gives the reason.
    """

    vhost: str
    queue: str
    expiration_ms: int | None
    bodies: tuple[bytes, ...]
    format: Format
    conversion: str
    lost: tuple[str, ...]
    client: Client
    client_id: str
    facts: Facts
    fleet: Fleet | None = None
    """The case's vehicles after this message, if the hub must remember them."""
    drops_properties: bool = False
    """Whether to forward the message without any of the client's AMQP headers and properties."""
    warnings: tuple[Fault, ...] = ()
    """The validator's warnings about the original message, before its conversion."""
    filled: tuple[str, ...] = ()
    """The fields whose values the hub supplied."""
    left_out: Refuse | None = None
    """The error report that lists the vehicles or statuses that the conversion had to omit."""
    use_cases: tuple[str, ...] = ()
    """The distinct models of the `bodies`."""


class Refuse(Struct, frozen=True):
    """The decision to send an error report (RS-ERROR) to `client` instead of delivering.

    If the client does not read its reports, the report is logged as undeliverable. `client` is None
    if the message is itself an error report, or if its routing key is invalid: then the message is
    parked. `rule` is the rule of the sharing policy that refused the message, or "" if another
    check did.
    """

    code: Code
    cause: str
    reference: str
    client: Client | None
    client_id: str
    facts: Facts
    rule: str = ""
    is_final: bool = True
    """False if the report is only a notice, because the message may still be delivered."""
    identity: str = ""
    """If set, the error report's id is derived from this text, so a resent report keeps its id."""
    is_over_quota: bool = False
    """Whether the client has too much unread in the recipient's inbox
    (docs/delivery/limits.md#quota)."""
    is_declined: bool = False
    """Whether the recipient has opted out of such messages. These raise no on-call alert."""

    @property
    def broken_rules(self) -> tuple[BrokenRule, ...]:
        """The fields and rules that the message is refused for."""
        return self.cause.broken_rules if isinstance(self.cause, Cause) else ()

    @property
    def lacks_conversion(self) -> bool:
        """Whether the message is refused only because the hub cannot convert it."""
        return ("", NO_CONVERSION) in self.broken_rules


class Wait(Struct, frozen=True):
    """The decision to wait, because the publishing client is not in the directory yet.

    The message stays unacknowledged until a new version of the directory has the client. After a
    minute the message is parked.
    """

    client_id: str
    facts: Facts = NO_FACTS


class Retry(Struct, frozen=True):
    """The decision to publish the delivery to a retry queue, and process it again later."""

    reason: str
    client_id: str
    facts: Facts


class Park(Struct, frozen=True):
    """The decision to move the delivery to the parking queue, where an operator can replay it.

    Unless `client` is None, that client gets an error report with the code for dead letters, 500.
    """

    reason: str
    reference: str
    client: Client | None
    client_id: str
    facts: Facts
    refused: Refuse | None = None
    """The refusal of the message, if it is parked because no report could go to its sender."""


class Discard(Struct, frozen=True):
    """The decision to acknowledge and count a message without forwarding it.

    This applies to a dead-lettered error report, an expired parked message, a request of the watch,
    and a report for a client that reads no reports. `report` is the error report to send, if the
    sender needs one.
    """

    reason: str
    client_id: str
    facts: Facts
    report: Refuse | None = None
    unread_by: str = ""
    """The id of the recipient, if the message is a report for a client that reads no reports."""


Decision = Forward | Convert | Relay | Refuse | Wait | Retry | Park | Discard
