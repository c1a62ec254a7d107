"""Tests each reason for which `hubex bench run --hub` fails, in a run that has no other reason."""

import signal
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path
from unittest.mock import AsyncMock

import msgspec
import pytest
from msgspec.structs import replace

from bench.accounting.ledger import FAULTS
from bench.reports.load_test_result import Bottleneck, LoadResult
from bench.running_hub import load_test
from bench.running_hub.clients import bench_client
from router.broker.connection import VHOST_REFUSED
from tests.support.bench_simulation import (
    LEDGER_FAULTS,
    Simulation,
    dead_letter,
    flagged_duplicate,
    simulating,
)
from tests.support.shell import Shell

COMMAND = "bench run --hub h --vhost v --ca ca --certificate c --results results"
ONE_STEP = "--rate 100 --seconds 2"
"""A step of 200 messages still holds if one of them does not arrive."""
TWO_STEPS = "--rate 100,200 --seconds 2"
IN_SECOND_STEP = 210
ABOVE_THE_LIMIT_SECONDS = 1.1


@pytest.fixture
def hub(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[Simulation]:
    clients = [replace(bench_client(index), vhosts=("v",)) for index in range(2)]
    monkeypatch.setattr("cli.bench.running_hub.find_clients", AsyncMock(return_value=clients))
    monkeypatch.setattr(load_test, "claim_inboxes", nullcontext)
    monkeypatch.setattr(load_test, "busy_seconds", lambda _: 0.0)
    with simulating(monkeypatch, tmp_path) as simulation:
        yield simulation


def run(shell: Shell, options: str = ONE_STEP) -> tuple[int, LoadResult]:
    """Return the command's exit code, and the result that the command wrote."""
    code, _, err = shell(*COMMAND.split(), *options.split())
    written = list(shell.folder.glob("results/*.json"))
    assert written, err
    result = msgspec.json.decode(written[0].read_bytes(), type=LoadResult)
    assert result.passed == (code == 0)
    return code, result


def findings(result: LoadResult) -> list[str]:
    """List everything that was wrong in a run, to show that a test has only its own reason."""
    counts = {
        "reported": result.ledger.reported - result.ledger.wrongly_refused,
        "not_arrived": result.not_arrived,
        "unserved_clients": result.unserved_clients,
        "missed_steps": sum(step.bound is not Bottleneck.NONE for step in result.steps),
        "interrupted": int(result.interrupted),
    }
    return [*result.ledger.faults, *(f"{name}={count}" for name, count in counts.items() if count)]


def interrupt() -> None:
    signal.raise_signal(signal.SIGINT)


def test_the_simulation_can_cause_each_fault_that_the_ledger_counts() -> None:
    assert set(LEDGER_FAULTS) == set(FAULTS)


def test_a_load_test_of_a_healthy_hub_exits_with_0(shell: Shell, hub: Simulation) -> None:
    hub.mishandle_one(flagged_duplicate)
    code, result = run(shell)
    assert (code, findings(result), result.ledger.marked_duplicates) == (0, [], 1)
    assert result.verdict.startswith("The hub carried 100 messages a second")


@pytest.mark.parametrize("fault", LEDGER_FAULTS)
def test_a_load_test_whose_rate_held_exits_with_1_for_one_fault_in_the_ledger(
    shell: Shell, hub: Simulation, fault: str
) -> None:
    hub.mishandle_one(LEDGER_FAULTS[fault])
    code, result = run(shell)
    assert (code, findings(result)) == (1, [f"{fault}=1"])
    assert result.verdict.startswith("The run failed")


def test_a_load_test_exits_with_1_for_one_message_reported_as_undeliverable(
    shell: Shell, hub: Simulation
) -> None:
    hub.mishandle_one(dead_letter)
    code, result = run(shell)
    assert (code, findings(result)) == (1, ["reported=1"])
    assert result.verdict.endswith("1 reported as undeliverable.")


def test_a_load_test_exits_with_1_for_a_missing_message_that_the_hub_may_still_retry(
    shell: Shell, hub: Simulation
) -> None:
    hub.mishandle_one(LEDGER_FAULTS["lost"])
    code, result = run(shell, f"{ONE_STEP} --wait-seconds 5")
    assert (code, findings(result)) == (1, ["not_arrived=1"])
    assert result.verdict.endswith("1 not arrived when the bench stopped waiting.")


def test_a_load_test_exits_with_1_if_the_hub_no_longer_serves_one_client_at_the_end(
    shell: Shell, hub: Simulation
) -> None:
    hub.midway(lambda: hub.cut_off_senders.add(1))
    code, result = run(shell, f"{ONE_STEP} --wait-seconds 5")
    assert (code, findings(result)) == (1, ["unserved_clients=1"])
    assert result.verdict.startswith("The run failed")


def test_a_load_test_exits_with_1_if_the_hub_misses_the_latency_limit_at_the_first_rate(
    shell: Shell, hub: Simulation
) -> None:
    hub.midway(lambda: hub.pause(ABOVE_THE_LIMIT_SECONDS))
    code, result = run(shell)
    assert (code, findings(result), result.bound) == (1, ["missed_steps=1"], Bottleneck.HUB)


def test_a_load_test_exits_with_1_if_a_backlog_ends_its_first_step_within_the_latency_limit(
    shell: Shell, hub: Simulation, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The backlog comes so late that 99 % of the step's messages have already arrived."""
    monkeypatch.setattr(load_test, "OUTSTANDING_MAX", 5)
    hub.midway(lambda: hub.pause(0.5), message=2000)
    code, result = run(shell, "--rate 100 --seconds 30")
    assert (code, findings(result), result.bound) == (1, ["missed_steps=1"], Bottleneck.HUB)


def test_a_load_test_exits_with_0_if_the_hub_misses_only_a_higher_rate(
    shell: Shell, hub: Simulation
) -> None:
    hub.midway(lambda: hub.pause(ABOVE_THE_LIMIT_SECONDS), message=IN_SECOND_STEP)
    code, result = run(shell, TWO_STEPS)
    assert (code, findings(result), result.highest_held_rate) == (0, ["missed_steps=1"], 100)


@pytest.mark.parametrize(
    ("cause", "bound"),
    [
        ("busy generator", Bottleneck.GENERATOR),
        ("stalled generator", Bottleneck.GENERATOR),
        ("quota", Bottleneck.LOGIN),
        ("connection limit", Bottleneck.LOGIN),
    ],
)
def test_a_load_test_exits_with_3_if_the_first_rate_is_missed_through_no_fault_of_the_hub(
    shell: Shell, hub: Simulation, monkeypatch: pytest.MonkeyPatch, cause: str, bound: Bottleneck
) -> None:
    def miss_the_limit() -> None:
        hub.pause(ABOVE_THE_LIMIT_SECONDS)
        if cause == "stalled generator":
            hub.senders.longest_stall_seconds = ABOVE_THE_LIMIT_SECONDS
        elif cause == "quota":
            hub.mishandle_next(LEDGER_FAULTS["wrongly_refused"])
            hub.recipients.counts["over_quota"] = 1
        elif cause == "connection limit":
            hub.senders.why = VHOST_REFUSED

    if cause == "busy generator":
        monkeypatch.setattr(load_test, "busy_seconds", lambda _: hub.monotonic())
    hub.midway(miss_the_limit)
    code, result = run(shell)
    assert (code, result.bound, result.ledger.faults) == (3, bound, ())


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_load_test_that_is_interrupted_after_a_rate_held_exits_with_130(
    shell: Shell, hub: Simulation, number: signal.Signals
) -> None:
    hub.midway(lambda: signal.raise_signal(number), message=IN_SECOND_STEP)
    code, result = run(shell, TWO_STEPS)
    assert (code, findings(result), result.highest_held_rate) == (130, ["interrupted=1"], 100)


def test_an_interrupted_load_test_still_exits_with_1_for_a_fault_in_the_ledger(
    shell: Shell, hub: Simulation
) -> None:
    hub.mishandle_one(LEDGER_FAULTS["altered"])
    hub.midway(interrupt, message=IN_SECOND_STEP)
    code, result = run(shell, TWO_STEPS)
    assert (code, findings(result)) == (1, ["altered=1", "interrupted=1"])


def test_an_interrupted_load_test_does_not_blame_the_hub_for_a_missing_message(
    shell: Shell, hub: Simulation
) -> None:
    hub.mishandle_one(LEDGER_FAULTS["lost"])
    hub.midway(interrupt, message=IN_SECOND_STEP)
    code, result = run(shell, TWO_STEPS)
    assert (code, findings(result)) == (130, ["not_arrived=1", "interrupted=1"])


def test_a_load_test_exits_with_4_if_its_own_process_crashes(shell: Shell, hub: Simulation) -> None:
    hub.midway(lambda: setattr(hub.recipients, "has_crashed", True))
    code, _, err = shell(*COMMAND.split(), *ONE_STEP.split())
    assert code == 4 and "the bench itself failed: a process of the load has crashed" in err
