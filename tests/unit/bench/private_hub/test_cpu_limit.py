"""Tests the limit on the CPU of real processes."""

import subprocess
import time
from collections.abc import Iterator

import psutil
import pytest

from bench.failure import LoadError
from bench.private_hub.cpu_limit import cpu_limit, precise_cpu_seconds
from tests.support.waiting import wait_until


@pytest.fixture
def busy() -> Iterator[psutil.Process]:
    with subprocess.Popen(["sh", "-c", "while :; do :; done"]) as process:
        yield psutil.Process(process.pid)
        process.kill()


def is_paused(process: psutil.Process) -> bool:
    return process.status() == psutil.STATUS_STOPPED


def test_a_limited_process_goes_on_working_and_gets_no_more_than_its_share(
    busy: psutil.Process,
) -> None:
    began = time.monotonic()
    with cpu_limit([busy.pid], 0.1):
        before = precise_cpu_seconds(busy.pid)
        wait_until("it has worked", lambda: precise_cpu_seconds(busy.pid) > before + 0.05)
        # On a busy machine a pause may come late. The process then pays before it runs again.
        wait_until("it is paused", lambda: is_paused(busy))
        paused_at = precise_cpu_seconds(busy.pid)
        wait_until("it runs again", lambda: precise_cpu_seconds(busy.pid) > paused_at)
        assert time.monotonic() - began >= 0.5


def test_a_paused_process_runs_again_after_an_interrupt(busy: psutil.Process) -> None:
    with pytest.raises(KeyboardInterrupt), cpu_limit([busy.pid], 0.0001):
        wait_until("it is paused", lambda: is_paused(busy))
        raise KeyboardInterrupt
    assert not is_paused(busy)


def test_the_end_of_a_limited_process_fails_the_measurement(busy: psutil.Process) -> None:
    with pytest.raises(LoadError, match="ended"), cpu_limit([busy.pid], 0.1):
        busy.kill()
        busy.wait()
