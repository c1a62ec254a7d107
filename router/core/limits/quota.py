"""Quotas on what one sender has waiting in queues shared with others (docs/delivery.md#quota).

Invariant: only unread messages count, and each pair of sender and recipient is counted separately.
Nothing is refused for an inbox that is being read.

One worker publishes all messages of a client in a vhost, so it knows their sizes and their order.
The broker reports only the total depth of a queue. Queues are first in, first out, so if the depth
is N, at most the sender's newest N messages are still unread. All times are monotonic seconds.

The glossary (docs/reference/glossary.md) defines: case, directory, parked.
"""

from collections import Counter, deque
from collections.abc import Iterable, Iterator
from enum import Enum, IntEnum, auto
from math import inf
from typing import Final, NamedTuple

from msgspec import Struct

from router import names

_MIB: Final = 1024 * 1024


class Traffic(IntEnum):
    """The kinds of traffic, each with its own quota.

    So frequent updates, such as vehicle positions, never crowd out messages about emergency cases.
    """

    CASE = 0
    """Cases, requests, acknowledgements, and everything else that is not listed below."""
    STATUS = 1
    POSITION = 2


TRAFFIC_OF_USE_CASE: Final = {
    "RS-SR": Traffic.STATUS,
    "RS-RI": Traffic.STATUS,
    "RC-RI": Traffic.STATUS,
    "GEO-POS": Traffic.POSITION,
    "GEO-RES": Traffic.POSITION,
}


class QueueLimits(Struct, frozen=True):
    """The byte limits of the queues that senders share. Every quota is a share of one of them."""

    inbox_bytes: int = 1024 * _MIB
    retry_bytes: int = 128 * _MIB
    parked_bytes: int = 256 * _MIB


class _Shares(NamedTuple):
    """The quotas of one kind of traffic, as shares of a queue's byte limit."""

    unread: float
    """The quota in an inbox that nobody reads."""
    unread_if_crowded: float
    """The quota in an unread inbox that is crowded: all senders have filled `CROWDED_SHARE` of it.
    """
    of_free_space: float
    """The share of a crowded inbox's free space that is the quota, if above `unread_if_crowded`."""
    full_at: float
    """The fill level from which an inbox that is being read counts as full for a heavy sender.

    A sender is heavy if it has `unread_if_crowded` or more in the inbox.
    """
    shared: float
    """The quota in a retry queue, or in the parking queue."""


_SHARES: Final = {
    Traffic.CASE: _Shares(
        unread=1 / 8, unread_if_crowded=1 / 128, of_free_space=1 / 2, full_at=3 / 4, shared=1 / 8
    ),
    Traffic.STATUS: _Shares(
        unread=1 / 8, unread_if_crowded=1 / 512, of_free_space=0, full_at=1 / 2, shared=1 / 64
    ),
    Traffic.POSITION: _Shares(
        unread=1 / 8, unread_if_crowded=1 / 1024, of_free_space=0, full_at=1 / 2, shared=1 / 64
    ),
}
CASE_QUOTA_SHARE: Final = _SHARES[Traffic.CASE].unread
"""The share of an inbox that one sender's unread cases may use, unless the inbox is crowded."""
CROWDED_SHARE: Final = 1 / 2
ALL_INBOXES_SHARE: Final = 2
"""The limit on one sender's total in all unread inboxes, as a multiple of one inbox's limit.

Beyond this limit, the sender's quota in each of those inboxes drops to `unread_if_crowded`.
Otherwise a flood to all absent recipients would fill the broker's disk, and stop every client.
"""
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

An inbox is measured each time that a sender's batch reaches one of them.
"""
FRESH_SECONDS: Final = 0.25
"""A measurement older than this is repeated before it may block or refuse a message."""
READING_SECONDS: Final = 15.0
"""An inbox counts as being read for this long after messages have left it."""
BENEFIT_SECONDS: Final = 1.0
"""The least time for which an inbox counts as being read, once a measurement shows reading.

This matters if the previous measurement is older than `READING_SECONDS`, so that the time of the
reading is unknown.
"""
DOUBT_SECONDS: Final = 5.0
"""How long a queue must report no messages and no consumers before the worker trusts that.

A queue that times out reports the same. Until then, the worker remembers what a sender had waiting.
"""
SHARED_MIN_BYTES: Final = 1024
"""A retried or parked message counts as at least this size, to bound the tracking memory."""


class QueueMeasurement(Struct, frozen=True):
    """The broker's count of a queue's ready messages and of its consumers.

    `size_bytes` is 0 if the size was not measured.
    """

    messages: int
    consumers: int
    size_bytes: int = 0


class Admission(Enum):
    """The result of the quota check for a valid message that is about to go to an inbox."""

    PASS = auto()
    MEASURE = auto()
    """Measure the inbox first, then ask again."""
    FULL = auto()
    """The inbox is being read, but its free space is kept for other senders. Retry later."""
    REFUSE = auto()
    """Nobody reads the inbox, and the sender has used its quota there."""


_PASS: Final = Admission.PASS  # a global is faster to read than an Enum member


class Totals(NamedTuple):
    """The running totals of one sender's messages that an inbox has confirmed.

    `sizes_bytes` is indexed by `Traffic`.
    """

    messages: int
    sizes_bytes: tuple[int, ...]


class InboxAccount:
    """Estimates how much one sender has unread in one inbox, and applies the quota.

    To measure the inbox, call `snapshot`, then ask the broker for the queue's depth, then pass both
    results to `measured`.
    """

    def __init__(
        self,
        sender: str,
        vhost: str,
        inbox: str,
        inbox_bytes: int,
        now: float,
        unread_by_sender: Counter[str] | None = None,
    ) -> None:
        """Open an empty account.

        All accounts share `unread_by_sender`: the bytes that each sender has in unread inboxes.
        """
        self._unread_by_sender = Counter() if unread_by_sender is None else unread_by_sender
        self._counted_bytes = 0
        """The bytes that this account contributes to `_unread_by_sender`."""
        self.sender = sender
        self.vhost = vhost
        self.inbox = inbox
        self._inbox_bytes = inbox_bytes
        self._batch_max_bytes = min(BATCH_MAX_BYTES, inbox_bytes * BATCH_SHARE)

        self.admitted_at = -inf
        self.batch_messages = 0
        self.batch_bytes = 0
        self.batch_began_at = now
        """A batch consists of the messages admitted since the last call of `begin_batch`."""

        self._messages = 0
        self._sizes_bytes = [0] * len(Traffic)
        self._snapshots = deque([self.snapshot()])
        """The totals at earlier measurements, oldest first.

        All messages that the first snapshot counts have been read.
        """
        self._others_depth = 0
        """The inbox's last measured depth, minus this sender's total of confirmed messages then.

        The value falls when messages are read, and rises when other senders add messages.
        """
        self._others_most_depth = inf
        """The upper bound of `_others_depth`.

        It assumes that the measured depth missed the messages confirmed during the measurement.
        """
        self._measured_at = now
        self._read_at = -inf
        self._doubted_since: float | None = None

        self.unread_messages = 0
        self.unread_bytes = 0
        self.read_messages = 0
        """How many messages of any sender are known to have left the inbox so far."""
        self.used_ratio = 0.0
        """The used fraction of the fullest quota. Refusals begin at 1.

        It is 0 while the inbox is being read.
        """
        self._admissions = [_PASS] * len(Traffic)

    def admit(self, traffic: Traffic, size_bytes: int, now: float, was_measured: bool) -> Admission:
        """Return what to do with the sender's next message.

        `was_measured` means that the inbox was just measured for this message. The result is then
        never MEASURE.
        """
        admission = self._admissions[traffic]
        if not was_measured:
            is_batch_complete = (
                self.batch_messages >= BATCH_MESSAGES or self.batch_bytes >= self._batch_max_bytes
            )
            if is_batch_complete:
                return Admission.MEASURE
            if admission is not _PASS and now - self._measured_at > FRESH_SECONDS:
                return Admission.MEASURE
        if admission is _PASS:
            self.admitted_at = now
            self.batch_messages += 1
            self.batch_bytes += size_bytes
        return admission

    def confirmed(self, traffic: Traffic, size_bytes: int) -> None:
        """Count a message that the inbox has stored."""
        self._messages += 1
        self._sizes_bytes[traffic] += size_bytes

    def begin_batch(self, now: float) -> None:
        """Start a new batch. The inbox is measured again when the batch is complete."""
        self.batch_messages = 0
        self.batch_bytes = 0
        self.batch_began_at = now

    @property
    def holds_answers(self) -> bool:
        """Whether the inbox is an `ack` or an `info` inbox."""
        return not self.inbox.endswith(names.MESSAGE)

    @property
    def is_beyond_half_quota(self) -> bool:
        """Whether the unread messages would use half of a quota, if nobody read the inbox."""
        return 2 * self.unread_bytes >= self._inbox_bytes * CASE_QUOTA_SHARE

    @property
    def is_in_doubt(self) -> bool:
        """Whether the broker last reported the inbox as empty, but that is not trusted yet.

        A queue that has timed out may also report that it is empty.
        """
        return self._doubted_since is not None and len(self._snapshots) > 1

    def is_being_read(self, now: float) -> bool:
        """Return whether messages have left the inbox within the last `READING_SECONDS`."""
        return now - self._read_at < READING_SECONDS

    def snapshot(self) -> Totals:
        """Return the current totals of the sender's confirmed messages."""
        return Totals(self._messages, tuple(self._sizes_bytes))

    def measured(self, asked: Totals, depth: QueueMeasurement | None, now: float) -> None:
        """Update the account from a measurement of the inbox.

        `asked` is the `snapshot` taken when the measurement was requested. `depth` is None if the
        broker did not answer; without a measurement, nothing is refused.
        """
        measured_before = self._measured_at
        self._measured_at = now
        if asked.messages > self._snapshots[-1].messages:
            self._snapshots.append(asked)
        if depth is None:
            self._admissions = [_PASS] * len(Traffic)
            return

        oldest_unread = max(self._snapshots[0].messages, asked.messages - depth.messages)
        if self._is_trusted(depth, now):
            self._note_reading(
                asked, depth, max(measured_before, now - READING_SECONDS + BENEFIT_SECONDS)
            )
            while len(self._snapshots) > 1 and self._snapshots[1].messages <= oldest_unread:
                self._snapshots.popleft()

        read_bytes = _sizes_at(self._snapshots, oldest_unread)
        unread_bytes = [
            max(0, sent - read) for sent, read in zip(asked.sizes_bytes, read_bytes, strict=True)
        ]
        self.unread_messages = max(0, asked.messages - oldest_unread)
        self._judge(unread_bytes, depth.size_bytes, now)

    def _is_trusted(self, depth: QueueMeasurement, now: float) -> bool:
        """Return whether a measurement is certainly not the answer of a queue that timed out."""
        if depth.messages or depth.consumers:
            self._doubted_since = None
            return True
        if self._doubted_since is None:
            self._doubted_since = now
        return now - self._doubted_since >= DOUBT_SECONDS

    def _note_reading(self, asked: Totals, depth: QueueMeasurement, since: float) -> None:
        """Detect from the change in depth whether the inbox may have been read.

        If so, `since` becomes the time of the last reading.
        """
        left_messages = self._others_depth + asked.messages - depth.messages
        self.read_messages += max(0, left_messages)
        # If other senders have added messages, they may hide those that a consumer has taken.
        others_have_added = depth.messages - self._messages > self._others_most_depth
        may_hide_reading = others_have_added and depth.consumers > 0
        if left_messages > 0 or may_hide_reading:
            self._read_at = since
        self._others_depth = depth.messages - self._messages
        self._others_most_depth = depth.messages - asked.messages

    def _judge(self, unread_bytes: list[int], all_senders_bytes: int, now: float) -> None:
        """Decide what happens to the next messages of each kind of traffic."""
        self.unread_bytes = sum(unread_bytes)
        self.used_ratio = 0.0
        filled = max(self.unread_bytes, all_senders_bytes) / self._inbox_bytes
        counted_bytes = 0 if self.is_being_read(now) else self.unread_bytes
        self._unread_by_sender[self.sender] += counted_bytes - self._counted_bytes
        self._counted_bytes = counted_bytes
        total_ratio = self._unread_by_sender[self.sender] / (ALL_INBOXES_SHARE * self._inbox_bytes)
        for traffic, shares in _SHARES.items():
            own = unread_bytes[traffic] / self._inbox_bytes
            if self.is_being_read(now):
                is_full = own >= shares.unread_if_crowded and filled >= shares.full_at
                self._admissions[traffic] = Admission.FULL if is_full else _PASS
                continue
            crowded_quota = max(shares.unread_if_crowded, shares.of_free_space * (1 - filled))
            ratio_if_crowded = min(filled / CROWDED_SHARE, own / crowded_quota)
            ratio_of_total = min(total_ratio, own / shares.unread_if_crowded)
            ratio = max(own / shares.unread, ratio_if_crowded, ratio_of_total)
            self._admissions[traffic] = Admission.REFUSE if ratio >= 1 else _PASS
            self.used_ratio = max(self.used_ratio, ratio)


def _sizes_at(snapshots: Iterable[Totals], messages: int) -> tuple[int, ...]:
    """Estimate the bytes of a sender's first `messages` messages, by interpolating snapshots."""
    remaining = iter(snapshots)
    before = next(remaining)
    for after in remaining:
        if after.messages > messages:
            share = (messages - before.messages) / (after.messages - before.messages)
            pairs = zip(before.sizes_bytes, after.sizes_bytes, strict=True)
            return tuple(low + int((high - low) * share) for low, high in pairs)
        before = after
    return before.sizes_bytes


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


_ALL_SENDERS: Final = ""
_STAY_SECONDS: Final = {
    names.PARKED: names.KEPT_MAX_MS / 1000,
    **{delay.name: delay.ttl_ms / 1000 for delay in names.RETRY_QUEUES},
}


class Quotas:
    """The quota accounts of all clients that one worker serves in one vhost.

    The accounts survive reconnects.
    """

    def __init__(self) -> None:
        self._inboxes: dict[tuple[str, str, str], InboxAccount] = {}
        """The inbox accounts by sender, vhost and inbox. The directory bounds their number."""
        self._stored: dict[tuple[str, str, str, Traffic], _Stored] = {}
        """What the retry and parking queues hold, by sender, queue, recipient and `Traffic`."""
        self._parked_messages = inf
        self._unread_by_sender: Counter[str] = Counter()

    def account(
        self, sender: str, vhost: str, inbox: str, limits: QueueLimits, now: float
    ) -> InboxAccount:
        """Return the account of a sender in an inbox, opening it if this is the first message."""
        account = self._inboxes.get((sender, vhost, inbox))
        if account is None:
            account = InboxAccount(
                sender, vhost, inbox, limits.inbox_bytes, now, self._unread_by_sender
            )
            self._inboxes[sender, vhost, inbox] = account
        return account

    def reserve(
        self,
        sender: str,
        recipient: str,
        traffic: Traffic,
        queue: str,
        size_bytes: int,
        limits: QueueLimits,
        now: float,
    ) -> bool:
        """Count a message against its quota in a retry queue or in the parking queue.

        Return False, and count nothing, if that quota is used up.
        """
        queue_bytes = limits.parked_bytes if queue == names.PARKED else limits.retry_bytes
        shares = {(sender, queue, recipient, traffic): _SHARES[traffic].shared}
        if traffic is not Traffic.CASE:
            shares[_ALL_SENDERS, queue, "", Traffic.POSITION] = ALL_UPDATES_SHARE

        accounts = []
        for key, share in shares.items():
            stored = self._stored.setdefault(key, _Stored())
            stored.quota_bytes = queue_bytes * share
            stored.forget(now)
            accounts.append(stored)
        if any(stored.size_bytes >= stored.quota_bytes for stored in accounts):
            return False
        for stored in accounts:
            stored.add(now + _STAY_SECONDS[queue], max(size_bytes, SHARED_MIN_BYTES))
        return True

    @property
    def has_parked(self) -> bool:
        """Whether any sender is counted as having messages in the parking queue."""
        return any(queue == names.PARKED for _, queue, _, _ in self._stored)

    def parking_measured(self, depth: QueueMeasurement, now: float) -> None:
        """Free the quota of parked messages that have expired, or were replayed or dropped."""
        # The larger of two measurements counts, because a queue that answers too late reports no
        # messages.
        most_messages = max(depth.messages, self._parked_messages)
        self._parked_messages = depth.messages
        for (_, queue, _, _), stored in self._stored.items():
            if queue == names.PARKED:
                stored.forget(now, most_messages)

    def forget_idle(self, now: float) -> None:
        """Close the accounts that hold nothing any more. Call it periodically."""
        for stored in self._stored.values():
            stored.forget(now)
        self._stored = {key: stored for key, stored in self._stored.items() if stored.size_bytes}
        if not self.has_parked:
            self._parked_messages = inf
        oldest = now - 2 * _STAY_SECONDS[names.PARKED]
        self._inboxes = {
            key: account
            for key, account in self._inboxes.items()
            if max(account.batch_began_at, account.admitted_at) > oldest or account.unread_messages
        }

    def accounts_to_measure(self, limits: QueueLimits) -> list[InboxAccount]:
        """Return the accounts to measure periodically, so that the quota gauge stays accurate."""
        least_share = SHOWN_RATIO * CASE_QUOTA_SHARE
        return [
            account
            for account in self._inboxes.values()
            if account.used_ratio >= SHOWN_RATIO
            or account.unread_bytes >= least_share * limits.inbox_bytes
            or account.is_in_doubt
        ]

    def used_ratios(self) -> dict[tuple[str, str], float]:
        """Return the used fraction of the fullest quota, for each pair of sender and queue."""
        ratios: dict[tuple[str, str], float] = {}
        for sender, queue, ratio in self._all_ratios():
            if ratio >= ratios.get((sender, queue), SHOWN_RATIO):
                ratios[sender, queue] = ratio
        return ratios

    def _all_ratios(self) -> Iterator[tuple[str, str, float]]:
        for account in self._inboxes.values():
            yield account.sender, account.inbox, account.used_ratio
        for (sender, queue, _, _), stored in self._stored.items():
            if sender != _ALL_SENDERS:
                yield sender, queue, stored.size_bytes / stored.quota_bytes
