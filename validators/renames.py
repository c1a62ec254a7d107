"""Reads a pack's own rules: which fields and codes it names otherwise than its generation does.

See docs/reference/conversion-rules.md#a-packs-own-rules. `router/conversions/rename_checks.py`
checks the rules against the schemas, and `renaming.py` beside it applies them.

Invariant: a field keeps its place in its object. So a rule can be undone, and cannot take a value
out of a patient, for example.
"""

import tomllib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec

from validators.model import Node, Object, Text, item_of

RULES: Final = "rules.toml"
_TABLES: Final = "codes"
_OPTIONS: Final = {"move": "to", "codes": "by", "each": "rules"}
"""The verbs that a pack may use, each with its only option."""


@dataclass(eq=False)
class Renames:
    """What a pack calls one field (`name`), the field's codes, and the fields below it.

    The keys of `codes` and `fields` are those of the generation's shipped pack.
    """

    name: str
    codes: dict[str, str] = field(default_factory=dict)
    fields: dict[str, Renames] = field(default_factory=dict)

    def walk(self, way: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], Renames]]:
        """Yield each entry below this one, after its path in the shipped pack."""
        for name, inner in self.fields.items():
            yield (*way, name), inner
            yield from inner.walk((*way, name))


class _UseCase(msgspec.Struct, forbid_unknown_fields=True):
    like: str = ""
    rules: tuple[dict[str, Any], ...] = ()


class _BadRule(Exception):
    """A rule cannot be read. The exception's text says why."""


def read_renames(
    content: bytes, use_cases: Mapping[str, Object]
) -> tuple[dict[str, Renames], list[str]]:
    """Parse the rules of a pack that has these use cases. Return them by root, and the faults."""
    try:
        sections = tomllib.loads(content.decode("utf-8-sig"))
    except UnicodeDecodeError:
        return {}, ["is not text in UTF-8: save it again in UTF-8"]
    except tomllib.TOMLDecodeError as error:
        return {}, [f"is not TOML in UTF-8: {error}"]
    try:
        tables = msgspec.convert(sections.pop(_TABLES, {}), dict[str, dict[str, str]])
    except msgspec.ValidationError:
        return {}, [f'each row of [{_TABLES}.NAME] must be "OLD" = "NEW", with both in quotes']
    renames = {}
    alike = {}
    faults = []
    for root, section in sections.items():
        try:
            case = msgspec.convert(section, _UseCase)
            if root not in use_cases:
                raise _BadRule("is not the root element of a use case of the pack")
            if case.like and case.rules:
                raise _BadRule("has both `like` and `rules`: keep one")
        except (msgspec.ValidationError, _BadRule) as error:
            faults.append(f"{root}: {error}")
            continue
        if case.like:
            alike[root] = case.like
        else:
            renames[root] = Renames(root)
            faults += _add_rules(renames[root], case.rules, tables, f"{root}.")
    for root, other in alike.items():
        if other in renames:
            renames[root] = select(renames[other], use_cases[root], root)
        else:
            faults.append(f"{root}: is like {other}, which has no rules")
    return {root: each for root, each in renames.items() if each.fields}, faults


def select(renames: Renames, node: Node | None, name: str) -> Renames:
    """Return the part of another schema's renames that the field `name`, with this node, shows.

    A schema shows a rename if it has the new name or code, and lacks the old one.
    """
    node = item_of(node)
    selected = Renames(name)
    if isinstance(node, Text):
        listed = node.listed_codes
        rows = {old: new for old, new in renames.codes.items() if new in listed}
        if all(old == new or old not in listed for old, new in rows.items()):
            selected.codes = rows
    elif isinstance(node, Object):
        for old, inner in renames.fields.items():
            own = old if old in node.fields else inner.name
            below = select(inner, node.fields.get(own), own)
            if own in node.fields and (own != old or below.codes or below.fields):
                selected.fields[old] = below
    return selected


def _add_rules(
    renames: Renames,
    lines: tuple[dict[str, Any], ...],
    tables: Mapping[str, dict[str, str]],
    before: str,
) -> list[str]:
    """Add rules for the object at the dotted path `before`, and return their faults."""
    faults = []
    for line in lines:
        verb = next((verb for verb in _OPTIONS if verb in line), next(iter(line), ""))
        where = f"{before}{line.get(verb, '')}"
        try:
            if verb not in _OPTIONS or line.keys() != {verb, _OPTIONS[verb]}:
                raise _BadRule(
                    f"a pack's rule only renames, and writes no text, so it cannot have "
                    f"{', '.join(line) or 'nothing'}: use `move` with `to`, `codes` with `by`, "
                    "or `each` with `rules`"
                )
            way = msgspec.convert(line[verb], str).split(".")
            option = line[_OPTIONS[verb]]
            if verb == "each":
                inner = msgspec.convert(option, tuple[dict[str, Any], ...])
                faults += _add_rules(_enter(renames, way), inner, tables, f"{where}.")
            elif verb == "move":
                _add_name(renames, way, msgspec.convert(option, str).split("."))
            else:
                _add_codes(_enter(renames, way), msgspec.convert(option, str), tables)
        except (msgspec.ValidationError, _BadRule) as error:
            faults.append(f"{where}: {error}")
    return faults


def _enter(renames: Renames, way: list[str]) -> Renames:
    """Return the entry at a path, whose names may be the old ones or those of earlier rules."""
    for name in way:
        renamed = next((each for each in renames.fields.values() if each.name == name), None)
        renames = renamed or renames.fields.setdefault(name, Renames(name))
    return renames


def _add_name(renames: Renames, way: list[str], to: list[str]) -> None:
    holder = _enter(renames, way[:-1])
    if _enter(renames, to[:-1]) is not holder:
        raise _BadRule(
            f"cannot move to {'.'.join(to)}: a pack's rule only renames a field within its "
            "object, so that nothing gets to where it may leave the health force"
        )
    entry = holder.fields.setdefault(way[-1], Renames(way[-1]))
    if entry.name != way[-1]:
        raise _BadRule("is renamed twice: keep one rule")
    if any(other.name == to[-1] for other in holder.fields.values()):
        raise _BadRule(f"the name {to[-1]} is taken, by this field or by one of an earlier rule")
    entry.name = to[-1]


def _add_codes(entry: Renames, table: str, tables: Mapping[str, dict[str, str]]) -> None:
    if not tables.get(table):
        raise _BadRule(f"the file has no rows under [{_TABLES}.{table}]")
    if entry.codes:
        raise _BadRule("has two tables of codes: join them")
    entry.codes = tables[table]
