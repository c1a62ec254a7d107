"""Loads schemas and reads files, for the commands that take message files."""

import errno
import os
import sys
from contextlib import nullcontext
from pathlib import Path
from typing import IO, Annotated, Final

import typer

from cli.parts.fail import fail, failing, tell
from cli.parts.settings import settings_of
from cli.parts.terminal import discard_output, echo
from router.settings.config import load_config
from router.settings.pack_cache import load_checked_pack
from router.settings.pack_folders import pack_folder, shipped_packs
from router.settings.strict import SettingsError
from validators import Fault, Lang, Pack, PackError
from validators.documents import UnknownModel, use_case_named
from validators.manifest import UseCase
from validators.reading import too_large

STANDARD_INPUT: Final = "-"
_USUAL_BYTES: Final = 64 * 1024

Files = Annotated[
    list[str],
    typer.Argument(
        metavar="FILE...|-",
        help="JSON or XML files; the format is detected from the content. - is standard input.",
    ),
]
PackName = Annotated[str, typer.Option("--pack", help="The name of the model pack.")]
ModelName = Annotated[
    str | None,
    typer.Option(
        "--model",
        metavar="NAME",
        help="Read JSON files as bodies of this model that have no root key.",
    ),
]
Language = Annotated[
    Lang | None,
    typer.Option("--lang", help="The language; by default French only if the locale is French."),
]


def chosen(name: str, config: Path | None, model: str | None) -> tuple[Pack, UseCase | None]:
    """Load a pack, and find the message type that `model` names, if it is given.

    End the command if the pack or the model does not exist.
    """
    folder = shipped_packs() / name
    try:
        if not folder.is_dir():  # only imported packs need the configuration
            folder = pack_folder(name, settings_of(config, required=False).packs.folder)
        pack = load_checked_pack(folder)
    except SettingsError as error:
        fail(str(error))
    except PackError as error:
        fail(f"no model pack {name!r} (`hubex schemas list`): {'; '.join(error.faults)}")
    with failing(UnknownModel):
        return pack, use_case_named(pack, model)


def size_limit(config: Path | None) -> int:
    """Return the hub's limit on a message's bytes, for a command that needs no configuration.

    A faulty configuration ends the command only if `--config` names it.
    """
    try:
        settings = settings_of(config, required=False)
    except SettingsError as error:
        if config is not None:
            fail(str(error))
        tell(f"the default limit on a message's size is used: {error}")
        settings = load_config(None, {})
    return settings.delivery.max_message_bytes


def content_of(file: str, limit_bytes: int) -> bytes | Fault:
    """Return what `read_file` does, but end the command if the file is unreadable."""
    try:
        return read_file(file, limit_bytes)
    except OSError as error:
        fail(f"{printed(file)}: {error.strerror}")


def failure_line(file: str, error: OSError) -> str:
    """Return the line for standard error about a file that cannot be read or written."""
    return f"hubex: {printed(file)}: {error.strerror}"


def inode_of(file: str | Path) -> tuple[int, int] | None:
    """Return what all names and links of a file have in common, or None if it does not exist."""
    try:
        status = os.fstat(_standard_input().fileno()) if file == STANDARD_INPUT else os.stat(file)
    except OSError:
        return None
    return status.st_dev, status.st_ino


def read_file(file: str, limit_bytes: int) -> bytes | Fault:
    """Return a file's bytes. Raises OSError.

    A file above the limit is read no further, and gives its fault instead of its bytes.
    """
    with nullcontext(_standard_input()) if file == STANDARD_INPUT else open(file, "rb") as stream:
        # Python allocates all that is asked for, which takes longer than reading a usual file.
        body = stream.read(min(_USUAL_BYTES, limit_bytes + 1))
        if len(body) == _USUAL_BYTES:
            body += stream.read(limit_bytes + 1 - _USUAL_BYTES)
        if len(body) <= limit_bytes:
            return body
        # Neither a pipe nor a device knows its size.
        size_bytes = stream.seek(0, os.SEEK_END) if stream.seekable() else 0
        return too_large(size_bytes if size_bytes > limit_bytes else None, limit_bytes)


def _standard_input() -> IO[bytes]:
    if sys.stdin is None:  # closed by whoever started the command
        raise OSError(errno.EBADF, os.strerror(errno.EBADF))
    return sys.stdin.buffer


def printed(file: str) -> str:
    """Return a file's name as printable text, even if it is not UTF-8."""
    return os.fsencode(file).decode("utf-8", "replace")


def put(text: bytes) -> None:
    """Write raw bytes to standard output, and end the command if that fails."""
    if sys.stdout is None:
        fail("standard output is closed")
    try:
        echo(text, nl=False)
    except OSError as error:
        discard_output()
        fail(f"standard output: {error.strerror}")
