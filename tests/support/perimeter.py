"""Messages that carry a canary in every field that only health clients may see."""

import json
import shutil
from pathlib import Path
from random import Random
from typing import Any

from router.settings.pack_folders import shipped_packs
from tests.unit.validators.generate import text_value
from validators.model import Array, Boolean, Node, Number, Object, Text

CANARY = "canari-7731"


def full(node: Node, rnd: Random) -> Any:
    """A valid value with every field, the canary in each text that may hold one."""
    match node:
        case Object():
            return {name: full(inner, rnd) for name, inner in node.fields.items()}
        case Array():
            return [full(node.items, rnd) for _ in range(max(1, node.min_items))]
        case Number():
            return 7
        case Boolean():
            return True
        case Text(codes=None, pattern=None, date_time=False):
            return CANARY
        case Text():
            return text_value(node, rnd)


def with_new_model(folder: Path, may_leave_health: list[str]) -> Path:
    """Make the pack `next` in a folder: v3 with the invented model RC-XY. Return its own folder."""
    pack = Path(shutil.copytree(shipped_packs() / "v3", folder / "next"))
    manifest = json.loads((pack / "manifest.json").read_text())
    manifest |= {"pack": "next", "may_leave_health": may_leave_health}
    entry = {"model": "RC-XY", "file": "RC-XY.schema.json", "root": "roadClosed", "header": True}
    manifest["use_cases"].append(entry | {"namespace": f"{manifest['base_namespace']}:roadClosed"})
    (pack / "manifest.json").write_text(json.dumps(manifest))
    fields = {name: {"type": "string"} for name in ("road", "patient")}
    schema = {"type": "object", "properties": fields, "additionalProperties": False}
    (pack / "RC-XY.schema.json").write_text(json.dumps(schema))
    return pack
