"""Builds model packs that differ from the shipped packs, as a partner's pack may."""

from collections.abc import Iterator
from typing import NamedTuple

import orjson

from docs.tables.conversions.pack_building import Schema, alter_pack
from tests.support import seeds
from tests.unit.router.conversions.making import SCHEMAS
from validators import Pack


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
