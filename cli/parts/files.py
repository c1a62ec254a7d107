"""Loads schemas and reads files, for the commands that take message files."""

import errno
import os
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Annotated, Final

import typer

from cli.parts.fail import fail, failing, tell
from cli.parts.settings import settings_of
from cli.parts.terminal import is_terminal, progress_bar
from router.settings.pack_folders import pack_folder, shipped_packs
from router.settings.strict import SettingsError
from validators import Lang, Pack, PackError, load_pack
from validators.documents import UnknownModel, use_case_named
from validators.manifest import UseCase

STANDARD_INPUT: Final = "-"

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
        pack = load_pack(folder)
    except SettingsError as error:
        fail(str(error))
    except PackError as error:
        fail(f"no model pack {name!r} (`hubex schemas list`): {'; '.join(error.faults)}")
    with failing(UnknownModel):
        return pack, use_case_named(pack, model)


def contents(files: list[str]) -> Iterator[tuple[str, bytes | None]]:
    """Yield the name and the bytes of each file.

    For an unreadable file, print an error and yield None as its bytes. End the command if standard
    input is named twice.
    """
    if files.count(STANDARD_INPUT) > 1:
        fail("standard input (-) can be read once only")
    with progress_bar() as show:
        for done, file in enumerate(files):
            # A terminal that gets the results shows the progress by them.
            if show is not None and done and not is_terminal():
                show(f"{done} of {len(files)} files", done / len(files))
            try:
                body = _standard_input() if file == STANDARD_INPUT else Path(file).read_bytes()
            except OSError as error:
                tell(f"{printed(file)}: {error.strerror}")
                yield file, None
            else:
                yield file, body


def content_of(file: str) -> bytes:
    """Return the bytes of one file, as `contents` reads it. End the command if it is unreadable."""
    ((_, body),) = contents([file])
    if body is None:
        raise typer.Exit(2)
    return body


def _standard_input() -> bytes:
    if sys.stdin is None:  # closed by whoever started the command
        raise OSError(errno.EBADF, os.strerror(errno.EBADF))
    return sys.stdin.buffer.read()


def printed(file: str) -> str:
    """Return a file's name as printable text, even if it is not UTF-8."""
    return os.fsencode(file).decode("utf-8", "replace")


def put(text: bytes) -> None:
    """Write raw bytes to standard output, and end the command if that fails.

    BrokenPipeError is left to the caller.
    """
    if sys.stdout is None:
        fail("standard output is closed")
    try:
        sys.stdout.buffer.write(text)
        sys.stdout.buffer.flush()
    except BrokenPipeError:
        raise
    except OSError as error:
        # Python would try the buffered bytes again at exit, complain, and change the exit code to
        # 120.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        fail(f"standard output: {error.strerror}")
