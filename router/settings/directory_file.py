"""The file of the clients directory: `[[client]]` and `[sharing]` tables in TOML.

Operators edit the file and `hubex topology apply` reads it. The directory in force is on the broker. Errors list every
fault, not only the first.
"""

import tomllib
from collections.abc import Sequence
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from router.core.clients import USUAL_IDS, Client, IdRules, faults_of
from router.core.sharing import Policy, policy_faults
from router.core.version import Content
from router.settings.directory_text import edited, with_version
from router.settings.files import read_toml, write_atomically
from router.settings.strict import SettingsError, SettingsFault, read_struct


class DirectoryFileError(SettingsError):
    """The clients directory, or a file to import, cannot be used. `faults` has SettingsFault, DirectoryFault and
    SharingFault."""


class DirectoryFile(Struct, frozen=True, forbid_unknown_fields=True):
    """The clients, and what they may share. `version` is the number of the directory version that the file last agreed
    with; commands write it."""

    version: int = 0
    client: tuple[Client, ...] = ()
    sharing: Policy = Policy()

    @property
    def content(self) -> Content:
        return Content(self.client, self.sharing)


def read_directory_file(path: Path, ids: IdRules = USUAL_IDS) -> DirectoryFile:
    """Read and check the whole file. Raises DirectoryFileError."""
    table = read_toml(path, DirectoryFileError)
    faults: list[SettingsFault] = []
    file = read_struct(DirectoryFile, table, "", faults)
    if file is None:
        raise DirectoryFileError(*faults, source=str(path))
    _check(file, ids, str(path))
    return file


def read_directory(path: Path, ids: IdRules = USUAL_IDS) -> tuple[Client, ...]:
    """The clients of the file. Raises DirectoryFileError when anything in it is wrong."""
    return read_directory_file(path, ids).client


def write_directory(path: Path, clients: Sequence[Client], ids: IdRules = USUAL_IDS) -> None:
    """Replace the clients of the file. Raises as `write_directory_file`."""
    before = read_directory_file(path, ids) if path.exists() else DirectoryFile()
    write_directory_file(path, replace(before, client=tuple(clients)), ids)


def write_directory_file(path: Path, file: DirectoryFile, ids: IdRules = USUAL_IDS) -> None:
    """Change the file to this content. Comments and unchanged lines stay as they are.

    Raises OSError, and DirectoryFileError when the file is written in a form that a command cannot edit. Then nothing
    changed.
    """
    try:
        text = path.read_text(encoding="utf-8-sig")
    except FileNotFoundError:
        text = ""
    except UnicodeDecodeError:
        raise DirectoryFileError(SettingsFault(str(path), "is not UTF-8", "a readable TOML file in UTF-8")) from None
    before = _read_back(text)
    if before == file and text:
        return
    written = with_version(text, file.version)
    if before is None or before.content != file.content:
        written = edited(written, file.client, None if before and before.sharing == file.sharing else file.sharing)
    if before is None or _read_back(written) != file:
        raise DirectoryFileError(
            SettingsFault(str(path), "cannot be changed by a command", "one line a key of a client")
        )
    _check(file, ids, str(path))
    write_atomically(path, written.encode())


def _read_back(text: str) -> DirectoryFile | None:
    try:
        return read_struct(DirectoryFile, tomllib.loads(text), "", [])
    except tomllib.TOMLDecodeError:
        return None


def _check(file: DirectoryFile, ids: IdRules, source: str) -> None:
    if wrong := (*faults_of(file.client, ids), *policy_faults(file.sharing, file.client, ids.hub_id)):
        raise DirectoryFileError(*wrong, source=source)
