"""A three-way merge of an operator's file with the directory of clients on the broker. No I/O.

As in git, "base" is the version that the file was made from, "mine" is the file, and "theirs" is
the version in force. No edit of either side is dropped, and nothing is guessed: what cannot be
merged with certainty is a conflict (docs/how-to/edit-the-directory.md#several-operators).
"""

import contextlib
from collections import Counter
from collections.abc import Mapping
from graphlib import CycleError, TopologicalSorter
from itertools import combinations
from typing import Any, Final

import msgspec
from msgspec import Struct
from msgspec.structs import fields, replace

from router.core.directory.sharing import SharingPolicy, SharingRule
from router.core.directory.version import (
    SHARING,
    Change,
    Content,
    Entry,
    Version,
    completed,
    content_of,
    name_of,
)

_UNKNOWN: Final[Any] = object()
"""Stands for an unknown base value. It equals neither side, so any difference is a conflict."""


class Conflict(Struct, frozen=True):
    """A value that differs between the file and the hub, where neither side can be chosen.

    `key` is "" if the conflict is about a whole entry.
    """

    entry: str
    key: str
    mine: str
    theirs: str
    change: Change | None
    """The last change of the entry on the hub."""

    def __str__(self) -> str:
        last = self.change
        when = f" (last {last.did} by {last.by} at {last.at:%Y-%m-%d %H:%M:%S} UTC)" if last else ""
        place = f"{self.entry}, {self.key}" if self.key else self.entry
        return f"{place}: the file has {self.mine}, the hub has {self.theirs}{when}"


class Merged(Struct, frozen=True):
    """The result of a merge. `content` must not be used if there are `conflicts`."""

    content: Content
    conflicts: tuple[Conflict, ...]


def merge(base: Version | None, mine: Content, theirs: Version) -> Merged:
    """Merge a file that was made from the version `base` with the version in force.

    If `base` is None, that version is no longer available, and every difference is a conflict.
    """
    mine = completed(mine, base or theirs)
    unknown = dict.fromkeys(mine.entries() | theirs.content.entries(), _UNKNOWN)
    return _Merge(theirs).of(base.content.entries() if base else unknown, mine)


def merge_new(mine: Content, theirs: Version) -> Merged:
    """Merge a file that has no base, because it was never applied.

    Such a file removes nothing. Any difference in an entry that the hub has known is a conflict.
    """
    mine = completed(mine, theirs)
    empty = content_of(None).entries()
    known = {change.name for change in theirs.changes}
    contested = (
        name for name, entry in mine.entries().items() if name in known and entry != empty.get(name)
    )
    return _Merge(theirs).of(empty | dict.fromkeys(contested, _UNKNOWN), mine)


def listed_twice(content: Content) -> list[str]:
    """Return the names of the file's duplicate entries and rules, which a merge would drop."""
    entries: tuple[Entry, ...] = (*content.tables, *content.clients)
    counts = Counter(
        (*map(name_of, entries), *(f"rule {rule.name}" for rule in content.sharing.rule))
    )
    return [name for name, count in counts.items() if count > 1]


class _Merge:
    """Performs one merge, and collects its conflicts."""

    def __init__(self, theirs: Version) -> None:
        self._theirs = theirs.content.entries()
        self._changes = {change.name: change for change in theirs.changes}
        self._conflicts: list[Conflict] = []

    def of(self, base: Mapping[str, Entry], mine: Content) -> Merged:
        own = mine.entries()
        theirs = self._theirs
        chosen = [
            self._entry(name, base.get(name), own.get(name), theirs.get(name))
            for name in own | theirs
        ]
        return Merged(
            Content.of(entry for entry in chosen if entry is not None), tuple(self._conflicts)
        )

    def _entry(self, name: str, base: Any, mine: Any, theirs: Any) -> Any:
        """Merge an entry key by key, if both sides have it."""
        if isinstance(mine, SharingPolicy) and base is not _UNKNOWN:
            exercise = self._value(name, "exercise", base.exercise, mine.exercise, theirs.exercise)
            return SharingPolicy(exercise, self._rules(base.rule, mine.rule, theirs.rule))
        if not (isinstance(mine, Struct) and isinstance(theirs, Struct)):
            return self._value(name, "", base, mine, theirs)
        merged = {}
        for key in fields(mine):
            values = (getattr(each, key.name, _UNKNOWN) for each in (base, mine, theirs))
            merged[key.name] = self._value(name, key.encode_name, *values)
        return replace(mine, **merged)

    def _value(self, name: str, key: str, base: Any, mine: Any, theirs: Any) -> Any:
        """Return the value of the side that changed it. Note a conflict if the changes differ."""
        if mine == base:
            return theirs
        if theirs not in (base, mine):
            self._conflict(name, key, mine, theirs)
        return mine

    def _conflict(self, name: str, key: str, mine: object, theirs: object) -> None:
        self._conflicts.append(
            Conflict(name, key, _shown(mine), _shown(theirs), self._changes.get(name))
        )

    def _rules(self, *sides: tuple[SharingRule, ...]) -> tuple[SharingRule, ...]:
        """Merge the sharing rules of base, file and hub, each rule whole and not key by key."""
        base, mine, theirs = ({rule.name: rule for rule in side} for side in sides)
        chosen = (
            self._value(SHARING, f"rule {name}", base.get(name), mine.get(name), theirs.get(name))
            for name in theirs | mine
        )
        rules = {rule.name: rule for rule in chosen if rule is not None}
        order = _order(rules, list(base), list(mine), list(theirs))
        if order is None:
            self._conflict(SHARING, "order of the rules", list(mine), list(theirs))
        return tuple(rules[name] for name in order or rules)


def _order(
    rules: Mapping[str, SharingRule], base: list[str], mine: list[str], theirs: list[str]
) -> list[str] | None:
    """Return an order of the merged rules that respects the order chosen by each side.

    The order matters because the first matching rule decides. Return None if the sides contradict
    each other, or leave open whether an allowing or a refusing rule comes first.
    """
    earlier: dict[str, set[str]] = {name: set() for name in rules}
    for pair in combinations(rules, 2):
        orders = _placed(pair, mine) | _placed(pair, theirs)
        for first, second in (orders - _placed(pair, base)) or orders:
            earlier[second].add(first)
    with contextlib.suppress(CycleError):
        order = list(TopologicalSorter(earlier).static_order())
        for name in order:
            earlier[name] = earlier[name].union(*(earlier[each] for each in earlier[name]))
        opposed = (
            pair for pair in combinations(order, 2) if rules[pair[0]].allow != rules[pair[1]].allow
        )
        if all(first in earlier[second] for first, second in opposed):
            return order
    return None


def _placed(pair: tuple[str, str], side: list[str]) -> set[tuple[str, ...]]:
    """Return a set with the pair in the order of one side, or an empty set if it lacks a rule."""
    return {tuple(sorted(pair, key=side.index))} if pair[0] in side and pair[1] in side else set()


def _shown(value: object) -> str:
    return (
        "none"
        if value is None
        else msgspec.json.format(msgspec.json.encode(value), indent=0).decode()
    )
