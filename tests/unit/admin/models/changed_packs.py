"""Makes copies of a shipped pack that differ from it by one random change."""

import json
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from random import Random
from typing import Any

from tests.unit.validators.support import PACK_FOLDER

Schema = dict[str, Any]
PATTERNS = ("^[a-z]+$", "^A|[0-9]$", r"^\S*$", "^.{0,8}$", r"^\d{4}-\d{2}-[0-2]", "[A-Z]")


class PackCopy:
    """A copy of a shipped pack with only one use case, which makes it quick to load."""

    def __init__(self, name: str, root: str) -> None:
        self._source = PACK_FOLDER.with_name(name)
        self.manifest = self._read("manifest.json")
        (self.case,) = self.manifest["use_cases"] = [
            case for case in self.manifest["use_cases"] if case["root"] == root
        ]
        entries = (self.manifest["envelope"], self.manifest["header"], self.case)
        self.envelope, self.header, self.model = (self._read(each["file"]) for each in entries)

    def _read(self, file: str) -> Any:
        def inline(schema: Schema) -> Any:
            schema.pop("x-nomenclature", None)
            reference = schema.get("$ref", "")
            return self._read(reference) if reference.startswith("codes/") else schema

        schema = json.loads((self._source / file).read_bytes(), object_hook=inline)
        return {key: value for key, value in schema.items() if key not in ("$id", "$schema")}

    def write(self, folder: Path) -> Path:
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
        files = {
            "manifest.json": self.manifest,
            self.manifest["envelope"]["file"]: self.envelope,
            self.manifest["header"]["file"]: self.header,
            self.case["file"]: self.model,
        }
        for file, content in files.items():
            (folder / file).write_text(json.dumps(content))
        return folder


def change_manifest(copy: PackCopy, rnd: Random) -> None:
    entry, key, value = rnd.choice(
        [
            (copy.case, "namespace", "urn:other"),
            (copy.case, "root", "otherRoot"),
            (copy.case, "model", "OTHER"),
            (copy.case, "header", not copy.case["header"]),
            (copy.manifest, "base_namespace", "urn:other"),
            (copy.manifest, "namespace_aliases", ["urn:other"]),
            (copy.manifest["envelope"], "namespace", "urn:other"),
            (copy.manifest["envelope"], "root", "otherRoot"),
        ]
    )
    entry[key] = value


def change_schema(copy: PackCopy, rnd: Random) -> None:
    """Change one field of the envelope, the header or, most often, the use case."""
    schema = rnd.choice([copy.envelope, copy.header, *[copy.model] * 4])
    groups = list(_groups(schema))
    if groups:
        group = rnd.choice(groups)
        rnd.choice(_CHANGES)(group, rnd.choice(list(group["properties"])), rnd)


def _groups(schema: Schema) -> Iterator[Schema]:
    for each in (schema, *schema.get("definitions", {}).values()):
        if each.get("properties"):
            yield each


def _remove(group: Schema, name: str, _: Random) -> None:
    del group["properties"][name]
    group["required"] = [each for each in group.get("required", ()) if each != name]


def _add(group: Schema, _: str, rnd: Random) -> None:
    # Generated messages use this name in open classes.
    group["properties"]["beside"] = {"type": rnd.choice(["string", "boolean"])}


def _toggle_required(group: Schema, name: str, _: Random) -> None:
    group["required"] = sorted({*group.get("required", ())} ^ {name})


def _toggle_open(group: Schema, _: str, __: Random) -> None:
    group["additionalProperties"] = not group.get("additionalProperties", True)


def _put_last(group: Schema, name: str, _: Random) -> None:
    group["properties"][name] = group["properties"].pop(name)


def _toggle_list(group: Schema, name: str, _: Random) -> None:
    field = group["properties"][name]
    group["properties"][name] = field.get("items") or {"type": "array", "items": field}


def _retype(group: Schema, name: str, rnd: Random) -> None:
    kind = rnd.choice(["string", "number", "integer", "boolean", "object"])
    group["properties"][name] = {"type": kind}


def _restrict(group: Schema, name: str, rnd: Random) -> None:
    field = group["properties"][name]
    count = rnd.randint(0, 3)
    choices: dict[str, list[tuple[str, Any]]] = {
        "array": [("minItems", count), ("maxItems", count)],
        "string": [
            ("pattern", rnd.choice(PATTERNS)),
            ("enum", field.get("enum", ["a", "FR"])[1:]),
            ("format", rnd.choice(["date", "date-time"])),
            ("minLength", count + 2),
            ("maxLength", count + 2),
        ],
    }
    bounds = [
        (key, count) for key in ("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum")
    ]
    if options := (choices | {"number": bounds, "integer": bounds}).get(field.get("type")):
        field.update([rnd.choice(options)])


_CHANGES: tuple[Callable[[Schema, str, Random], None], ...] = (
    *(_remove, _add, _toggle_required, _toggle_open, _put_last, _toggle_list, _retype),
    *[_restrict] * 5,
)
