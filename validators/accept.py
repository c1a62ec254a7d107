"""The fast path of validation, which accepts most valid messages without explaining errors.

msgspec decodes a message into Structs generated from the model. One generated function then checks
the strings and the limits of numbers.

The fast path never accepts an invalid message, but leaves some valid messages to the slow path:
unknown fields of an open class, 1.0 for an integer, integers beyond 64 bits, 29 February.

The function is generated as Python source without a loop over fields, and checks all date-times at
once. Checking patterns inside the decoder would cost twice as much.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from functools import cached_property
from typing import Annotated, Any, Final, Literal, NamedTuple

import msgspec
from msgspec import Meta

from validators.dates import STRICT, STRICT_WITHOUT_FRACTION, is_date
from validators.explain import is_valid_text
from validators.model import Array, Boolean, Node, Number, Object, Text
from validators.patterns import Matcher, matcher

MODEL_DATE_TIME: Final = r"\d{4}-\d{2}-\d{2}T\d{2}:\d{2}:\d{2}[\-+]\d{2}:\d{2}"
"""The pattern that the national models give to date-times, without its anchors."""
MAX_LINES: Final = 5_000
"""The maximum length of a generated function.

The national models need a few hundred lines, with shared classes inlined.
"""

_INT64: Final = Annotated[int, Meta(ge=-(2**63), le=2**63 - 1)]
_DATE_TIME: Final = STRICT_WITHOUT_FRACTION.removeprefix(r"\A").removesuffix(r"\Z")
_DATE_TIMES: Final = re.compile(rf"{_DATE_TIME}(?:\n{_DATE_TIME})*").fullmatch
_DATE_TIME_LENGTH: Final = len("2024-01-31T12:00:00+01:00\n")
_is_date_time: Final = re.compile(STRICT).match


class StructField(NamedTuple):
    """A field of a generated Struct."""

    attribute: str
    node: Node
    required: bool


def are_date_times(texts: list[str]) -> bool:
    """Return whether all texts are date-times in the national models' format.

    They are matched joined by newlines, so the total length is checked too: one text might hold two
    lines.
    """
    lines = "\n".join(texts)
    return not texts or (
        len(lines) + 1 == _DATE_TIME_LENGTH * len(texts) and _DATE_TIMES(lines) is not None
    )


class StructMaker:
    """Generates one Struct for each class of a model.

    The types do not check patterns, dates and limits: `generate_check` does. With `listed`, a
    string that uses a nomenclature accepts only its codes.
    """

    def __init__(self, listed: bool = False) -> None:
        self._made: dict[int, Any] = {}
        self._listed = listed
        self.fields: dict[int, list[StructField]] = {}
        """The fields of each class that has a Struct, by the node's id."""

    def type_of(self, node: Node) -> Any:
        """Return the type that msgspec decodes a node into, or None if it needs the slow path."""
        match node:
            case Text():
                return self._text(node)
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

    def binds(self, node: Text) -> bool:
        """Return whether a string needs a check beyond its type: a pattern, a date or a length."""
        return node.codes is None and not self._takes_its_list(node) and node.is_restricted

    def _text(self, node: Text) -> Any:
        if self._takes_its_list(node):
            return _literal(sorted(node.nomenclature_codes or ()), node)
        if node.codes is not None:
            return _literal(node.codes, node) if node.is_restricted else Literal[node.codes]
        return (
            None
            if node.date_time and node.pattern is not None and not _is_model_date_time(node)
            else str
        )

    def _takes_its_list(self, node: Text) -> bool:
        return self._listed and node.nomenclature_codes is not None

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


def _literal(codes: Iterable[str], node: Text) -> Any:
    """Return a Literal of the codes that are valid for the field, or None if no code is valid.

    The Literal replaces the field's other checks.
    """
    fitting = tuple(code for code in codes if is_valid_text(code, node))
    return Literal[fitting] if fitting else None


def _is_model_date_time(node: Text) -> bool:
    return (
        node.date_time and node.pattern is not None and node.pattern.strip("^$") == MODEL_DATE_TIME
    )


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


def generate_check(
    due: Iterable[str], parts: Iterable[StructField], maker: StructMaker
) -> Callable[[Any], bool]:
    """Generate the function that finishes the validation of a decoded Struct.

    The function checks that the attributes `due` are set, and that the values in `parts` satisfy
    their patterns and limits. If its source would be too long or too deep for Python, the function
    always returns False, which leaves the decision to the slow path.
    """
    writer = _Writer(maker)
    try:
        for attribute in due:
            writer.add(1, f"if value.{attribute} is None: return False")
        writer.add(1, "dates = []")
        writer.add(1, "date = dates.append")
        writer.lines("value", parts, 1)
        writer.add(1, "return are_date_times(dates)")
        return _made(writer.source, writer.names)
    except _TooLong, SyntaxError:
        return lambda value: False


def only_one(choices: Mapping[str, object]) -> Callable[[Any], Any]:
    """Generate a function that finds which one of several attributes is set on a Struct.

    The function returns that attribute's value in `choices`, or None unless exactly one is set.
    """
    lines = [" found = None"]
    names = {}
    for number, (attribute, choice) in enumerate(choices.items()):
        names[f"choice_{number}"] = choice
        again = "  if found is not None: return None\n" if number else ""
        lines.append(f" if value.{attribute} is not None:\n{again}  found = choice_{number}")
    return _made([*lines, " return found"], names)


def _made(lines: Iterable[str], names: dict[str, Any]) -> Callable[[Any], Any]:
    exec("\n".join(["def made(value):", *lines]), names)
    made: Callable[[Any], Any] = names["made"]
    return made


class _TooLong(Exception):
    """The generated function would exceed `MAX_LINES`."""


class _Writer:
    """Writes the Python source of a check function, line by line."""

    def __init__(self, maker: StructMaker) -> None:
        self.source: list[str] = []
        self.names: dict[str, Any] = {"are_date_times": are_date_times, "is_date": is_date}
        self._maker = maker
        self._bound: dict[int, bool] = {}
        self._matchers: dict[Matcher, str] = {}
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
                if _is_model_date_time(node):
                    self.add(depth, f"date({variable})")
                elif node.date_time or node.pattern is not None:
                    match = self._name(
                        _is_date_time if node.pattern is None else matcher(node.pattern)
                    )
                    self.add(depth, f"if {match}({variable}) is None: return False")
                if node.date:
                    self.add(depth, f"if not is_date({variable}): return False")
                self._limits(f"len({variable})", node, depth)
            case Number():
                self._limits(variable, node, depth)
            case Array(items):
                item = self._variable()
                self.add(depth, f"for {item} in {variable}:")
                self._value(item, items, depth + 1)
            case Object():
                self.lines(variable, self._maker.fields[id(node)], depth)

    def _limits(self, measure: str, node: Text | Number, depth: int) -> None:
        for limit in node.limits:
            self.add(depth, f"if not {measure} {limit.kind.sign} {limit.number!r}: return False")

    def _is_bound(self, node: Node) -> bool:
        """Return whether the node contains a pattern, a date or a limit."""
        if isinstance(node, Number):
            return bool(node.limits)
        if isinstance(node, Array):
            return self._is_bound(node.items)
        if isinstance(node, Text):
            return self._maker.binds(node)
        if not isinstance(node, Object):
            return False
        if id(node) not in self._bound:
            self._bound[id(node)] = any(
                self._is_bound(field.node) for field in self._maker.fields[id(node)]
            )
        return self._bound[id(node)]

    def _name(self, match: Matcher) -> str:
        name = self._matchers.setdefault(match, f"match_{len(self._matchers)}")
        self.names[name] = match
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


class _Case:
    """One type of content on the fast path.

    `matches(message)` checks its required header and its values.
    """

    def __init__(
        self, model: str, due: list[str], parts: list[StructField], maker: StructMaker
    ) -> None:
        self.model = model
        self.alone = KnownWhole((model,))
        self._due = due
        self._parts = parts
        self._maker = maker

    @cached_property
    def matches(self) -> Callable[[Any], bool]:
        return generate_check(self._due, self._parts, self._maker)


def _noted(struct: Any, note: Callable[[Any], None]) -> Any:
    """Subclass a Struct so that `note` is called for each decoded instance.

    This reveals duplicate fields, which the decoder overwrites silently.
    """
    return msgspec.defstruct(
        struct.__name__, (), bases=(struct,), namespace={"__post_init__": note}, gc=False
    )


class Acceptor:
    """Validates the raw `content` of a message on the fast path. Not thread-safe."""

    def __init__(
        self, header: Object, use_cases: dict[str, tuple[str, bool, Object]], listed: bool = False
    ) -> None:
        """Build one decoder for all types of content.

        `use_cases` maps each root element to its model name, whether it has a header, and its
        class. With `listed`, a string that uses a nomenclature accepts only its codes.
        """
        maker = StructMaker(listed)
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
        cases: dict[str, _Case] = {}
        for root, (model, headed, node) in use_cases.items():
            struct_type = maker.type_of(node)
            if struct_type is not None and root not in fields and (usable or not headed):
                attribute = f"f{len(fields)}"
                whole = [*parts, StructField(attribute, node, True)]
                cases[attribute] = _Case(model, required_attributes if headed else [], whole, maker)
                fields[root] = (_noted(struct_type, self._made.append), False)
        wrapped = _noted(make_struct("Message", fields), self._made.append)
        for name in ("message", "embeddedJsonContent", "jsonContent"):
            wrapped = make_struct(name, {name: (wrapped, True)})
        self._decode = msgspec.json.Decoder(Annotated[list[wrapped], Meta(min_length=1)]).decode  # type: ignore[valid-type]
        self._case_of = only_one(cases)

    def accept(self, content: bytes | msgspec.Raw) -> tuple[str, ...] | None:
        """Return the model name of each content element, or None if the slow path must decide.

        This method never raises.
        """
        try:
            # UTF-8 is checked by the decoder, in every name and text: no field is unknown, so none
            # is skipped here.
            elements = self._decode(content)
            # each element has one message and one use case; more means a duplicate field
            if len(self._made) != 2 * len(elements):
                return None
        except msgspec.DecodeError, ValueError, RecursionError:
            return None
        finally:
            self._made.clear()
        models: tuple[str, ...] = ()
        for element in elements:
            message = element.f0.f0.f0
            case = self._case_of(message)
            if case is None or not case.matches(message):
                return None
            models = (*models, case.model) if models else case.alone
        return models
