"""An invented release of the models, to put on trial over v3."""

import json
import shutil
from pathlib import Path

from router.settings.pack_folders import shipped_packs

NEXT = "next"


def write_next_release(packs: Path) -> Path:
    """Write a copy of v3 whose RC-EDA has lost `freetext`, and whose RC-REF has a new namespace."""
    folder = Path(shutil.copytree(shipped_packs() / "v3", packs / NEXT))
    manifest = json.loads((folder / "manifest.json").read_bytes()) | {"pack": NEXT}
    (answer,) = (each for each in manifest["use_cases"] if each["model"] == "RC-REF")
    answer["namespace"] += "2"
    (folder / "manifest.json").write_text(json.dumps(manifest))
    case = json.loads((folder / "RC-EDA.schema.json").read_bytes())
    del case["properties"]["freetext"]
    (folder / "RC-EDA.schema.json").write_text(json.dumps(case))
    return folder
