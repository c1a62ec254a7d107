"""Reports errors of the hub's own code without leaking the content of messages.

The text of an exception may repeat a value from a message: a KeyError shows its key, and a decoder
the text that it could not read. So this module replaces the output of Python and asyncio by the
error's class and traceback alone, and turns core dumps off.
"""

import asyncio
import resource
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from types import TracebackType
from typing import Any, Final

MOST_FRAMES: Final = 20


def traceback_of(error: BaseException) -> str:
    """Format an error's innermost frames as `function:line < function:line …`, innermost first."""
    frames = []
    trace = error.__traceback__
    while trace is not None:
        frames.append(f"{trace.tb_frame.f_code.co_name}:{trace.tb_lineno}")
        trace = trace.tb_next
    return " < ".join(frames[: -MOST_FRAMES - 1 : -1])


NO_CORE_BYTES: Final = 1
"""A size limit too small for a core file. With exactly 1, no crash handler runs (core(5))."""


def hide_values() -> None:
    """Make this process print each uncaught error as one line without values, and dump no core.

    Call this once, at the start of the process.
    """
    sys.excepthook = _uncaught
    threading.excepthook = lambda arguments: _print_error(arguments.exc_type, arguments.exc_value)
    sys.unraisablehook = lambda arguments: _print_error(arguments.exc_type, arguments.exc_value)
    with suppress(ValueError, OSError):  # a lower hard limit is not ours to raise
        resource.setrlimit(resource.RLIMIT_CORE, (NO_CORE_BYTES, NO_CORE_BYTES))


def report_unawaited(loop: asyncio.AbstractEventLoop, notice: Callable[[str, str], None]) -> None:
    """Call `notice(class name, traceback)` for each error in a callback or an unawaited task."""

    def handle(_: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        error = context.get("exception")
        notice(
            type(error).__name__, traceback_of(error) if isinstance(error, BaseException) else ""
        )

    loop.set_exception_handler(handle)


def _uncaught(kind: type[BaseException], error: BaseException, _: TracebackType | None) -> None:
    _print_error(kind, error)


def _print_error(kind: type[BaseException], error: BaseException | None) -> None:
    if not issubclass(kind, SystemExit | KeyboardInterrupt) and sys.stderr is not None:
        where = traceback_of(error) if error is not None else ""
        sys.stderr.write(
            f"hubex: internal error: {kind.__name__} at {where or 'an unknown place'}\n"
        )
