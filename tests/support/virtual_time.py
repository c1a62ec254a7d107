"""Runs a coroutine on a clock that advances only while the event loop has nothing to do.

Timers then fire in the same order however busy the machine is, and a sleep takes no real time. Do
not use it for code that waits for a thread or another process: its timeouts would expire at once.
"""

import asyncio
import selectors
import socket
import time
from collections.abc import Coroutine
from typing import Any
from unittest import mock

_SHORTEST_WAIT_SECONDS = 1e-6
"""A shorter wait could be lost in rounding, and the clock would then stand still."""


class _Clock:
    def __init__(self) -> None:
        self.now = 0.0

    def sleep(self, seconds: float) -> None:
        self.now += seconds + _SHORTEST_WAIT_SECONDS


_clock = _Clock()
"""All runs share one clock, so that it never goes back for an object that outlives a run."""


class _SkippingSelector(selectors.DefaultSelector):
    """Advances the clock by the time for which an ordinary selector would wait."""

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        ready = super().select(0)
        if not ready and timeout != 0:
            assert timeout is not None, "every task waits, and no timer is left to wake one"
            _clock.sleep(timeout)
        return ready


class _Loop(asyncio.SelectorEventLoop):
    """Resolves addresses at once: asyncio would use a thread, for which the clock does not wait."""

    async def getaddrinfo(self, host: Any, port: Any, **options: Any) -> Any:
        return socket.getaddrinfo(host, port, **options)


def run_in_virtual_time[T](main: Coroutine[Any, Any, T]) -> T:
    """Like `asyncio.run`. Meanwhile `time.monotonic` and `time.sleep` use the virtual clock."""
    _clock.now = max(_clock.now, time.monotonic())
    selector = _SkippingSelector()
    with (
        mock.patch.multiple(
            time,
            monotonic=lambda: _clock.now,
            monotonic_ns=lambda: round(_clock.now * 1e9),
            sleep=_clock.sleep,
        ),
        asyncio.Runner(loop_factory=lambda: _Loop(selector)) as runner,
    ):
        return runner.run(main)
