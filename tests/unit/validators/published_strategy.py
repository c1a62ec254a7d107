"""Builds hypothesis strategies from JSON Schema files.

hypothesis-jsonschema generates the leaves. Objects and lists are built here, because that library's
objects do not work with our version of hypothesis.
"""

import json
from typing import Any

from hypothesis import strategies as st
from hypothesis_jsonschema import from_schema

from tests.unit.validators.generate import DATES
from tests.unit.validators.support import PACK_FOLDER


def strategy_of(pack: str, file: str) -> st.SearchStrategy[Any]:
    """Return a strategy for mostly valid values of a model."""
    folder = PACK_FOLDER.with_name(pack)
    schema = json.loads((folder / file).read_text("utf-8"))
    definitions = schema.get("definitions", {})

    def made(part: dict[str, Any]) -> st.SearchStrategy[Any]:
        reference = part.get("$ref", "")
        if reference.startswith("#"):
            return made(definitions[reference.rpartition("/")[2]])
        if reference:
            return st.sampled_from(json.loads((folder / reference).read_text("utf-8"))["enum"])
        if part.get("type") == "object":
            fields = {name: made(inner) for name, inner in part.get("properties", {}).items()}
            required = {name: fields.pop(name) for name in part.get("required", ())}
            return st.fixed_dictionaries(required, optional=fields)
        if part.get("type") == "array":
            low = part.get("minItems", 0)
            return st.lists(
                made(part["items"]),
                min_size=low,
                max_size=min(part.get("maxItems", low + 2), low + 2),
            )
        if part.get("format") == "date-time":  # hardly any date-time that it draws fits the pattern
            return st.sampled_from(DATES) | from_schema({"type": "string", "format": "date-time"})
        return from_schema(
            {name: part[name] for name in ("type", "enum", "pattern") if name in part}
        )

    return made(schema)
