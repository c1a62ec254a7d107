"""Exports the data models for vendors' tools, as bundles of schemas and as tables."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import orjson

from admin.models import words
from admin.models.fields import Models
from validators.manifest import ModelEntry, UseCase
from validators.schema import DEFINITION


class Bundle:
    """Collects schemas, and every schema that they refer to, into `definitions`.

    Each `$ref` is rewritten to the prefix `place` followed by the definition's name.
    """

    def __init__(self, folder: Path, place: str = DEFINITION) -> None:
        self.definitions: dict[str, Any] = {}
        self._folder = folder
        self._place = place

    def add(self, file: str) -> str:
        """Add a file's schema and return its name in `definitions`."""
        name = file.removesuffix(".json").removesuffix(".schema").replace("/", ".")
        if name not in self.definitions:
            schema = orjson.loads((self._folder / file).read_bytes())
            self.definitions[name] = None  # it may lead to itself
            own = {
                key: value
                for key, value in schema.items()
                if key not in ("$schema", "$id", "definitions")
            }
            self.definitions[name] = self._moved(own, name)
            for inner, definition in schema.get("definitions", {}).items():
                self.definitions[f"{name}.{inner}"] = self._moved(definition, name)
        return name

    def reference(self, file: str) -> dict[str, str]:
        """Add a file's schema, and return a `$ref` to it."""
        return {"$ref": f"{self._place}{self.add(file)}"}

    def case(self, entry: ModelEntry | UseCase) -> dict[str, Any]:
        """Return the schema of a message type under its root element."""
        return {
            "type": "object",
            "required": [entry.root],
            "properties": {entry.root: self.reference(entry.file)},
        }

    def _moved(self, value: Any, name: str) -> Any:
        if isinstance(value, list):
            return [self._moved(each, name) for each in value]
        if not isinstance(value, dict):
            return value
        target = value.get("$ref")
        if isinstance(target, str):
            if target.startswith(DEFINITION):
                return {"$ref": f"{self._place}{name}.{target.removeprefix(DEFINITION)}"}
            return self.reference(target)
        moved = {key: self._moved(each, name) for key, each in value.items()}
        if isinstance(moved.get("enum"), list):
            # A list of v1 has codes twice, which tools refuse.
            moved["enum"] = list(dict.fromkeys(moved["enum"]))
        return moved


def table(models: Models, root: str) -> Iterator[tuple[str, ...]]:
    """Yield a heading, then a row for each field of the model."""
    yield (
        "champ",
        "libellé",
        "label",
        "cardinalité",
        "type",
        "forme",
        "codes",
        "nomenclature",
        "autres codes",
    )
    for field in models.by_name[models.entries[root].model].values():
        if field.path:
            codes = field.codes if field.codes is not None else models.codes_of(field.nomenclature)
            strict = ""
            if codes:
                strict = "refusés" if field.codes is not None else "avertissement"
            listed = " ".join(codes)
            kind = field.kind
            if field.is_date:
                kind = "date-time"
            elif field.is_day:
                kind = "date"
            form = " ; ".join(filter(None, (field.pattern, words.limits(field, "fr"))))
            yield (
                *(field.name, field.french, field.english, field.cardinality, kind),
                *(form, listed, field.nomenclature, strict),
            )
