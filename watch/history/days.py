"""The figures of one day, and the two ways to combine them. No I/O.

`add` sums the figures of different events. `merge` joins two watches' figures of the same events:
it takes the counts of the watch that has counted more, so it never counts an event twice.
"""

import math
import operator
from collections import Counter
from collections.abc import Callable
from datetime import date
from typing import Final

from msgspec import Struct

from watch.history.api import OTHER
from watch.history.calendar import days_between, end_of, start_of, union

# The sections of a day. Each maps a key, whose parts are in the comment, to an integer.
MESSAGES: Final = "messages"  # client, sender, reader, recipient, model, both packs, outcome
LOST_FIELDS: Final = "lost_fields"  # client, reader, model, both packs, field
ERRORS: Final = "errors"  # client, model, pack, code, field, rule
FIRST_ERROR: Final = "first_error"  # as ERRORS: epoch milliseconds
LAST_ERROR: Final = "last_error"  # as ERRORS: epoch milliseconds
TO_INBOX: Final = "to_inbox"  # reader, bucket
TO_ACKNOWLEDGEMENT: Final = "to_acknowledgement"  # reader, bucket
LAST_USE: Final = "last_use"  # client, pack, "sent" or "received": epoch milliseconds
PRESENCE: Final = "presence"  # client, "connected" or "observed": milliseconds
CERTIFICATES: Final = "certificates"  # client, the certificate's end: when it was last shown
OUTAGES: Final = "outages"  # client, kind, start: the end
SEEN: Final = "seen"  # start: the end of a period in which the stream was read without a gap
UNSENT: Final = "unsent"  # start: the end of a period of which events never reached the stream

SEPARATOR: Final = "\t"
BUCKET_SECONDS: Final = tuple(0.001 * 1.2**bucket for bucket in range(102))
"""The middle of each bucket of the histograms, up to a day. It is within 10 % of its durations."""
BUCKET_ENDS_NS: Final = tuple(int(1e9 * middle * 1.2**0.5) for middle in BUCKET_SECONDS[:-1])
FIELD_KEYS_MAX: Final = 500
"""The most keys with a field that one client adds to a section in a day. Further ones are OTHER."""

_OF_EVENTS: Final = (MESSAGES, LOST_FIELDS, ERRORS, TO_INBOX, TO_ACKNOWLEDGEMENT)
_SUMMED: Final = (*_OF_EVENTS, PRESENCE)
_FIELD_PARTS: Final = {LOST_FIELDS: 1, ERRORS: 2, FIRST_ERROR: 2, LAST_ERROR: 2}
"""How many parts at the end of a key name a field and its rule."""

Figures = dict[str, dict[str, int]]
Weight = tuple[int, int]
"""How much a copy of a day knows: its messages, then its seconds seen."""


class Day(Struct):
    """The figures of a day on one broker.

    `origin` is the first number of that broker's directory. A broker that is built anew has other
    events, so its figures add to those that come back from a backup.
    """

    day: date
    origin: int
    figures: Figures = {}

    @property
    def weight(self) -> Weight:
        seen = union((int(since), until) for since, until in self.figures.get(SEEN, {}).items())
        return _total(self.figures, MESSAGES), int(sum(until - since for since, until in seen))


class Additions(dict[date, Figures]):
    """New figures, by their day."""

    def put(self, day: date, section: str, key: tuple[str, ...], value: int) -> None:
        try:
            values = self[day][section]
        except KeyError:
            values = self.setdefault(day, {})[section] = {}
        text = SEPARATOR.join(key)
        values[text] = operation_of(section)(values[text], value) if text in values else value

    def extend(
        self, section: str, key: tuple[str, ...], began: float, since: float, until: float
    ) -> None:
        """Note that the period which `began` earlier has gone on from `since` to `until`."""
        for day in days_between(since, until):
            start = int(max(began, start_of(day)))
            self.put(day, section, (*key, str(start)), math.ceil(min(until, end_of(day))))


def operation_of(section: str) -> Callable[[int, int], int]:
    """Return the function that makes one value of a key's two values from different events."""
    if section in _SUMMED:
        return operator.add
    return min if section == FIRST_ERROR else max


def add(figures: Figures, more: Figures) -> None:
    """Add the figures of further events."""
    for section, new in more.items():
        values = figures.setdefault(section, {})
        operation = operation_of(section)
        for key, value in _within_bound(section, values, new):
            values[key] = operation(values[key], value) if key in values else value


def _within_bound(
    section: str, values: dict[str, int], new: dict[str, int]
) -> list[tuple[str, int]]:
    """Return the new items, with OTHER for the fields of a client that has too many."""
    if section not in _FIELD_PARTS or new.keys() <= values.keys():
        return list(new.items())
    parts = _FIELD_PARTS[section]
    keys_of = Counter(key.partition(SEPARATOR)[0] for key in values)
    items = []
    for key, value in new.items():
        client = key.partition(SEPARATOR)[0]
        keys_of[client] += key not in values
        if key in values or keys_of[client] <= FIELD_KEYS_MAX:
            items.append((key, value))
        else:
            items.append((SEPARATOR.join(key.split(SEPARATOR)[:-parts] + [OTHER] * parts), value))
    return items


def merge(own: Figures, other: Figures) -> Figures:
    """Return what two copies of one day know together.

    The counts come whole from one copy, because two watches may have given one event different
    keys while the directory changed. The periods seen go with the counts.
    """
    lead = _total(other, MESSAGES) - _total(own, MESSAGES)
    merged: Figures = {}
    for section in own.keys() | other.keys():
        ours, theirs = own.get(section, {}), other.get(section, {})
        if lead and section in (*_OF_EVENTS, SEEN):
            merged[section] = theirs if lead > 0 else ours
        elif section in _SUMMED:
            merged[section] = theirs if _total(other, section) > _total(own, section) else ours
        else:
            operation = operation_of(section)
            both = {key: operation(ours[key], theirs[key]) for key in ours.keys() & theirs.keys()}
            merged[section] = ours | theirs | both
    return merged


def _total(figures: Figures, section: str) -> int:
    return sum(figures.get(section, {}).values())
