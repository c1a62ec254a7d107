"""The verbs of the conversion rules (docs/conversions.md#rules). Each builds a function that changes one element.

Law: a rule that removes a value or makes it coarser names the field in `Context.lost`. A rule that makes up a value
names the field in `Context.filled`.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct

from router.conversions.context import Context, Element, Rule, Way, get, own_id, put, take
from router.conversions.notes import UNREADABLE, render
from validators.dates import parse_date_time

_NUMBER: Final = re.compile(r"-?\d{1,15}(\.\d{1,15})?", re.ASCII).fullmatch


class Field(Struct, frozen=True):
    """`way` leads to a field from the rule's element. `name` is its path from the use case, for `lost` and `filled`."""

    way: Way
    name: str


class Note(Struct, frozen=True):
    """How a value becomes text: its label, the field that takes the text, and the French names of its codes."""

    label: str
    into: str = ""
    names: Mapping[str, str] = {}

    def write(self, value: Any, element: Element, context: Context) -> None:
        if type(value) is str and (name := self.names.get(value)):
            value = f"{name} ({value})"
        context.write_note(element, self.into, render(self.label, value))


class CodeMap(Struct, frozen=True):
    """`coarser` are the codes that say more than what they become. `closed`: a code without a row is removed."""

    rows: Mapping[str, str]
    coarser: frozenset[str] = frozenset()
    closed: bool = False


def map_code(field: Field, codes: CodeMap, note: Note | None, beside: str | None) -> Rule:
    """Replace a code. `beside` is a neighbour field whose value tells equal codes apart."""
    parents, leaf, rows, closed = field.way[:-1], field.way[-1], codes.rows, codes.closed

    def rule(element: Element, context: Context) -> None:
        holder: Any = element
        for parent in parents:  # `get` without its call: most rules of a message have this verb
            if type(holder := holder.get(parent)) is not dict:
                return
        key = value = holder.get(leaf)
        if type(value) is not str or (value not in rows and not closed):
            return
        if beside is not None and (exact := f"{value} {holder.get(beside)}") in rows:
            key = exact
        code = rows.get(key)
        if code is None or key in codes.coarser:
            context.lost[field.name] = None
            if note is not None:
                note.write(value, element, context)
        if code is None:
            take(element, field.way)
        else:
            holder[leaf] = code

    return rule


def check(field: Field, key: str, is_known: Callable[[str], object], note: Note, instead: str | None) -> Rule:
    """Turn objects whose code the target lacks into text. With `instead`, the object stays and keeps its own label,
    under its more general code (`….00`) or else under `instead`."""
    way = field.way

    def replace(item: Element, element: Element, context: Context) -> bool:
        context.lost[field.name] = None
        note.write(item, element, context)
        if instead is None:
            return False
        general = f"{(item.get(key) or '').rpartition('.')[0]}.00"
        if is_known(general):
            item[key] = general
        else:
            item[key] = instead
            context.filled[f"{field.name}.{key}"] = None
        return True

    def rule(element: Element, context: Context) -> None:
        if not (found := get(element, way)):
            return
        items = (found,) if type(found) is dict else found
        for item in items:
            if not is_known(item.get(key) or ""):
                break
        else:
            return
        kept = [item for item in items if is_known(item.get(key) or "") or replace(item, element, context)]
        if not kept:
            take(element, way)
        elif items is found:
            put(element, way, kept)

    return rule


def translate(field: Field, rows: Mapping[str, tuple[str, str]], note: Note) -> Rule:
    """Replace code and label by a site's map. Keep the own label beside the new one; make text of a code that the map
    removes."""

    def replace(item: Element, element: Element, context: Context) -> bool:
        code, label = rows[item["code"]]
        context.lost[field.name] = None
        if not code:
            note.write(item, element, context)
            return False
        own = item.get("label", "")
        item["code"] = code
        if label and label.casefold() not in own.casefold():
            item["label"] = f"{label} ({own})" if own.strip() else label
        return True

    def rule(element: Element, context: Context) -> None:
        if not (found := get(element, field.way)):
            return
        items = (found,) if type(found) is dict else found
        kept = [item for item in items if item.get("code") not in rows or replace(item, element, context)]
        if not kept:
            del get(element, field.way[:-1])[field.way[-1]]
        elif items is found:
            put(element, field.way, kept)

    return rule


def move(field: Field, to: Field, note: Note | None) -> Rule:
    """Move a value to another field. A value that it replaces there is lost, or becomes the note."""
    way, to_way = field.way, to.way

    def rule(element: Element, context: Context) -> None:
        value = take(element, way)
        if value is None:
            return
        replaced = get(element, to_way) if to_way[0] in element else None
        if replaced is not None and replaced != value:
            context.lost[to.name] = None
            if note is not None:
                note.write(replaced, element, context)
        put(element, to_way, value)

    return rule


def drop(field: Field) -> Rule:
    """Remove a value."""
    way = field.way

    def rule(element: Element, context: Context) -> None:
        if take(element, way) is not None:
            context.lost[field.name] = None

    return rule


def to_text(field: Field, note: Note, unless: Any, one_each: bool) -> Rule:
    """Replace a field by text, or each element of a list by its own text. The value `unless` needs no text."""
    way = field.way

    def rule(element: Element, context: Context) -> None:
        if (value := take(element, way)) is None:
            return
        context.lost[field.name] = None
        for item in value if one_each else (value,):
            if item != unless and (item or item == 0):
                note.write(item, element, context)

    return rule


def differ(field: Field, like: Way, note: Note) -> Rule:
    """Remove an object that repeats the object at `like`. Make text of the fields in which it differs."""

    def rule(element: Element, context: Context) -> None:
        value, other = get(element, field.way), get(element, like) or {}
        if value is None:
            return
        if value != other:
            own = {name: inner for name, inner in value.items() if other.get(name) != inner}
            if own:
                context.lost[field.name] = None
            if own.keys() - UNREADABLE:
                note.write(own, element, context)
        take(element, field.way)

    return rule


def each(way: Way, rules: Sequence[Rule]) -> Rule:
    """Apply rules to each element of a list, or to one object."""
    leaf = way[0] if len(way) == 1 else None

    def rule(element: Element, context: Context) -> None:
        if not (found := element.get(leaf) if leaf else get(element, way)):
            return
        context.outer = element
        for item in (found,) if type(found) is dict else found:
            for inner in rules:
                inner(item, context)

    return rule


def default(field: Field, value: Any) -> Rule:
    """Make up a value for a required field that has none. An empty object is no value, and is not told."""
    way, name = field.way, field.name

    def rule(element: Element, context: Context) -> None:
        for parent in way[:-1]:
            element = element.setdefault(parent, {})
        if way[-1] not in element:
            if type(value) is dict:
                element[way[-1]] = {key: context.expand(inner) for key, inner in value.items()}
            else:
                element[way[-1]] = context.expand(value)
            if value:
                context.filled[name] = None

    return rule


def copy(way: Way, to: Way) -> Rule:
    """Copy a value of the use case into the element."""

    def rule(element: Element, context: Context) -> None:
        if (value := get(context.root, way)) is not None:
            put(element, to, value)

    return rule


def derive(way: Way, to: Field, rows: Mapping[str, str]) -> Rule:
    """Fill an empty field from the first word of another field's code. `rows[""]` is for a code without a row."""

    def rule(element: Element, context: Context) -> None:
        if get(element, to.way[:-1]) is not None and get(element, to.way) is None:
            put(element, to.way, rows.get((get(element, way) or "").partition(".")[0]) or rows[""])
            context.filled[to.name] = None

    return rule


def count(way: Way, to: Field, words: Sequence[str]) -> Rule:
    """Fill a field with the word for a list's length. The last word is for all longer lists."""

    def rule(element: Element, context: Context) -> None:
        put(element, to.way, words[min(len(get(element, way) or ()), len(words) - 1)])
        context.filled[to.name] = None

    return rule


def add_entry(way: Way, key: str, label: str) -> Rule:
    """Copy a value into a new entry of `additionalInformation.customMap`."""

    def rule(element: Element, context: Context) -> None:
        if (value := get(element, way)) is not None:
            entries = element.setdefault("additionalInformation", {}).setdefault("customMap", [])
            entries.append({"key": key, "value": value, "label": label})
            context.filled["additionalInformation.customMap"] = None

    return rule


def join(field: Field) -> Rule:
    """Join several notes into one, each on its own line with its time: some recipients show only the first note."""

    def rule(element: Element, context: Context) -> None:
        notes = get(element, field.way)
        if not notes or len(notes) == 1:
            return
        lines = []
        for note in notes:
            text = note.get("freetext")
            if (time := note.get("creation")) is not None:
                context.lost[f"{field.name}.creation"] = None
            if text:
                lines.append(f"{time} : {text}" if time else text)
        if lines:
            put(element, field.way, [{"freetext": "\n".join(lines)}])

    return rule


def restore_id(way: Way) -> Rule:
    """Restore the id that a message had before the hub made several of it."""

    def rule(element: Element, context: Context) -> None:
        if type(value := get(element, way)) is str:
            put(element, way, own_id(value))

    return rule


def map_family(field: Field, families: Mapping[str, Sequence[str]], known: frozenset[str] | None, note: Note) -> Rule:
    """Replace a vehicle's type by the first code of its family that the target knows; remove it if there is none."""

    def rule(element: Element, context: Context) -> None:
        value = take(element, field.way) or ""
        choices = families.get(value.partition(".")[0], families.get("", (value,)))
        code = next((choice for choice in choices if known is None or choice in known), None)
        if code is None:  # without a type, the whole vehicle is left out
            context.lost[field.name.rpartition(".")[0]] = None
            return
        put(element, field.way, code)
        if code != value:
            context.lost[field.name] = None
            note.write(value, element, context)

    return rule


def reshape(field: Field, wanted: str) -> Rule:
    """Change the form of a value: a list or its first or latest element, a number or its text."""
    way, form = field.way, _FORMS[wanted]

    def rule(element: Element, context: Context) -> None:
        if (value := get(element, way)) is None:
            return
        changed, is_whole = form(value)
        if changed is None:
            take(element, way)
        else:
            put(element, way, changed)
        if not is_whole:
            context.lost[field.name] = None

    return rule


def latest(states: Sequence[Element]) -> Element | None:
    """Return the newest state; on a tie, the last."""
    newest = None
    for state in states:
        if newest is None or _parse_time(state) >= _parse_time(newest):
            newest = state
    return newest


def _parse_time(state: Element) -> float:
    try:
        return parse_date_time(state.get("datetime") or "")
    except ValueError:
        return 0.0


def _parse_number(text: str) -> tuple[float | int | None, bool]:
    if not _NUMBER(text):
        return None, False
    number = float(text) if "." in text else int(text)
    return number, str(number) == text


_FORMS: Final[Mapping[str, Callable[[Any], tuple[Any, bool]]]] = {
    "list": lambda value: ([value], True),
    "first": lambda values: (values[0] if values else None, len(values) < 2),
    "latest": lambda states: (latest(states), len(states) < 2),
    "text": lambda number: (str(number), True),
    "number": _parse_number,
}
"""Each returns the new value, and whether it says all that the old one said."""
