"""Checks that the service report of a chaos run tells what the run did (docs/delivery/watch.md)."""

import time
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from bench.accounting.ledger import LedgerResult
from bench.chaos.faults import CUT_SECONDS, Act, FaultTarget
from bench.chaos.result import Reported, Strike
from bench.failure import BenchFailure
from bench.generator.processes import wait_until
from router.settings.sections import WatchConfig
from watch.asking import EventsError
from watch.history.api import HistoryAnswer, HistoryClient, HistoryQuery, Period
from watch.history.calendar import day_of
from watch.history.periods import Periods, between, seconds_of, within

CATCH_UP_SECONDS: Final = 60.0
LOOK_SECONDS: Final = 2.0
STRIKING_SECONDS: Final = 2.0
"""How long a fault may take to strike all its victims."""


class ReportCheck:
    """Reads the history of a watch from now on. The methods raise BenchFailure."""

    def __init__(self, watch: WatchConfig, clients: Sequence[str]) -> None:
        self._watch = HistoryClient(watch)
        self._clients = tuple(clients)
        self._began = time.time()
        # The broker may have the events of an earlier run.
        self._delivered_before = _delivered(self._settled())

    def finish(
        self, ledger: LedgerResult, strikes: Sequence[Strike], load_began: float
    ) -> tuple[Reported, list[str]]:
        """Return the report's figures, and a line for each that is untrue.

        `load_began` is the epoch time from which the strikes' times count.
        """
        answer = self._settled()
        missing = self._periods(answer.missing, load_began)
        outages = self._periods(answer.hub_outages, load_began)
        reported = Reported(
            _delivered(answer) - self._delivered_before, seconds_of(missing), seconds_of(outages)
        )
        untrue = [*_untrue_counts(reported, ledger)]
        for strike in strikes:
            at = load_began + strike.at_seconds
            if not _is_listed(strike, at, outages):
                untrue.append(f"{strike.kind.name}: the report has no outage of the hub")
        return reported, untrue

    def _periods(self, periods: Iterable[Period], since: float) -> Periods:
        return within(((each.since, each.until) for each in periods), since, time.time())

    def _settled(self) -> HistoryAnswer:
        """Return the history once its counts stand still, and the watch has observed the rooms."""
        answers: list[HistoryAnswer] = []

        def is_settled() -> bool:
            now = time.time()
            days = day_of(self._began), day_of(now)
            try:
                answer = self._watch.history(
                    HistoryQuery(*days, ("rows", "outages"), clients=self._clients)
                )
            except EventsError:  # it has just started
                return False
            answers.append(answer)
            is_current = not any(each.until >= now for each in answer.not_observed)
            return is_current and [each.rows for each in answers[-2:]] == [answer.rows] * 2

        wait_until(is_settled, CATCH_UP_SECONDS, LOOK_SECONDS)
        if not answers:
            raise BenchFailure("the watch gives no report")
        return answers[-1]


def _delivered(answer: HistoryAnswer) -> int:
    return sum(row.delivered for row in answer.rows)


def _untrue_counts(reported: Reported, ledger: LedgerResult) -> Iterator[str]:
    """Yield a line for a wrong count. A killed worker's last events are in a missing period."""
    arrivals = ledger.delivered + ledger.marked_duplicates + ledger.unmarked_duplicates
    is_too_low = reported.delivered < ledger.delivered and not reported.missing_seconds
    if is_too_low or reported.delivered > arrivals:
        yield f"the report has {reported.delivered} deliveries, and the inboxes had {arrivals}"


def _is_listed(strike: Strike, at: float, outages: Periods) -> bool:
    """Return whether the outages cover a fault at an epoch time, if it must stop all routing."""
    kind = strike.kind
    is_cut_off = kind.victim is FaultTarget.LINK and kind.seconds >= CUT_SECONDS
    if not (is_cut_off or kind.act is Act.POWER):
        return True
    since = at + STRIKING_SECONDS
    return not between(outages, since, max(at + kind.seconds, since + 1))
