"""The inputs and results of a decision: `Rules`, and one class for each kind of decision.

Each decision has `client_id`, the client that published the message, and `facts` for its log lines.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import Struct, field

from router.conversions.convert import Conversion
from router.conversions.vehicles import Fleet
from router.core.directory.clients import Client, Format
from router.core.directory.sharing import Sharing
from router.core.directory.vhost_view import Directory
from router.core.limits.quota import QueueLimits
from router.core.message.envelope import Envelope, ValidMessage
from router.core.protocol.error_codes import MAX_ID_CHARACTERS, Code, conversion_code
from router.core.protocol.message_ids import (
    ABOUT_NONE,
    CASE_ID,
    MESSAGE_ID,
    first_id,
    look_like_ids,
    redact,
)
from router.core.protocol.overdue import Deadline
from router.core.protocol.reference import Reference
from router.names import TRACE_HEADERS
from validators import Fault, Pack


class OtherVhost(Struct, frozen=True):
    """A vhost whose clients read other models, and the conversion that leads there."""

    name: str
    directory: Directory
    pack: Pack
    conversion: Conversion


class Rules(Struct, frozen=True):
    """The rules of one vhost: one immutable value, replaced as a whole when the directory
    changes."""

    vhost: str
    directory: Directory
    pack: Pack
    max_message_bytes: int
    inbox_ttl_ms: int
    sharing: Sharing
    other_vhosts: Mapping[str, OtherVhost] = field(default_factory=dict)
    """By name. A vhost whose pack this worker lacks is missing."""
    forwarded_headers: tuple[str, ...] = TRACE_HEADERS
    """The names of a client's headers that reach the recipient."""
    deadlines: tuple[Deadline, ...] = ()
    limits: QueueLimits = QueueLimits()
    has_client_queues: bool = True
    """False until `hubex topology apply` has upgraded a hub of release 2.0
    (docs/delivery.md#upgrade-from-20)."""
    shared_queues: tuple[str, ...] = ()
    """The dispatch queues of release 2.0 that may still hold messages."""

    def home_directory(self, home: str) -> Directory:
        """Return the directory of the vhost in which a message was published (`Delivery.home`)."""
        other = self.other_vhosts.get(home)
        return self.directory if other is None else other.directory

    def pack_in(self, vhost: str) -> Pack:
        """Return the pack of a vhost; this vhost's if the worker lacks that one."""
        other = self.other_vhosts.get(vhost)
        return self.pack if other is None else other.pack

    def conversion_code(self, client: Client) -> Code:
        """Return the code for a failed conversion, in the models in which this client reads its
        reports."""
        return conversion_code(self.pack_in(self.directory.report_route(client).vhost))


class Facts(Struct, frozen=True, gc=False):
    """The fields of a message that may be logged (see `message_ids`), empty if they could not be
    read.

    `message_id` is set only if it differs from the distributionID. For an Ack or an Error,
    `references` is the distributionID that it answers; `ack_refused` and `ack_step` come from an
    Ack. `reference` is the original distributionID, truncated but not redacted: only its sender may
    see it.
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
    """The code in an error report."""
    sent_at: float = 0.0
    """Its `dateTimeSent`, in epoch seconds."""
    more_references: tuple[Reference, ...] = ()
    """The other messages that an envelope with several answers is about."""


NO_FACTS: Final = Facts()


def read_facts(
    envelope: Envelope | None, rules: Rules, use_case: str = "", answers: Sequence[Reference] = ()
) -> Facts:
    """Return what may be logged of a message. `answers` is what an acknowledgement or an error
    report refers to."""
    if envelope is None:
        return NO_FACTS
    first = answers[0] if answers else ABOUT_NONE
    content = bytes(envelope.content)
    identifier = envelope.distributionID
    sender = envelope.senderID
    recipient = envelope.descriptor.explicitAddress.explicitAddressValue
    reference = identifier[:MAX_ID_CHARACTERS]
    message_id = first_id(content, MESSAGE_ID)
    if message_id == identifier:
        message_id = ""
    if not look_like_ids(identifier):
        identifier = redact(identifier)
    # Ids in the directory may have unusual characters and are never redacted.
    known = rules.directory.routes.clients
    return Facts(
        identifier,
        sender if sender in known else redact(sender),
        recipient if recipient in known else redact(recipient),
        envelope.distributionKind,
        use_case,
        first.about,
        message_id,
        first_id(content, CASE_ID),
        reference,
        first.refused,
        first.step,
        first.code,
        envelope.sent_at,
        tuple(answers[1:]),
    )


class Forward(Struct, frozen=True):
    """Publish it to the inbox `queue`. `expiration_ms` None: the inbox's own TTL applies. `body` is
    the delivery's, byte for byte, unless it was `converted_to` another format.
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
    """The fields that XML cannot carry as they were, or that may not leave the health force."""
    filled: tuple[str, ...] = ()
    drops_properties: bool = False
    """If so, none of the client's AMQP headers or properties are forwarded."""


class Convert(Struct, frozen=True):
    """Convert the message for a client of another vhost. This may need the remembered vehicles of
    its case."""

    other: OtherVhost
    reader: Client
    """The recipient, or the partner hub that speaks for it."""
    reading: ValidMessage
    queue: str
    expiration_ms: int | None
    client: Client
    client_id: str
    facts: Facts
    is_bare_answer: bool = False
    """It passes the sharing policy only as an answer, and `reading` has no free text any more
    (`answers`)."""


class Relay(Struct, frozen=True):
    """Publish converted messages to the inbox `queue` of another vhost, as one unit.

    `conversion` names the conversion, and `lost` the fields that it dropped or changed. If there
    are no `bodies`, `left_out` says why.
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
    """As in `Forward`."""
    warnings: tuple[Fault, ...] = ()
    """About the message as it was sent."""
    filled: tuple[str, ...] = ()
    """The fields whose values the hub made up."""
    left_out: "Refuse | None" = None
    """The report about each vehicle or status that the recipient does not get."""


class Refuse(Struct, frozen=True):
    """Send an RS-ERROR to `client`, or only record it if that client does not listen.

    `client` is None if the message is an error report itself, or if its key is invalid: then the
    message is parked. `rule` is the rule of the sharing policy that refused the message, or "" if
    another check did.
    """

    code: Code
    cause: str
    reference: str
    client: Client | None
    client_id: str
    facts: Facts
    rule: str = ""
    is_final: bool = True
    """False: the message may still arrive."""
    identity: str = ""
    """If set, reports with the same one have the same distributionID."""
    is_over_quota: bool = False
    """True: its client has too much unread in the recipient's inbox (docs/delivery.md#quota)."""
    is_declined: bool = False
    """True: its recipient has asked not to get such messages. Nobody misses it, so nobody is paged
    for it."""


class Wait(Struct, frozen=True):
    """The directory does not know the client yet. The message stays in its queue until a version
    does, and is parked after a minute.
    """

    client_id: str
    facts: Facts = NO_FACTS


class Retry(Struct, frozen=True):
    """Publish the input to a retry queue."""

    reason: str
    client_id: str
    facts: Facts


class Park(Struct, frozen=True):
    """Park the input and, unless `client` is None, report that to it (500)."""

    reason: str
    reference: str
    client: Client | None
    client_id: str
    facts: Facts
    refused: Refuse | None = None
    """The refusal that its sender could not be told of."""


class Discard(Struct, frozen=True):
    """Acknowledge and count a message without forwarding it: a dead report, an expired parked
    message, or a report for a client that reads none.

    `report` is the error report about it, if its sender needs one.
    """

    reason: str
    client_id: str
    facts: Facts
    report: Refuse | None = None
    unread_by: str = ""
    """The client that this report is for, and that reads none."""


Decision = Forward | Convert | Relay | Refuse | Wait | Retry | Park | Discard
