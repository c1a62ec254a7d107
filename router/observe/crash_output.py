"""Errors of our own code, in the log and on standard error: the class and the traceback, never a
value; no core dump.

The text of an exception may repeat a value of a message (a KeyError its key, a decoder the text
that it could not read), and so may what Python and asyncio print of an error by themselves. All of
that is replaced here.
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
    found = []
    trace = error.__traceback__
    while trace is not None:
        found.append(f"{trace.tb_frame.f_code.co_name}:{trace.tb_lineno}")
        trace = trace.tb_next
    return " < ".join(found[: -MOST_FRAMES - 1 : -1])


NO_CORE_BYTES: Final = 1
"""Too little for a core file. With exactly 1 the kernel does not start a crash handler either
(core(5))."""


def hide_values() -> None:
    """Print uncaught errors of this process in one line each, without values, and dump no core.
    Call it once, first."""
    sys.excepthook = _uncaught
    threading.excepthook = lambda told: _say(told.exc_type, told.exc_value)
    sys.unraisablehook = lambda told: _say(told.exc_type, told.exc_value)
    with suppress(ValueError, OSError):  # a lower hard limit is not ours to raise
        resource.setrlimit(resource.RLIMIT_CORE, (NO_CORE_BYTES, NO_CORE_BYTES))


def report_unawaited(loop: asyncio.AbstractEventLoop, notice: Callable[[str, str], None]) -> None:
    """Call `notice` with the class and the traceback of each error in a callback or a task that
    nobody awaits."""

    def handle(_: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        error = context.get("exception")
        notice(
            type(error).__name__, traceback_of(error) if isinstance(error, BaseException) else ""
        )

    loop.set_exception_handler(handle)


def _uncaught(kind: type[BaseException], error: BaseException, _: TracebackType | None) -> None:
    _say(kind, error)


def _say(kind: type[BaseException], error: BaseException | None) -> None:
    if not issubclass(kind, SystemExit | KeyboardInterrupt) and sys.stderr is not None:
        where = traceback_of(error) if error is not None else ""
        sys.stderr.write(
            f"hubex: internal error: {kind.__name__} at {where or 'an unknown place'}\n"
        )
