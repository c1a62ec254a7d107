"""Tests each reason for which `hubex bench run`, `compare`, `sweep`, `soak` and `micro` fail.

In each test, that reason is the only one.
"""

import signal
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import Self
from unittest.mock import AsyncMock, Mock

import pytest

from bench.failure import BenchFailure
from bench.micro.instructions import CountError
from bench.private_hub import rounds, scaling, soak
from bench.private_hub.drain_markers import CpuReading, Drain
from bench.private_hub.soak import ResourceSample
from bench.reports.benchmark_result import ROUTER
from deploy.local import LocalClusterError
from router.settings.sections import MIB
from tests.support.bench_simulation import (
    LEDGER_FAULTS,
    TARGET,
    Simulation,
    flagged_duplicate,
    simulating,
)
from tests.support.shell import Shell

LOAD = "run --clients 2 --rate 20 --seconds 1"
BACKLOG = "run --clients 2 --prefill --messages 100 --rounds 1"
COMPARE = "compare --messages 100 --rate 20 --seconds 1 --rounds 1"
SWEEP = "sweep --workers 1,2 --prefetch 8 --messages 100 --rounds 1"
SCALING = "sweep --workers 1 --worker-cores 0.05 --seconds 1 --rounds 1"
SOAK = "soak --rate 20 --hours 0.005"
LOADS_BY_COMMAND = {
    f"{LOAD} --rounds 2": 2,
    f"{BACKLOG} --against both": 3,
    f"{LOAD} --against unconverted": 2,
    f"{COMPARE} --forwarders router": 4,
    f"{COMPARE} --forwarders shovel": 2,
    SWEEP: 2,
    SCALING: 2,
    SOAK: 2,
}
"""Each way to run a bench on a private hub, and the number of loads that it measures."""
STEADY_SAMPLES = [ResourceSample(seconds, 7, 50 * MIB, 20) for seconds in (10, 20, 30)]


class IdleForwarder:
    """Stands in for the processes of any forwarder. The simulation delivers the messages."""

    routes_by_key = False

    def __init__(self, *arguments: object) -> None:
        self.name = next((each for each in arguments if isinstance(each, str)), ROUTER)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None: ...

    def start(self) -> None: ...

    def stop(self) -> None: ...

    def check(self) -> None: ...

    def wait_until_settled(self) -> None: ...

    def pids(self) -> tuple[int, ...]:
        return (6,)

    def worker_pids(self) -> tuple[int, ...]:
        return (7,)

    def cpu_seconds(self) -> float:
        return 0.0

    def rss_bytes(self) -> tuple[int, ...]:
        return (50 * MIB,)

    def forwarded_by_worker(self) -> tuple[tuple[int, ...], ...]:
        return ((1,),)

    def log_file(self, _index: int) -> Path:
        (path := Path("router.log")).touch()
        return path


@pytest.fixture
def hub(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[Simulation]:
    async def watch(_begin: object, moment: Callable[[], CpuReading], *_: object) -> Drain:
        begin = moment()
        simulation.sleep(5)
        return Drain(begin, moment(), run_up_left=0)

    monkeypatch.setattr(rounds, "BenchHub", lambda *_, **__: Mock(target=TARGET))
    monkeypatch.setattr(rounds, "Markers", lambda *_: AsyncMock(watch=watch))
    monkeypatch.setattr(rounds, "yardstick_us", lambda _: 8.0)
    monkeypatch.setattr(rounds, "precise_cpu_seconds", lambda _: 0.0)
    monkeypatch.setattr(rounds, "ShovelForwarder", IdleForwarder)
    monkeypatch.setattr(rounds, "RivalForwarder", IdleForwarder)
    for module in (rounds, scaling, soak):
        monkeypatch.setattr(module, "RouterForwarder", IdleForwarder)
    monkeypatch.setattr(scaling, "cpu_limit", lambda *_: nullcontext())
    monkeypatch.setattr(soak, "SEGMENT_SECONDS", 9.0)  # the shortest soak then has two loads
    let_the_sampler_find(monkeypatch, STEADY_SAMPLES)
    with simulating(monkeypatch, tmp_path) as simulation:
        yield simulation


def let_the_sampler_find(
    monkeypatch: pytest.MonkeyPatch, found: list[ResourceSample], error: Exception | None = None
) -> None:
    def sampler(_pid: int, _seconds: float, samples: list[ResourceSample]) -> nullcontext[Mock]:
        samples.extend(found)
        return nullcontext(Mock(check=Mock(side_effect=error)))

    monkeypatch.setattr(soak, "Sampler", sampler)


def run(shell: Shell, command: str) -> tuple[int, str]:
    """Return the exit code of a bench command, and all that it printed."""
    code, lines, err = shell("bench", *command.split(), "--results", "results")
    return code, "\n".join((*lines, err))


@pytest.mark.parametrize(("command", "loads"), LOADS_BY_COMMAND.items())
def test_a_bench_of_a_healthy_hub_exits_with_0(
    shell: Shell, hub: Simulation, command: str, loads: int
) -> None:
    hub.mishandle_one(flagged_duplicate)
    code, output = run(shell, command)
    assert (code, output.count("all kept")) == (0, loads), output


@pytest.mark.parametrize(
    ("command", "load"),
    [(command, load + 1) for command, loads in LOADS_BY_COMMAND.items() for load in range(loads)],
)
def test_a_bench_exits_with_1_for_one_lost_message_in_any_of_its_loads(
    shell: Shell, hub: Simulation, command: str, load: int
) -> None:
    hub.mishandle_one(LEDGER_FAULTS["lost"], load=load)
    code, output = run(shell, command)
    assert (code, output.count("all kept")) == (1, LOADS_BY_COMMAND[command] - 1), output
    assert " s, lost=1\n" in output


@pytest.mark.parametrize("fault", [fault for fault in LEDGER_FAULTS if fault != "lost"])
@pytest.mark.parametrize("command", [LOAD, f"{COMPARE} --forwarders shovel", SWEEP, SOAK])
def test_a_bench_exits_with_1_for_one_fault_of_any_other_kind_in_the_ledger(
    shell: Shell, hub: Simulation, command: str, fault: str
) -> None:
    hub.mishandle_one(LEDGER_FAULTS[fault])
    code, output = run(shell, command)
    assert (code, output.count("all kept")) == (1, hub.loads - 1), output
    assert f" s, {fault}=1\n" in output


def test_a_comparison_exits_with_0_if_only_a_rival_loses_a_message(
    shell: Shell, hub: Simulation
) -> None:
    hub.mishandle_one(LEDGER_FAULTS["lost"])
    code, output = run(shell, f"{COMPARE} --forwarders null")
    assert code == 0 and "rivals: null round 1: lost=1" in output


@pytest.mark.parametrize(
    ("samples", "finding"),
    [
        ([*STEADY_SAMPLES, ResourceSample(40, 7, 60 * MIB, 20)], "process 7 grew by"),
        ([*STEADY_SAMPLES, ResourceSample(40, 7, 50 * MIB, 30)], "more descriptors"),
        ([*STEADY_SAMPLES, ResourceSample(40, 8, 50 * MIB, 20)], "was there in 3 of 4 samples"),
        ([], "no samples"),
    ],
    ids=["memory", "descriptors", "restart", "no samples"],
)
def test_a_soak_that_delivers_everything_exits_with_1_unless_its_processes_stay_the_same(
    shell: Shell,
    hub: Simulation,
    monkeypatch: pytest.MonkeyPatch,
    samples: list[ResourceSample],
    finding: str,
) -> None:
    let_the_sampler_find(monkeypatch, samples)
    code, output = run(shell, SOAK)
    assert code == 1 and finding in output and "kept: nothing lost" in output


def test_a_soak_exits_with_4_if_its_sampler_crashes(
    shell: Shell, hub: Simulation, monkeypatch: pytest.MonkeyPatch
) -> None:
    let_the_sampler_find(monkeypatch, STEADY_SAMPLES, BenchFailure("the sampler crashed"))
    code, output = run(shell, SOAK)
    assert code == 4 and "the bench itself failed: the sampler crashed" in output


@pytest.mark.parametrize("command", [LOAD, COMPARE, SWEEP, SCALING, SOAK])
def test_a_bench_exits_with_4_if_it_cannot_read_the_inboxes_to_their_end(
    shell: Shell, hub: Simulation, command: str
) -> None:
    hub.recipients.can_finish = False
    code, output = run(shell, command)
    assert code == 4 and "could be read to their end" in output


def test_a_bench_exits_with_2_if_the_router_ends_under_the_load(
    shell: Shell, hub: Simulation, monkeypatch: pytest.MonkeyPatch
) -> None:
    has_ended = Mock(side_effect=LocalClusterError("hubex run ended"))
    hub.midway(lambda: monkeypatch.setattr(IdleForwarder, "check", has_ended))
    code, output = run(shell, LOAD)
    assert code == 2 and "bench run: hubex run ended" in output


def test_a_bench_exits_with_2_if_messages_stay_in_the_hubs_queues_after_a_drain(
    shell: Shell, hub: Simulation, monkeypatch: pytest.MonkeyPatch
) -> None:
    never_idle = Mock(target=TARGET, is_idle=lambda: False)
    monkeypatch.setattr(rounds, "BenchHub", lambda *_, **__: never_idle)
    code, output = run(shell, BACKLOG)
    assert code == 2 and "messages are left in the hub's queues" in output


@pytest.mark.parametrize(("number", "expected_code"), [(signal.SIGINT, 130), (signal.SIGTERM, 143)])
@pytest.mark.parametrize("command", [f"{LOAD} --rounds 2", SWEEP, SOAK])
def test_a_bench_that_is_interrupted_after_a_healthy_load_exits_with_the_code_of_the_signal(
    shell: Shell, hub: Simulation, command: str, number: signal.Signals, expected_code: int
) -> None:
    hub.midway(lambda: signal.raise_signal(number), load=2)
    code, output = run(shell, command)
    assert (code, output.count("all kept")) == (expected_code, 1)


@pytest.mark.parametrize("pytest_code", [0, 1])
def test_bench_micro_exits_with_the_code_of_its_benchmarks(
    shell: Shell, monkeypatch: pytest.MonkeyPatch, pytest_code: int
) -> None:
    subprocess = Mock(run=Mock(return_value=Mock(returncode=pytest_code)))
    monkeypatch.setattr("cli.bench.micro.subprocess", subprocess)
    code, _, _ = shell("bench", "micro")
    assert code == pytest_code


@pytest.mark.parametrize(
    ("outcome", "expected_code"), [([1000.0], 0), (CountError("callgrind counted nothing"), 2)]
)
def test_bench_micro_exits_with_2_only_if_the_instructions_could_not_be_counted(
    shell: Shell, monkeypatch: pytest.MonkeyPatch, outcome: object, expected_code: int
) -> None:
    monkeypatch.setattr("cli.bench.micro.count_instructions", Mock(side_effect=[outcome]))
    code, _, _ = shell("bench", "micro", "--instructions", "--only", "json")
    assert code == expected_code
