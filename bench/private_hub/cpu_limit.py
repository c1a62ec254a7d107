"""Limits processes to a share of one core each, so that a small machine can stand for many.

A process is paused with SIGSTOP while it has used more than its share. Unlike a cgroup, that needs
no root and changes nothing on the machine. Linux only.
"""

import threading
import time
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from typing import Final

import psutil

from bench.failure import LoadError

TICK_SECONDS: Final = 0.005
SAVED_MAX_SECONDS: Final = 0.01
"""The most CPU time that an idle process can save up for later."""


def precise_cpu_seconds(pid: int) -> float:
    """Return a process's CPU time, which /proc rounds to 10 ms. Raises OSError if it is gone."""
    # The id that clock_getcpuclockid(3) returns on Linux. Python does not offer that function.
    clock_id = (~pid << 3) | 2
    return time.clock_gettime(clock_id)


class _Budget:
    """The CPU time that one process may still use, as a token bucket."""

    def __init__(self, pid: int) -> None:
        self.process = psutil.Process(pid)
        self._allowed_seconds = precise_cpu_seconds(pid)
        self._is_paused = False

    def grant(self, seconds: float) -> None:
        """Add CPU time, and let the process run only if it has some left."""
        used_seconds = precise_cpu_seconds(self.process.pid)
        self._allowed_seconds = min(
            self._allowed_seconds + seconds, used_seconds + SAVED_MAX_SECONDS
        )
        is_spent = used_seconds > self._allowed_seconds
        if is_spent and not self._is_paused:
            self.process.suspend()
        elif self._is_paused and not is_spent:
            self.process.resume()
        self._is_paused = is_spent


@contextmanager
def cpu_limit(pids: Iterable[int], cores: float) -> Iterator[None]:
    """Limit each process to `cores` during the block. All run freely again afterwards.

    Raises LoadError after the block if a process has ended, because its successor had no limit.
    """
    budgets = [_Budget(pid) for pid in pids]
    ended = threading.Event()
    with ThreadPoolExecutor(1) as thread:
        enforcing = thread.submit(_enforce, budgets, cores, ended)
        try:
            yield
        finally:
            ended.set()
        enforcing.result()


def _enforce(budgets: list[_Budget], cores: float, ended: threading.Event) -> None:
    granted_at = time.monotonic()
    is_last_tick = False
    try:
        while not is_last_tick:
            is_last_tick = ended.wait(TICK_SECONDS)
            now = time.monotonic()
            for budget in budgets:
                budget.grant(cores * (now - granted_at))
            granted_at = now
    except (OSError, psutil.NoSuchProcess) as error:
        raise LoadError("a process ended while its CPU was limited") from error
    finally:
        for budget in budgets:
            with suppress(psutil.NoSuchProcess):
                budget.process.resume()
