"""The slow path of validation: one fastjsonschema function for each model.

Patterns and dates are checked by our own functions (`patterns`, `dates`), registered as formats, so
that the fast and the slow path agree.
"""

from collections.abc import Callable, Mapping
from functools import cached_property
from typing import Any, Final

import fastjsonschema

from validators.dates import FORMATS
from validators.patterns import Matcher, matcher
from validators.schema import DEFINITION, Schema

ANY_OBJECT: Final[Schema] = {"type": "object"}


class ModelValidator:
    """A callable that validates a parsed value against one model.

    `codes` maps `$ref` names to code lists. The definitions in `opaque` accept any object.
    """

    def __init__(
        self, schema: Schema, codes: Mapping[str, Schema], opaque: frozenset[str] = frozenset()
    ) -> None:
        self._schema = schema
        self._codes = codes
        self._opaque = opaque
        self._formats: dict[str, Matcher] = {}

    def __call__(self, value: Any) -> bool:
        """Return whether the value is valid. Raises RecursionError if it is nested too deeply."""
        try:
            self.function(value)
        except fastjsonschema.JsonSchemaValueException:
            return False
        return True

    @cached_property
    def function(self) -> Callable[[Any], Any]:
        """The validator, compiled on first use: tens of milliseconds for a large model."""
        schema = self._translated(self._schema)
        schema["$schema"] = "http://json-schema.org/draft-07/schema#"
        schema.pop("$id", None)
        validate: Callable[[Any], Any] = fastjsonschema.compile(
            schema, formats=self._formats, use_default=False, detailed_exceptions=False
        )
        return validate

    def _translated(self, schema: Schema) -> dict[str, Any]:
        """Return the schema with code lists inlined and patterns replaced by custom formats.

        Each opaque definition is replaced by one that accepts any object.
        """
        reference = schema.get("$ref")
        if reference is not None:
            return (
                dict(schema)
                if reference.startswith(DEFINITION)
                else self._translated(self._codes[reference])
            )
        out = {key: value for key, value in schema.items() if key not in ("title", "description")}
        for keyword in ("properties", "definitions"):
            if keyword in out:
                out[keyword] = {
                    name: self._translated(inner) for name, inner in out[keyword].items()
                }
        for name in self._opaque & out.get("definitions", {}).keys():
            out["definitions"][name] = dict(ANY_OBJECT)
        if "items" in out:
            out["items"] = self._translated(out["items"])
        if "pattern" in out or "format" in out:
            out["format"] = self._format(out.pop("pattern", None), out.get("format"))
        return out

    def _format(self, pattern: str | None, form: str | None) -> str:
        """Register a format that checks a pattern, one of `FORMATS` or both; return its name."""
        name = f"format-{len(self._formats)}"
        checks: list[Matcher] = [] if pattern is None else [matcher(pattern)]
        checks += [] if form is None else [FORMATS[form]]
        first = checks[0]
        last = checks[-1]
        self._formats[name] = first if first is last else lambda text: first(text) and last(text)
        return name
