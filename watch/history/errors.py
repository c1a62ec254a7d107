"""Sums the errors of a period, by client, vendor, model, pack, code, field and rule."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from operator import add
from sys import intern
from typing import Final

from watch.history import days
from watch.history.api import ERRORS_MAX, ErrorCount
from watch.history.days import SEPARATOR
from watch.history.reading import Reading
from watch.history.selection import Selection

_COUNTS: Final = days.ERRORS, days.OLDER_ERRORS
_FIRST: Final = days.FIRST_ERROR, days.OLDER_FIRST_ERROR
_LAST: Final = days.LAST_ERROR, days.OLDER_LAST_ERROR


def most_frequent_errors(reading: Reading, selection: Selection) -> tuple[list[ErrorCount], int]:
    """Return the most frequent errors of the selected clients, and the number of all of them."""
    counts = Counter[str]()
    left_out = 0
    for key, count in _error_items(reading, selection, _COUNTS):
        counts[key] += count
        if len(counts) > 2 * ERRORS_MAX:
            left_out += len(counts) - ERRORS_MAX
            counts = Counter(dict(counts.most_common(ERRORS_MAX)))
    kept = dict(counts.most_common(ERRORS_MAX))
    if left_out:  # a key may have come again after it was left out
        kept = _combined(add, _error_items(reading, selection, _COUNTS), kept)
    first = _combined(min, _error_items(reading, selection, _FIRST), kept)
    last = _combined(max, _error_items(reading, selection, _LAST), kept)
    errors = []
    for key, count in sorted(kept.items()):
        client, vendor, model, pack, code, field, rule = map(intern, key.split(SEPARATOR))
        times = first[key] / 1000, last[key] / 1000
        errors.append(
            ErrorCount(client, vendor, model, pack, int(code), field, rule, count, *times)
        )
    errors.sort(key=lambda error: -error.count)
    return errors, len(counts) + left_out


def _error_items(
    reading: Reading, selection: Selection, sections: tuple[str, str]
) -> Iterator[tuple[str, int]]:
    """Yield the selected keys and values of a section, and of its older form."""
    for key, value in reading.items(sections[0]):
        client, vendor, _ = key.split(SEPARATOR, 2)
        if selection.has(client, vendor):
            yield key, value
    for key, value in reading.items(sections[1]):
        client, rest = key.split(SEPARATOR, 1)
        vendor = selection.first_vendor(client)
        if selection.has(client, vendor):
            yield SEPARATOR.join((client, vendor, rest)), value


def _combined(
    operation: Callable[[int, int], int], items: Iterator[tuple[str, int]], keys: Mapping[str, int]
) -> dict[str, int]:
    found: dict[str, int] = {}
    for key, value in items:
        if key in keys:
            found[key] = operation(found[key], value) if key in found else value
    return found
