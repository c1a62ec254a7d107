"""Reads the subset of JSON Schema draft-07 that the models use into a tree of nodes.

Nothing is ignored silently: an unsupported keyword that could change a validation result is a fault
of the pack. All faults of a file are found in one pass. `$ref` may point to a class of the same
file (`#/definitions/…`) or to a code list in its own file. The only annotation that is read is
`x-nomenclature`, the name of the code list that a string uses.
"""

from collections.abc import Mapping
from typing import Any, Final

from validators.dates import FORMATS
from validators.limits import BOUNDS, LENGTHS, Limit, limits_of
from validators.model import Array, Boolean, Node, Number, Object, Text
from validators.patterns import PatternError, matcher

Schema = Mapping[str, Any]

DEFINITION: Final = "#/definitions/"
NOMENCLATURE: Final = "x-nomenclature"
NOTE: Final = "x-note"
"""The keyword under which a pack keeps the `description` of a published schema.

In a pack, `description` itself holds the field's English label.
"""
_ANNOTATIONS: Final = frozenset(
    (
        "$schema",
        "$id",
        "$comment",
        "title",
        "description",
        "default",
        "example",
        "examples",
        "definitions",
        NOTE,
    )
)
_KEYWORDS: Final[Mapping[str, frozenset[str]]] = {
    "string": frozenset(("enum", "pattern", "format", *LENGTHS)),
    "number": frozenset(BOUNDS),
    "integer": frozenset(BOUNDS),
    "boolean": frozenset(),
    "array": frozenset(("items", "minItems", "maxItems")),
    "object": frozenset(("properties", "required", "additionalProperties")),
}


class SchemaReader:
    """Reads one schema file into nodes. `faults` collects its errors, each with its location."""

    def __init__(
        self,
        file: str,
        schema: Schema,
        nomenclatures: Mapping[str, frozenset[str]],
        codes: Mapping[str, Text] | None = None,
        opaque: frozenset[str] = frozenset(),
    ) -> None:
        """Prepare to read a schema.

        `nomenclatures` maps names to codes, and `codes` maps `$ref` file names to code lists. The
        definitions in `opaque` are not read: they accept any object.
        """
        self.faults: list[str] = []
        self._file = file
        self._schema = schema
        self._nomenclatures = nomenclatures
        self._codes = codes or {}
        self._open: set[str] = set()
        self._classes: dict[str, Object] = {name: Object(name, closed=False) for name in opaque}

    def root(self) -> Object:
        """Read the model's root class."""
        root = Object("root")
        if self._schema.get("type") == "object":
            self._fill(root, self._schema, "#")
        else:
            self._fault("#", "the root is no object")
        return root

    def code_list(self) -> Text:
        """Read the file as a code list."""
        self._check_keywords(self._schema, "string", "#")
        if self._schema.get("type") != "string" or "enum" not in self._schema:
            self._fault("#", "a code list is a string with an enum")
        return self._text(self._schema, "#")

    def _fault(self, where: str, what: str) -> None:
        self.faults.append(f"{self._file}{where}: {what}")

    def _node(self, schema: Any, where: str) -> Node:
        if not isinstance(schema, dict):
            self._fault(where, "a schema is due")
            return Boolean()
        if "$ref" in schema:
            return self._referenced(schema["$ref"], where)
        kind = schema.get("type")
        if kind == "object":
            return self._fill(Object(where.rpartition("/")[2]), schema, where)
        self._check_keywords(schema, kind, where)
        if kind == "string":
            return self._text(schema, where)
        if kind == "array":
            low = self._limit(schema.get("minItems", 0), where)
            high = schema.get("maxItems")
            high = None if high is None else self._limit(high, where)
            if high is not None and high < low:
                self._fault(where, "maxItems is below minItems")
            return Array(self._node(schema.get("items"), f"{where}/items"), low, high)
        return (
            Number(kind == "integer", self._limits(schema, where))
            if kind in ("number", "integer")
            else Boolean()
        )

    def _limits(self, schema: Schema, where: str) -> tuple[Limit, ...]:
        """Read the limits of a text's length, or of a number."""
        is_text = schema.get("type") == "string"
        usable = {"type": schema.get("type")}
        for keyword in LENGTHS if is_text else BOUNDS:
            value = schema.get(keyword)
            if (type(value) is int and value >= 0) if is_text else type(value) in (int, float):
                usable[keyword] = value
            elif value is not None:
                self._fault(
                    where,
                    f"{keyword} must be {'a whole number, 0 or more' if is_text else 'a number'}",
                )
        limits = limits_of(usable)
        if len(limits) == 2 and not (
            limits[0].admits(limits[1].number) and limits[1].admits(limits[0].number)
        ):
            self._fault(where, "no value is within its limits")
        return limits

    def _limit(self, value: Any, where: str) -> int:
        if isinstance(value, int) and not isinstance(value, bool) and value >= 0:
            return value
        self._fault(where, "minItems and maxItems must be whole numbers, 0 or more")
        return 0

    def _check_keywords(self, schema: Schema, kind: Any, where: str) -> None:
        known = _KEYWORDS.get(kind) if isinstance(kind, str) else None
        if known is None:
            self._fault(where, f"type must be one of {', '.join(_KEYWORDS)}")
            return
        for keyword in schema:
            misplaced = keyword == NOMENCLATURE and kind != "string"
            plain = (
                keyword in known
                or keyword in _ANNOTATIONS
                or keyword == "type"
                or keyword.startswith("x-")
            )
            if misplaced or not plain:
                self._fault(where, f"keyword {keyword!r} is not supported here")
            elif keyword in known and schema[keyword] is None:
                self._fault(where, f"{keyword} is null")

    def _referenced(self, reference: Any, where: str) -> Node:
        if isinstance(reference, str) and reference.startswith(DEFINITION):
            return self._class(reference.removeprefix(DEFINITION), where)
        found = self._codes.get(reference) if isinstance(reference, str) else None
        if found is None:
            self._fault(where, f"$ref leads nowhere: {reference!r}")
            return Boolean()
        return found

    def _class(self, name: str, where: str) -> Node:
        if name not in self._classes:
            definitions = self._schema.get("definitions")
            schema = definitions.get(name) if isinstance(definitions, dict) else None
            if not isinstance(schema, dict):
                self._fault(where, f"$ref to an unknown definition: {name!r}")
                return Boolean()
            if schema.get("type") != "object":
                return self._unnamed(name, schema)
            # Before its fields: a class may contain itself.
            made = self._classes[name] = Object(name)
            self._fill(made, schema, f"{DEFINITION}{name}")
        return self._classes[name]

    def _unnamed(self, name: str, schema: Schema) -> Node:
        """Read a definition that is not a class. Each reference to it gets its own node."""
        where = f"{DEFINITION}{name}"
        if name in self._open:
            self._fault(where, "leads to itself")
            return Boolean()
        self._open.add(name)
        node = self._node(schema, where)
        self._open.remove(name)
        return node

    def _fill(self, target: Object, schema: Schema, where: str) -> Object:
        self._check_keywords(schema, "object", where)
        properties = schema.get("properties", {})
        required = schema.get("required", [])
        if not isinstance(properties, dict):
            self._fault(where, "properties must be an object")
            properties = {}
        if not isinstance(required, list) or not all(isinstance(name, str) for name in required):
            self._fault(where, "required must list strings")
            required = []
        target.fields = {
            name: self._node(inner, f"{where}/{name}") for name, inner in properties.items()
        }
        target.required = frozenset(required)
        for name in sorted(target.required - target.fields.keys()):
            self._fault(where, f"{name!r} is required and not described")
        additional = schema.get("additionalProperties", True)
        if not isinstance(additional, bool):
            self._fault(where, "additionalProperties must be true or false")
        target.closed = additional is False
        return target

    def _text(self, schema: Schema, where: str) -> Text:
        codes = schema.get("enum")
        pattern = schema.get("pattern")
        form = schema.get("format")
        if codes is not None and not (
            isinstance(codes, list) and codes and all(isinstance(c, str) for c in codes)
        ):
            self._fault(where, "enum must list strings")
            codes = None
        if form not in (None, *FORMATS):
            self._fault(where, f"format {form!r} is not supported")
        if pattern is not None and not isinstance(pattern, str):
            self._fault(where, "pattern must be a string")
        elif pattern is not None:
            try:
                matcher(pattern)
            except PatternError as error:
                self._fault(where, str(error))
        listed = None if codes is None else tuple(codes)
        name, warned = self._nomenclature(schema.get(NOMENCLATURE), listed, where)
        return Text(
            listed,
            pattern,
            form == "date-time",
            name,
            warned,
            form == "date",
            self._limits(schema, where),
        )

    def _nomenclature(
        self, name: Any, listed: tuple[str, ...] | None, where: str
    ) -> tuple[str | None, frozenset[str] | None]:
        """Return a nomenclature's name, and the codes that cause no warning.

        The codes are None if the enum `listed` allows no other code. Both results are None if the
        field names no nomenclature, or an unknown one, which is a fault.
        """
        if name is None:
            return None, None
        known = self._nomenclatures.get(name) if isinstance(name, str) else None
        if known is None:
            self._fault(where, f"{NOMENCLATURE} leads nowhere: {name!r}")
            return None, None
        if listed is None:
            return name, known
        # Enumerations carry blanks that the published lists lost ("TSU "): the code is the same.
        same = known | {code for code in listed if code.strip() in known}
        return name, None if same.issuperset(listed) else same
