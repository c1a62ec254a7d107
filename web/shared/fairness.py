"""Shares the CPU time of the web server fairly among its guests.

Invariant: only one costly task of a guest runs at a time, and the guest's next task then waits for
about as long as the last one took, but at most a second (docs/reference/acceptance-book.md#limits).

Threads alone would not be fair. A thread holds the interpreter's lock, so twenty threads of one
guest would leave the event loop a twentieth of the time.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Hashable
from contextlib import asynccontextmanager
from typing import Final
from weakref import WeakValueDictionary

SWITCH_SECONDS: Final = 0.0002
"""The interpreter's thread switch interval.

The event loop waits this long for a busy thread after each call to a socket or to SQLite. With
Python's default of 5 ms, these waits add up.
"""
FREE_SECONDS: Final = 0.01
"""The first part of a task's duration, which does not count towards the pause after the task."""
MOST_REST_SECONDS: Final = 1.0

_turns: WeakValueDictionary[Hashable, asyncio.Lock] = WeakValueDictionary()


def _rest_seconds(worked_seconds: float) -> float:
    return max(0.0, min(worked_seconds - FREE_SECONDS, MOST_REST_SECONDS))


@asynccontextmanager
async def turn(guest: Hashable) -> AsyncIterator[None]:
    """Run the block once the guest's earlier tasks, and the pauses after them, are over.

    `guest` is any key that names a waiting line. Nesting two turns with one key would deadlock.
    """
    lock = _turns.setdefault(guest, asyncio.Lock())
    await lock.acquire()
    began_at = time.monotonic()
    try:
        yield
    finally:
        asyncio.get_running_loop().call_later(
            _rest_seconds(time.monotonic() - began_at), lock.release
        )


@asynccontextmanager
async def resting() -> AsyncIterator[None]:
    """Pause after the block, so that the event loop can serve other requests.

    The pause is about as long as the CPU time that the loop's thread used during the block, and at
    most `MOST_REST_SECONDS`.
    """
    began_at = time.thread_time()
    yield
    await asyncio.sleep(_rest_seconds(time.thread_time() - began_at))
