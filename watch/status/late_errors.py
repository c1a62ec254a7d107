"""Follows the cases that a recipient takes, and then answers with an error.

A gateway may acknowledge each case at once, while the software behind it fails on all of them. Then
an acknowledgement must not end the run of failures. So after such an error the recipient is on
probation: its cases are judged in their order, each when its error has come or has had time to.
Only the verdicts are stored (docs/delivery/watch.md#outages). All times are event time.
"""

from collections import OrderedDict, deque
from dataclasses import dataclass, field
from itertools import takewhile
from typing import Final

from watch.status.failures import DeliveredCase, FailureTable

CASES_MAX: Final = 50_000
"""How many taken cases are remembered."""
GRACE_SECONDS: Final = 20.0
"""How much longer than twice the longest delay so far the next error may take."""
DELAY_MAX_SECONDS: Final = 360.0
"""A later error counts for nothing, or it would hold up the verdicts on later cases for long."""


@dataclass(slots=True, eq=False)
class _Taken:
    case: DeliveredCase
    is_acknowledged: bool
    at: float
    failed_at: float | None = None


@dataclass
class _Probation:
    seconds: float = GRACE_SECONDS
    pending: deque[_Taken] = field(default_factory=deque)


class LateErrors:
    """Decides when a case counts in the table of failures. Methods can raise sqlite3.Error."""

    def __init__(self, failures: FailureTable) -> None:
        self._failures = failures
        self._recent: OrderedDict[tuple[str, str], _Taken] = OrderedDict()
        """By reader and key, in the order in which they were taken."""
        # The table does not say which runs are of this kind, and a restart must end none.
        self._probations = {
            (each.reader, each.recipient): _Probation()
            for each in failures.all()
            if each.messages > 1 and not each.has_expired
        }

    def note_taken(self, case: DeliveredCase, now: float, *, is_acknowledged: bool) -> None:
        taken = _Taken(case, is_acknowledged, now)
        self._recent.pop((case.reader, case.key), None)
        self._recent[case.reader, case.key] = taken
        if len(self._recent) > CASES_MAX:
            self._recent.popitem(last=False)
        if probation := self._probations.get(_party(case)):
            probation.pending.append(taken)
        else:
            self._record(taken)

    def note_rejected(self, case: DeliveredCase, now: float) -> None:
        """Count a case that failed before it was taken, behind those that were taken earlier."""
        if probation := self._probations.get(_party(case)):
            while probation.pending:
                self._record(probation.pending.popleft())
        self._failures.add(case, now)

    def note_error(self, reader: str, key: str, now: float) -> None:
        """Take note of an error about a message that waits no more, if it is a case."""
        taken = self._recent.get((reader, key))
        if taken is None or taken.failed_at is not None or now - taken.at > DELAY_MAX_SECONDS:
            return
        taken.failed_at = now
        party = _party(taken.case)
        probation = self._probations.setdefault(party, _Probation())
        needed_seconds = min(2 * (now - taken.at), DELAY_MAX_SECONDS) + GRACE_SECONDS
        probation.seconds = max(probation.seconds, needed_seconds)
        # If a later case has failed, this one would join its run despite good cases between them.
        if taken not in probation.pending and not self._failures.has_later(taken.case):
            # It was already recorded as taken. So were the later cases: judge them again.
            later = takewhile(lambda each: each is not taken, reversed(self._recent.values()))
            again = [
                each
                for each in later
                if _party(each.case) == party
                and (each.failed_at is None or each in probation.pending)
            ]
            probation.pending = deque([taken, *reversed(again)])

    def judge(self, now: float) -> None:
        """Record the cases that are due. End a probation at a good case if no later one failed."""
        for party, probation in list(self._probations.items()):
            pending = probation.pending
            has_good_case = False
            while pending and (
                pending[0].failed_at is not None or now - pending[0].at > probation.seconds
            ):
                has_good_case = pending[0].failed_at is None
                self._record(pending.popleft())
            if has_good_case and all(each.failed_at is None for each in pending):
                for taken in self._probations.pop(party).pending:
                    self._record(taken)

    def trim(self) -> None:
        """End each idle probation whose run has left the table of failures.

        That table has a bound, and a sender can invent recipients behind a partner hub.
        """
        failing = {(each.reader, each.recipient) for each in self._failures.all()}
        self._probations = {
            party: probation
            for party, probation in self._probations.items()
            if probation.pending or party in failing
        }

    def _record(self, taken: _Taken) -> None:
        if taken.failed_at is None:
            self._failures.end_before(taken.case, is_acknowledged=taken.is_acknowledged)
        else:
            self._failures.add(taken.case, taken.failed_at)


def _party(case: DeliveredCase) -> tuple[str, str]:
    return case.reader, case.recipient
