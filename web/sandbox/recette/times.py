"""Checks that the vendor's date-times are in the same order as in the book. No I/O.

Software dates its messages with the real time, so only the order counts. The rules and their
reasons are in docs/reference/acceptance-book.md#the-story.
"""

from collections.abc import Sequence
from itertools import pairwise
from typing import Any, Final

from msgspec import Struct

from validators import is_date_time, parse_date_time
from validators.case.checks import CLOCK_TOLERANCE_SECONDS
from web.sandbox.recette.values import (
    MAY_LIE_AHEAD,
    ONE_STORY_SECONDS,
    FieldPath,
    leaves,
    moment_of,
)

ROUNDING_SECONDS: Final = 60
"""The tolerance for rounding: software may give one time to the minute, another to the second."""
TYPING_SECONDS: Final = 1800
"""The tolerance within one message, whose fields a tester may fill in any order."""


class Time(Struct, frozen=True, array_like=True):
    """One date-time of a step: its path in the book's file, and its value there and in the run.

    Both values are epoch seconds.
    """

    place: FieldPath
    in_book: float
    in_run: float

    @property
    def field(self) -> FieldPath:
        """The last two names of the path, which identify the field in every model that has it."""
        return tuple(part for part in self.place if isinstance(part, str))[-2:]


def time_of(place: FieldPath, in_book: Any, in_run: Any) -> Time | None:
    """Pair the date-time that a field has in the acceptance book with the one in the run.

    Return None if either value is no date-time, or if the field may hold a future time.
    """
    moment = moment_of(place, in_book)
    if (
        moment is None
        or place[-1] in MAY_LIE_AHEAD
        or not isinstance(in_run, str)
        or not is_date_time(in_run)
    ):
        return None
    return Time(place, moment.timestamp(), parse_date_time(in_run))


def times_written(in_book: dict[str, Any], written: dict[str, Any]) -> list[Time]:
    """Return the date-times of a content that was generated from the book's file `in_book`."""
    in_run = dict(leaves(written))
    return [
        time for place, value in leaves(in_book) if (time := time_of(place, value, in_run[place]))
    ]


def too_early(times: Sequence[Time], editors: Sequence[Time], robots: Sequence[Time]) -> list[Time]:
    """Return the date-times of a message that precede a time which they follow in the book.

    `editors` and `robots` are the date-times of each side's earlier steps. A date-time that is
    copied unchanged from the book is always accepted.
    """
    early = {*_before_earlier_steps(times, editors, robots), *_before_their_own_message(times)}
    return [time for time in times if time in early and time.in_run != time.in_book]


def _before_earlier_steps(
    times: Sequence[Time], editors: Sequence[Time], robots: Sequence[Time]
) -> list[Time]:
    if not times:
        return []
    # Some published files have a date with a wrong month, which says nothing about the order.
    horizon = max(time.in_book for time in times) + ONE_STORY_SECONDS
    editors, robots = (
        [time for time in side if time.in_book < horizon] for side in (editors, robots)
    )
    story_so_far = max((time.in_book for time in (*editors, *robots)), default=0.0)
    repeated = {(time.field, time.in_run) for time in editors}
    after_robot = _latest(robots) - CLOCK_TOLERANCE_SECONDS
    after_editor = _latest(editors) - ROUNDING_SECONDS
    latest_by_field = {
        time.field: time.in_run for time in sorted(editors, key=lambda time: time.in_run)
    }

    def is_early(time: Time) -> bool:
        # A message may recall what happened before the previous step, and repeat what it has said.
        if time.in_book < story_so_far or (time.field, time.in_run) in repeated:
            return False
        if time.in_book == story_so_far:
            return time.in_run < after_robot and any(
                each.in_book == story_so_far for each in robots
            )
        return time.in_run < max(
            after_robot, after_editor, latest_by_field.get(time.field, after_editor)
        )

    return [time for time in times if is_early(time)]


def _before_their_own_message(times: Sequence[Time]) -> list[Time]:
    early = []
    latest = float("-inf")
    for time in sorted(times, key=lambda time: (time.in_book, time.in_run)):
        if time.in_run < latest - TYPING_SECONDS:
            early.append(time)
        if time.in_run != time.in_book:
            latest = max(latest, time.in_run)
    lists: dict[FieldPath, list[Time]] = {}
    for time in times:
        if isinstance(time.place[-2], int):
            lists.setdefault((*time.place[:-2], time.place[-1]), []).append(time)
    for elements in lists.values():
        for previous, time in pairwise(elements):
            if previous.in_book < time.in_book and time.in_run < previous.in_run:
                early.append(time)
    return early


def _latest(times: Sequence[Time]) -> float:
    return max((time.in_run for time in times), default=float("-inf"))
