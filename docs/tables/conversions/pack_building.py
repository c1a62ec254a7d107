"""Loads the shipped packs and rules, and builds the packs of published releases."""

import shutil
from collections.abc import Callable
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import orjson

from router.conversions.rules import ConversionRules, load_rules
from router.settings.pack_folders import shipped_packs
from validators import Pack, load_pack

SCHEMAS = shipped_packs()
Schema = dict[str, Any]
RELEASES = {
    "3.3.2": (["SMUR", "SIS", "AUTRE"], ["operationId", "position"]),
    "3.4.1": (["VECTEUR_SANTE", "SIS"], []),
}
"""How each published release's RC-RI differs from v3: its vehicle types and missing fields."""


@cache
def pack(name: str) -> Pack:
    return load_pack(SCHEMAS / name)


@cache
def rules() -> ConversionRules:
    return load_rules(SCHEMAS)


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
