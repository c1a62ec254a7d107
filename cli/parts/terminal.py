"""Prints text, tables and progress so that they fit the terminal.

Output to a pipe or a file is never wrapped. rich is imported only where it is needed, so that a
command in a pipe does not wait for the import.
"""

import os
import re
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Annotated, Final

import typer

if TYPE_CHECKING:
    from rich.console import Console

AsJson = Annotated[bool, typer.Option("--json", help="Print the list as one JSON array.")]
CLOSED_PIPE: Final = 141
"""The exit code that a shell reports of a program which SIGPIPE has ended."""
INDENT: Final = 4
_UNWRAPPED_WIDTH: Final = 100_000
_COPIED: Final = re.compile(r"\s*[{<]\S|\s+(\S*/|'.*/)?hubex'? ")
"""Matches the lines that people copy (message bodies and commands), which we must not wrap."""


def is_terminal(err: bool = False) -> bool:
    stream = sys.stderr if err else sys.stdout
    return stream is not None and stream.isatty()


def say(text: object = "", *, err: bool = False) -> None:
    """Print text. At a terminal, wrap long lines between words."""
    echo(fit(str(text), err=err), err=err)


def echo(text: str | bytes, *, err: bool = False, nl: bool = True) -> None:
    """Print a line as it is. End the command quietly if its reader has gone, as `head` does."""
    try:
        typer.echo(text, err=err, nl=nl)
    except BrokenPipeError:
        discard_output(err=err)
        raise typer.Exit(CLOSED_PIPE) from None


def discard_output(*, err: bool = False) -> None:
    """Give up a stream that has failed. Else Python tries it again at exit, and exits with 120."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), (sys.stderr if err else sys.stdout).fileno())


def print_json(value: object) -> None:
    """Print one JSON document. Times are in ISO 8601, and paths are texts."""
    import msgspec  # here, so that `--help` does not wait for it

    echo(msgspec.json.encode(value, enc_hook=str).decode())


def fit(text: str, *, err: bool = False) -> str:
    """Wrap the text if the stream is a terminal, and indent the continuation lines.

    Lines that look like a message body or a hubex command stay whole, so that they can be copied.
    """
    if not is_terminal(err):
        return text
    console = _console(err=err)
    return "\n".join(part for line in text.split("\n") for part in _wrap(line, console))


def _wrap(line: str, console: Console) -> list[str]:
    from rich.text import Text

    if len(line) <= console.width or _COPIED.match(line):
        return [line]
    words = line.lstrip()
    indent = " " * (len(line) - len(words))
    first, *rest = (
        part.plain.rstrip()
        for part in Text(words).wrap(console, max(20, console.width - len(indent) - INDENT))
    )
    return [indent + first, *(indent + " " * INDENT + part for part in rest)]


def print_table(
    rows: Sequence[Sequence[str]], heading: Sequence[str] = (), *, wrap_last: bool = False
) -> None:
    """Print rows in columns. With `wrap_last`, the last column may take several lines.

    If the terminal is too narrow for the other columns, each row is printed as a short list, so
    that no id is broken.
    """
    from rich.cells import cell_len, set_cell_size
    from rich.text import Text

    if not rows and not heading:
        return
    console = _console()
    lines = [*filter(None, (heading, *rows))]
    widths = [max(map(cell_len, column)) for column in zip(*lines, strict=True)]
    if wrap_last:
        widths[-1] = min(widths[-1], 24)
    if sum(widths) + 2 * (len(widths) - 1) > console.width:
        for first, *others in rows:
            say(first)
            labels = [
                f"{label.lower():<{max(map(len, heading[1:]))}}  " for label in heading[1:]
            ] or [""] * len(others)
            say(
                "\n".join(
                    f"  {label}{cell}" for label, cell in zip(labels, others, strict=True) if cell
                )
            )
        return
    # rich's Table would take a second for 2 000 rows.
    last_at = sum(widths[:-1]) + 2 * (len(widths) - 1)
    for *cells, last in lines:
        start = "".join(map(set_cell_size, cells, (width + 2 for width in widths), strict=False))
        parts = [last]
        if wrap_last:
            wrapped = Text(last).wrap(console, console.width - last_at, overflow="fold")
            parts = [part.plain for part in wrapped]
        for part in parts:
            echo((start + part).rstrip())
            start = " " * last_at


@contextmanager
def progress_bar() -> Iterator[Callable[[str, float], None] | None]:
    """Yield a function `show(text, share)` that draws a progress bar on standard error.

    Yield None if standard error is not a terminal. `share` is the part of the work that is done,
    from 0 to 1. The bar appears at the first call, and disappears at 1 or when the block ends.
    """
    if not is_terminal(err=True):
        yield None
        return
    from rich.progress import BarColumn, Progress, TaskProgressColumn, TextColumn

    columns = BarColumn(24), TaskProgressColumn(), TextColumn("{task.description}", markup=False)
    bar = Progress(
        *columns, console=_console(err=True), transient=True, redirect_stdout=is_terminal()
    )
    task = bar.add_task("", total=1.0)

    def show(text: str, share: float) -> None:
        bar.update(task, description=text, completed=share)
        (bar.stop if share >= 1.0 else bar.start)()

    try:
        yield show
    finally:
        bar.stop()


def _console(*, err: bool = False) -> Console:
    from rich.console import Console

    return Console(stderr=err, width=None if is_terminal(err) else _UNWRAPPED_WIDTH)
