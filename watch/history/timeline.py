"""Says of each moment of a period whether it was counted, observed, and routed."""

from collections import defaultdict
from collections.abc import Mapping
from datetime import date
from functools import cached_property
from math import inf
from typing import Final

from watch.history import days
from watch.history.api import HubOutage
from watch.history.calendar import end_of, start_of
from watch.history.periods import Periods, between, seconds_of, union, within, without
from watch.history.reading import Reading

LAG_SECONDS: Final = 30.0
"""The last seconds before now are not missing: the watch's next round will have seen them."""
ROUNDING_SECONDS: Final = 2.0
"""Periods are stored in whole seconds, so a shorter gap between two says nothing."""


class Timeline:
    """The periods of a reading, up to the epoch time `now`.

    `known_since` says when the history first knew of each client.
    """

    def __init__(self, reading: Reading, now: float, known_since: Mapping[str, float]) -> None:
        self._known_since = known_since
        self._reading = reading
        self._now = now
        self._since = start_of(reading.since)
        self._until = min(end_of(reading.until), now)
        self._coverage = reading.history.coverage()
        self._unsettled = self._coverage.unsettled()

    def _periods(self, section: str) -> Periods:
        periods = self._reading.periods(section) + self._unsettled.get(section, [])
        return within(periods, self._since, self._until)

    def _first_start(self, section: str) -> float:
        """Return the earliest start of all time in a section, or infinity."""
        waiting = (since for since, _ in self._coverage.waiting.get(section, ()))
        return min([self._reading.first_start(section) or inf, *waiting])

    def _gaps(self, periods: Periods) -> Periods:
        """Return the time that some periods leave, apart from the last seconds."""
        gaps = between(periods, self._since, self._until)
        is_lag = periods and gaps and self._now - gaps[-1][0] <= LAG_SECONDS
        return gaps[:-1] if is_lag and gaps[-1][1] == self._until else gaps

    @cached_property
    def older_rules(self) -> Periods:
        """The periods that were counted by the older rules.

        A wrong clock has made these rules store days to come, and days of which nothing was seen.
        So they count only before the present rules, and on days that have other figures.
        """
        periods = self._periods(days.OLDER_COUNTED)
        if not periods:
            return []
        reading = self._reading
        empty = reading.days_with(days.OLDER_COUNTED)
        empty -= reading.days_with(days.MESSAGES) | reading.days_with(days.PRESENCE)
        false = [(start_of(day), end_of(day)) for day in empty]
        return without(periods, [*false, (self._first_start(days.COUNTED), inf)])

    def missing(self) -> Periods:
        counted = self._periods(days.COUNTED) + self.older_rules
        # Events with a wrong date already count for today, even if that date is later today.
        unsent = self._reading.periods(days.UNSENT) + self._unsettled[days.UNSENT]
        return union(self._gaps(counted) + within(unsent, self._since, end_of(self._reading.until)))

    @cached_property
    def _hub_outages(self) -> Periods:
        return self._periods(days.HUB_OUTAGES)

    def hub_outages(self) -> list[HubOutage]:
        coverage = self._coverage
        is_current = coverage.has_outage and self._now - coverage.last_look_at <= LAG_SECONDS
        lasts_from = min(coverage.last_look_at, self._now) if is_current else inf
        return [HubOutage(since, until, until >= lasts_from) for since, until in self._hub_outages]

    @cached_property
    def _observed(self) -> Periods:
        return self._periods(days.OBSERVED)

    def not_observed(self) -> Periods:
        gaps = self._gaps(self._observed + self._hub_outages + self.older_rules)
        return [(since, until) for since, until in gaps if until - since >= ROUNDING_SECONDS]

    def presence(self) -> dict[tuple[str, str], float]:
        """Return each client's seconds that were "connected", "observed" and "unobserved".

        A client's time is that of the days on which it was observed, and of the days after them on
        which nobody was. No time counts before the history began, or the client was added.
        """
        first = min(self._first_start(days.COUNTED), self._first_start(days.OLDER_COUNTED))
        # The older rules have stored how long the rooms were observed, but not when.
        unobserved = within(self._gaps(self._observed), first, inf)
        totals = defaultdict[str, float](float)
        present: list[str] = []
        lacking_seconds = 0.0
        for day, values in self._reading.by_day(days.PRESENCE):
            for key, ms in values.items():
                totals[key] += ms / 1000
            lacking_seconds += self._unobserved_seconds(day, unobserved, values)
            before = set(present) if lacking_seconds else set()
            present = [key for key in values if key.endswith("\tobserved")] or present
            if present and lacking_seconds:
                for key in present:
                    client, _ = _client_and_kind(key)
                    seconds = lacking_seconds
                    added_at = self._known_since.get(client, 0.0)
                    if key not in before and start_of(day) < added_at < end_of(day):
                        seconds = min(
                            seconds, seconds_of(within(unobserved, added_at, end_of(day)))
                        )
                    totals[f"{client}\tunobserved"] += seconds
                lacking_seconds = 0.0
        return {_client_and_kind(key): seconds for key, seconds in totals.items()}

    def _unobserved_seconds(self, day: date, gaps: Periods, presence: dict[str, int]) -> float:
        start, end = start_of(day), end_of(day)
        seconds = seconds_of(within(gaps, start, end))
        if within(self.older_rules, start, end):
            dated_seconds = seconds_of(within(self._observed, start, end))
            seconds -= max(0.0, max(presence.values(), default=0) / 1000 - dated_seconds)
        return max(0.0, seconds)


def _client_and_kind(key: str) -> tuple[str, str]:
    client, _, kind = key.partition(days.SEPARATOR)
    return client, kind
