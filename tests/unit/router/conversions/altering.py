"""Builds model packs that differ from the shipped packs, as a partner's pack may."""

import shutil
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

import orjson

from tests.support import seeds
from tests.unit.router.conversions.making import SCHEMAS
from validators import Pack, load_pack

Schema = dict[str, Any]
RELEASES = {
    "3.3.2": (["SMUR", "SIS", "AUTRE"], ["operationId", "position"]),
    "3.4.1": (["VECTEUR_SANTE", "SIS"], []),
}
"""How each published release's RC-RI differs from v3: its vehicle types and missing fields."""


def alter_pack(generation: str, name: str, alter: Callable[[str, Schema], None]) -> Pack:
    """Load a copy of a shipped pack after calling `alter(root, schema)` on each use case."""
    with TemporaryDirectory() as temporary:
        folder = Path(shutil.copytree(SCHEMAS / generation, Path(temporary) / name))
        manifest = orjson.loads((folder / "manifest.json").read_bytes())
        (folder / "manifest.json").write_bytes(orjson.dumps(manifest | {"pack": name}))
        for case in manifest["use_cases"]:
            schema = orjson.loads((folder / case["file"]).read_bytes())
            alter(case["root"], schema)
            (folder / case["file"]).write_bytes(orjson.dumps(schema))
        return load_pack(folder)


@cache
def like_release(release: str) -> Pack:
    """Return v3 with the RC-RI of a published release."""
    types, without = RELEASES[release]

    def alter(root: str, schema: Schema) -> None:
        if root == "resourcesInfoCisu":
            fields = schema["definitions"]["resource"]["properties"]
            fields["vehicleType"] = {"type": "string", "enum": types}
            for field in without:
                del fields[field]

    return alter_pack("v3", f"r{release}", alter)


class Altered(NamedTuple):
    """An altered pack, and by root element the changes that a test must allow for."""

    pack: Pack
    required: dict[str, str]
    """A changed required field, for which the hub may have no value."""
    removed: dict[str, str]


def without_field(generation: str, root: str, definition: str, field: str) -> Altered:
    """Return a pack that lacks one field of a definition, or of the root element if that is ""."""

    def alter(each: str, schema: Schema) -> None:
        if each == root:
            del (schema["definitions"][definition] if definition else schema)["properties"][field]

    return Altered(alter_pack(generation, f"{generation}-less", alter), {}, {root: field})


def alter_by_chance(generation: str, seed: int) -> Altered:
    """Return a randomly altered pack.

    Each use case loses an optional field or half of a field's codes, or requires one more field.
    """
    chance, required, removed = seeds.chance(seed), {}, {}

    def alter(root: str, schema: Schema) -> None:
        choices = list(_list_changes(generation, schema))
        kinds = sorted({kind for kind, *_ in choices})
        if not kinds:
            return
        wanted = chance.choice(kinds)
        kind, holder, field, codes = chance.choice(
            [choice for choice in choices if choice[0] == wanted]
        )
        if kind == "remove":
            del holder["properties"][field]
            removed[root] = field
        elif kind == "require":
            holder["required"] = [*holder.get("required", ()), field]
        else:
            holder["properties"][field] = {
                "type": "string",
                "enum": chance.sample(codes, len(codes) // 2),
            }
        if field in holder.get("required", ()):
            required[root] = field

    return Altered(alter_pack(generation, f"{generation}-{seed}", alter), required, removed)


def _list_changes(generation: str, schema: Schema) -> Iterator[tuple[str, Schema, str, list[str]]]:
    for holder in (schema, *schema.get("definitions", {}).values()):
        for field, node in holder.get("properties", {}).items():
            if field not in holder.get("required", ()):
                yield "require", holder, field, []
                if holder.get("additionalProperties") is False and len(holder["properties"]) > 1:
                    yield "remove", holder, field, []
            if node.get("$ref", "").startswith("codes/"):
                codes = orjson.loads((SCHEMAS / generation / node["$ref"]).read_bytes())["enum"]
                if len(codes) > 1:
                    yield "codes", holder, field, codes
