"""A delivery and its state, from its arrival until it is settled.

Hub headers are read here, once, and only where clients cannot have written them (docs/delivery.md#hub-headers).
"""

from collections import deque
from enum import IntEnum, StrEnum, auto
from typing import Final, NamedTuple

from msgspec import Struct

from router import names
from router.amqp.properties import Properties, parse
from router.core.crash_marks import POISON_CRASHES
from router.core.decisions import Convert, Decision, Relay, Wait
from router.errors import MalformedProperties

NORMAL_PRIORITY_MAX: Final = 4
"""A quorum queue delivers messages with a higher AMQP priority ahead of the others (docs/delivery.md#order)."""
POISON_ALONE_COUNT: Final = 3
"""From this delivery count on a message is decided alone, with prefetch 1 (docs/delivery.md#poison-messages)."""
POISON_PARK_COUNT: Final = 8
"""From this delivery count on a message is poison. After a worker was killed, it also needs one crash mark."""
AGAIN_SECONDS: Final = 1.0
"""The pause between two attempts of a held message, equal to the first retry delay."""
HELD_MAX_SECONDS: Final = 60.0
"""After this the message is parked, so that its followers do not wait longer."""
AWAY_SECONDS: Final = 10.0
"""Hold a message for another vhost at least this long, even when room is short: that vhost's node may be failing
over."""
UNDECIDED: Final = Wait("")
"""The decision of a delivery before the first one, and after it is settled."""


class Role(IntEnum):
    """What kind of queue a delivery comes from. It decides how the message is read and whether hub headers count. (An
    integer because it is a key on the hot path.)"""

    SHARD = auto()
    UNKNOWN = auto()
    DEAD_INBOX = auto()
    DEAD_SHARD = auto()
    DEAD_PARKED = auto()


_SHARD, _UNKNOWN = Role.SHARD, Role.UNKNOWN
"""Aliases for the hot path: looking up an Enum member is eight times slower than a global (Python 3.11)."""


class Untold(StrEnum):
    """Why an error report is recorded instead of sent (docs/delivery.md#reports)."""

    INBOX_FULL = "inbox_full"
    """The client has stopped listening."""
    READS_NO_REPORTS = "reads_no_reports"
    """The directory says so."""
    NO_INBOX = "no_inbox"
    INBOX_SILENT = "inbox_silent"
    """The broker did not store a report that is not the last one about its message, and the hub gave it up."""
    NOBODY = "nobody"
    """The message is an error report itself, or its key names no client, and parking has no room for it."""


class Unreported(NamedTuple):
    """The client that did not get an error report, and why."""

    client_id: str
    why: Untold


class Delivery(Struct, eq=False):
    """An unsettled input. `received_at` is monotonic, in seconds."""

    queue: str
    role: Role
    tag: int
    redelivered: bool
    exchange: str
    routing_key: str
    raw_properties: bytes
    """Parsed at once and dropped: they may be as long as a frame, and no memory bound counts them."""
    body: bytes
    received_at: float
    properties: Properties | None = None
    """None when they cannot be read."""
    believed: bool = False
    """Whether its `x-hub-*` headers were written by the hub, and so can be trusted."""
    publish_key: str = ""
    """The routing key that its client published with; "" when the hub's copy does not say."""
    has_copies: bool = False
    """Whether its client published it with CC."""
    transient: bool = False
    """Whether its client published it as not persistent. What the hub stores is always persistent."""
    overtakes: bool = False
    """Whether its client gave it an AMQP priority with which the broker may deliver it before earlier messages."""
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
    """Whether its recipient may have it already, or may have got later messages of the same client before it."""
    settled: bool = False
    held: bool = False
    """Whether it is held unacknowledged while other messages pass (`strict`)."""
    relayed_bytes: int = 0
    """The size of its converted copies for another vhost, until they are confirmed or fail."""
    sequence: "MessageSequence | None" = None
    """The messages that go out one at a time, if it is one of them (`strict`)."""
    given_up: bool = False
    """Whether to skip its attempt, because an earlier message of its sequence could not be delivered."""
    only_here: bool = False
    """True when neither retry nor parking had room: acknowledge only after the sender's error report is confirmed."""
    unreported: Unreported | None = None
    """Set before it is settled, if the error report about it, or the one that it is, reached nobody."""
    decided_at: float = 0.0
    """Epoch seconds: the time of its events."""
    decision: Decision = UNDECIDED
    ledger: object = None
    """The ledger of the channel that delivered it. If its pipeline now has another ledger, that channel is gone."""

    def __post_init__(self) -> None:
        role, exchange = self.role, self.exchange
        self.publish_key = self.routing_key
        self.possible_duplicate = self.redelivered or exchange == names.SHARD_EXCHANGE or role is _UNKNOWN
        try:
            self.properties = properties = parse(self.raw_properties)
        except MalformedProperties:
            pass
        else:
            self.has_copies, self.transient = "CC" in properties.headers.reserved, not properties.persistent
            self.overtakes = properties.priority > NORMAL_PRIORITY_MAX
            # Only on a redelivery: on a first one, newer brokers leave this header to whatever the client wrote.
            if self.redelivered:
                self.delivery_count = properties.number("x-delivery-count")
        self.raw_properties = b""
        if exchange == names.SHARD_EXCHANGE or (role is not _SHARD and role is not _UNKNOWN):
            self._read_hub_headers()

    def _read_hub_headers(self) -> None:
        """Read the hub's own headers, unless the delivery came straight from a client."""
        if self.role is Role.DEAD_SHARD and self.exchange == names.DEAD_SHARD:
            # A dead letter keeps its headers and routing key. The key tells whether the hub or a client published it.
            self.believed = self.routing_key.startswith(names.SHARD_QUEUE_PREFIX)
        else:
            self.believed = self.exchange != names.ENTRANCE
        if not self.believed:
            return
        properties = self.properties
        if properties is None:
            self.publish_key = ""
            return
        published, client_id = properties.text(names.HEADER_PUBLISHED).split(), properties.text(names.HEADER_CLIENT)
        kind = next((word for word in published if word in names.KINDS), "")
        self.publish_key = names.in_out_key(client_id, kind) if client_id and kind else client_id
        self.has_copies |= names.PUBLISHED_COPIES in published
        self.transient |= names.PUBLISHED_TRANSIENT in published
        self.home = properties.text(names.HEADER_VHOST)
        self.replayed = properties.text(names.HEADER_ORIGIN) == names.ORIGIN_REPLAY
        self.attempt = max(0, properties.number(names.HEADER_ATTEMPT))
        self.first_seen_ms = properties.number(names.HEADER_FIRST_SEEN)

    @property
    def publisher(self) -> str:
        """The name in its client's routing key; on the hub's own copies, that client's id. Most have one for both."""
        return names.sender_of(self.publish_key)[0]

    @property
    def is_poison(self) -> bool:
        """Whether it must not be decoded (docs/delivery.md#poison-messages). A first delivery is never poison:
        an operator may have replayed it."""
        return self.redelivered and (self.crashes >= POISON_CRASHES or self.delivery_count >= POISON_PARK_COUNT)

    @property
    def fingerprint(self) -> int:
        """A number that all deliveries of one dead letter share, within one process."""
        number = self.properties.number(names.HEADER_PUBLISH) if self.properties is not None else 0
        return hash((self.routing_key, number, self.first_seen_ms, self.body))

    def count_own_deliveries(self) -> None:
        """Correct the count of a dead letter that this channel has requeued: every channel does that once, so half of
        its deliveries are real ones (docs/delivery.md#dead-letters-and-parking)."""
        self.delivery_count //= 2
        self.redelivered = self.possible_duplicate = self.delivery_count > 0

    @property
    def came_marked(self) -> bool:
        """Whether its client marked it as a possible duplicate; only a partner hub is believed
        (docs/delivery.md#hub-headers)."""
        return self.properties is not None and self.properties.value(names.HEADER_POSSIBLE_DUPLICATE) is True

    def left_ms(self, now: float) -> int:
        """Return how many milliseconds longer the hub may keep the message (0 or less: none). `now` is epoch
        seconds."""
        now_ms = int(now * 1000)
        return names.KEPT_MAX_MS - max(0, now_ms - (self.first_seen_ms or now_ms))

    @property
    def only_asks_for_a_report(self) -> bool:
        """Whether it is the watch's request for a notice, or the copy by which a report is tried again."""
        properties = self.properties if self.role is Role.DEAD_PARKED else None
        return properties is not None and bool(properties.text(names.HEADER_UNREPORTED))

    @property
    def died_in_inbox(self) -> bool:
        """Whether it is the dead letter of an inbox, or the parked copy of one."""
        if self.role is Role.DEAD_PARKED and self.properties is not None:
            return bool(self.properties.text(names.HEADER_DEATH))
        return self.role is Role.DEAD_INBOX

    def death(self) -> tuple[str, str]:
        """Return why and in which queue the message was dead-lettered. After a retry, the hub's own header says so."""
        properties = self.properties
        queue = self.routing_key.encode(errors="replace").decode()  # a dead letter's key is its queue's name
        if properties is None:
            return "unknown", queue
        kept = properties.text(names.HEADER_DEATH)
        if kept and self.believed:
            reason, _, queue = kept.partition(" ")
            return reason, queue
        deaths = properties.value("x-death")
        newest = deaths[0] if isinstance(deaths, list) and deaths and isinstance(deaths[0], dict) else {}
        return str(newest.get("reason", "unknown")), str(newest.get("queue", queue))


class HeldFor(NamedTuple):
    """Why a message was not delivered. `by_inbox`: its inbox refused it, so the broker works."""

    reason: str
    by_inbox: bool


class MessageSequence:
    """Messages of one dispatch queue that keep their order. `head` is decided on; the followers wait."""

    __slots__ = ("again_at", "failing_since", "followers", "head", "held_for", "is_case", "is_overdue", "name")

    def __init__(self, name: str, head: Delivery, is_case: bool) -> None:
        """Begin a sequence. `name` is the client's id, unless the sequence is a case's."""
        self.name, self.head, self.is_case = name, head, is_case
        self.held_for: HeldFor | None = None
        """Why the head of a case failed last."""
        self.is_overdue = False
        """Whether the head was given up because of the time, and not to make room."""
        self.followers: deque[Delivery] = deque()
        self.failing_since: float | None = None
        """The first failure of the head; None while nothing failed."""
        self.again_at: float | None = None
        """When the head is tried again; None while it is being tried."""

    @property
    def held(self) -> bool:
        """Whether the head waits for another attempt."""
        return self.again_at is not None

    def fail(self, now: float) -> bool:
        """Note that the head was not delivered. Return False when it has been tried for long enough."""
        if self.failing_since is None:
            self.failing_since = now
        self.again_at = now + AGAIN_SECONDS
        for each in (self.head, *self.followers):
            each.given_up = False  # there was no room to park
        return now - self.failing_since < HELD_MAX_SECONDS

    def may_make_room(self, now: float) -> bool:
        """Return whether the head may be given up so that other messages pass."""
        if not isinstance(self.head.decision, Convert | Relay) or (self.held_for and self.held_for.by_inbox):
            return True
        return self.failing_since is not None and now - self.failing_since >= AWAY_SECONDS

    def give_up(self, is_overdue: bool) -> None:
        """Stop trying the head and its current followers."""
        self.failing_since = self.again_at = None
        self.is_overdue = is_overdue
        for follower in self.followers:
            follower.given_up = True
