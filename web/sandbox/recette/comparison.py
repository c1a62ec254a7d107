"""Compares a message that a vendor sent with the file of a book's step. No I/O.

Invariant: the vendor may choose the id of a patient, request, resource or note at its first
mention, and must then keep it. The vendor's ids map one to one to the book's ids, even where the
book ignores the field (docs/reference/acceptance-book.md#what-is-compared).

The work is bounded, because it runs on the event loop that serves all guests.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from itertools import product, zip_longest
from typing import Any, Final, NamedTuple

from web.sandbox.recette.texts import as_seen
from web.sandbox.recette.times import Time, time_of
from web.sandbox.recette.values import (
    SAME_PLACE_DEGREES,
    FieldPath,
    Ids,
    Value,
    ValueOutcome,
    family_of,
    id_key,
    is_within,
    leaves,
    moment_of,
    path_of,
    select,
    size_of,
)

BINDING: Final = ("patient", "note", "resource", "requestId")
_MOST_ID_CHARACTERS: Final = 300
"""The longest id accepted, because the robot repeats a vendor's id as often as a book asks."""
_FULL_NAMES: Final = (("nonStrictFeatures", "complete"), ("detailedName", "complete"))
"""The fields that software composes of a person's names, in its own order and case, or omits."""
_GAP: Final = 0.6
"""The cost of a missing or an extra list element, when two lists are aligned.

Pairing two different elements costs at most 1, and so is cheaper than two gaps.
"""
_MOST_WORK: Final = 50_000
"""How many values and pairs one comparison may examine to align lists.

Beyond this budget, list elements are paired by position.
"""

_Pairs = list[tuple[int | None, int | None]]
"""Pairs of indexes into the expected list and the received list; None is a missing element."""
_Traits = frozenset[tuple[FieldPath, Any]]


class _Wanted(NamedTuple):
    """The values by which an expected list element is recognised among the received elements.

    `compared` are the values that must match. `free` may differ, and only break ties.
    """

    compared: _Traits
    free: _Traits

    def cost(self, received: _Traits) -> float:
        return len(self.compared - received) / max(1, len(self.compared))


def is_binding(place: FieldPath, fixed: dict[FieldPath, str]) -> bool:
    """Return whether a field holds an id that is compared even if the book ignores it."""
    is_known = place in fixed and place[-1:] in (
        ("owner",),
        ("distributionID",),
        ("referencedDistributionID",),
    )
    return is_known or family_of(place) in BINDING


class Comparison:
    """Compares one received message with the expected one, and adds new ids to `ids`.

    `fixed` has expected values that override those of the book's file. `ignored` has the JSON paths
    that are not compared, and `optional` those that are compared only if they were sent.
    """

    def __init__(
        self,
        ids: Ids,
        fixed: dict[FieldPath, str],
        ignored: Iterable[str | None],
        is_strict: bool = False,
        optional: Iterable[str | None] = (),
    ) -> None:
        self._ids = ids
        self._fixed = fixed
        self._paths = tuple(ignored)
        self._optional_paths = tuple(optional)
        self._is_strict = is_strict
        self._keys = {(key.partition(" ")[0], value): key for key, value in ids.items()}
        """The inverse of `ids`: the book's key for each (id family, id used in the run)."""
        self._work_left = _MOST_WORK
        self._seen: dict[str, str] = {}
        self.extras: list[FieldPath] = []
        """The paths, in the received message, of the fields that the book's file lacks."""
        self.times: dict[Time, str] = {}
        """The date-times that both messages have, each with its text as received."""

    def compare(self, due: dict[str, Any], received: dict[str, Any]) -> list[Value]:
        """Compare `received` with the expected `due`, and return a result for each value.

        The results are in the order of the book's file, and their paths use that file's list
        indexes.
        """
        self._ignored = select(self._paths, due)
        self._optional = select(self._optional_paths, due)
        self._may_be_absent = self._ignored | self._optional
        self._ignored_received = select(self._paths, received)
        self._notes = Counter(value for place, value in leaves(due) if family_of(place) == "note")
        return list(self._walk(due, received, (), ()))

    def _walk(self, due: Any, received: Any, place: FieldPath, there: FieldPath) -> Iterator[Value]:
        """Compare two values recursively, and yield the results.

        `place` is the path in the book's file. `there` is the path in the received message, whose
        lists may have other elements or another order.
        """
        if isinstance(due, dict) and isinstance(received, dict):
            # Patients get their ids before the notes about them, unless only those notes tell them
            # apart.
            names = sorted(
                due,
                key=lambda name: (self._has_twins(due[name], (*place, name)), name != "patient"),
            )
            found = {
                name: [*self._walk(due[name], received.get(name), (*place, name), (*there, name))]
                for name in names
            }
            for name in due | received:
                if name in due:
                    yield from found[name]
                elif self._counts(received[name], (*there, name), self._ignored_received):
                    self.extras.append((*there, name))
                    yield Value(path_of((*place, name)), ValueOutcome.EXTRA, None, received[name])
        elif isinstance(due, list) and isinstance(received, list):
            for at, other in self._pair(due, received, place):
                if at is not None and other is not None:
                    yield from self._walk(due[at], received[other], (*place, at), (*there, other))
                elif at is not None and self._counts(due[at], (*place, at), self._may_be_absent):
                    yield Value(path_of((*place, at)), ValueOutcome.DIFFERENT, due[at])
                elif other is not None and self._counts(
                    received[other], (*there, other), self._ignored_received
                ):
                    yield Value(
                        path_of((*place, other)), ValueOutcome.DIFFERENT, None, received[other]
                    )
        elif isinstance(due, dict | list):
            if self._counts(due, place, self._may_be_absent):
                yield Value(path_of(place), ValueOutcome.DIFFERENT, due, received)
        elif (
            due is not None
            and (value := self._leaf(due, received, place))
            and self._is_judged(due, received, place)
        ):
            yield value

    def _counts(self, value: Any, place: FieldPath, ignored: set[FieldPath]) -> bool:
        """Return whether it is an error for this value to be missing or extra.

        It is no error if every field in the value is ignored. An id that is always compared
        (`is_binding`), such as a patient's id, counts as ignored only if the whole object that
        holds it is ignored.
        """
        places = (
            inner[:-1] if is_binding(inner, self._fixed) else inner
            for inner, _ in leaves(value, place)
        )
        return not all(is_within(inner, ignored) for inner in places)

    def _is_judged(self, due: Any, received: Any, place: FieldPath) -> bool:
        """Return whether a field is compared.

        A field that the book ignores is compared only if it holds an id that must stay the same
        (`is_binding`). Such an id may be absent if the run does not know it yet, or if the book
        ignores the whole object around it.
        """
        if not is_within(place, self._ignored):
            return received is not None or not is_within(place, self._optional)
        is_known = place in self._fixed or id_key(place, due, "send") in self._ids
        is_owed = is_known and not is_within(place[:-1], self._ignored)
        return is_binding(place, self._fixed) and (received is not None or is_owed)

    def _leaf(self, due: Any, received: Any, place: FieldPath) -> Value | None:
        """Compare one scalar value, and learn any new id.

        Return None for a date-time that is present, because its order is checked later. Also return
        None for an omitted full name, unless the comparison is strict.
        """
        path = path_of(place)
        if place in self._fixed:
            due = self._fixed[place]
        elif moment_of(place, due):  # the hub has checked its form, and `times` checks its order
            if time := time_of(place, due, received):
                self.times[time] = received
            return None if received is not None else Value(path, ValueOutcome.DIFFERENT, due)
        elif (
            (key := id_key(place, due, "send"))
            and isinstance(received, str)
            and (own := received.strip())
        ):
            family = family_of(place)
            if len(own) > _MOST_ID_CHARACTERS:
                why = "Cet identifiant est trop long.", "This id is too long."
                return Value(path, ValueOutcome.DIFFERENT, due, received, why)
            if family in BINDING and self._keys.get((family, own), key) != key:
                why = (
                    "Cet identifiant est déjà celui d'un autre.",
                    "This id already stands for another one.",
                )
                return Value(path, ValueOutcome.DIFFERENT, self._ids.get(key), received, why)
            # A published file gives one id to two notes. Software may give each its own.
            due = (
                own if family == "free" or self._notes[due] > 1 else self._ids.setdefault(key, own)
            )
            self._keys[family, due] = key
        elif key:
            due = self._ids.get(key, due)
        # In Python True == 1, but in JSON a boolean never equals a number.
        is_same_kind = isinstance(due, bool) == isinstance(received, bool)
        is_equal = self._plain(due) == self._plain(received) and is_same_kind
        if place[-2:] in _FULL_NAMES and not self._is_strict:
            if received is None:
                return None
            is_equal = is_equal or _words(due) <= _words(received)
        if place[-1] in ("lat", "lon") and is_within(place, self._optional):
            is_equal = is_equal or _is_near(due, received)
        return Value(
            path, ValueOutcome.EQUAL if is_equal else ValueOutcome.DIFFERENT, due, received
        )

    def _plain(self, value: Any) -> Any:
        """Normalise a value to what a person sees. A blank text becomes None."""
        if not isinstance(value, str):
            return value
        if value not in self._seen:
            self._seen[value] = as_seen(value, self._is_strict)
        return self._seen[value] or None

    # ---- lists -----------------------------------------------------------------------------------

    def _affords(self, work: int) -> bool:
        """Take `work` from the budget for aligning lists; return False if too little is left."""
        if work > self._work_left:
            return False
        self._work_left -= work
        return True

    def _wanted(self, due: list[Any], place: FieldPath) -> Iterator[_Wanted]:
        for at, element in enumerate(due):
            compared = []
            free = []
            for inner, value in leaves(element):
                whole = (*place, at, *inner)
                key = id_key(whole, value, "send")
                known = self._fixed.get(whole) or self._ids.get(key)
                if (
                    moment_of(whole, value)
                    or (key and not known)
                    or not self._is_judged(value, value, whole)
                ):
                    free.append((inner, self._plain(value)))
                else:
                    compared.append((inner, self._plain(known or value)))
            yield _Wanted(frozenset(compared), frozenset(free))

    def _has_twins(self, due: Any, place: FieldPath) -> bool:
        """Return whether a top-level list has elements whose compared values are all equal."""
        if len(place) != 2 or not isinstance(due, list):
            return False
        return len({each.compared for each in self._wanted(due, place)}) < len(due)

    def _pair(self, due: list[Any], received: list[Any], place: FieldPath) -> _Pairs:
        pairs = len(due) * len(received)
        if pairs <= 1 or not self._affords(pairs + 2 * size_of([due, received])):
            return list(zip_longest(range(len(due)), range(len(received))))
        wanted = list(self._wanted(due, place))
        got = [
            frozenset((inner, self._plain(value)) for inner, value in leaves(each))
            for each in received
        ]
        has_ids = any(family_of(inner) in BINDING for inner, _ in leaves(due, place))
        return _in_any_order(wanted, got) if has_ids else _in_order(wanted, got)


def _is_near(due_degrees: Any, received_degrees: Any) -> bool:
    if not isinstance(due_degrees, int | float) or not isinstance(received_degrees, int | float):
        return False
    return abs(due_degrees - received_degrees) <= SAME_PLACE_DEGREES


def _words(name: Any) -> set[str]:
    return set(re.findall(r"\w+", as_seen(str(name)).casefold()))


def _in_any_order(wanted: list[_Wanted], got: list[_Traits]) -> _Pairs:
    """Pair the elements of two lists regardless of order, the most similar first.

    If two expected elements match equally well, the one with more compared values is paired first,
    because an extra field is not an error.
    """

    def rank(pair: tuple[int, int]) -> tuple[float, ...]:
        one = wanted[pair[0]]
        other = got[pair[1]]
        return one.cost(other), -len(one.compared), -len(one.free & other), abs(pair[0] - pair[1])

    chosen: dict[int, int] = {}
    left = set(range(len(got)))
    for at, other in sorted(product(range(len(wanted)), range(len(got))), key=rank):
        if at not in chosen and other in left:
            chosen[at] = other
            left.remove(other)
    return [
        *((at, chosen.get(at)) for at in range(len(wanted))),
        *((None, other) for other in sorted(left)),
    ]


def _in_order(wanted: list[_Wanted], got: list[_Traits]) -> _Pairs:
    """Pair the elements of two lists in order, at the least total cost (as in an edit distance)."""
    rows = len(wanted)
    columns = len(got)
    # best[at, other] is the cost of what is left from there on, and the step that leads to it.
    best: dict[tuple[int, int], tuple[float, int, int]] = {}
    for at, other in product(range(rows, -1, -1), range(columns, -1, -1)):
        moves = []
        for down, right in ((1, 1), (1, 0), (0, 1)):
            if rest := best.get((at + down, other + right)):
                cost = wanted[at].cost(got[other]) if down == right else _GAP
                moves.append((round(rest[0] + cost, 6), down, right))
        best[at, other] = min(moves, key=lambda move: move[0], default=(0.0, 0, 0))
    pairs: _Pairs = []
    at = other = 0
    while (at, other) != (rows, columns):
        _, down, right = best[at, other]
        pairs.append((at if down else None, other if right else None))
        at = at + down
        other = other + right
    return pairs
