"""Turns what each round finds of the rooms into the periods of their outages. No I/O.

An outage begins with the arrival of a message that did not get through, and ends when the room is
served again. Its page may go on for longer (docs/delivery/watch.md#outages).
"""

import math
from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

from watch.history.calendar import day_of, start_of
from watch.history.days import OUTAGES, SEPARATOR, Additions
from watch.status.outages import Trouble

BRIDGED_SECONDS: Final = 600.0
"""A room that is not served before and after a shorter pause of the rounds has one outage."""

_Key = tuple[str, str]
"""A client, and the kind of an outage."""


class _Logged(NamedTuple):
    since: float
    until: float


class OutageLog:
    """Logs the outages of one process, which goes on from those that are stored.

    `stored` has the keys and values of the section `OUTAGES` of the last days. `judged_at` is the
    epoch time of the last logged round: the outages that end with it still lasted.
    """

    def __init__(self, stored: Iterable[tuple[str, int]], judged_at: float) -> None:
        self._logged: dict[_Key, _Logged] = {}
        """The last outage of each kind that each client had."""
        self._last: dict[str, tuple[float, str]] = {}
        """The end and the kind of each client's last outage."""
        self._lasting: set[_Key] = set()
        self._unserved_at: dict[_Key, float] = {}
        for text, until in sorted(stored, key=lambda item: item[1]):
            client, kind, since = text.split(SEPARATOR)
            self._note((client, kind), int(since), until)
            if until >= math.ceil(judged_at) > 0:
                self._lasting.add((client, kind))

    def count(
        self, troubles: Iterable[Trouble], unserved: Collection[_Key], at: float
    ) -> Additions:
        """Return the figures of what `OutageFinder` has found in a round at an epoch time."""
        additions = Additions()
        self._unserved_at |= dict.fromkeys(unserved, at)
        self._lasting.intersection_update(unserved)
        for trouble in troubles:
            key = trouble.client, trouble.fault.value
            came_at = at - trouble.age_seconds
            last_end, last_kind = self._last.get(trouble.client, (0.0, ""))
            # Cases that were young when a room recovered belong to the outage that has ended.
            if came_at < last_end and last_kind != key[1] and key not in unserved:
                continue
            # The room may have come back before its expired cases were an outage.
            until = max(at - trouble.ended_seconds_ago, self._unserved_at.get(key, 0.0))
            begins_at = came_at if key in self._lasting else max(came_at, last_end)
            self._log(additions, key, min(begins_at, until), until)
            if key in unserved:
                self._lasting.add(key)
        for key in self._lasting:
            until = self._logged[key].until
            self._log(additions, key, until if at - until < BRIDGED_SECONDS else at, at)
        return additions

    def _log(self, additions: Additions, key: _Key, since: float, until: float) -> None:
        """Add a period. If it continues the last one, it takes that one's key in the day."""
        before = self._logged.get(key)
        if before is not None and since <= before.until:
            since = max(before.since, start_of(day_of(before.until)))
            until = max(before.until, until)
        additions.add_period(OUTAGES, since, until, key)
        self._note(key, since, until)

    def _note(self, key: _Key, since: float, until: float) -> None:
        client, kind = key
        self._logged[key] = _Logged(since, until)
        self._last[client] = max(self._last.get(client, (0.0, "")), (until, kind))
