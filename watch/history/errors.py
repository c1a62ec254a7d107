"""Sums the errors of a period, and what the packs on trial would have refused."""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping
from datetime import date
from operator import add
from sys import intern

from router.core.directory.version import Content
from router.core.message.trial import PASSED, REFUSED, UNCHECKED
from watch.history import days
from watch.history.api import ERRORS_MAX, ErrorCount, TrialCount, TrialError
from watch.history.days import SEPARATOR
from watch.history.reading import Reading, check_size
from watch.history.selection import Selection
from watch.history.vocabulary import vendor_of

_Items = Iterator[tuple[str, int]]
_Summed = tuple[list[str], int, float, float]
"""The parts of an error's key, its count, and its first and last time."""


def most_frequent_errors(reading: Reading, selection: Selection) -> tuple[list[ErrorCount], int]:
    """Return the most frequent errors of the selected clients, and the number of all of them."""

    def items(place: int) -> _Items:
        yield from _selected(reading, selection, days.OF_ERRORS[place])
        for key, value in reading.items(days.OF_OLDER_ERRORS[place]):
            client, rest = key.split(SEPARATOR, 1)
            vendor = selection.first_vendor(client)
            if selection.has(client, vendor):
                yield SEPARATOR.join((client, vendor, rest)), value

    summed, total = _most_frequent(items)
    errors = [
        ErrorCount(client, vendor, model, pack, int(code), field, rule, count, first, last)
        for (client, vendor, model, pack, code, field, rule), count, first, last in summed
    ]
    return errors, total


def most_frequent_trial_errors(
    reading: Reading, selection: Selection
) -> tuple[list[TrialError], int]:
    """Return the same for the errors that packs on trial have found."""
    summed, total = _most_frequent(
        lambda place: _selected(reading, selection, days.OF_TRIAL_ERRORS[place])
    )
    errors = [
        TrialError(client, vendor, vhost, pack, model, field, rule, count, first, last)
        for (client, vendor, vhost, pack, model, field, rule), count, first, last in summed
    ]
    return errors, total


def trial_counts(
    reading: Reading, selection: Selection, content: Content, today: date
) -> list[TrialCount]:
    """Return how many messages of the selected clients the trials have seen. Raises TooLarge."""
    trials = {
        (vhost.name, vhost.trial_pack)
        for vhost in content.vhosts
        if vhost.is_on_trial and reading.since <= today <= reading.until
    }
    outcomes = defaultdict[tuple[str, str, str, str, str], Counter[str]](Counter)
    for key, count in reading.items(days.TRIAL):
        client, vendor, vhost, pack, model, outcome = map(intern, key.split(SEPARATOR))
        trials.add((vhost, pack))
        if selection.has(client, vendor):
            outcomes[client, vendor, vhost, pack, model][outcome] += count
            check_size(len(outcomes))

    have_sent = {(client, vhost, pack) for client, _, vhost, pack, _ in outcomes}
    for vhost, pack in trials:
        for each in content.clients:
            is_silent = vhost in each.vhosts and (each.id, vhost, pack) not in have_sent
            if is_silent and selection.has(each.id, vendor_of(each)):
                outcomes[each.id, vendor_of(each), vhost, pack, ""] = Counter()
    return [
        TrialCount(*about, of[PASSED] + of[REFUSED], of[REFUSED], of[UNCHECKED])
        for about, of in sorted(outcomes.items())
    ]


def _most_frequent(items: Callable[[int], _Items]) -> tuple[list[_Summed], int]:
    """Sum one kind of error. `items` yields its counts for 0, and its times for 1 and 2."""
    counts = Counter[str]()
    left_out = 0
    for key, count in items(0):
        counts[key] += count
        if len(counts) > 2 * ERRORS_MAX:
            left_out += len(counts) - ERRORS_MAX
            counts = Counter(dict(counts.most_common(ERRORS_MAX)))
    kept = dict(counts.most_common(ERRORS_MAX))
    if left_out:  # a key may have come again after it was left out
        kept = _combined(add, items(0), kept)
    first = _combined(min, items(1), kept)
    last = _combined(max, items(2), kept)
    summed = [
        ([*map(intern, key.split(SEPARATOR))], count, first[key] / 1000, last[key] / 1000)
        for key, count in sorted(kept.items(), key=lambda item: (-item[1], item[0]))
    ]
    return summed, len(counts) + left_out


def _selected(reading: Reading, selection: Selection, section: str) -> _Items:
    """Yield the selected items of a section whose keys begin with a client and its vendor."""
    for key, value in reading.items(section):
        client, vendor, _ = key.split(SEPARATOR, 2)
        if selection.has(client, vendor):
            yield key, value


def _combined(
    operation: Callable[[int, int], int], items: _Items, keys: Mapping[str, int]
) -> dict[str, int]:
    found: dict[str, int] = {}
    for key, value in items:
        if key in keys:
            found[key] = operation(found[key], value) if key in found else value
    return found
