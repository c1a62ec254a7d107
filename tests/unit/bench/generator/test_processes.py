"""Tests how the bench starts, controls and ends its child processes."""

import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from bench.failure import LoadError
from bench.generator.amqp import Address
from bench.generator.jobs import SendJob, Target, inboxes_of, ring, routes_of
from bench.generator.load_run import LoadRun
from bench.generator.processes import FENCE, STOP, ChildProcess
from bench.private_hub.hub import make_clients
from tests.support.waiting import PATIENCE_SECONDS, wait_until

TARGET = Target(Address("127.0.0.1", 1, "v"), "", "", "")


def job(folder: Path, seed: int = 4, clients: int = 3) -> SendJob:
    pairs = ring(make_clients(clients))
    return SendJob(TARGET, routes_of(pairs), inboxes_of(pairs), str(folder / "j"), seed, 1.0, {})


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Callable[..., ChildProcess]]:
    started: list[ChildProcess] = []

    def make(**options: Any) -> ChildProcess:
        started.append(
            ChildProcess("tests.unit.bench.obedient", job(tmp_path, **options), tmp_path / "stderr")
        )
        return started[-1]

    yield make
    for process in started:
        process.end()


def test_a_load_process_receives_a_large_job_and_the_commands_that_follow_it(
    start: Callable[..., ChildProcess],
) -> None:
    process = start(clients=500)
    wait_until("published", lambda: process.counts["published"] == 4)
    assert process.counts["connected"] == 500
    process.send(FENCE)
    wait_until("fenced", lambda: process.counts["fenced"])
    assert process.why == "still busy"
    process.send(STOP)
    assert process.wait_done(PATIENCE_SECONDS) and process.done


def test_a_stop_command_sent_right_after_the_start_reaches_the_load_process(
    start: Callable[..., ChildProcess],
) -> None:
    process = start()
    process.send(STOP)
    assert process.wait_done(PATIENCE_SECONDS)


def test_a_terminated_load_process_is_not_reported_as_done(
    start: Callable[..., ChildProcess],
) -> None:
    process = start()
    wait_until("published", lambda: process.counts["published"])
    process.end()
    assert not process.done
    process.send(STOP)
    process.end()


def test_waiting_for_a_load_process_that_is_still_running_returns_false_at_the_timeout(
    start: Callable[..., ChildProcess],
) -> None:
    assert not start().wait_done(0.1)


def test_a_crashed_load_process_raises_an_error_with_its_exception(
    start: Callable[..., ChildProcess],
) -> None:
    process = start(seed=13)
    with pytest.raises(
        LoadError, match="tests.unit.bench.obedient ended with 1: ValueError: an unlucky seed"
    ):
        process.wait_done(PATIENCE_SECONDS)


def test_a_load_process_exits_when_its_parent_closes_standard_input(tmp_path: Path) -> None:
    with subprocess.Popen(
        [sys.executable, "-m", "tests.unit.bench.obedient"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as process:
        assert process.stdin is not None and process.stdout is not None
        process.stdin.write(msgspec.json.encode(job(tmp_path)) + b"\n")
        process.stdin.flush()
        assert process.stdout.readline()
        process.stdin.close()
        assert process.wait(PATIENCE_SECONDS) == 0


def test_the_load_generator_refuses_a_broker_that_is_not_on_loopback(tmp_path: Path) -> None:
    away = Target(Address("10.0.0.7", 5672, "v"), "", "", "")
    with pytest.raises(ValueError, match="not a loopback address"):
        LoadRun(away, ring(make_clients(2)), tmp_path)
