"""The verbs of the rules (docs/reference/conversion-rules.md#rules). Each builds a function that
changes one element.

Law: a rule that removes a value or makes it coarser names the field in `Context.lost`. A rule that
makes up a value names the field in `Context.filled`.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct

from router.conversions.context import Context, Element, Rule, Way, get, own_id, put, take
from router.conversions.notes import UNREADABLE, Names, name_code, render

_NUMBER: Final = re.compile(r"-?\d{1,15}(\.\d{1,15})?", re.ASCII).fullmatch


class Field(Struct, frozen=True):
    """`way` leads to a field from the rule's element. `name` is its path from the use case, for
    `lost` and `filled`."""

    way: Way
    name: str


class Note(Struct, frozen=True):
    """How a value becomes text: its label, the field that takes the text, and the French names of
    its codes."""

    label: str
    into: str = ""
    names: Names = {}
    field: str = ""

    def write(self, value: Any, element: Element, context: Context) -> None:
        context.write_note(
            element, self.into, render(self.label, name_code(self.names, self.field, value))
        )


class CodeMap(Struct, frozen=True):
    """`coarser` are the codes that say more than what they become. `closed`: a code without a row
    is removed."""

    rows: Mapping[str, str]
    coarser: frozenset[str] = frozenset()
    closed: bool = False


def map_code(field: Field, codes: CodeMap, note: Note | None, beside: str | None) -> Rule:
    """Replace a code. `beside` is a neighbour field whose value tells equal codes apart."""
    parents = field.way[:-1]
    leaf = field.way[-1]
    rows = codes.rows
    closed = codes.closed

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


def move(field: Field, to: Field, note: Note | None) -> Rule:
    """Move a value to another field. A value that it replaces there is lost, or becomes the
    note."""
    way = field.way
    to_way = to.way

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
    """Replace a field by text, or each element of a list by its own text. The value `unless` needs
    no text, except where the sender's own text has a line with this label, which `read_back` would
    take for the hub's.
    """
    way = field.way
    into = tuple(note.into.split("."))

    def rule(element: Element, context: Context) -> None:
        if (value := take(element, way)) is None:
            return
        context.lost[field.name] = None
        usual = context.sender if unless == "{sender}" else unless
        if type(own := get(element, into)) is str and f"{note.label} : " in own:
            usual = None
        for item in value if one_each else (value,):
            if item != usual and (item or item == 0):
                note.write(item, element, context)

    return rule


def differ(field: Field, like: Way, note: Note, rows: Mapping[str, str] | None) -> Rule:
    """Remove a value that repeats the one at `like`, or that follows from it by `rows`. Make text
    of what differs."""

    def rule(element: Element, context: Context) -> None:
        value = get(element, field.way)
        other = get(element, like)
        if value is None:
            return
        own: Any = None if value == (other if rows is None else _follow(other, rows)) else value
        if type(own) is dict:
            own = {name: inner for name, inner in own.items() if (other or {}).get(name) != inner}
        if own or rows is not None:
            context.lost[field.name] = None
        readable = own.keys() - UNREADABLE if type(own) is dict else own
        if readable:
            note.write(own, element, context)
        take(element, field.way)

    return rule


def read_back(field: Field, label: str, source: Field, form: str) -> Rule:
    """Give a field the value that an earlier conversion wrote as text, and take that line out. The
    last one counts.

    The value matches the pattern `form`. It stands alone, or in brackets behind its French name.
    """
    line = re.compile(
        rf"^{re.escape(label)} : (?:.{{1,80}} \((?=.{{1,80}}\)$))?({form})\)?$",
        re.MULTILINE | re.ASCII,
    )

    def rule(element: Element, context: Context) -> None:
        found = get(element, source.way)
        items = found if type(found) is list else [found] if found else []
        for at in reversed(range(len(items))):
            text = items[at].get("freetext", "") if type(items[at]) is dict else items[at]
            if matches := list(line.finditer(text)):
                break
        else:
            return
        last = matches[-1]
        put(element, field.way, last[1])
        context.filled[field.name] = context.lost[source.name] = None
        if rest := f"{text[: last.start()]}{text[last.end() + 1 :]}".removesuffix("\n"):
            items[at] = items[at] | {"freetext": rest} if type(items[at]) is dict else rest
        else:
            del items[at]
        if not items:
            del get(element, source.way[:-1])[source.way[-1]]
        elif items is not found:
            put(element, source.way, items[0])

    return rule


def erase(field: Field, label: str) -> Rule:
    """Remove from a list of texts those that an earlier conversion wrote under this label."""

    def rule(element: Element, context: Context) -> None:
        if type(texts := get(element, field.way)) is not list:
            return
        if (kept := [text for text in texts if not text.startswith(f"{label} : ")]) != texts:
            context.lost[field.name] = None
            take(element, field.way)
            if kept:
                put(element, field.way, kept)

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


def derive(way: Way, to: Field, rows: Mapping[str, str]) -> Rule:
    """Fill an empty field, which the next version requires, from another field's code."""

    def rule(element: Element, context: Context) -> None:
        if get(element, to.way) is None:
            put(element, to.way, _follow(get(element, way), rows))
            context.filled[to.name] = None

    return rule


def _follow(code: str | None, rows: Mapping[str, str]) -> str:
    """Return the row of a code's first word. `rows[""]` is for a code without a row."""
    return rows.get((code or "").partition(".")[0]) or rows[""]


def flag(way: Way, to: Field, rows: Mapping[str, str], note: Note) -> Rule:
    """Raise the flag that a code implies. If the flag's object is absent, write it as text."""

    def rule(element: Element, context: Context) -> None:
        if (raised := rows.get(get(element, way))) is None:
            return
        if get(element, to.way[:-1]) is None:
            note.write(raised, element, context)
        else:
            put(element, to.way, raised)
            context.filled[to.name] = None

    return rule


def add_entry(way: Way, key: str, label: str) -> Rule:
    """Copy a value into a new entry of `additionalInformation.customMap`."""

    def rule(element: Element, context: Context) -> None:
        if (value := get(element, way)) is not None:
            entries = element.setdefault("additionalInformation", {}).setdefault("customMap", [])
            entries.append({"key": key, "value": value, "label": label})

    return rule


def join(field: Field) -> Rule:
    """Join several notes into one, each on its own line with its time: some recipients show only
    the first note."""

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


def reshape(field: Field, wanted: str) -> Rule:
    """Change the form of a value: a list or its first element, a number or its text."""
    way = field.way
    form = _FORMS[wanted]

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


def _parse_number(text: str) -> tuple[float | int | None, bool]:
    if not _NUMBER(text):
        return None, False
    number = float(text) if "." in text else int(text)
    return number, str(number) == text


_FORMS: Final[Mapping[str, Callable[[Any], tuple[Any, bool]]]] = {
    "list": lambda value: ([value], True),
    "first": lambda values: (values[0] if values else None, len(values) < 2),
    "text": lambda number: (str(number), True),
    "number": _parse_number,
}
"""Each returns the new value, and whether it says all that the old one said."""
