"""Finds the folders of model packs: those shipped with the hub, and those imported later."""

from pathlib import Path

import schemas
from validators.manifest import MANIFEST


def shipped_packs() -> Path:
    """Return the folder of the schema sets (packs) that ship with the hub."""
    return Path(next(iter(schemas.__path__)))


def pack_folder(name: str, imported: Path) -> Path:
    """Return a pack's folder, which may not exist. A shipped pack wins over an imported one."""
    shipped = shipped_packs() / name
    return shipped if (shipped / MANIFEST).is_file() else imported / name


def pack_folders(imported: Path) -> dict[str, Path]:
    """Return the folder of every set of schemas by name, those shipped with the hub first."""
    found = [
        *sorted(shipped_packs().glob(f"*/{MANIFEST}")),
        *sorted(imported.glob(f"[!.]*/{MANIFEST}")),
    ]
    return {path.parent.name: pack_folder(path.parent.name, imported) for path in found}
