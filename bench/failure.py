"""Tells a failure of the bench from a failure of the hub.

The bench never blames the hub for what it could not observe. An error in one of its tasks ends that
task's process, and the parent then ends the run with a `BenchFailure`.
"""

import asyncio
import traceback
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any, Final

from bench.accounting.ledger import LedgerResult
from router.tasks import TaskScope, until_one_ends

BENCH_FOLDER: Final = Path(__file__).parent


class LoadError(Exception):
    """The run cannot be completed, whoever is to blame. The text is one line."""


class BenchFailure(LoadError):
    """A part of the bench crashed, or the bench could not observe the hub."""

    hub_faults: tuple[str, ...] = ()
    """The failures of the hub that came first, and that may have caused this one."""


async def run_with_tasks[T](work: Callable[[TaskScope], Coroutine[Any, Any, T]]) -> T:
    """Await `work(tasks)`, and then cancel the tasks that it has started.

    If one of them ends unexpectedly, the work is cancelled and the task's error is raised.
    """
    errors: asyncio.Queue[BaseException] = asyncio.Queue()
    tasks = TaskScope(errors.put_nowait)
    try:
        return await until_one_ends(raise_first(errors), work(tasks))
    finally:
        await tasks.cancel_tasks()


async def raise_first(errors: asyncio.Queue[BaseException]) -> Any:
    """Wait for an error, and raise it."""
    raise await errors.get()


def bench_frames(error: BaseException) -> list[traceback.FrameSummary]:
    """Return the frames of an error's traceback that are in the bench's code, innermost last."""
    frames = traceback.extract_tb(error.__traceback__)
    return [frame for frame in frames if Path(frame.filename).is_relative_to(BENCH_FOLDER)]


def describe(error: BaseException) -> str:
    """Return one line with an error's class, its text, and its last place in the bench's code."""
    text = " ".join(str(error).split())
    what = f"{type(error).__name__}: {text}" if text else type(error).__name__
    frames = bench_frames(error)
    if not frames:
        return what
    place = frames[-1]
    file = Path(place.filename).relative_to(BENCH_FOLDER.parent)
    return f"{what} (at {file}:{place.lineno} in {place.name})"


def incomplete_ledger(counts: LedgerResult) -> str:
    """Format the ledger of a load whose inboxes were not read to their end.

    A message that was not seen may still be in a queue, so it is not called lost.
    """
    return (
        f"incomplete ledger: {counts.confirmed} confirmed ({counts.resent} sent again), "
        f"delivered {counts.delivered}, reported {counts.reported}, not observed {counts.lost}, "
        f"unmarked duplicates {counts.unmarked_duplicates}, "
        f"marked duplicates {counts.marked_duplicates}, disorder {counts.disorder}, "
        f"misdelivered {counts.misdelivered}, wrongly refused {counts.wrongly_refused}, "
        f"altered {counts.altered}"
    )
