"""The figures of one day, and the two ways to combine them. No I/O.

`add` sums the figures of different events. `merge` joins two watches' figures of the same events:
it takes the counts of the watch that has counted more, so it never counts an event twice.

Watches of two releases share their days. So a key may gain parts only in `MESSAGES`, which is read
by place, and a section never changes its meaning.
"""

import math
import operator
from collections import Counter
from collections.abc import Callable, Mapping
from datetime import date
from typing import Final

from msgspec import Struct

from watch.history.api import OTHER
from watch.history.calendar import days_between, end_of, start_of
from watch.history.periods import Periods, seconds_of, union

# The sections of a day. Each maps a key, whose parts are in the comment, to an integer.
MESSAGES: Final = "messages"
"""client, sender, reader, recipient, model, both packs, outcome, both vendors, both vhosts, and
the delivered models with blanks between them, unless these are just that model
"""
LOST_FIELDS: Final = "lost_fields"  # client, reader, model, both packs, field
ERRORS: Final = "vendor_errors"  # client, vendor, model, pack, code, field, rule
FIRST_ERROR: Final = "first_vendor_error"  # as ERRORS: epoch milliseconds
LAST_ERROR: Final = "last_vendor_error"  # as ERRORS: epoch milliseconds
TRIAL: Final = "trial"  # client, vendor, vhost, the pack on trial, model, the trial's outcome
TRIAL_ERRORS: Final = "trial_errors"  # client, vendor, vhost, the pack on trial, model, field, rule
FIRST_TRIAL_ERROR: Final = "first_trial_error"  # as TRIAL_ERRORS: epoch milliseconds
LAST_TRIAL_ERROR: Final = "last_trial_error"  # as TRIAL_ERRORS: epoch milliseconds
TO_INBOX: Final = "to_inbox"  # reader, bucket
TO_ACKNOWLEDGEMENT: Final = "to_acknowledgement"  # reader, bucket
LAST_USE: Final = "last_use"  # client, pack, "sent" or "received": epoch milliseconds
PRESENCE: Final = "presence"  # client, "connected" or "observed": milliseconds
CERTIFICATES: Final = "certificates"  # client, the certificate's end: when it was last shown
VENDORS: Final = "vendors"  # client, vendor, an epoch millisecond at which it had that vendor: 1
OUTAGES: Final = "outages"  # client, kind, start: the end

# These sections map the start of a period to its end.
COUNTED: Final = "counted"  # the stream was read without a gap
UNSENT: Final = "unsent"  # events never reached the stream, or had a wrong date
OBSERVED: Final = "observed"  # the hub routed, and a watch asked the broker about the rooms
HUB_OUTAGES: Final = "hub_outages"  # no worker routed

# The older rules (docs/how-to/report-on-the-service.md#older-days) have these sections for COUNTED
# and for the errors. Their keys have no vendors, also in MESSAGES.
OLDER_COUNTED: Final = "seen"
OLDER_ERRORS: Final = "errors"
OLDER_FIRST_ERROR: Final = "first_error"
OLDER_LAST_ERROR: Final = "last_error"

# The sections of each kind of error: its counts, its first times and its last times.
OF_ERRORS: Final = ERRORS, FIRST_ERROR, LAST_ERROR
OF_OLDER_ERRORS: Final = OLDER_ERRORS, OLDER_FIRST_ERROR, OLDER_LAST_ERROR
OF_TRIAL_ERRORS: Final = TRIAL_ERRORS, FIRST_TRIAL_ERROR, LAST_TRIAL_ERROR

SEPARATOR: Final = "\t"
BUCKET_SECONDS: Final = tuple(0.001 * 1.2**bucket for bucket in range(102))
"""The middle of each bucket of the histograms, up to a day. It is within 10 % of its durations."""
BUCKET_ENDS_NS: Final = tuple(int(1e9 * middle * 1.2**0.5) for middle in BUCKET_SECONDS[:-1])

ROUTE_KEYS_MAX: Final = 10_000
"""The most keys of MESSAGES that a client adds in a day: 1 000 recipients in ten models."""
PARTY_KEYS_MAX: Final = 40_000
"""The same for all listed parties behind one partner hub together."""
LOST_FIELD_KEYS_MAX: Final = 5000
ERROR_KEYS_MAX: Final = 500
_BOUNDS: Final = {
    MESSAGES: (ROUTE_KEYS_MAX, (1, 3, 4, 5, 6, 12)),
    LOST_FIELDS: (LOST_FIELD_KEYS_MAX, (1, 5)),
    **dict.fromkeys((*OF_ERRORS, *OF_TRIAL_ERRORS), (ERROR_KEYS_MAX, (5, 6))),
}
"""The most keys that a client adds to a section in a day, and the parts that are OTHER beyond.

A key's length is bounded too, because no part of it is a sender's text.
"""

_OF_EVENTS: Final = (
    MESSAGES,
    LOST_FIELDS,
    ERRORS,
    OLDER_ERRORS,
    TRIAL,
    TRIAL_ERRORS,
    TO_INBOX,
    TO_ACKNOWLEDGEMENT,
)
_SUMMED: Final = (*_OF_EVENTS, PRESENCE)
_WITH_THE_COUNTS: Final = (*_OF_EVENTS, COUNTED, OLDER_COUNTED, UNSENT)
WEIGHED: Final = (COUNTED, OLDER_COUNTED, OBSERVED, HUB_OUTAGES)
"""The sections whose periods add to a day's weight."""

Figures = dict[str, dict[str, int]]
Weight = tuple[int, int]
"""How much a copy of a day knows: its messages, then the seconds of its periods."""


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
        return _total(self.figures, MESSAGES), known_seconds(self.figures)


def periods_in(section: Mapping[str, int]) -> Periods:
    """Return the periods of a section that maps starts to ends."""
    return union((int(since), until) for since, until in section.items())


def known_seconds(figures: Figures) -> int:
    """Return the second part of a weight."""
    return int(sum(_seconds(figures, section) for section in WEIGHED))


class Additions(dict[date, Figures]):
    """New figures, by their day."""

    def put(self, day: date, section: str, key: tuple[str, ...], value: int) -> None:
        try:
            values = self[day][section]
        except KeyError:
            values = self.setdefault(day, {})[section] = {}
        text = SEPARATOR.join(key)
        values[text] = operation_of(section)(values[text], value) if text in values else value

    def add_period(
        self, section: str, since: float, until: float, key: tuple[str, ...] = ()
    ) -> None:
        """Add a period to each day that it touches. It replaces a shorter one with its start."""
        for day in days_between(since, until):
            start = int(max(since, start_of(day)))
            end = math.ceil(min(until, end_of(day)))
            if start < end:
                self.put(day, section, (*key, str(start)), end)


def operation_of(section: str) -> Callable[[int, int], int]:
    """Return the function that makes one value of a key's two values from different events."""
    if section in _SUMMED:
        return operator.add
    return min if section in (FIRST_ERROR, OLDER_FIRST_ERROR, FIRST_TRIAL_ERROR) else max


def add(figures: Figures, more: Figures) -> None:
    """Add the figures of further events."""
    for section, new in more.items():
        values = figures.setdefault(section, {})
        operation = operation_of(section)
        for key, value in new.items():
            values[key] = operation(values[key], value) if key in values else value


def within_bound(section: str, key: str, used: Counter[str]) -> str:
    """Return a key that is new in its day, or its stand-in if its client has too many.

    `used` counts the keys of each client in that day, and is updated.
    """
    if section not in _BOUNDS:
        return key
    most, replaced = _BOUNDS[section]
    parts = key.split(SEPARATOR)
    account = f"{parts[0]}{SEPARATOR}{section}"
    if section == MESSAGES and parts[1] != parts[0]:
        account += " of parties"
        most = PARTY_KEYS_MAX
    if used[account] < most:
        used[account] += 1
        return key
    return SEPARATOR.join(OTHER if place in replaced else part for place, part in enumerate(parts))


def merge(own: Figures, other: Figures) -> Figures:
    """Return what two copies of one day know together.

    The counts come whole from the fuller copy, because two watches may have given one event
    different keys while the directory changed. The periods that they cover go with them.
    """

    def fullness(figures: Figures) -> tuple[float, ...]:
        covered = _seconds(figures, COUNTED), _seconds(figures, OLDER_COUNTED)
        return _total(figures, MESSAGES), *covered

    fuller = max(own, other, key=fullness)
    merged: Figures = {}
    for section in own.keys() | other.keys():
        ours, theirs = own.get(section, {}), other.get(section, {})
        if section in _WITH_THE_COUNTS:
            merged[section] = fuller.get(section, {})
        elif section in _SUMMED:
            merged[section] = theirs if _total(other, section) > _total(own, section) else ours
        else:
            operation = operation_of(section)
            both = {key: operation(ours[key], theirs[key]) for key in ours.keys() & theirs.keys()}
            merged[section] = ours | theirs | both
    return merged


def _total(figures: Figures, section: str) -> int:
    return sum(figures.get(section, {}).values())


def _seconds(figures: Figures, section: str) -> float:
    return seconds_of(periods_in(figures.get(section, {})))
