"""The directory's file: vhosts, links, clients and the sharing policy
(docs/reference/configuration.md#clientstoml).

Operators edit the file and `hubex topology apply` reads it. The directory in force is on the
broker. Errors list every fault, not only the first.
"""

import tomllib
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from msgspec import Struct
from msgspec.structs import astuple, replace

from router.core.directory.clients import USUAL_IDS, Client, IdRules, faults_of
from router.core.directory.release_2_0 import without_removed_keys
from router.core.directory.sharing import policy_faults
from router.core.directory.version import Content
from router.directory.text import edit_text
from router.settings.config import Config
from router.settings.files import read_toml, write_atomically
from router.settings.strict import SettingsError, SettingsFault, read_struct


class DirectoryFileError(SettingsError):
    """The clients directory, or a file to import, cannot be used. `faults` has SettingsFault,
    DirectoryFault and SharingFault.
    """


class DirectoryFile(Struct, frozen=True):
    """The file's content. `version`, written by commands, is the directory version that the file
    last agreed with."""

    version: int = 0
    content: Content = Content()


class _Table(Content, frozen=True, forbid_unknown_fields=True):
    version: int = 0


def read_directory_file(path: Path, ids: IdRules | None = USUAL_IDS) -> DirectoryFile:
    """Read the file, and check its clients and policy unless `ids` is None. Raises
    DirectoryFileError."""
    faults: list[SettingsFault] = []
    file = _parse(read_toml(path, DirectoryFileError), faults)
    if file is None:
        raise DirectoryFileError(*faults, source=str(path))
    if ids is not None:
        _check(file.content, ids, str(path))
    return file


def _parse(table: dict[str, Any], faults: list[SettingsFault]) -> DirectoryFile | None:
    read = read_struct(_Table, without_removed_keys(table), "", faults)
    return None if read is None else DirectoryFile(read.version, Content(*astuple(read)[:-1]))


def listed_content(config: Config) -> Content:
    """Return the content of this machine's file; an empty one if it has none. Raises
    DirectoryFileError."""
    path = config.directory.file
    return read_directory_file(path, config.ids).content if path.exists() else Content()


def read_directory(path: Path, ids: IdRules = USUAL_IDS) -> tuple[Client, ...]:
    """Return the clients in the file. Raises DirectoryFileError if anything in it is wrong."""
    return read_directory_file(path, ids).content.clients


def write_directory(
    path: Path, clients: Sequence[Client], ids: IdRules = USUAL_IDS, **others: Any
) -> None:
    """Replace the file's clients, and the `others` fields of its content. Raises as
    `write_directory_file`."""
    before = read_directory_file(path, ids) if path.exists() else DirectoryFile()
    content = replace(before.content, clients=tuple(clients), **others)
    write_directory_file(path, replace(before, content=content), ids)


def write_directory_file(path: Path, file: DirectoryFile, ids: IdRules = USUAL_IDS) -> None:
    """Change the file to this content. Comments and unchanged lines stay as they are.

    Raises OSError, and DirectoryFileError when the file is written in a form that a command cannot
    edit. Then nothing changed.
    """
    try:
        text = path.read_text(encoding="utf-8-sig")
    except FileNotFoundError:
        text = ""
    except UnicodeDecodeError:
        raise DirectoryFileError(
            SettingsFault(str(path), "is not UTF-8", "a readable TOML file in UTF-8")
        ) from None
    before = _read_back(text)
    if before == file and text:
        return
    written = (
        edit_text(text, before.content, file.content, file.version) if before is not None else text
    )
    if before is None or _read_back(written) != file:
        raise DirectoryFileError(
            SettingsFault(
                str(path),
                "cannot be changed by a command",
                "a table for each entry, and one line for each key",
            )
        )
    _check(file.content, ids, str(path))
    write_atomically(path, written.encode())


def _read_back(text: str) -> DirectoryFile | None:
    try:
        return _parse(tomllib.loads(text), [])
    except tomllib.TOMLDecodeError:
        return None


def _check(content: Content, ids: IdRules, source: str) -> None:
    if wrong := (
        *faults_of(content.clients, ids),
        *policy_faults(content.sharing, content.clients, ids.hub_id),
    ):
        raise DirectoryFileError(*wrong, source=source)
