"""Loads one version of the data models (a "pack"), for the commands that show them."""

from pathlib import Path

from admin.models.fields import Models
from cli.parts.fail import fail, failing
from cli.parts.settings import settings_of
from router.settings.pack_folders import pack_folder, pack_folders, shipped_packs
from validators import PackError, load_pack


def named_folder(given: str, imported: Path) -> Path:
    """Resolve a folder or a pack's name to a folder. End the command if it is neither."""
    folder = Path(given)
    if folder.is_dir():
        return folder
    folder = pack_folder(given, imported)
    if not folder.is_dir():
        known = ", ".join(pack_folders(imported))
        fail(
            f"{given}: is neither a folder nor a pack in {shipped_packs()} or {imported}; "
            f"there are: {known}"
        )
    return folder


def models_of(given: str, config: Path | None) -> Models:
    """Return the models of a pack, given by name or folder.

    End the command if the pack does not exist or is broken.
    """
    with failing():
        folder = named_folder(given, settings_of(config, required=False).packs.folder)
    try:
        load_pack(folder)
    except PackError as error:
        fail(f"{given}: {'; '.join(error.faults)}")
    return Models(folder)
