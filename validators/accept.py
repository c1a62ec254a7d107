"""The fast path of validation, which accepts most valid messages without explaining errors.

msgspec decodes a message into Structs generated from the model. One generated function then checks
the strings and the limits of numbers.

The fast path never accepts an invalid message, but leaves some valid messages to the slow path:
unknown fields of an open class, 1.0 for an integer, integers beyond 64 bits, 29 February.

The function is generated as Python source, because a loop over each class's fields would cost more
than the decoding.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from functools import cached_property
from typing import Annotated, Any, Final, Literal, NamedTuple

import msgspec
from msgspec import Meta

from validators.dates import MODEL_FORMAT, STRICT, is_date
from validators.explain import valid_codes
from validators.model import Array, Boolean, Node, Number, Object, Text
from validators.patterns import Matcher, matcher

MODEL_DATE_TIME: Final = r"\d{4}-\d{2}-\d{2}T\d{2}:\d{2}:\d{2}[\-+]\d{2}:\d{2}"
"""The pattern that the national models give to date-times, without its anchors."""
MAX_LINES: Final = 5_000
"""The maximum length of a generated function.

The national models need a few hundred lines, with shared classes inlined.
"""

_INT64: Final = Annotated[int, Meta(ge=-(2**63), le=2**63 - 1)]
_match_date_time: Final = re.compile(STRICT).match
_match_model_date_time: Final = re.compile(MODEL_FORMAT).fullmatch

Check = Callable[[Any, list[str]], bool]
"""Returns whether a decoded Struct is valid, and adds to the list its unlisted codes.

An unlisted code is one that the schema allows and the field's nomenclature lacks.
"""


class StructField(NamedTuple):
    """A field of a generated Struct."""

    attribute: str
    node: Node
    required: bool


class StructMaker:
    """Generates one Struct for each class of a model.

    The types do not check patterns, dates and limits: `generate_check` does.
    """

    def __init__(self) -> None:
        self._made: dict[int, Any] = {}
        self.fields: dict[int, list[StructField]] = {}
        """The fields of each class that has a Struct, by the node's id."""

    def type_of(self, node: Node) -> Any:
        """Return the type that msgspec decodes a node into, or None if it needs the slow path."""
        match node:
            case Text():
                return _text_type(node)
            case Number(integer):
                # A double would round a large whole number, perhaps into its limits.
                if integer:
                    return _INT64
                return _INT64 | float if node.limits else float
            case Boolean():
                return bool
            case Array():
                items = self.type_of(node.items)
                return None if items is None else _list_of(items, node.min_items, node.max_items)
            case Object():
                if id(node) not in self._made:
                    # A class that contains itself is left to the slow path.
                    self._made[id(node)] = None
                    self._made[id(node)] = self._struct(node)
                return self._made[id(node)]

    def _struct(self, node: Object) -> Any:
        if not node.closed and not node.fields:
            return None
        fields: dict[str, tuple[Any, bool]] = {}
        for name, inner in node.fields.items():
            required = name in node.required
            field_type = self.type_of(inner)
            if field_type is None and required:
                return None
            # An omitted field counts as unknown, which sends the message to the slow path.
            if field_type is not None:
                fields[name] = (field_type, required)
        self.fields[id(node)] = [
            StructField(f"f{at}", node.fields[name], required)
            for at, (name, (_, required)) in enumerate(fields.items())
        ]
        return make_struct(node.name, fields)


def _text_type(node: Text) -> Any:
    """Return the type of a string field, or None if the field needs the slow path.

    The type of an enum replaces the field's other checks.
    """
    if node.codes is not None:
        valid = tuple(sorted(valid_codes(node)))
        return Literal[valid] if valid else None
    has_own_pattern = node.pattern is not None and not _is_model_date_time(node)
    return None if node.date_time and has_own_pattern else str


def _is_model_date_time(node: Text) -> bool:
    return (
        node.date_time and node.pattern is not None and node.pattern.strip("^$") == MODEL_DATE_TIME
    )


def _matcher_of(node: Text) -> Matcher | None:
    if _is_model_date_time(node):
        return _match_model_date_time
    if node.pattern is not None:
        return matcher(node.pattern)
    return _match_date_time if node.date_time else None


def _list_of(items: Any, low: int, high: int | None) -> Any:
    if low == 0 and high is None:
        return list[items]
    return Annotated[list[items], Meta(min_length=low, max_length=high)]


def make_struct(name: str, fields: dict[str, tuple[Any, bool]]) -> Any:
    """Create a Struct class from `{name: (type, required)}`.

    Decoding refuses unknown fields and nulls. Absent optional fields are None.
    """
    renamed = {f"f{i}": field for i, field in enumerate(fields)}
    specs: list[Any] = [
        (attribute, fields[field][0]) if fields[field][1] else (attribute, fields[field][0], None)
        for attribute, field in renamed.items()
    ]
    return msgspec.defstruct(
        name, specs, rename=renamed, kw_only=True, forbid_unknown_fields=True, gc=False
    )


def generate_check(due: Iterable[str], parts: Iterable[StructField], maker: StructMaker) -> Check:
    """Generate the function that finishes the validation of a decoded Struct.

    The function checks that the attributes `due` are set, and that the values in `parts` satisfy
    their patterns and limits. If its source would be too long or too deep for Python, the function
    always returns False, which leaves the decision to the slow path.
    """
    writer = _Writer(maker)
    try:
        writer.add(0, "def check(value, unlisted):")
        for attribute in due:
            writer.add(1, f"if value.{attribute} is None: return False")
        writer.lines("value", parts, 1)
        writer.add(1, "return True")
        exec("\n".join(writer.source), writer.names)
    except _TooLong, SyntaxError:
        return lambda value, unlisted: False
    check: Check = writer.names["check"]
    return check


class _TooLong(Exception):
    """The generated function would exceed `MAX_LINES`."""


class _Writer:
    """Writes the Python source of a check function, line by line."""

    def __init__(self, maker: StructMaker) -> None:
        self.source: list[str] = []
        self.names: dict[str, Any] = {"is_date": is_date}
        self._maker = maker
        self._bound: dict[int, bool] = {}
        self._variables = 0

    def lines(self, variable: str, parts: Iterable[StructField], depth: int) -> None:
        """Write the checks for the Struct in `variable`."""
        for field in parts:
            if self._is_bound(field.node):
                inner = self._variable()
                self.add(depth, f"{inner} = {variable}.{field.attribute}")
                if not field.required:
                    self.add(depth, f"if {inner} is not None:")
                self._value(inner, field.node, depth + (not field.required))

    def _value(self, variable: str, node: Node, depth: int) -> None:
        match node:
            case Text():
                self._text(variable, node, depth)
            case Number():
                self._limits(variable, node, depth)
            case Array(items):
                item = self._variable()
                self.add(depth, f"for {item} in {variable}:")
                self._value(item, items, depth + 1)
            case Object():
                self.lines(variable, self._maker.fields[id(node)], depth)

    def _text(self, variable: str, node: Text, depth: int) -> None:
        if node.nomenclature_codes is not None:
            # A published code is checked here, once, and needs no other check in a message.
            listed = self._name(valid_codes(node) & node.nomenclature_codes)
            self.add(depth, f"if {variable} not in {listed}:")
            depth += 1
            self.add(depth, f"unlisted.append({variable})")
        if node.codes is not None:
            return
        if (match := _matcher_of(node)) is not None:
            self.add(depth, f"if {self._name(match)}({variable}) is None: return False")
        if node.date:
            self.add(depth, f"if not is_date({variable}): return False")
        self._limits(f"len({variable})", node, depth)

    def _limits(self, measure: str, node: Text | Number, depth: int) -> None:
        for limit in node.limits:
            self.add(depth, f"if not {measure} {limit.kind.sign} {limit.number!r}: return False")

    def _is_bound(self, node: Node) -> bool:
        """Return whether the node contains a pattern, a date, a limit or a nomenclature."""
        if isinstance(node, Number):
            return bool(node.limits)
        if isinstance(node, Array):
            return self._is_bound(node.items)
        if isinstance(node, Text):
            has_own_checks = node.codes is None and node.is_restricted
            return has_own_checks or node.nomenclature_codes is not None
        if not isinstance(node, Object):
            return False
        if id(node) not in self._bound:
            self._bound[id(node)] = any(
                self._is_bound(field.node) for field in self._maker.fields[id(node)]
            )
        return self._bound[id(node)]

    def _name(self, constant: object) -> str:
        """Return a name by which the generated function can refer to an object."""
        name = f"constant_{len(self.names)}"
        self.names[name] = constant
        return name

    def _variable(self) -> str:
        self._variables += 1
        return f"v{self._variables}"

    def add(self, depth: int, line: str) -> None:
        """Append one line to the function."""
        if len(self.source) >= MAX_LINES:
            raise _TooLong
        self.source.append(f"{' ' * depth}{line}")


class KnownWhole(tuple[str, ...]):
    """The model names of a content that has exactly one element and no unknown field.

    The type itself tells the caller that the fast path has checked every field.
    """

    __slots__ = ()


class Accepted(msgspec.Struct, frozen=True, gc=False):
    """A valid content: the model of each element, and whether a nomenclature lacks a code in it."""

    models: tuple[str, ...]
    has_unlisted_codes: bool


class _Case:
    """One type of content on the fast path.

    `check` takes the `message` object, which holds the content in its field `attribute`.
    """

    def __init__(
        self, model: str, due: list[str], parts: list[StructField], maker: StructMaker
    ) -> None:
        self.model = model
        self.alone = KnownWhole((model,))
        self.attribute = parts[-1].attribute
        self._due = due
        self._parts = parts
        self._maker = maker

    @cached_property
    def check(self) -> Check:
        return generate_check(self._due, self._parts, self._maker)


def _noted(struct: Any, note: Callable[[Any], None]) -> Any:
    """Subclass a Struct so that `note` is called for each decoded instance.

    This reveals duplicate fields, which the decoder overwrites silently.
    """
    return msgspec.defstruct(
        struct.__name__, (), bases=(struct,), namespace={"__post_init__": note}, gc=False
    )


class Acceptor:
    """Validates the raw `content` of a message on the fast path.

    Threads may share an instance: a call that another has disturbed leaves it to the slow path.
    """

    def __init__(self, header: Object, use_cases: Mapping[str, tuple[str, bool, Object]]) -> None:
        """Build one decoder for all types of content.

        `use_cases` maps each root element to its model name, whether it has a header, and its
        class.
        """
        maker = StructMaker()
        header_types = {name: maker.type_of(node) for name, node in header.fields.items()}
        usable = all(header_types[name] is not None for name in header.required)
        fields = {
            name: (struct_type, False)
            for name, struct_type in header_types.items()
            if struct_type is not None
        }
        parts = [
            StructField(f"f{at}", header.fields[name], False) for at, name in enumerate(fields)
        ]
        required_attributes = [
            f"f{at}" for at, name in enumerate(fields) if name in header.required
        ]
        self._made: list[Any] = []
        """The use cases and `message` objects of one content, in the order in which they end."""
        self._cases: dict[type, _Case] = {}
        for root, (model, headed, node) in use_cases.items():
            struct_type = maker.type_of(node)
            if struct_type is not None and root not in fields and (usable or not headed):
                whole = [*parts, StructField(f"f{len(fields)}", node, True)]
                noted = _noted(struct_type, self._made.append)
                self._cases[noted] = _Case(
                    model, required_attributes if headed else [], whole, maker
                )
                fields[root] = (noted, False)
        wrapped = _noted(make_struct("Message", fields), self._made.append)
        for name in ("message", "embeddedJsonContent", "jsonContent"):
            wrapped = make_struct(name, {name: (wrapped, True)})
        self._decode = msgspec.json.Decoder(Annotated[list[wrapped], Meta(min_length=1)]).decode  # type: ignore[valid-type]

    def accept(self, content: bytes | msgspec.Raw) -> Accepted | None:
        """Accept a valid content, or return None if the slow path must decide. Never raises."""
        try:
            # UTF-8 is checked by the decoder, in every name and text: no field is unknown, so none
            # is skipped here.
            elements = self._decode(content)
            made = self._made.copy()
        except msgspec.DecodeError, ValueError, RecursionError:
            return None
        finally:
            self._made.clear()

        # Each element must have given one use case and then one message. Anything else means that a
        # use case is missing or that there are two, or that a field occurs twice.
        if len(made) != 2 * len(elements):
            return None
        models: tuple[str, ...] = ()
        unlisted: list[str] = []
        for element in elements:
            message = element.f0.f0.f0
            use_case = made[2 * len(models)]
            case = self._cases.get(type(use_case))
            # `made` may hold what another thread has decoded.
            if case is None or getattr(message, case.attribute) is not use_case:
                return None
            if not case.check(message, unlisted):
                return None
            models = (*models, case.model) if models else case.alone
        return Accepted(models, bool(unlisted))
