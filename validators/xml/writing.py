"""Writes a valid JSON message as XML, or says why XML cannot carry the message.

The order, namespaces and attributes come from `tables.py`. Content that XML cannot carry, or that
would be read back differently, raises Unwritable: characters outside XML 1.0, invalid element
names, empty lists, and extra fields of open classes.

Free content (`customContent`, `sourceMessage`) has no types in XML: a number is read back as a
string, and a list of one item as that item. An empty list in free content is left out.
"""

from collections.abc import Callable, Iterable
from itertools import filterfalse
from typing import Any, Final

from validators.dates import to_the_second
from validators.faults import Fault, field_path, kind_of
from validators.model import Boolean, Number, Text
from validators.reading import DEEP
from validators.xml.lexical import (
    MAX_TOKEN_LENGTH,
    decimal,
    escape,
    is_int,
    is_name,
    language,
    quoted,
    token,
)
from validators.xml.tables import XLINK, Class, Slot

DECLARATION: Final = '<?xml version="1.0" encoding="UTF-8"?>\n'
MAX_LEVELS: Final = 200
"""The maximum depth of free content. XML readers, including ours, refuse 256 levels."""
MAX_WRITTEN_BYTES: Final = 16 * 1024 * 1024
"""The default size limit of written XML, for tools and web pages. A worker passes its own limit."""

Leaf = Callable[[Any], str]
Content = Callable[[Any, list[str]], None]
Entry = tuple[str, str, bool, Leaf | None, Content]
"""How to write one element.

The items are: start tag, end tag, whether it repeats, the writer of its text (None if it has
children), and the writer of its children.
"""

_OBJECT_SOURCE: Final = """
def content(value, out):
    if type(value) is not dict:
        raise Unwritable("type", "object", kind_of(value))
    written = 0
    try:{fields}
        if written != len(value):
            name = next(filterfalse(entries.__contains__, value))
            raise Unwritable("open", "", kind_of(value[name]))
    except Unwritable as error:
        error.within(name)
        raise
"""
_FIELD_SOURCE: Final = """
        if {name!r} in value:
            name = {name!r}
            written += 1
            {write}"""


class Unwritable(Exception):
    """XML cannot carry the message. `faults` gives the place and the reason, without any value."""

    def __init__(self, rule: str, expected: str, found: str) -> None:
        super().__init__(rule)
        self._fault = (rule, expected, found)
        self._way: list[str | int] = []

    @property
    def faults(self) -> tuple[Fault, ...]:
        """A tuple with one fault, for the first value that cannot be written."""
        path = "$"
        for step in reversed(self._way):
            path = f"{path}[{step}]" if isinstance(step, int) else field_path(path, step)
        return (Fault(path, *self._fault),)

    def within(self, step: str | int) -> None:
        """Prepend a field name or an index to the fault's path."""
        self._way.append(step)


class TooLong(Unwritable):
    """A message whose XML would be longer than allowed."""

    def __init__(self, max_bytes: int) -> None:
        super().__init__("xml_size", str(max_bytes), "more")


class Writer:
    """Writes documents whose root is one of the given slots."""

    def __init__(self, slots: Iterable[Slot]) -> None:
        self._made: dict[int, Content] = {}
        self._roots = {slot.name: self._entry(slot, None) for slot in slots}

    def write(self, root: str, value: Any, max_bytes: int) -> bytes:
        """Return the XML document for the root field `root`. Raises Unwritable."""
        start, end, _, _, content = self._roots[root]
        out = [DECLARATION, start]
        content(value, out)
        out.append(end)
        # Measure first: the items of a list share their tags, so a few pieces may join into
        # gigabytes.
        if sum(map(len, out)) > max_bytes or len(written := "".join(out).encode()) > max_bytes:
            raise TooLong(max_bytes)
        return written

    def _entry(self, slot: Slot, around: str | None) -> Entry:
        if is_name(slot.element) is None:
            return ("", "", slot.many, None, _no_name)
        tags = build_tags(slot, around)
        if slot.inner is None:
            return (*tags, slot.many, _leaf(slot), _no_name)
        return (*tags, slot.many, None, self._content(slot.inner))

    def _content(self, xml_class: Class) -> Content:
        if xml_class.open:
            return lambda value, out: _free(value, out, may_be_empty=bool(xml_class.lists))
        if id(xml_class) not in self._made:
            entries: dict[str, Entry] = {}
            content = _wrapped(entries) if xml_class.wrapped is not None else _object(entries)
            self._made[id(xml_class)] = (
                _alone(xml_class.unheaded, content) if xml_class.unheaded else content
            )
            for slot in xml_class.order:
                entries[slot.name] = self._entry(slot, xml_class.namespace)
        return self._made[id(xml_class)]


def build_tags(slot: Slot, around: str | None) -> tuple[str, str]:
    """Return the start tag and the end tag of an element, within the default namespace `around`."""
    namespace = "" if slot.namespace == around else f" xmlns={quoted(slot.namespace)}"
    if slot.link == "extended":
        namespace += f' xmlns:xlink="{XLINK}"'
    link = "" if slot.link is None else f' xlink:type="{slot.link}"'
    return f"<{slot.element}{namespace}{link}>", f"</{slot.element}>"


def _object(entries: dict[str, Entry]) -> Content:
    """Return the writer of a class. Its code is generated at first use, as most are never used.

    A loop over the entries costs a third more. Names and tags enter the source only through `repr`.
    """
    names: dict[str, Any] = {
        "Unwritable": Unwritable,
        "entries": entries,
        "filterfalse": filterfalse,
        "kind_of": kind_of,
        "write_list": _list,
    }

    def generate() -> Content:
        fields = "".join(
            _generate_field(number, name, entries[name], names)
            for number, name in enumerate(entries)
        )
        exec(_OBJECT_SOURCE.format(fields=fields), names)  # noqa: S102
        # Other writers hold this function already, so it gets the new code in place.
        first.__code__ = names["content"].__code__
        return first

    names["generate"] = generate
    first: Content = eval("lambda value, out: generate()(value, out)", names)  # noqa: S307
    return first


def _generate_field(number: int, name: str, entry: Entry, names: dict[str, Any]) -> str:
    """Return the source that writes one field, and add the functions that it calls to `names`."""
    start, end, many, leaf, inner = entry
    names[f"leaf_{number}"] = leaf
    names[f"inner_{number}"] = inner
    item = f"value[{name!r}]"
    if many:
        write = f"write_list({item}, {start!r}, {end!r}, leaf_{number}, inner_{number}, out)"
    elif leaf is not None:
        write = f"out.append({start!r} + leaf_{number}({item}) + {end!r})"
    else:
        write = f"out.append({start!r}); inner_{number}({item}, out); out.append({end!r})"
    return _FIELD_SOURCE.format(name=name, write=write)


def _alone(unheaded: frozenset[str], content: Content) -> Content:
    """Wrap a message's writer so that it refuses other fields beside a header-less use case."""

    def checked(value: Any, out: list[str]) -> None:
        if type(value) is dict and len(value) > 1 and not unheaded.isdisjoint(value):
            name = next((name for name in value if name not in unheaded), next(iter(value)))
            error = Unwritable("open", "", kind_of(value[name]))
            error.within(name)
            raise error
        content(value, out)

    return checked


def _wrapped(entries: dict[str, Entry]) -> Content:
    def content(value: Any, out: list[str]) -> None:
        start, end, _, leaf, inner = next(iter(entries.values()))
        _list(value, start, end, leaf, inner, out)

    return content


def _list(
    items: Any, start: str, end: str, leaf: Leaf | None, inner: Content, out: list[str]
) -> None:
    if type(items) is not list:
        raise Unwritable("type", "array", kind_of(items))
    if not items:
        raise Unwritable("xml_list", "", "array")
    for index, item in enumerate(items):
        try:
            if leaf is not None:
                out.append(start + leaf(item) + end)
            else:
                out.append(start)
                inner(item, out)
                out.append(end)
        except Unwritable as error:
            error.within(index)
            raise


def _leaf(slot: Slot) -> Leaf:
    match slot.kind:
        case Number(integer):
            return _integer if integer else _number
        case Boolean():
            return _boolean
        case Text(date_time=True):
            return _date_time
    if slot.convert is not token:
        return _text
    return _language if slot.element == "language" else _token


def _text(value: Any) -> str:
    if type(value) is not str:
        raise Unwritable("xml_list" if type(value) is list else "type", "string", kind_of(value))
    # XML allows every printable character, so most texts need no search for a forbidden one.
    if value.isprintable() and "&" not in value and "<" not in value and ">" not in value:
        return value
    text = escape(value)
    if text is None:
        raise Unwritable("xml_text", "", "string")
    return text


def _number(value: Any) -> str:
    if type(value) is not float and type(value) is not int:
        raise Unwritable("type", "number", kind_of(value))
    text = repr(value)
    return decimal(value) if "e" in text else text


def _integer(value: Any) -> str:
    whole = int(value) if type(value) is float and value.is_integer() else value
    if type(whole) is not int:
        raise Unwritable("type", "integer", kind_of(value))
    if not is_int(whole):
        raise Unwritable("xml_int", "", "integer")
    return str(whole)


def _date_time(value: Any) -> str:
    if type(value) is not str:
        raise Unwritable("type", "string", kind_of(value))
    if len(value) == 25 and value[10] == "T" and value[19] in "+-" and value[20:] <= "14:00":
        return value  # as the models write it
    try:
        return to_the_second(value)
    except ValueError:
        raise Unwritable("format", "date-time", "string") from None


def _token(value: Any) -> str:
    text = _text(value)
    if not 0 < len(value) <= MAX_TOKEN_LENGTH or (text[0] <= " " and not token(value)):
        raise Unwritable("pattern", f".{{1,{MAX_TOKEN_LENGTH}}}", "string")
    return text


def _language(value: Any) -> str:
    if value == "fr-FR":
        return "fr-FR"  # as nearly all have it
    found = language(_text(value))
    if found is None:
        raise Unwritable("pattern", "fr-FR", "string")
    return found


def _boolean(value: Any) -> str:
    if type(value) is not bool:
        raise Unwritable("type", "boolean", kind_of(value))
    return "true" if value else "false"


def _no_name(value: Any, out: list[str]) -> None:
    raise Unwritable("xml_name", "", kind_of(value))


def _object_only(value: Any) -> Any:
    if type(value) is not dict:
        raise Unwritable("type", "object", kind_of(value))
    return value


def _free(value: Any, out: list[str], may_be_empty: bool) -> None:
    """Write free content: any object whose names and characters XML allows.

    Unless `may_be_empty`, an object that gives no element raises Unwritable.
    """
    before = len(out)
    _open(_object_only(value), out, 1)
    if len(out) == before and not may_be_empty:
        raise Unwritable("open", "", "object")


def _open(value: Any, out: list[str], level: int) -> None:
    """Write a free value: a scalar as text, null as nothing, an object as elements."""
    if type(value) is not dict:
        leaf = _FREE_LEAVES.get(type(value), _text)
        out.append(leaf(value))
        return
    if level > MAX_LEVELS:
        raise Unwritable("open", str(MAX_LEVELS), DEEP)
    for name, inner in value.items():
        try:
            if is_name(name) is None:
                raise Unwritable("xml_name", "", kind_of(inner))
            _open_field(f"<{name}>", f"</{name}>", inner, out, level)
        except Unwritable as error:
            error.within(name)
            raise


_FREE_LEAVES: Final[dict[type, Leaf]] = {
    int: _number,
    float: _number,
    bool: _boolean,
    type(None): lambda value: "",
}


def _open_field(start: str, end: str, value: Any, out: list[str], level: int) -> None:
    for index, item in enumerate(value if type(value) is list else [value]):
        out.append(start)
        try:
            _open(item, out, level + 1)
        except Unwritable as error:
            if type(value) is list:
                error.within(index)
            raise
        out.append(end)
