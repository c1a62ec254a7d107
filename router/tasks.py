"""Gives every background task an owner that sees it end (docs/architecture.md#tasks).

Invariant: tasks are started only here, or by an `asyncio.TaskGroup`. A test enforces that.

Code that calls aiormq needs this module, because a `TaskGroup` does not cope with two habits of
that library. aiormq may swallow a cancel, and the group would then wait for ever. And aiormq may
raise CancelledError in a task that nobody has cancelled, which the group takes for a normal end.
"""

import asyncio
import math
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import contextmanager
from typing import Any, Final

from router.errors import HubError

CANCEL_AGAIN_SECONDS: Final = 0.1
"""How long `cancel_all` waits before it cancels a task again."""
RESTART_SECONDS: Final = 1.0
"""The pause before a part that has failed is started again."""
RECENT_SECONDS: Final = 20.0
"""How long a part's failure is reported. A failure that recurs is thus reported without a gap."""


class TaskEnded(HubError):
    """A task ended without an error, although its owner had not asked for that."""


class TaskScope:
    """Owns background tasks, and calls `failed(error)` for each one that ends unexpectedly.

    The owner must await `cancel_tasks` before it ends. A task that was asked to stop, there or by
    its own `cancel`, has not failed.
    """

    def __init__(self, failed: Callable[[BaseException], None]) -> None:
        self._failed = failed
        self._tasks: set[asyncio.Task[Any]] = set()

    def spawn[T](self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Start a task that may return when its work is done."""
        return self._start(work, may_return=True)

    def spawn_forever[T](self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Start a task that must run until it is cancelled, so that even returning is a failure."""
        return self._start(work, may_return=False)

    async def cancel_tasks(self) -> None:
        """Cancel all tasks and wait for them, including any that are started meanwhile."""
        while self._tasks:
            await cancel_all(*self._tasks)

    def _start[T](self, work: Coroutine[Any, Any, T], *, may_return: bool) -> asyncio.Task[T]:
        def ended(task: asyncio.Task[T]) -> None:
            self._tasks.discard(task)
            error = _error_of(task)
            if task.cancelling():
                return
            if error is not None:
                self._failed(error)
            elif not may_return:
                self._failed(TaskEnded())

        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(ended)
        return task


def _error_of(task: asyncio.Task[Any]) -> BaseException | None:
    """Return the error with which a task has ended, even if that is a CancelledError."""
    try:
        return task.exception()
    except asyncio.CancelledError as error:
        return error


async def until_one_ends[T](*work: Coroutine[Any, Any, T]) -> T:
    """Run the coroutines until one ends, cancel the others, and return or raise what that one did.

    If several end at the same moment, the first in the order of the arguments counts.
    """
    loop = asyncio.get_running_loop()
    tasks = [loop.create_task(each) for each in work]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        await cancel_all(*tasks)
    return next(task for task in tasks if task in done).result()


class RestartedParts:
    """The parts of a process whose failure must not stop its other work.

    `log(part, error)` is called for a failure, unless the part has recently had the same one.
    """

    def __init__(self, log: Callable[[str, BaseException], None]) -> None:
        self._log = log
        self._failed_at: dict[tuple[str, str], float] = {}
        """The monotonic time of the last failure, by part and class of error."""

    async def run(self, part: str, work: Callable[[], Awaitable[object]]) -> None:
        """Await `work()` until cancelled, and start it again after a pause whenever it ends."""
        while True:
            try:
                await work()
                raise TaskEnded
            except (Exception, asyncio.CancelledError) as error:
                if is_cancelled():
                    raise asyncio.CancelledError from None
                self.failed(part, error)
            await asyncio.sleep(RESTART_SECONDS)

    @contextmanager
    def contain(self, part: str) -> Iterator[None]:
        """Record an error of the block as a failure of the part, and do not raise it."""
        try:
            yield
        except Exception as error:
            self.failed(part, error)

    def failed(self, part: str, error: BaseException) -> None:
        """Record a failure of a part."""
        failure = part, type(error).__name__
        now = time.monotonic()
        is_new = now - self._failed_at.get(failure, -math.inf) >= RECENT_SECONDS
        self._failed_at[failure] = now
        if is_new:
            self._log(part, error)

    def faults(self) -> dict[str, str]:
        """Return a sentence for health about each part that has failed in `RECENT_SECONDS`."""
        now = time.monotonic()
        return {
            part: f"failed with an internal error ({error}), and is tried again"
            for (part, error), failed_at in self._failed_at.items()
            if now - failed_at < RECENT_SECONDS
        }


def is_cancelled() -> bool:
    """Return whether the current task was cancelled, even if a library swallowed the exception."""
    task = asyncio.current_task()
    return task is not None and task.cancelling() > 0


async def cancel_all(*tasks: asyncio.Task[Any]) -> None:
    """Cancel the tasks and wait for them to end, ignoring their errors.

    The cancel is repeated, because aiormq may swallow it. If the caller is cancelled meanwhile,
    CancelledError is raised only after the tasks have ended, so that none outlives its owner.
    """
    left = set(tasks)
    was_cancelled = False
    while left:
        for task in left:
            task.cancel()
        try:
            _, left = await asyncio.wait(left, timeout=CANCEL_AGAIN_SECONDS)
        except asyncio.CancelledError:
            was_cancelled = True
    for task in tasks:
        if not task.cancelled():
            task.exception()
    if was_cancelled:
        raise asyncio.CancelledError
