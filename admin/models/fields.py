"""Presents the data models as lists of labelled fields, for people to read, compare and search.

The fields come from the pack's own JSON Schemas, so they show what the hub enforces.
"""

from collections.abc import Iterator, Mapping
from functools import cached_property
from pathlib import Path
from typing import Any, Final

import orjson
from msgspec import Struct

from admin.models.notes import note_of
from validators import Pack, load_pack
from validators.limits import Limit, limits_of
from validators.manifest import MANIFEST, Manifest, ModelEntry, UseCase, read_manifest
from validators.schema import DEFINITION, NOMENCLATURE, NOTE

KINDS: Final = {"string": "text", "object": "group"}


class ModelField(Struct, frozen=True):
    """One field of a message model.

    - `path` leads to the field from the model's root, without list indexes.
    - The field occurs at least `low` times and at most `high` times (None: no limit).
    - `is_list` says that JSON has an array, which has at least `fewest` items if it is present.
    - `codes` are the only allowed values, or None if the list of values is not enforced.
    - `nomenclature` names the field's code list, whether or not the list is enforced.
    """

    path: tuple[str, ...]
    french: str
    english: str
    kind: str
    low: int
    high: int | None
    is_list: bool
    fewest: int = 0
    is_date: bool = False
    pattern: str = ""
    codes: tuple[str, ...] | None = None
    nomenclature: str = ""
    is_open: bool = False
    """For a group, whether it allows fields that it does not list."""
    note: tuple[str, str] = ("", "")
    """Advice on filling the field, in French and English, where its label is not enough."""
    is_day: bool = False
    """Whether the field is a date without a time. `is_date` means a date with a time."""
    limits: tuple[Limit, ...] = ()

    @property
    def name(self) -> str:
        return ".".join(self.path)

    @property
    def cardinality(self) -> str:
        """How often the field occurs: "1", "0..1" or "1..*"."""
        return cardinality(self.low, self.high)


def cardinality(low: int, high: int | None) -> str:
    """Format a range of occurrences: "1", "0..1" or, without an upper limit, "1..*"."""
    most = "*" if high is None else str(high)
    return most if low == high else f"{low}..{most}"


class Models:
    """The models in one pack's folder. The pack must already have passed `load_pack`."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.manifest: Manifest = read_manifest((folder / MANIFEST).read_bytes())

    @cached_property
    def pack(self) -> Pack:
        """The pack as validation reads it. Raises PackError."""
        return load_pack(self.folder)

    @cached_property
    def entries(self) -> dict[str, ModelEntry | UseCase]:
        """The manifest entries of envelope, header and each message type, by root element."""
        manifest = self.manifest
        entries: tuple[ModelEntry | UseCase, ...] = (
            manifest.envelope,
            manifest.header,
            *manifest.use_cases,
        )
        return {entry.root: entry for entry in entries}

    @cached_property
    def by_name(self) -> dict[str, dict[str, ModelField]]:
        """The fields of each model in schema order, by model name and then by dotted path."""
        return {
            entry.model: {field.name: field for field in self._fields(entry.file)}
            for entry in self.entries.values()
        }

    def codes_of(self, nomenclature: str) -> dict[str, str]:
        """Return a code list's labels by code, or {} if the pack lacks it."""
        path = self.folder / "nomenclatures" / f"{nomenclature}.json"
        if not path.is_file():
            return {}
        return {
            code["code"]: code.get("label", "") for code in orjson.loads(path.read_bytes())["codes"]
        }

    def _fields(self, file: str) -> Iterator[ModelField]:
        schema = orjson.loads((self.folder / file).read_bytes())
        yield self._field((), {**schema, "title": schema.get("title", "")}, schema, True)
        yield from self._inner((), schema, schema, frozenset())

    def _inner(
        self, path: tuple[str, ...], node: Any, schema: Any, seen: frozenset[str]
    ) -> Iterator[ModelField]:
        required = node.get("required", ())
        for name, raw in node.get("properties", {}).items():
            inner = self._resolved(raw, schema)
            yield self._field((*path, name), inner, schema, name in required)
            item = self._resolved(inner["items"], schema) if inner["type"] == "array" else inner
            classes = {each.get("$ref", "") for each in (raw, raw.get("items", {}))} - {""}
            # The envelope holds a message, which holds no envelope.
            if item["type"] == "object" and not classes & seen:
                yield from self._inner((*path, name), item, schema, seen | classes)

    def _field(
        self, path: tuple[str, ...], node: Any, schema: Any, is_required: bool
    ) -> ModelField:
        is_list = node["type"] == "array"
        item = self._resolved(node["items"], schema) if is_list else node
        codes = item.get("enum")
        title = node.get("title") or item.get("title") or (path[-1] if path else "")
        own_note = node.get(NOTE) or item.get(NOTE)
        return ModelField(
            path=path,
            french=title,
            english=node.get("description") or item.get("description") or title,
            kind=KINDS.get(item["type"], item["type"]),
            low=max(1, node.get("minItems", 1)) if is_required else 0,
            high=node.get("maxItems") if is_list else 1,
            is_list=is_list,
            fewest=node.get("minItems", 0),
            is_date=item.get("format") == "date-time",
            pattern=item.get("pattern", ""),
            codes=None if codes is None else tuple(codes),
            nomenclature=item.get(NOMENCLATURE, ""),
            is_open=item["type"] == "object"
            and item.get("additionalProperties", True) is not False,
            note=(own_note, own_note) if own_note else note_of(schema.get("$id", ""), path),
            is_day=item.get("format") == "date",
            limits=limits_of(item),
        )

    def _resolved(self, node: Any, schema: Any) -> Any:
        reference = node.get("$ref")
        if reference is None:
            return node
        if reference.startswith(DEFINITION):
            return self._resolved(schema["definitions"][reference.removeprefix(DEFINITION)], schema)
        return orjson.loads((self.folder / reference).read_bytes())


def parents(code: str, labels: Mapping[str, str]) -> list[str]:
    """Return the labels of a code's ancestors, the most general first.

    The ancestors of C04.02.01 are C04.00.00 and C04.02.00. The ancestor of the code SMUR.PED is the
    code SMUR.
    """
    steps = code.split(".")
    found = []
    for depth in range(1, len(steps)):
        short = ".".join(steps[:depth])
        padded = ".".join(steps[:depth] + ["00"] * (len(steps) - depth))
        found.append(labels.get(short) or ("" if padded == code else labels.get(padded, "")))
    return [label for label in found if label]
