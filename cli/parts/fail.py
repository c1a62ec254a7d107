"""Helpers that end a command early with one line and an exit code, and without a traceback."""

import signal
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from difflib import get_close_matches
from types import FrameType
from typing import NoReturn

import typer

from cli.parts.terminal import say
from router.settings.strict import SettingsError

INCOMPLETE = 3
"""The exit code of a bench that found no fault, but could not test all that it was asked to."""
INTERRUPTED = 130


def tell(text: str) -> None:
    """Print `hubex: <text>` on standard error."""
    say(f"hubex: {text}", err=True)


def fail(text: str) -> NoReturn:
    """Print an error and end the command with exit code 2."""
    tell(text)
    raise typer.Exit(2)


def unknown(what: str, given: str, known: Iterable[str]) -> str:
    """Format an error about an unknown name, with the most similar known names.

    For example: `pack 'v3' has no model 'RC-EDB': RC-EDA?`.
    """
    near = get_close_matches(given, list(known), n=3, cutoff=0.4)
    return f"{what} {given!r}" + (f": {', '.join(near)}?" if near else "")


@contextmanager
def failing(*errors: type[Exception], prefix: str = "") -> Iterator[None]:
    """End the command with a one-line error if the block raises an expected exception.

    Expected are `errors`, SettingsError and OSError. Ctrl-C ends the command silently.
    """
    expected: tuple[type[Exception], ...] = (SettingsError, OSError, *errors)
    try:
        yield
    except expected as error:
        fail(f"{prefix}{error}")
    except KeyboardInterrupt:
        raise typer.Exit(INTERRUPTED) from None


def when_terminated(handler: Callable[[int, FrameType | None], None]) -> None:
    """Install `handler` for SIGTERM, and for SIGHUP unless that is ignored (nohup)."""
    signal.signal(signal.SIGTERM, handler)
    if signal.getsignal(signal.SIGHUP) is not signal.SIG_IGN:
        signal.signal(signal.SIGHUP, handler)


def interrupt_when_terminated() -> None:
    """Make SIGTERM and SIGHUP act as Ctrl-C, so that the command can clean up or give advice."""
    when_terminated(signal.default_int_handler)
