"""Reads and writes the file that holds the directory of clients, `clients.toml`.

The file lists vhosts, links, clients and the sharing policy
(docs/reference/configuration.md#clientstoml). Operators edit it, and `hubex topology apply` reads
it; the directory in force is on the broker. An exception lists every error, not only the first.
"""

import tomllib
from collections.abc import Sequence
from functools import lru_cache
from pathlib import Path
from typing import Any

from msgspec import Struct
from msgspec.structs import astuple, replace

from router.core.directory.clients import USUAL_IDS, Client, IdRules, faults_of
from router.core.directory.sharing import policy_faults
from router.core.directory.version import Content
from router.directory.text import edit_text
from router.settings.config import Config
from router.settings.files import reading_toml, write_atomically
from router.settings.saved_text import Unreadable, decode
from router.settings.strict import SettingsError, SettingsFault, read_struct


class DirectoryFileError(SettingsError):
    """The directory's file, or a file to import, cannot be used.

    `faults` holds SettingsFault, DirectoryFault, SharingFault and Slip objects.
    """


class DirectoryFile(Struct, frozen=True):
    """The file's content, and the number of the directory version that it last matched.

    Commands write `version`; it is the base for merging the file with the changes of others.
    """

    version: int = 0
    content: Content = Content()


class _Table(Content, frozen=True, forbid_unknown_fields=True):
    version: int = 0


def read_directory_file(path: Path, ids: IdRules | None = USUAL_IDS) -> DirectoryFile:
    """Read the file, and validate its clients and sharing policy unless `ids` is None.

    Raises DirectoryFileError.
    """
    with reading_toml(path, DirectoryFileError):
        file, faults = _parse(decode(path.read_bytes()))
    if file is None:
        raise DirectoryFileError(*faults, source=str(path))
    if ids is not None:
        _check(file.content, ids, str(path))
    return file


@lru_cache(maxsize=1)
def _parse(text: str) -> tuple[DirectoryFile | None, tuple[SettingsFault, ...]]:
    """Return the file, or None and its errors. Raises TOMLDecodeError.

    The last result is kept, because a command reads the file again just before it writes.
    """
    faults: list[SettingsFault] = []
    read = read_struct(_Table, tomllib.loads(text), "", faults)
    file = None if read is None else DirectoryFile(read.version, Content(*astuple(read)[:-1]))
    return file, tuple(faults)


def listed_content(config: Config) -> Content:
    """Return the content of the configured file, or an empty content if it does not exist.

    Raises DirectoryFileError.
    """
    path = config.directory.file
    return read_directory_file(path, config.ids).content if path.exists() else Content()


def read_directory(path: Path, ids: IdRules = USUAL_IDS) -> tuple[Client, ...]:
    """Return the clients in the file. Raises DirectoryFileError if anything in it is wrong."""
    return read_directory_file(path, ids).content.clients


def write_directory(
    path: Path, clients: Sequence[Client], ids: IdRules = USUAL_IDS, **others: Any
) -> None:
    """Replace the clients in the file, and any other fields of its content given in `others`.

    Raises OSError, DirectoryFileError.
    """
    before = read_directory_file(path, ids) if path.exists() else DirectoryFile()
    content = replace(before.content, clients=tuple(clients), **others)
    write_directory_file(path, replace(before, content=content), ids)


def write_directory_file(path: Path, file: DirectoryFile, ids: IdRules = USUAL_IDS) -> None:
    """Change the file to this content. Comments and unchanged lines stay as they are.

    The file is written in UTF-8, whatever its encoding was.

    Raises OSError, or DirectoryFileError if the content is invalid or the file has a layout that a
    command cannot edit. The file is then unchanged.
    """
    try:
        text = decode(path.read_bytes()).replace("\r\n", "\n")
    except FileNotFoundError:
        text = ""
    except Unreadable as error:
        raise DirectoryFileError(
            SettingsFault(str(path), str(error), "a readable TOML file in UTF-8")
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
        return _parse(text)[0]
    except tomllib.TOMLDecodeError:
        return None


def _check(content: Content, ids: IdRules, source: str) -> None:
    faults = (*faults_of(content.clients, ids), *policy_faults(content.sharing))
    if faults:
        raise DirectoryFileError(*faults, source=source)
