"""Writes a valid JSON message as XML, or says why XML cannot carry the message.

The order, namespaces and attributes come from `tables.py`. Content that XML cannot carry, or that
would be read back differently, raises Unwritable: characters outside XML 1.0, invalid element
names, empty lists, and extra fields of open classes.

Free content (`customContent`, `sourceMessage`) has no types in XML: a number is read back as a
string, and a list of one item as that item. An empty list in free content is left out.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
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


@dataclass(frozen=True, slots=True)
class _Element:
    """How to write one element: `leaf` writes its text, or else `inner` writes its children."""

    name: str
    """The JSON field."""
    start: str
    end: str
    many: bool
    leaf: Leaf | None
    inner: Content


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
        self._roots = {slot.name: self._element(slot, None) for slot in slots}

    def write(self, root: str, value: Any, max_bytes: int) -> bytes:
        """Return the XML document for the root field `root`. Raises Unwritable."""
        element = self._roots[root]
        out = [DECLARATION, element.start]
        element.inner(value, out)
        out.append(element.end)
        # Measure first: the items of a list share their tags, so a few pieces may join into
        # gigabytes.
        if sum(map(len, out)) > max_bytes or len(written := "".join(out).encode()) > max_bytes:
            raise TooLong(max_bytes)
        return written

    def _element(self, slot: Slot, around: str | None) -> _Element:
        if is_name(slot.element) is None:
            return _Element(slot.name, "", "", slot.many, None, _no_name)
        tags = build_tags(slot, around)
        if slot.inner is None:
            return _Element(slot.name, *tags, slot.many, _leaf(slot), _no_name)
        return _Element(slot.name, *tags, slot.many, None, self._content(slot.inner))

    def _content(self, xml_class: Class) -> Content:
        if xml_class.open:
            return lambda value, out: _free(value, out, may_be_empty=bool(xml_class.lists))
        if id(xml_class) not in self._made:
            elements: list[_Element] = []
            content = _wrapped(elements) if xml_class.wrapped is not None else _object(elements)
            self._made[id(xml_class)] = (
                _alone(xml_class.unheaded, content) if xml_class.unheaded else content
            )
            # Filled last, because a class may contain itself.
            elements += (self._element(slot, xml_class.namespace) for slot in xml_class.order)
        return self._made[id(xml_class)]


def build_tags(slot: Slot, around: str | None) -> tuple[str, str]:
    """Return the start tag and the end tag of an element, within the default namespace `around`."""
    namespace = "" if slot.namespace == around else f" xmlns={quoted(slot.namespace)}"
    if slot.link == "extended":
        namespace += f' xmlns:xlink="{XLINK}"'
    link = "" if slot.link is None else f' xlink:type="{slot.link}"'
    return f"<{slot.element}{namespace}{link}>", f"</{slot.element}>"


def _object(elements: list[_Element]) -> Content:
    """Return the writer of a class, whose `elements` are in the order that XML requires."""

    def content(value: Any, out: list[str]) -> None:
        if type(value) is not dict:
            raise Unwritable("type", "object", kind_of(value))
        unwritten = len(value)
        try:
            for element in elements:
                name = element.name
                if name not in value:
                    continue
                unwritten -= 1
                if element.many:
                    _list(value[name], element, out)
                elif element.leaf is not None:
                    out.append(f"{element.start}{element.leaf(value[name])}{element.end}")
                else:
                    out.append(element.start)
                    element.inner(value[name], out)
                    out.append(element.end)
                if not unwritten:
                    return
            known = {element.name for element in elements}
            for name in value:
                if name not in known:
                    raise Unwritable("open", "", kind_of(value[name]))
        except Unwritable as error:
            error.within(name)
            raise

    return content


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


def _wrapped(elements: list[_Element]) -> Content:
    return lambda value, out: _list(value, elements[0], out)


def _list(items: Any, element: _Element, out: list[str]) -> None:
    if type(items) is not list:
        raise Unwritable("type", "array", kind_of(items))
    if not items:
        raise Unwritable("xml_list", "", "array")
    for index, item in enumerate(items):
        try:
            out.append(element.start)
            if element.leaf is not None:
                out.append(element.leaf(item))
            else:
                element.inner(item, out)
            out.append(element.end)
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
    return decimal(value)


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
