"""The verbs of the conversion rules (docs/conversions.md#rules): each makes one function that changes one element.

Law: a rule that takes a value away or makes it coarser says so in `Context.lost`, as the name of the field. What is
absent stays absent, unless the rule is there to fill it.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

import orjson

from router.conversions.context import Context, Element, Rule, Way, own_id, put, reached, taken
from router.core.perimeter import names_a_patient
from validators.dates import parse_date_time, to_the_second

_NUMBER: Final = re.compile(r"-?\d{1,15}(\.\d{1,15})?", re.ASCII).fullmatch


def codes(
    way: Way,
    name: str,
    table: Mapping[str, str],
    coarser: frozenset[str],
    others: str | None,
    into: str,
    beside: str | None,
) -> Rule:
    """Another code. With `others`, a code that the table does not have becomes text behind that label. `beside` is a
    field of the same object that tells equal codes apart: the table has them with its value."""
    parents, leaf = way[:-1], way[-1]
    only_by_table = others is None and beside is None

    def rule(element: Element, context: Context) -> None:
        holder: Any = element
        for parent in parents:  # `reached` without its call: most rules of a message are of this verb
            if type(holder := holder.get(parent)) is not dict:
                return
        value = holder.get(leaf)
        if type(value) is not str or (only_by_table and value not in table):
            return
        code = table.get(f"{value} {holder.get(beside)}") if beside is not None else None
        code = code or table.get(value)
        if code is None:
            if others is not None:
                context.lost[name] = None
                context.note(element, into, others, value)
                taken(element, way)
            return
        holder[leaf] = code
        if value in coarser:
            context.lost[name] = None

    return rule


def move(way: Way, to: Way, name: str) -> Rule:
    """The same value under another name. `name`: that of a value which it replaces there."""

    def rule(element: Element, context: Context) -> None:
        value = taken(element, way)
        if value is not None:
            if taken(element, to) is not None:
                context.lost[name] = None
            put(element, to, value)

    return rule


def drop(way: Way, name: str) -> Rule:
    """No value."""

    def rule(element: Element, context: Context) -> None:
        if taken(element, way) is not None:
            context.lost[name] = None

    return rule


def note(way: Way, name: str, label: str, into: str) -> Rule:
    """Text in place of a field."""

    parents, leaf = way[:-1], way[-1]

    def rule(element: Element, context: Context) -> None:
        holder = reached(element, parents)
        value = holder.get(leaf) if holder is not None else None
        if value is not None:
            context.lost[name] = None
            context.note(element, into, label, value)
            taken(element, way)

    return rule


def check(
    way: Way, name: str, field: str, known: Callable[[str], object], label: str, instead: Mapping[str, str] | None
) -> Rule:
    """Objects with a code that the target does not know become text. In place of one comes its more general code
    (`….00`), or what is `instead`."""
    parents, leaf = way[:-1], way[-1]

    def replaced(item: Element, element: Element, context: Context) -> bool:
        context.lost[name] = None
        general = f"{(item.get(field) or '').rpartition('.')[0]}.00"
        if instead is not None and known(general):
            item[field] = general
            return True
        context.note(element, "", label, item)
        item.update(instead or {})
        return instead is not None

    def rule(element: Element, context: Context) -> None:
        holder = reached(element, parents)
        if holder is None or not (found := holder.get(leaf)):
            return
        items = (found,) if type(found) is dict else found
        for item in items:
            if not known(item.get(field) or ""):
                break
        else:
            return
        kept = [item for item in items if known(item.get(field) or "") or replaced(item, element, context)]
        if not kept:
            taken(element, way)
        elif items is found:
            holder[leaf] = kept

    return rule


def each(way: Way, rules: Sequence[Rule]) -> Rule:
    """Rules for each element of a list, or for one object."""
    parents, leaf = way[:-1], way[-1]

    def rule(element: Element, context: Context) -> None:
        holder = reached(element, parents) if parents else element
        if holder is None or not (found := holder.get(leaf)):
            return
        for item in (found,) if type(found) is dict else found:
            for inner in rules:
                inner(item, context)

    return rule


def fill(way: Way, value: Any, always: bool) -> Rule:
    """A value of the rule's own, where there is none or `always`."""

    parents, leaf = way[:-1], way[-1]

    def filled(value: Any, context: Context) -> Any:
        if isinstance(value, dict):
            return {name: filled(inner, context) for name, inner in value.items()}
        return context.filled(value) if "{" in value else value

    def rule(element: Element, context: Context) -> None:
        holder = None if always else reached(element, parents)
        if holder is None or holder.get(leaf) is None:
            put(element, way, filled(value, context))

    return rule


def copy(way: Way, to: Way, table: Mapping[str, str] | None) -> Rule:
    """The value of another field, read from the use case's body."""

    def rule(element: Element, context: Context) -> None:
        value = (reached(context.root, way[:-1]) or {}).get(way[-1])
        if table is not None:
            value = table.get(value or "")
        if value is not None:
            put(element, to, value)

    return rule


def count(way: Way, to: Way, steps: Sequence[str]) -> Rule:
    """How many elements a list has, in words; the last of them for all more."""

    def rule(element: Element, context: Context) -> None:
        found = (reached(element, way[:-1]) or {}).get(way[-1]) or ()
        put(element, to, steps[min(len(found), len(steps) - 1)])

    return rule


def entry(way: Way, key: str, label: str) -> Rule:
    """A field as an entry of `additionalInformation.customMap`."""

    def rule(element: Element, context: Context) -> None:
        value = (reached(element, way[:-1]) or {}).get(way[-1])
        if value is not None:
            entries = element.setdefault("additionalInformation", {}).setdefault("customMap", [])
            entries.append({"key": key, "value": value, "label": label})

    return rule


def join(way: Way, name: str) -> Rule:
    """All notes with a text as one, which has no time: some recipients show the first only."""

    def rule(element: Element, context: Context) -> None:
        holder = reached(element, way[:-1])
        notes = holder.get(way[-1]) if holder is not None else None
        if notes and holder is not None:
            joined = [item for item in notes if item.get("freetext") is not None]
            texts = [item["freetext"] for item in joined]
            if {item.get("creation") for item in joined} - {None, to_the_second(context.sent)}:  # that of the hub's own
                context.lost[f"{name}.creation"] = None
            others = [item for item in notes if item.get("freetext") is None]
            holder[way[-1]] = [{"freetext": "; ".join(texts)}, *others] if texts else others

    return rule


def own(way: Way) -> Rule:
    """The id that a message had before the hub made several of it."""

    def rule(element: Element, context: Context) -> None:
        holder = reached(element, way[:-1])
        if holder is not None and type(holder.get(way[-1])) is str:
            holder[way[-1]] = own_id(holder[way[-1]])

    return rule


def family(way: Way, name: str, families: Mapping[str, Sequence[str]], known: frozenset[str] | None) -> Rule:
    """A code by the first word of what it was: the first of its family that the target knows, else none."""

    def rule(element: Element, context: Context) -> None:
        value = taken(element, way) or ""
        choices = families.get(value.partition(".")[0], families.get("", (value,)))
        code = next((choice for choice in choices if known is None or choice in known), None)
        if code is not None:
            put(element, way, code)
        if code != value:  # without a type, the whole vehicle is left out
            context.lost[name if code is not None else name.rpartition(".")[0]] = None

    return rule


def withhold(way: Way, name: str, instead: str) -> Rule:
    """Another text in place of one that names what the health models call a patient's data."""

    def rule(element: Element, context: Context) -> None:
        holder = reached(element, way[:-1])
        if holder is not None and way[-1] in holder and names_a_patient(orjson.dumps(holder[way[-1]])):
            holder[way[-1]] = instead
            context.lost[name] = None

    return rule


def shape(way: Way, name: str, wanted: str) -> Rule:
    """The same value in another form: a list or its first or latest element, a number or its text."""
    parents, leaf, form = way[:-1], way[-1], _FORMS[wanted]

    def rule(element: Element, context: Context) -> None:
        holder = reached(element, parents)
        value = holder.get(leaf) if holder is not None else None
        if value is None or holder is None:
            return
        changed, whole = form(value)
        if changed is None:
            taken(element, way)
        else:
            holder[leaf] = changed
        if not whole:
            context.lost[name] = None

    return rule


def latest(states: Sequence[Element]) -> Element | None:
    """The newest state by its time, the later one of two with the same."""
    newest = None
    for state in states:
        if newest is None or _instant(state) >= _instant(newest):
            newest = state
    return newest


def _instant(state: Element) -> float:
    try:
        return parse_date_time(state.get("datetime") or "")
    except ValueError:
        return 0.0


def _number(text: str) -> tuple[float | int | None, bool]:
    if not _NUMBER(text):
        return None, False
    number = float(text) if "." in text else int(text)
    return number, str(number) == text


_FORMS: Final[Mapping[str, Callable[[Any], tuple[Any, bool]]]] = {
    "list": lambda value: ([value], True),
    "first": lambda values: (values[0] if values else None, len(values) < 2),
    "latest": lambda states: (latest(states), len(states) < 2),
    "text": lambda number: (str(number), True),
    "number": _number,
}
"""Each returns the new value and whether it says all that the old one said."""
