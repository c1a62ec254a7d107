"""Finds and reads the files of a release of the national models, for `schemas import`."""

from pathlib import Path
from typing import Final

from cli.parts.fail import fail
from router.settings.saved_text import Unreadable, decode
from validators.importing import SUFFIX, ImportFaults
from validators.input_files import input_files
from validators.published_lists import Lists, read_list
from validators.release import XSD_SUFFIX
from validators.spreadsheets import NotCsv

_RESOURCES: Final = Path("src/main/resources")
_JSON_FOLDER: Final = "json-schema"
_XSD_FOLDER: Final = "xsd"
_LISTS_FOLDER: Final = Path("nomenclature_parser/out/latest/csv")


def find_files(directory: Path) -> tuple[list[Path], list[Path]]:
    """Return the JSON Schemas and the XSDs of a release of the national data models.

    End the command if it has no JSON Schema.
    """
    if not directory.is_dir():
        fail(f"{directory}: is not a folder")
    schemas = _first_found(
        SUFFIX, directory, directory / _JSON_FOLDER, directory / _RESOURCES / _JSON_FOLDER
    )
    if not schemas:
        fail(
            f"{directory}: has no *{SUFFIX}, "
            f"nor has {_JSON_FOLDER} or {_RESOURCES / _JSON_FOLDER} in it"
        )
    folder = schemas[0].parent
    return schemas, _first_found(
        XSD_SUFFIX, folder, folder / _XSD_FOLDER, folder.resolve().parent / _XSD_FOLDER
    )


def read_schema(path: Path) -> bytes:
    """Return a JSON Schema in UTF-8. End the command if it is no text. Raises OSError."""
    try:
        return decode(path.read_bytes()).encode()
    except Unreadable as error:
        fail(f"{path}: {error}")


def _first_found(suffix: str, *folders: Path) -> list[Path]:
    """Return the files with this suffix in the first folder that has any."""
    return next(filter(None, (input_files(folder, f"*{suffix}") for folder in folders)), [])


def release_name(directory: Path) -> str:
    """Return the name that a pack gets by default: that of the release's root folder."""
    return _root_of(directory).name.lower()


def read_lists(directory: Path) -> Lists:
    """Return the nomenclatures of a release, if it has any. Raises ImportFaults or OSError."""
    lists = {}
    faults = []
    for path in input_files(_root_of(directory) / _LISTS_FOLDER, "*.[cC][sS][vV]"):
        try:
            lists[path.stem] = read_list(decode(path.read_bytes()))
        except (Unreadable, NotCsv) as error:
            faults.append(f"{_LISTS_FOLDER / path.name}: {error}")
    if faults:
        raise ImportFaults(faults)
    return lists


def _root_of(directory: Path) -> Path:
    """Return the release's root folder. The user may name the root, or one of two folders in it."""
    folder = directory.resolve()
    for inside in (_RESOURCES.parts, (*_RESOURCES.parts, _JSON_FOLDER)):
        if folder.parts[-len(inside) :] == inside:
            return folder.parents[len(inside) - 1]
    return folder
