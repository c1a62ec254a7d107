"""Shares the one interpreter of `hubex ihm` among its guests
(docs/reference/acceptance-book.md#limits).

Law: a guest has one costly thing done at a time, and then rests for as long as it took. A thread
alone would not do: it holds the interpreter's lock, so twenty threads of one guest leave the loop a
twentieth of the time.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Hashable
from contextlib import asynccontextmanager
from typing import Final
from weakref import WeakValueDictionary

SWITCH_SECONDS: Final = 0.0002
"""How long the loop waits for a busy thread after each call to a socket or to SQLite. Python's own
5 ms add up."""
FREE_SECONDS: Final = 0.01
"""Work needs no rest for this much of its time."""
MOST_REST_SECONDS: Final = 1.0

_turns: WeakValueDictionary[Hashable, asyncio.Lock] = WeakValueDictionary()


def _rest_seconds(worked_seconds: float) -> float:
    return max(0.0, min(worked_seconds - FREE_SECONDS, MOST_REST_SECONDS))


@asynccontextmanager
async def turn(guest: Hashable) -> AsyncIterator[None]:
    """Wait until the guest's earlier work is done, and its rest is over. Turns do not nest."""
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
    """Leave the loop to the pages after a block, for as long as the loop has worked during it."""
    began_at = time.thread_time()
    yield
    await asyncio.sleep(_rest_seconds(time.thread_time() - began_at))
