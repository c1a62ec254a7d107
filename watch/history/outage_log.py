"""Turns what each round finds of the rooms into the periods of their outages. No I/O.

An outage begins with the arrival of a message that did not get through, and ends when the room is
served again. Its page may go on for longer (docs/delivery/watch.md#outages).
"""

import math
from collections.abc import Container, Iterable
from typing import Final, NamedTuple

from watch.history.calendar import day_of, start_of
from watch.history.days import OUTAGES, SEPARATOR, Additions
from watch.status.outages import Trouble

BRIDGED_SECONDS: Final = 600.0
"""A room that is not served before and after a shorter pause of the rounds has one outage."""


class _Logged(NamedTuple):
    since: float
    until: float


class OutageLog:
    """Logs the outages of one process, which goes on from those that are stored.

    `stored` has the keys and values of the section `OUTAGES` of the last days. `judged_at` is the
    epoch time of the last logged round: the outages that end with it still lasted.
    """

    def __init__(self, stored: Iterable[tuple[str, int]], judged_at: float) -> None:
        self._lasting: dict[tuple[str, str], _Logged] = {}
        self._last: dict[str, tuple[float, str]] = {}
        """The end and the kind of each client's last outage."""
        for key, until in stored:
            client, kind, since = key.split(SEPARATOR)
            self._note_end(client, kind, until)
            if until >= math.ceil(judged_at) > 0:
                self._lasting[client, kind] = _Logged(int(since), until)

    def count(
        self, troubles: Iterable[Trouble], unserved: Container[tuple[str, str]], at: float
    ) -> Additions:
        """Return the figures of what `OutageFinder` has found in a round at an epoch time."""
        additions = Additions()
        lasting = {
            key: logged
            for key, logged in self._lasting.items()
            if key in unserved and at - logged.until < BRIDGED_SECONDS
        }
        for trouble in troubles:
            key = trouble.client, trouble.fault.value
            came_at = at - trouble.age_seconds
            last_end, last_kind = self._last.get(trouble.client, (0.0, ""))
            # Cases that were young when a room recovered belong to the outage that has ended.
            is_left_over = came_at < last_end and last_kind != key[1] and key not in unserved
            if key not in lasting and not is_left_over:
                since = min(max(came_at, last_end), at)
                if key in unserved:
                    lasting[key] = _Logged(since, since)
                else:
                    until = at - trouble.ended_seconds_ago
                    additions.add_period(OUTAGES, since, until, key)
                    self._note_end(*key, until)
        for key, logged in lasting.items():
            additions.add_period(OUTAGES, max(logged.since, _day_start(logged.until)), at, key)
            lasting[key] = _Logged(logged.since, at)
            self._note_end(*key, at)
        self._lasting = lasting
        return additions

    def _note_end(self, client: str, kind: str, until: float) -> None:
        self._last[client] = max(self._last.get(client, (0.0, "")), (until, kind))


def _day_start(at: float) -> float:
    """Return the start of a time's day. Earlier days already have their part of an outage."""
    return start_of(day_of(at))
