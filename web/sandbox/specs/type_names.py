"""Names the types that code generators make from the JSON Schemas and the AsyncAPI document."""

import re
from collections.abc import Mapping
from typing import Any, Final

ENVELOPE: Final = "Envelope"
"""The name of the type of a whole message, of any model."""


def named(schema: Any, name: str) -> Any:
    """Give each object and enumeration a unique `title`, and keep its label as `x-label`.

    Code generators name their classes by `title`, and merge or number all schemas that share a
    title. The original labels are not unique.
    """
    if not isinstance(schema, dict):
        return schema
    titled = dict(schema)
    if "items" in schema:
        titled["items"] = named(schema["items"], f"{name}Item")
    if "properties" in schema:
        titled["properties"] = {
            key: named(each, name + pascal(key)) for key, each in schema["properties"].items()
        }
    if schema.get("type") == "object" or "enum" in schema:
        titled |= {"x-label": schema["title"]} if "title" in schema else {}
        titled["title"] = name
    return titled


def named_definitions(definitions: Mapping[str, Any]) -> dict[str, Any]:
    """Name each definition after its key: `RC-EDA.location` gets the title `RcEdaLocation`.

    A definition of a list or a text becomes a type too, so it gets the name if it has no title.
    """
    titled = {key: named(schema, pascal(key)) for key, schema in definitions.items()}
    for key, schema in titled.items():
        schema.setdefault("title", pascal(key))
    return titled


def pascal(name: str) -> str:
    """Turn `RC-EDA.wayName` into `RcEdaWayName`."""
    words = re.findall("[A-Za-z0-9]+", name)
    return "".join(
        word.capitalize() if word.isupper() else word[0].upper() + word[1:] for word in words
    )
