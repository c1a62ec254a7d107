"""Quotas on what one sender has waiting in queues shared with others
(docs/delivery/limits.md#quota).

Invariant: only unread messages count, and each sender, recipient and kind of traffic is counted
separately. A sender is a client, or a party behind a partner hub (see `parties`). All times are
monotonic seconds.
"""

from collections import Counter, deque
from collections.abc import Container, Iterator
from enum import Enum, auto
from math import inf
from typing import Final, NamedTuple

from msgspec import Struct

from router import names
from router.core.limits.backlog import Backlog, Source
from router.core.limits.floods import FloodDetector
from router.core.limits.parties import PartnerSenders
from router.core.protocol.traffic import Traffic

_MIB: Final = 1024 * 1024


class QueueLimits(Struct, frozen=True):
    """The byte limits of the queues that senders share. Every quota is a share of one of them."""

    inbox_bytes: int = 1024 * _MIB
    retry_bytes: int = 128 * _MIB
    parked_bytes: int = 256 * _MIB


class _Shares(NamedTuple):
    """The smaller quotas of one kind of traffic, as shares of a queue's byte limit."""

    minimum: float
    """The quota in a crowded inbox, and for a sender that is beyond `ALL_INBOXES_SHARE`."""
    of_free_space: float
    """The share of a crowded inbox's free space that is the quota, if that is above `minimum`."""
    shared: float
    """The quota in a retry queue, or in the parking queue."""


_SHARES: Final = {
    Traffic.CASE: _Shares(minimum=1 / 128, of_free_space=1 / 2, shared=1 / 8),
    Traffic.ANSWER: _Shares(minimum=1 / 128, of_free_space=1 / 2, shared=1 / 8),
    Traffic.STATUS: _Shares(minimum=1 / 512, of_free_space=0, shared=1 / 64),
    Traffic.POSITION: _Shares(minimum=1 / 1024, of_free_space=0, shared=1 / 64),
}
QUOTA_SHARE: Final = 1 / 8
"""The share of an inbox that one sender may fill with each kind of traffic."""
CROWDED_SHARE: Final = 1 / 2
"""An inbox is crowded once all senders together have filled this share of it."""
ALL_INBOXES_SHARE: Final = 2
"""The limit on one sender's total in all inboxes, as a multiple of one inbox's limit.

Without it, a flood to many recipients would fill the broker's disk, and stop every client.
"""
PARTNER_SHARE: Final = 4
"""A partner hub as a whole has the limits of this many clients."""
CLIENT_STORED_SHARE: Final = 1 / 2
"""The share of a retry or parking queue that one client may use, with all senders behind it."""
ONE_FAULT_STORED_SHARE: Final = 7 / 16
"""The part of that for one recipient and kind of traffic, so that one fault leaves some room."""
ALL_UPDATES_SHARE: Final = 1 / 16
"""The share of a retry or parking queue that all statuses and positions of one worker may use."""
WARNING_RATIO: Final = 0.5
"""The operator is warned when a sender has used this much of a quota."""
SHOWN_RATIO: Final = 0.01
"""Below this fraction of a quota, no gauge is exported and the queue is not measured regularly."""

BATCH_MESSAGES: Final = 250
BATCH_MAX_BYTES: Final = 8 * _MIB
BATCH_SHARE: Final = 1 / 128
"""The three limits of a batch: in messages, in bytes, and as a share of the inbox's size.

An inbox is measured each time that a client's batch reaches one of them.
"""
FRESH_SECONDS: Final = 0.25
"""A measurement older than this is repeated before it may refuse a message."""
DOUBT_SECONDS: Final = 5.0
"""How long a queue must report no messages and no consumers before the worker trusts that.

A queue that times out reports the same. Until then, the worker remembers what a sender had waiting.
"""
SHARED_MIN_BYTES: Final = 1024
"""A retried or parked message counts as at least this size, to bound the tracking memory."""

_EVERYBODY: Final = "*"
"""Stands for all parties of a client, or for all clients or recipients. No id can equal it."""


class QueueMeasurement(Struct, frozen=True):
    """The broker's count of a queue's ready messages and of its consumers.

    `size_bytes`, the number of `positions` among the messages, and the number of nacked messages
    that are `delayed` besides, are some seconds older than the count. They are 0 if they were not
    measured.
    """

    messages: int
    consumers: int
    size_bytes: int = 0
    positions: int = 0
    delayed: int = 0


class Admission(Enum):
    """The result of the quota check for a valid message that is about to go to an inbox."""

    PASS = auto()
    MEASURE = auto()
    """Measure the inbox first, then ask again."""
    REFUSE = auto()
    """The sender has used its quota in the inbox."""


class Use(NamedTuple):
    """A sender and a queue that it writes to. `party` is "" unless `client` is a partner hub."""

    client: str
    party: str
    queue: str


class Totals(NamedTuple):
    """How many of a client's messages an inbox has confirmed so far, by priority."""

    normal_messages: int
    positions: int


class Batch(Struct):
    """The messages that were admitted since the client was last paused for a measurement.

    The `normal_…` fields leave out the positions.
    """

    began_at: float
    messages: int = 0
    size_bytes: int = 0
    normal_messages: int = 0
    normal_bytes: int = 0


class InboxAccount:
    """Applies the quotas of one client, and of the parties behind it, in one inbox.

    To measure the inbox, call `snapshot`, then ask the broker for the queue's depth, then pass both
    results to `measured`.
    """

    def __init__(
        self,
        client: str,
        vhost: str,
        inbox: str,
        inbox_bytes: int,
        now: float,
        in_all_inboxes: Counter[str] | None = None,
    ) -> None:
        """Open an empty account.

        All accounts of the client share `in_all_inboxes`, the unread bytes of each of its parties.
        """
        self.client = client
        self.vhost = vhost
        self.inbox = inbox
        self._inbox_bytes = inbox_bytes
        self.quota_bytes = inbox_bytes * QUOTA_SHARE
        self._batch_max_bytes = min(BATCH_MAX_BYTES, inbox_bytes * BATCH_SHARE)
        self._in_all_inboxes = Counter() if in_all_inboxes is None else in_all_inboxes
        self._in_this_inbox = Counter[str]()

        self.used_at = now
        self.batch = Batch(now)
        self._floods = FloodDetector()
        self._harmless_floods = FloodDetector()
        self._normal = Backlog()
        self._positions = Backlog()
        self._measured_at = now
        self._doubted_since: float | None = None
        self._refused: set[Source] = set()

        self.has_consumer = False
        self.unread_messages = 0
        self.unread_bytes = 0
        """What the client had unread at the last measurement, without its positions."""
        self.used_ratios: dict[str, float] = {}
        """The used fraction of each party's fullest quota. Refusals begin at 1."""

    def admit(
        self,
        party: str,
        traffic: Traffic,
        size_bytes: int,
        now: float,
        was_measured: bool,
        recipient: str = "",
        *,
        is_harmless: bool = False,
    ) -> Admission:
        """Return what to do with the client's next message, and count it unless that is MEASURE.

        `was_measured` means that the inbox was just measured for this message. The result is then
        never MEASURE. `recipient` tells apart the services that share a partner hub's inbox. A
        harmless message counts for the quota like any other, but see `flooders`.
        """
        batch = self.batch
        refused = self._refused
        is_refused = refused and ((party, traffic) in refused or (_EVERYBODY, traffic) in refused)
        if not was_measured:
            if batch.messages >= BATCH_MESSAGES or batch.size_bytes >= self._batch_max_bytes:
                return Admission.MEASURE
            if is_refused and now - self._measured_at > FRESH_SECONDS:
                return Admission.MEASURE

        self.used_at = now
        floods = self._harmless_floods if is_harmless else self._floods
        floods.count(party, recipient, traffic, size_bytes, now)
        if is_refused:
            return Admission.REFUSE
        batch.messages += 1
        batch.size_bytes += size_bytes
        if traffic is not Traffic.POSITION:
            batch.normal_messages += 1
            batch.normal_bytes += size_bytes
        return Admission.PASS

    def confirmed(self, party: str, traffic: Traffic, size_bytes: int) -> None:
        """Count a message that the inbox has stored."""
        backlog = self._positions if traffic is Traffic.POSITION else self._normal
        backlog.add((party, traffic), size_bytes)

    def flooders(self, now: float, *, is_test_inbox: bool) -> set[str]:
        """Return the parties that flood the inbox now (docs/delivery/limits.md#floods).

        Exercises and requests for positions do harm only if real cases may wait behind them.
        """
        flooders = self._floods.flooders(now)
        harmless_flooders = self._harmless_floods.flooders(now)
        piles_up = self.unread_bytes >= SHOWN_RATIO * self.quota_bytes
        return flooders | harmless_flooders if piles_up and not is_test_inbox else flooders

    @property
    def holds_answers(self) -> bool:
        """Whether the inbox is an `ack` or an `info` inbox."""
        return not self.inbox.endswith(names.MESSAGE)

    @property
    def all_unread_bytes(self) -> int:
        """What the client had unread at the last measurement, with its positions."""
        return self._in_this_inbox[_EVERYBODY]

    def snapshot(self) -> Totals:
        """Return the current totals of the client's confirmed messages."""
        return Totals(self._normal.confirmed_messages, self._positions.confirmed_messages)

    def measured(self, asked: Totals, depth: QueueMeasurement | None, now: float) -> None:
        """Update the account from a measurement of the inbox.

        `asked` is the `snapshot` taken when the measurement was requested. `depth` is None if the
        broker did not answer; without a measurement, nothing is refused.
        """
        self._measured_at = now
        self._refused = set()
        self.has_consumer = depth is not None and depth.consumers > 0
        if depth is None:
            return
        is_trusted = self._is_trusted(depth, now)
        if is_trusted:
            self._normal.forget(asked.normal_messages - depth.messages - depth.delayed)
            self._positions.forget(asked.positions - depth.messages - depth.delayed)
        # The positions may have left since they were counted. So the messages that have probably
        # overtaken them are left out of this judgement, but are not forgotten.
        probably_read = asked.normal_messages - max(0, depth.messages - depth.positions)
        ready_after = probably_read if depth.positions or depth.delayed else 0
        self._judge(self._count_unread(depth, ready_after), depth.size_bytes)
        if not is_trusted:  # the inbox may really be empty
            self._refused = set()
            self.used_ratios = {}

    def counted_without_positions(self, earlier: Totals, normal_messages: int) -> None:
        """Note that the inbox held `normal_messages` besides positions, after `earlier`.

        `earlier` is a `snapshot`. Other messages overtake positions, so with a backlog of positions
        the inbox's depth says little about them. Refusals change only at the next measurement.
        """
        self._normal.forget(earlier.normal_messages - normal_messages)

    def _is_trusted(self, depth: QueueMeasurement, now: float) -> bool:
        """Return whether a measurement can be taken for the inbox's real state.

        A queue that times out reports no messages and no consumers, so that answer is trusted only
        once it has lasted for `DOUBT_SECONDS`.
        """
        if depth.messages or depth.consumers:
            self._doubted_since = None
            return True
        if self._doubted_since is None:
            self._doubted_since = now
        return now - self._doubted_since >= DOUBT_SECONDS

    def _count_unread(
        self, depth: QueueMeasurement, probably_read_messages: int
    ) -> Counter[Source]:
        """Return the unread bytes of each source, and note the ready ones for backpressure."""
        read_messages = max(self._normal.read_messages, probably_read_messages)
        unread_bytes = self._normal.unread_bytes(read_messages)
        self.unread_bytes = unread_bytes.total()
        self.unread_messages = self._normal.confirmed_messages - read_messages
        if depth.delayed:
            # Another sender's many small delayed messages must not count as this one's large ones.
            held_after = max(self._normal.read_messages, probably_read_messages - depth.delayed)
            for source, size_bytes in self._normal.unread_bytes(held_after).items():
                unread_bytes[source] = max(unread_bytes[source], min(size_bytes, depth.size_bytes))
        unread_bytes.update(self._positions.unread_bytes(self._positions.read_messages))
        return unread_bytes

    def _judge(self, unread_bytes: Counter[Source], all_senders_bytes: int) -> None:
        """Decide which parties have used up their quota for which kinds of traffic."""
        for (_, traffic), size_bytes in list(unread_bytes.items()):
            unread_bytes[_EVERYBODY, traffic] += size_bytes

        self._in_all_inboxes.subtract(self._in_this_inbox)
        self._in_this_inbox = Counter()
        for (party, _), size_bytes in unread_bytes.items():
            self._in_this_inbox[party] += size_bytes
        self._in_all_inboxes.update(self._in_this_inbox)

        filled = max(self.all_unread_bytes, all_senders_bytes) / self._inbox_bytes
        self.used_ratios = {}
        for (party, traffic), size_bytes in unread_bytes.items():
            unit_bytes = self._inbox_bytes * (PARTNER_SHARE if party == _EVERYBODY else 1)
            own = size_bytes / unit_bytes
            own_in_all = self._in_all_inboxes[party] / unit_bytes
            ratio = _used_ratio(_SHARES[traffic], own, own_in_all, filled)
            if ratio >= 1:
                self._refused.add((party, traffic))
            named = "" if party == _EVERYBODY else party
            self.used_ratios[named] = max(ratio, self.used_ratios.get(named, 0.0))


def _used_ratio(shares: _Shares, own: float, own_in_all: float, filled: float) -> float:
    """Return the used fraction of the quota in force, which is the smallest one that applies.

    The arguments are fractions of an inbox's limit: what the sender has unread of one kind in this
    inbox, what it has unread in all inboxes, and what all senders have unread in this inbox.
    """
    crowded_quota = max(shares.minimum, shares.of_free_space * (1 - filled))
    ratio_if_crowded = min(filled / CROWDED_SHARE, own / crowded_quota)
    ratio_of_total = min(own_in_all / ALL_INBOXES_SHARE, own / shares.minimum)
    return max(own / QUOTA_SHARE, ratio_if_crowded, ratio_of_total)


class _Stored:
    """Messages in a retry queue or in the parking queue that count against one quota."""

    def __init__(self) -> None:
        self.size_bytes = 0
        self.quota_bytes = 1.0
        self._messages: deque[tuple[float, int]] = deque()
        """The latest time at which each message leaves the queue, and its size; oldest first."""

    def add(self, leaves_at: float, size_bytes: int) -> None:
        self._messages.append((leaves_at, size_bytes))
        self.size_bytes += size_bytes

    def forget(self, now: float, most_messages: float = inf) -> None:
        """Forget the messages whose time is over, and all but the newest `most_messages`."""
        messages = self._messages
        while messages and (messages[0][0] <= now or len(messages) > most_messages):
            self.size_bytes -= messages.popleft()[1]


_STAY_SECONDS: Final = {
    names.PARKED: names.KEPT_MAX_MS / 1000,
    **{delay.name: delay.ttl_ms / 1000 for delay in names.RETRY_QUEUES},
}


class Quotas:
    """The quota accounts of all clients that one worker serves in one vhost.

    The accounts survive reconnects.
    """

    def __init__(self) -> None:
        self.parties = PartnerSenders()
        self._inboxes: dict[tuple[str, str, str], InboxAccount] = {}
        """The inbox accounts by client, vhost and inbox. The directory bounds their number."""
        self._in_all_inboxes: dict[str, Counter[str]] = {}
        self._stored: dict[tuple[Use, str, Traffic], _Stored] = {}
        """What the retry and parking queues hold, by sender and queue, recipient and `Traffic`."""
        self._parked_messages = inf

    def account(
        self, client: str, vhost: str, inbox: str, limits: QueueLimits, now: float
    ) -> InboxAccount:
        """Return the account of a client in an inbox, opening it if this is the first message."""
        account = self._inboxes.get((client, vhost, inbox))
        if account is None:
            in_all_inboxes = self._in_all_inboxes.setdefault(client, Counter())
            account = InboxAccount(client, vhost, inbox, limits.inbox_bytes, now, in_all_inboxes)
            self._inboxes[client, vhost, inbox] = account
        return account

    def reserve(
        self,
        use: Use,
        recipient: str,
        traffic: Traffic,
        size_bytes: int,
        limits: QueueLimits,
        now: float,
    ) -> bool:
        """Count a message against its quota in a retry queue or in the parking queue.

        Return False, and count nothing, if the sender's quota or that of its whole client is used
        up or, for a status or a position, the limit for all clients (`ALL_UPDATES_SHARE`).
        """
        queue_bytes = limits.parked_bytes if use.queue == names.PARKED else limits.retry_bytes
        whole_client = Use(use.client, _EVERYBODY, use.queue)
        shares = {
            (use, recipient, traffic): _SHARES[traffic].shared,
            (whole_client, recipient, traffic): ONE_FAULT_STORED_SHARE,
            (whole_client, _EVERYBODY, Traffic.CASE): CLIENT_STORED_SHARE,
        }
        if traffic in (Traffic.STATUS, Traffic.POSITION):
            shares[Use(_EVERYBODY, "", use.queue), "", Traffic.POSITION] = ALL_UPDATES_SHARE

        accounts = []
        for key, share in shares.items():
            stored = self._stored.setdefault(key, _Stored())
            stored.quota_bytes = queue_bytes * share
            stored.forget(now)
            accounts.append(stored)
        if any(stored.size_bytes >= stored.quota_bytes for stored in accounts):
            return False
        for stored in accounts:
            stored.add(now + _STAY_SECONDS[use.queue], max(size_bytes, SHARED_MIN_BYTES))
        return True

    @property
    def has_parked(self) -> bool:
        """Whether any sender is counted as having messages in the parking queue."""
        return any(use.queue == names.PARKED for use, _, _ in self._stored)

    def parking_measured(self, depth: QueueMeasurement, now: float) -> None:
        """Free the quota of parked messages that have expired, or were replayed or dropped."""
        # The larger of two measurements counts, because a queue that answers too late reports no
        # messages.
        most_messages = max(depth.messages, self._parked_messages)
        self._parked_messages = depth.messages
        for (use, _, _), stored in self._stored.items():
            if use.queue == names.PARKED:
                stored.forget(now, most_messages)

    def forget_idle(self, now: float) -> None:
        """Close the accounts that hold nothing any more. Call it periodically.

        An inbox account is closed only after it has also been unused for two days.
        """
        for stored in self._stored.values():
            stored.forget(now)
        self._stored = {key: stored for key, stored in self._stored.items() if stored.size_bytes}
        if not self.has_parked:
            self._parked_messages = inf
        oldest = now - 2 * _STAY_SECONDS[names.PARKED]
        self._inboxes = {
            key: account
            for key, account in self._inboxes.items()
            if account.used_at > oldest or account.all_unread_bytes
        }

    def accounts_to_measure(self) -> list[InboxAccount]:
        """Return the accounts to measure periodically, so that the quota gauge stays accurate."""
        return [
            account
            for account in self._inboxes.values()
            if account.all_unread_bytes >= SHOWN_RATIO * account.quota_bytes
            or max(account.used_ratios.values(), default=0) >= SHOWN_RATIO
        ]

    def floods(self, now: float, test_clients: Container[str] = ()) -> set[Use]:
        """Return each sender that floods an inbox now, with that inbox."""
        uses = set()
        for account in self._inboxes.values():
            is_test_inbox = names.reader_of(account.inbox) in test_clients
            for party in account.flooders(now, is_test_inbox=is_test_inbox):
                uses.add(Use(account.client, party, account.inbox))
        return uses

    def used_ratios(self) -> dict[Use, float]:
        """Return the used fraction of the fullest quota, for each pair of sender and queue.

        Pairs below `SHOWN_RATIO` are left out.
        """
        ratios: dict[Use, float] = {}
        for use, ratio in self._all_ratios():
            if ratio >= ratios.get(use, SHOWN_RATIO):
                ratios[use] = ratio
        return ratios

    def _all_ratios(self) -> Iterator[tuple[Use, float]]:
        for account in self._inboxes.values():
            for party, ratio in account.used_ratios.items():
                yield Use(account.client, party, account.inbox), ratio
        for (use, _, _), stored in self._stored.items():
            if use.client != _EVERYBODY:
                named = use._replace(party="") if use.party == _EVERYBODY else use
                yield named, stored.size_bytes / stored.quota_bytes
