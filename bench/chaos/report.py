"""Checks that the service report of a chaos run tells what the run did (docs/delivery/watch.md)."""

import time
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain
from math import inf
from pathlib import Path
from typing import Final

from msgspec import Struct

from bench.accounting.journal import NOWHERE, RecordKind, records
from bench.chaos.faults import CUT_SECONDS, FaultAction, FaultTarget
from bench.chaos.result import InjectedFault, Reported
from bench.failure import BenchFailure
from bench.generator.processes import wait_until
from router.observe.events import Action
from router.settings.sections import WatchConfig
from watch.api import MOST_EVENTS, Query, WatchClient
from watch.asking import EventsError
from watch.history.api import EpochPeriod, HistoryAnswer, HistoryClient, HistoryQuery
from watch.history.calendar import day_of
from watch.history.periods import Periods, between, seconds_of, within

CATCH_UP_SECONDS: Final = 60.0
LOOK_SECONDS: Final = 2.0
STRIKING_SECONDS: Final = 2.0
"""How long a fault may take to strike all its victims."""


class _JournaledMessage(Struct):
    """What the journals say of one message. Times are epoch seconds."""

    published_at: float = -inf
    arrived_at: float = inf
    copies: int = 0


class ReportCheck:
    """Reads the history of a watch from now on. The methods raise BenchFailure."""

    def __init__(self, watch: WatchConfig, clients: Sequence[str]) -> None:
        self._watch = HistoryClient(watch)
        self._traces = WatchClient(watch)
        self._clients = tuple(clients)
        self._began = time.time()
        # The broker may have the events of an earlier run.
        self._delivered_before = _delivered(self._settled())

    def finish(
        self, journals: Iterable[Path], strikes: Sequence[InjectedFault], load_began: float
    ) -> tuple[Reported, list[str]]:
        """Return the report's figures, and a line for each that is untrue.

        `load_began` is the epoch time from which the strikes' times count.
        """
        answer = self._settled()
        missing = self._periods(answer.missing, load_began)
        outages = self._periods(answer.hub_outages, load_began)
        journaled = _journaled_messages(journals, self._clients)
        counted = self._traced_deliveries()
        uncounted = {name: each for name, each in journaled.items() if name not in counted}
        reported = Reported(
            delivered=_delivered(answer) - self._delivered_before,
            uncounted=len(uncounted),
            duplicates=counted.total() - len(counted),
            missing_seconds=seconds_of(missing),
            outage_seconds=seconds_of(outages),
        )
        untrue = [*_untrue_counts(reported, counted, journaled)]
        if hidden := [
            name
            for name, each in uncounted.items()
            if not within(missing, each.published_at, each.arrived_at)
        ]:
            untrue.append(f"the report lacks {_some(hidden)} outside its missing periods")
        for strike in strikes:
            at = load_began + strike.at_seconds
            if not _is_listed(strike, at, outages):
                untrue.append(f"{strike.kind.name}: the report has no outage of the hub")
        return reported, untrue

    def _traced_deliveries(self) -> Counter[str]:
        """Return how often the watch has seen each message of the run delivered, by its id."""
        counted = Counter[str]()
        after = 0
        while True:
            try:
                page = self._traces.events(Query(after=after, most=MOST_EVENTS))
            except EventsError as error:
                raise BenchFailure(str(error)) from error
            if not page.events:
                return counted
            after = page.last
            counted.update(
                event.distribution_id
                for event in (each.event for each in page.events)
                if event.action == Action.FORWARDED and event.at.timestamp() >= self._began
            )

    def _periods(self, periods: Iterable[EpochPeriod], since: float) -> Periods:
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


def _journaled_messages(
    journals: Iterable[Path], senders: Sequence[str]
) -> dict[str, _JournaledMessage]:
    """Return the messages that have reached an inbox, by their ids."""
    offset_seconds = time.time() - time.monotonic()
    journaled: dict[str, _JournaledMessage] = {}
    for record in chain.from_iterable(map(records, journals)):
        if record.client == NOWHERE:
            continue
        arrivals = journaled.setdefault(
            f"{senders[record.client]}_{record.number}", _JournaledMessage()
        )
        at = offset_seconds + record.nanoseconds / 1e9
        if record.kind in (RecordKind.PUBLISHED, RecordKind.RESENT):
            arrivals.published_at = at
        elif record.kind == RecordKind.RECEIVED:
            arrivals.arrived_at = min(at, arrivals.arrived_at)
            arrivals.copies += 1
    return {name: each for name, each in journaled.items() if each.copies}


def _untrue_counts(
    reported: Reported, counted: Counter[str], journaled: Mapping[str, _JournaledMessage]
) -> Iterator[str]:
    """Yield a line for each way in which the report counts what did not arrive."""
    if reported.delivered != counted.total():
        yield f"the report has {reported.delivered} deliveries, and the traces {counted.total()}"
    if invented := [
        name
        for name, count in counted.items()
        if count > journaled.get(name, _JournaledMessage()).copies
    ]:
        yield f"the report has more deliveries than arrivals for {_some(invented)}"


def _some(ids: Sequence[str]) -> str:
    return f"{len(ids)} of the messages, such as {ids[0]}"


def _is_listed(strike: InjectedFault, at: float, outages: Periods) -> bool:
    """Return whether the outages cover a fault at an epoch time, if it must stop all routing."""
    kind = strike.kind
    is_cut_off = kind.victim is FaultTarget.LINK and kind.seconds >= CUT_SECONDS
    if not (is_cut_off or kind.act is FaultAction.POWER):
        return True
    since = at + STRIKING_SECONDS
    return not between(outages, since, max(at + kind.seconds, since + 1))
