"""Knows which batches of events the history has counted, and what that says of each period. No I/O.

No single wall clock is believed (docs/delivery/history.md#wrong-clocks). A worker's first batch is
dated by the worker's clock if the watch's allows that date, and its later ones by its monotonic
clock. The periods wait here, and `settle` gives them to their days only when they have surely
passed. Until then they can be taken back: at once if a worker's clock steps soon after it was
believed, and otherwise when the watch's clock has contradicted them for an hour.
"""

from collections.abc import Iterable
from math import inf
from typing import Final

from msgspec import Struct

from router.observe.stream import ENDED
from watch.history.calendar import day_of
from watch.history.days import COUNTED, HUB_OUTAGES, OBSERVED, UNSENT, Additions
from watch.history.periods import Periods, between, seconds_of, union, within, without
from watch.stream.event_time import Stamp

SKEW_SECONDS: Final = 30.0
"""Clocks that differ by less than this agree."""
DOUBT_SECONDS: Final = 3600.0
"""A clock that has disagreed for this long is taken to be right."""
SHORTEST_OUTAGE_SECONDS: Final = 3.0
"""A shorter pause of all workers cannot be told from the pause between two of their batches."""
UNSENT_SECONDS: Final = 2.0
"""How long before a worker's last batch its first unsent event may be dated."""
ROUND_SECONDS: Final = 3.0
"""A worker's silence is counted in rounds of this length, and only while others are heard."""
LATE_ROUNDS: Final = 2
SILENT_ROUNDS: Final = 20
"""A worker that is not heard in so many rounds has died with its last events."""
QUIET_LOOKS: Final = 3
"""If the watch catches up so often without hearing any worker, the hub does not route."""
REMEMBERED_SECONDS: Final = 3 * 86_400
"""How long a silent worker is remembered: longer than the stream keeps its batches."""


class BatchTimes(Struct, frozen=True, gc=False):
    """What a batch of events says about time.

    `clock_at` is the worker's wall clock when it sent the batch, and `routing_seconds` how long it
    had then routed without a break. A batch may lack both. `dates` are those of its first and last
    event.
    """

    stamp: Stamp
    clock_at: float | None = None
    routing_seconds: float | None = None
    dates: tuple[float, ...] = ()


class _Counted(Struct, array_like=True):
    """A worker's last counted batch, and an epoch time that is not after that batch.

    `offset_seconds` turns the worker's monotonic time into epoch time, once a batch has a date.
    `claimed_offset_seconds` turns it into the time of the worker's own wall clock.
    """

    number: int
    at: float
    is_running: bool
    silent_rounds: int = 0
    offset_seconds: float | None = None
    claimed_offset_seconds: float | None = None


class HistoryCoverage(Struct):
    """How far the history has counted. Times are epoch seconds, or 0 for none.

    The stream has been read up to the batch of the time `known_at`, and without a gap since
    `seen_since`. Since `unsent_since`, a worker has dropped events. `may_have_gap` is set when the
    stream does not go on where it was left, until the next batch shows whether anything is missing.
    """

    workers: dict[str, _Counted] = {}
    known_at: float = 0.0
    seen_since: float = 0.0
    unsent_since: float = 0.0
    may_have_gap: bool = True
    waiting: dict[str, Periods] = {}
    """The periods that are not yet in their days, by section."""
    leapt_at: float = 0.0
    """The last date that no monotonic clock connects with the one before it."""
    leapt_from: float = 0.0
    """The last date before that leap, and before any others that came within an hour of it."""
    routed_at: float = 0.0
    """The last time at which a worker is known to have routed."""
    observed_at: float = 0.0
    """The end of the last observation of the rooms."""
    judged_at: float = 0.0
    """When the rooms' outages were last logged."""
    looked_at: float = 0.0
    """The watch's own clock when it last began to catch up, and succeeded."""
    quiet_looks: int = 0
    """How often the watch has caught up since it last heard a worker."""
    doubted_seconds: float | None = None
    """For how long the watch's clock has contradicted `known_at`, or None if it does not."""

    # ---- batches ---------------------------------------------------------------------------------

    def hear(self, batch: BatchTimes, now: float, additions: Additions) -> bool:
        """Note a batch, and return whether it is yet to be counted. `now` is the watch's clock."""
        stamp = batch.stamp
        last = self.workers.get(stamp.stream)
        if self.may_have_gap and (last is None or stamp.number > last.number + 1):
            if not self._is_proven:  # the batches that are gone may have shown a clock's step
                self._take_back(self.leapt_from)
            self._begin_gap()
        self.may_have_gap = False
        if last is not None and stamp.number <= last.number:
            return False
        is_new = last is None
        worker = last or self._add_worker(stamp.stream)
        if stamp.number > worker.number + 1:
            self._lose_events_after(worker)
        if self._has_stepped(batch, worker) and not self._is_proven:
            self._take_back(self.leapt_from)
        at = self._date_of(batch, worker, now)
        self._check_dates(batch.dates, worker, at, additions)
        heard_before = worker.at
        worker.number = stamp.number
        worker.is_running = stamp.complete_until != ENDED
        worker.silent_rounds = self.quiet_looks = 0
        if at is not None:
            if worker.offset_seconds is None and at > self.known_at + SKEW_SECONDS:
                self._note_leap(at)
            worker.at = at
            worker.offset_seconds = at - stamp.sent_at
            self._reach(at)
            if batch.routing_seconds:
                self._note_routing(at - batch.routing_seconds, at)
            elif batch.routing_seconds is None and worker.is_running:
                self._note_routing(at if is_new else heard_before, at)
        return True

    def _add_worker(self, stream: str) -> _Counted:
        """Register a new process. If the one that it replaces has not ended, that was killed."""
        place = stream.rpartition(".")[0]
        for name, replaced in self.workers.items():
            if replaced.is_running and name.rpartition(".")[0] == place:
                self._lose_events_after(replaced)
        worker = self.workers[stream] = _Counted(0, self.known_at, is_running=True)
        return worker

    def _begin_gap(self) -> None:
        """Note that what follows `known_at` is unknown, such as whether a worker has died."""
        for worker in self.workers.values():
            if worker.is_running and self.seen_since:
                self._add(UNSENT, max(worker.at - UNSENT_SECONDS, self.seen_since), self.known_at)
        self.seen_since = 0.0

    def _has_stepped(self, batch: BatchTimes, worker: _Counted) -> bool:
        """Note a worker's wall clock, and return whether it has been set since its last batch."""
        if batch.clock_at is None:
            return False
        before = worker.claimed_offset_seconds
        worker.claimed_offset_seconds = offset = batch.clock_at - batch.stamp.sent_at
        return before is not None and abs(offset - before) > SKEW_SECONDS

    def _date_of(self, batch: BatchTimes, worker: _Counted, now: float) -> float | None:
        """Return when a batch was sent, or None if no clock can be believed about that."""
        claimed = batch.clock_at or max(batch.dates, default=-inf)
        if worker.offset_seconds is not None:
            expected = batch.stamp.sent_at + worker.offset_seconds
            return claimed if abs(claimed - expected) <= SKEW_SECONDS else expected
        if self.known_at - SKEW_SECONDS <= claimed <= now + SKEW_SECONDS:
            return claimed
        is_just_sent = abs(now - self.looked_at) <= SKEW_SECONDS
        return now if is_just_sent and now >= self.known_at - SKEW_SECONDS else None

    def _note_leap(self, at: float) -> None:
        """Note that only wall clocks say how much time has passed before a batch."""
        if self._is_proven:
            self.leapt_from = self.known_at
        elif self.doubted_seconds is not None:  # that time has passed the dates proves nothing
            self._take_back(self.leapt_from)
        self.leapt_at = at

    @property
    def _is_proven(self) -> bool:
        """Whether the dates had followed monotonic clocks for an hour before any doubt."""
        return self.known_at - (self.doubted_seconds or 0.0) - self.leapt_at > DOUBT_SECONDS

    def _take_back(self, since: float) -> None:
        """Forget all dates after a time. Events that have such dates may be on a wrong day."""
        routed = without(self.waiting.get(COUNTED, []), self.waiting.get(HUB_OUTAGES, []))
        unsent = union(self.waiting.get(UNSENT, []) + within(routed, since, inf))
        self.waiting = {name: within(each, -inf, since) for name, each in self.waiting.items()}
        self.waiting[UNSENT] = unsent
        self.known_at = since
        self._begin_gap()
        self.unsent_since = self.routed_at = self.observed_at = 0.0
        self.doubted_seconds = None
        for worker in self.workers.values():
            worker.at = min(since, worker.at)
            worker.offset_seconds = None

    def _check_dates(
        self, dates: Iterable[float], worker: _Counted, sent_at: float | None, additions: Additions
    ) -> None:
        """If an event may count on a wrong day, mark its true time and the one that it claims."""
        for at in dates:
            if sent_at is None or not _is_on_its_day(at, worker.at, sent_at):
                self._lose_events_after(worker)
                additions.add_period(UNSENT, at // 60 * 60, at // 60 * 60 + 60)

    def _lose_events_after(self, worker: _Counted) -> None:
        worker.is_running = False
        if self.seen_since:  # otherwise the time is missing anyway
            since = max(worker.at - UNSENT_SECONDS, self.seen_since)
            self.unsent_since = min(since, self.unsent_since or since)

    def _reach(self, at: float) -> None:
        """Note that the stream has been read up to a time."""
        if not self.seen_since:
            self.seen_since = self.known_at = self.routed_at = max(at, self.known_at)
            self.observed_at = 0.0
        if at // ROUND_SECONDS > self.known_at // ROUND_SECONDS:
            for worker in self.workers.values():
                worker.silent_rounds += worker.is_running
                if worker.is_running and worker.silent_rounds > SILENT_ROUNDS:
                    self._lose_events_after(worker)
        self._add(COUNTED, self.known_at, at)
        self.known_at = max(at, self.known_at)
        if self.unsent_since:
            self._add(UNSENT, self.unsent_since, self.known_at)
            self.unsent_since = 0.0

    def _note_routing(self, since: float, until: float) -> None:
        if self.routed_at and since - self.routed_at >= SHORTEST_OUTAGE_SECONDS:
            self._add(HUB_OUTAGES, self.routed_at, since)
        outages = self.waiting.get(HUB_OUTAGES)
        if outages and since < outages[-1][1]:  # this worker's batches were only held up
            rest = without(outages, [(since, until)])
            self.waiting[HUB_OUTAGES] = [
                (start, end) for start, end in rest if end - start >= SHORTEST_OUTAGE_SECONDS
            ]
        self.routed_at = max(until, self.routed_at)

    def _add(self, section: str, since: float, until: float) -> None:
        self.waiting[section] = union([*self.waiting.get(section, ()), (since, until)])

    # ---- the watch's rounds ----------------------------------------------------------------------

    def catch_up(self, looked_at: float, now: float, passed_seconds: float) -> None:
        """Note that the watch has read all that the stream had when its clock said `looked_at`.

        `passed_seconds` is the monotonic time since the last call in this process.
        """
        is_heard = not self.quiet_looks and self.known_at > 0
        is_ahead = self.known_at > now + SKEW_SECONDS
        # The last batch was sent after the look before this one.
        is_behind = is_heard and self.known_at < min(self.looked_at, looked_at) - SKEW_SECONDS
        agrees = self.known_at >= looked_at - SKEW_SECONDS if is_heard else self._is_proven
        if agrees and not is_ahead:
            self.doubted_seconds = None
        elif self.doubted_seconds is not None:
            self.doubted_seconds += passed_seconds
        elif is_ahead or is_behind:
            self.doubted_seconds = 0.0
        if (self.doubted_seconds or 0.0) > DOUBT_SECONDS:
            self._take_back(min(now, self.known_at if self._is_proven else self.leapt_from))
            self.known_at = self.leapt_from = self.leapt_at = now
        self.looked_at = looked_at
        self.quiet_looks += 1

    def observe(self, *, is_continued: bool) -> float:
        """Note a look at the rooms, and return for how many seconds of routing it stands.

        `is_continued` says that the look before it was recent.
        """
        since = self.observed_at if is_continued else 0.0
        self.observed_at = self.routed_at if self.doubted_seconds is None else 0.0
        if not since:
            return 0.0
        observed = between(self.waiting.get(HUB_OUTAGES, []), since, self.observed_at)
        for period in observed:
            self._add(OBSERVED, *period)
        return seconds_of(observed)

    # ---- results ---------------------------------------------------------------------------------

    def settle(self, since: float, until: float) -> Additions:
        """Remove the waiting periods between two times, and return those that can be believed."""
        additions = Additions()
        for section, periods in self.waiting.items():
            for period in within(periods, since, until) if self.doubted_seconds is None else ():
                additions.add_period(section, *period)
            self.waiting[section] = without(periods, [(since, until)])
        return additions

    @property
    def settled_until(self) -> float:
        """The time before which no period waits, and none will."""
        starts = (periods[0][0] for periods in self.waiting.values() if periods)
        return min([self.known_at or inf, *starts])

    @property
    def last_look_at(self) -> float:
        """The time up to which the stream has been read, also if no worker is heard."""
        is_quiet = self.quiet_looks > QUIET_LOOKS and self.seen_since and not self.may_have_gap
        return max(self.known_at, self.looked_at) if is_quiet else self.known_at

    @property
    def has_exact_ends(self) -> bool:
        """Whether batches bring their workers' clocks, or the watch has looked and found none."""
        clocks = [each.claimed_offset_seconds is not None for each in self.workers.values()]
        return any(clocks) if clocks else self.looked_at > 0

    @property
    def surely_read_at(self) -> float:
        """A time that is not after the last batch even if a clock was ahead, or 0 for none."""
        return self.known_at if self._is_proven else self.leapt_from or self.known_at

    @property
    def has_outage(self) -> bool:
        """Whether no worker routed when the watch last read the stream."""
        return 0 < self.routed_at <= self.last_look_at - SHORTEST_OUTAGE_SECONDS

    def unsettled(self) -> dict[str, Periods]:
        """Return the waiting periods, and those that have not ended, by section.

        While their dates are doubted, they say only what is missing.
        """
        until = self.last_look_at
        is_quiet = self.quiet_looks > QUIET_LOOKS
        # A silent worker may have died with its last events.
        silent_since = [
            max(worker.at - UNSENT_SECONDS, self.seen_since)
            for worker in self.workers.values()
            if worker.is_running and (is_quiet or worker.silent_rounds > LATE_ROUNDS)
        ]
        lasting = {
            COUNTED: [self.known_at],
            UNSENT: filter(None, [*silent_since, self.unsent_since]),
            HUB_OUTAGES: [self.routed_at] if self.has_outage else [],
        }
        found = self.waiting | {
            section: union([*self.waiting.get(section, ()), *((each, until) for each in starts)])
            for section, starts in lasting.items()
        }
        return found if self.doubted_seconds is None else {UNSENT: found[UNSENT]}

    def forget_old_workers(self, sure_at: float) -> None:
        first = sure_at - REMEMBERED_SECONDS
        self.workers = {
            name: worker
            for name, worker in self.workers.items()
            if worker.is_running or (worker.at or self.known_at) >= first
        }


def _is_on_its_day(at: float, earliest: float, latest: float) -> bool:
    """Return whether an event's date has the right day, given the true times that it may have."""
    first, last = earliest - SKEW_SECONDS, latest + SKEW_SECONDS
    return first <= at <= last or day_of(first) == day_of(at) == day_of(last)
