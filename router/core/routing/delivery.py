"""A delivery and its state, from its arrival until it is settled.

Hub headers are read here, once, and only where clients cannot have written them
(docs/delivery.md#hub-headers).
"""

from enum import Enum, IntEnum, StrEnum, auto
from typing import Final, NamedTuple

from msgspec import Struct

from router import names
from router.amqp.properties import Properties, parse
from router.core.routing.decisions import Decision, Wait
from router.errors import MalformedProperties

NORMAL_PRIORITY_MAX: Final = 4
"""A quorum queue delivers messages with a higher AMQP priority ahead of the others
(docs/delivery.md#order)."""
UNDECIDED: Final = Wait("")
"""The decision of a delivery before the first one, and after it is settled."""


class Role(IntEnum):
    """What kind of queue a delivery comes from. It decides how the message is read and whether hub
    headers count. (An integer because it is a key on the hot path.)
    """

    DISPATCH = auto()
    UNKNOWN = auto()
    DEAD_INBOX = auto()
    DEAD_SHARD = auto()
    DEAD_PARKED = auto()
    OVERDUE = auto()


_DISPATCH = Role.DISPATCH
_UNKNOWN = Role.UNKNOWN
"""Aliases for the hot path: looking up an Enum member is eight times slower than a global (Python
3.11)."""


class DeliveryState(IntEnum):
    """Where a delivery is. Only `Inputs.move` changes that."""

    BROKER = 0
    """Not in this worker's hands: the broker delivers it again."""
    PENDING = auto()
    """It waits for its decision, perhaps behind a message that is being published."""
    HELD = auto()
    """It waits for another attempt, or behind such a message, while others pass."""
    UNSETTLED = auto()
    """It is decided on, and its outputs are not all confirmed."""
    SETTLED = auto()


class FallbackAction(Enum):
    """Where a message goes that has waited for long enough."""

    PARK = auto()
    RETRY = auto()
    RECORD = auto()


class Fallback(NamedTuple):
    """How a message leaves whose attempts were given up, and the reason for the log."""

    way: FallbackAction
    reason: str


class UndeliverableReason(StrEnum):
    """Why an error report is recorded instead of sent (docs/delivery.md#reports)."""

    INBOX_FULL = "inbox_full"
    """The client has stopped listening."""
    READS_NO_REPORTS = "reads_no_reports"
    """The directory says so."""
    NO_INBOX = "no_inbox"
    INBOX_SILENT = "inbox_silent"
    """The broker did not store a report that is not the last one about its message, and the hub
    gave it up."""
    NOBODY = "nobody"
    """The message is an error report itself, or its key names no client, and it is not parked."""
    BUG = "internal_error"
    """The hub could not make the report."""


class UndeliverableReport(NamedTuple):
    """The client that did not get an error report, and why."""

    client_id: str
    why: UndeliverableReason


class Delivery(Struct, eq=False):
    """An unsettled input. `received_at` is monotonic, in seconds."""

    queue: str
    role: Role
    tag: int
    redelivered: bool
    exchange: str
    routing_key: str
    raw_properties: bytes
    """Parsed at once and dropped: they may be as long as a frame, and no memory bound counts
    them."""
    body: bytes
    received_at: float
    properties: Properties | None = None
    """None when they cannot be read."""
    has_trusted_headers: bool = False
    """Whether its `x-hub-*` headers were written by the hub, and so can be trusted."""
    publish_key: str = ""
    """The routing key that its client published with; "" when the hub's copy does not say."""
    has_copies: bool = False
    """Whether its client published it with CC."""
    transient: bool = False
    """Whether its client published it as not persistent. What the hub stores is always
    persistent."""
    overtakes: bool = False
    """Whether its client gave it an AMQP priority with which the broker may deliver it before
    earlier messages."""
    replayed: bool = False
    """Whether it was parked, and an operator replayed it."""
    home: str = ""
    """The vhost in which its client published it, where that is another one: reports go there."""
    attempt: int = 0
    """How often it was retried."""
    first_seen_ms: int = 0
    """When the hub first saw it, in epoch milliseconds; 0: just now."""
    delivery_count: int = 0
    crashes: int = 0
    """How many workers of this replica died while they decided on it."""
    possible_duplicate: bool = False
    """Whether its recipient may have it already, or may have got later messages of the same client
    before it."""
    place: DeliveryState = DeliveryState.BROKER
    counted_bytes: int = 0
    """What it adds to the size of its place: its body, and those of its outputs."""
    sequence: str = ""
    """The name of the messages that go out one at a time, if it is one of them (`waiting`)."""
    exit: Fallback | None = None
    """Set when it, or an earlier message of its sequence, was given up."""
    was_measured: bool = False
    """Whether it has waited for a measurement of its inbox, and has not been decided on since."""
    parking_attempted: bool = False
    """Whether parking has answered its copy, with an ack or a nack: it is not offered again after a
    later failure."""
    unreported: UndeliverableReport | None = None
    """Set before it is settled, if the error report about it, or the one that it is, reached
    nobody."""
    body_sha256: str = ""
    """Set with its first event, so that a large body is hashed once."""
    decided_at: float = 0.0
    """Epoch seconds: the time of its events."""
    decision: Decision = UNDECIDED
    ledger: object = None
    """The ledger of the channel that delivered it. If its pipeline now has another ledger, that
    channel is gone."""

    def __post_init__(self) -> None:
        role = self.role
        exchange = self.exchange
        self.publish_key = self.routing_key
        self.possible_duplicate = (
            self.redelivered or exchange == names.SHARD_EXCHANGE or role is _UNKNOWN
        )
        try:
            self.properties = properties = parse(self.raw_properties)
        except MalformedProperties:
            pass
        else:
            self.has_copies = "CC" in properties.headers.reserved
            self.transient = not properties.persistent
            self.overtakes = properties.priority > NORMAL_PRIORITY_MAX
            # Only on a redelivery: on a first one, newer brokers leave this header to whatever the
            # client wrote.
            if self.redelivered:
                self.delivery_count = properties.number("x-delivery-count")
        self.raw_properties = b""
        if exchange == names.SHARD_EXCHANGE or (role is not _DISPATCH and role is not _UNKNOWN):
            self._read_hub_headers()

    def _read_hub_headers(self) -> None:
        """Read the hub's own headers, unless the delivery came straight from a client."""
        if self.role is Role.DEAD_SHARD and self.exchange == names.DEAD_SHARD:
            # A dead letter keeps its headers and routing key. The key tells whether the hub or a
            # client published it.
            self.has_trusted_headers = self.routing_key.startswith(names.DISPATCH_PREFIX)
        else:
            self.has_trusted_headers = self.exchange != names.ENTRANCE
        if not self.has_trusted_headers:
            return
        properties = self.properties
        if properties is None:
            self.publish_key = ""
            return
        published = properties.text(names.HEADER_PUBLISHED).split()
        client_id = properties.text(names.HEADER_CLIENT)
        kind = next((word for word in published if word in names.KINDS), "")
        self.publish_key = names.in_out_key(client_id, kind) if client_id and kind else client_id
        self.has_copies |= names.PUBLISHED_COPIES in published
        self.transient |= names.PUBLISHED_TRANSIENT in published
        self.home = properties.text(names.HEADER_VHOST)
        self.replayed = properties.text(names.HEADER_ORIGIN) == names.ORIGIN_REPLAY
        self.attempt = max(0, properties.number(names.HEADER_ATTEMPT))
        self.first_seen_ms = properties.number(names.HEADER_FIRST_SEEN)
        if self.role is Role.DEAD_PARKED and properties.text(names.HEADER_NOTICE_1_0):
            self.role = Role.OVERDUE  # hubex 1.0 asked for notices here; they are no message's end

    @property
    def publisher(self) -> str:
        """The name in its client's routing key; on the hub's own copies, that client's id. Most
        have one for both."""
        return names.sender_of(self.publish_key)[0]

    @property
    def came_marked(self) -> bool:
        """Whether its client marked it as a possible duplicate; only a partner hub is believed
        (docs/delivery.md#hub-headers)."""
        return (
            self.properties is not None
            and self.properties.value(names.HEADER_POSSIBLE_DUPLICATE) is True
        )

    def left_ms(self, now: float) -> int:
        """Return how many milliseconds longer the hub may keep the message (0 or less: none). `now`
        is epoch seconds.
        """
        now_ms = int(now * 1000)
        return names.KEPT_MAX_MS - max(0, now_ms - (self.first_seen_ms or now_ms))

    @property
    def died_in_inbox(self) -> bool:
        """Whether it is the dead letter of an inbox, or the parked copy of one."""
        if self.role is Role.DEAD_PARKED:
            return names.is_inbox(self.death()[1])
        return self.role is Role.DEAD_INBOX

    def death(self) -> tuple[str, str]:
        """Return why and in which queue the message was dead-lettered. After a retry, the hub's own
        header says so."""
        properties = self.properties
        # A dead letter's key is its queue's name.
        queue = self.routing_key.encode(errors="replace").decode()
        if properties is None:
            return "unknown", queue
        kept = properties.text(names.HEADER_DEATH)
        if kept and self.has_trusted_headers:
            reason, _, queue = kept.partition(" ")
            return reason, queue
        deaths = properties.value("x-death")
        newest = (
            deaths[0] if isinstance(deaths, list) and deaths and isinstance(deaths[0], dict) else {}
        )
        return str(newest.get("reason", "unknown")), str(newest.get("queue", queue))
