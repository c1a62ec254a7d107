"""Tests each reason for which `hubex bench chaos` fails, in a run that has no other reason."""

from collections.abc import Callable, Iterator
from contextlib import nullcontext
from itertools import islice
from pathlib import Path
from typing import Any
from unittest.mock import MagicMock, Mock

import pytest

from bench.chaos import power
from bench.chaos import run as chaos_run
from bench.chaos.faults import KINDS, FaultTarget, ScheduledFault, schedule
from bench.chaos.result import IN_HAND_MIN
from bench.chaos.victims import PreparedFault, Victims
from deploy.local import LocalClusterError
from tests.support.bench_simulation import LEDGER_FAULTS, TARGET, Simulation, simulating
from tests.support.shell import Shell

COMMAND = "bench chaos --seed 1 --minutes 0.1 --rate 2 --clients 4 --results results"
KEPT = "kept: every confirmed message is accounted for"
FIRST_ROUND = [fault.kind.name for fault in islice(schedule(1, KINDS), len(KINDS))]
LAST_FAULT = FIRST_ROUND[-1]
"""The last fault of the seed 1. A run that ends after this fault is still complete."""
DIRECTORY_VERSION = 5


class Site:
    """The router, the watch and the nodes, which survive each fault unless a test changes them."""

    def __init__(self, hub: Simulation) -> None:
        self.hub = hub
        self.is_router_ready = True
        self.are_all_nodes_serving = True
        self.in_hand = (IN_HAND_MIN, IN_HAND_MIN)
        self.directory_version = DIRECTORY_VERSION
        self.watch_gauges = {"hubex_watch_active": 1, "hubex_watch_notices_total": 0}
        self.effects: dict[str, Callable[[], None]] = {}
        """What happens when a fault strikes, by the name of the fault."""

    def change_at(self, fault: str, **facts: object) -> None:
        self.effects[fault] = lambda: vars(self).update(facts)

    def router(self, *_: object) -> nullcontext[Mock]:
        router = Mock(
            in_hand=lambda: self.in_hand,
            directory_number=lambda: self.directory_version,
            check_relay=lambda: None,
            running=Mock(ready=lambda: self.is_router_ready, check=lambda: None),
        )
        return nullcontext(router)

    def watch(self, *_: object, **__: object) -> MagicMock:
        return MagicMock(gauge=lambda name: (self.watch_gauges[name],))

    def victims(self, *arguments: Any) -> Mock:
        def aim(fault: ScheduledFault) -> PreparedFault:
            strike = self.effects.get(fault.kind.name, lambda: None)
            harmless = PreparedFault("somebody", strike, mend=lambda: None)
            if fault.kind.victim is FaultTarget.EVERYTHING:
                return harmless._replace(check=Victims(*arguments).aim(fault).check)
            return harmless

        return Mock(aim=aim, whole=lambda: self.are_all_nodes_serving)


@pytest.fixture
def site(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[Site]:
    report = Mock(finish=lambda *_: (None, []))  # tests/unit/bench/chaos/test_report.py has it
    monkeypatch.setattr(chaos_run, "ReportCheck", lambda *_: report)
    applied = Mock(version=Mock(number=DIRECTORY_VERSION))
    with simulating(monkeypatch, tmp_path) as hub:
        site = Site(hub)
        monkeypatch.setattr("cli.bench.chaos.check_namespaces", lambda: None)
        monkeypatch.setattr(chaos_run, "BenchHub", lambda *_, **__: Mock(target=TARGET))
        monkeypatch.setattr(chaos_run, "RouterUnderTest", site.router)
        monkeypatch.setattr(chaos_run, "Victims", site.victims)
        monkeypatch.setattr(power, "HubexProcess", site.watch)
        monkeypatch.setattr(power, "change", lambda *_, **__: applied)
        yield site


def run(shell: Shell) -> tuple[int, list[str]]:
    """Return the command's exit code, and the lines in which it judges the run."""
    code, lines, _ = shell(*COMMAND.split())
    return code, [line for line in lines if line.startswith(("kept", "BROKEN", "INCOMPLETE"))]


def test_a_chaos_run_on_a_hub_that_survives_every_fault_exits_with_0(
    shell: Shell, site: Site
) -> None:
    assert run(shell) == (0, [KEPT])


@pytest.mark.parametrize("fault", LEDGER_FAULTS)
def test_a_chaos_run_exits_with_1_for_one_fault_in_the_ledger(
    shell: Shell, site: Site, fault: str
) -> None:
    """The fault comes last, because a message lost earlier would also prevent a recovery."""

    def mishandle_the_last_message_but_one() -> None:
        site.hub.mishandle_next(LEDGER_FAULTS[fault])
        site.hub.publish(2)

    site.hub.before_stop = mishandle_the_last_message_but_one
    assert run(shell) == (1, [f"BROKEN: {fault}=1"])


def test_a_chaos_run_exits_with_1_if_the_router_does_not_recover(shell: Shell, site: Site) -> None:
    site.change_at(LAST_FAULT, is_router_ready=False)
    assert run(shell) == (1, [f"BROKEN: {LAST_FAULT}: no recovery"])


def test_a_chaos_run_exits_with_1_if_a_message_arrives_only_after_the_time_for_recovery(
    shell: Shell, site: Site
) -> None:
    def hold_back_messages() -> None:
        site.hub.pause(chaos_run.RECOVERY_SECONDS + 70)
        site.hub.publish(1)

    site.effects[LAST_FAULT] = hold_back_messages
    assert run(shell) == (1, [f"BROKEN: {LAST_FAULT}: no recovery"])


def test_a_chaos_run_exits_with_1_if_the_senders_stay_behind_their_schedule(
    shell: Shell, site: Site
) -> None:
    site.effects[LAST_FAULT] = lambda: site.hub.senders.counts.update(waiting=100)
    assert run(shell) == (1, [f"BROKEN: {LAST_FAULT}: no recovery"])


def test_a_chaos_run_exits_with_1_if_a_node_does_not_rejoin(shell: Shell, site: Site) -> None:
    site.change_at(LAST_FAULT, are_all_nodes_serving=False)
    assert run(shell) == (1, [f"BROKEN: {LAST_FAULT}: the broker was not whole again by itself"])


def test_a_chaos_run_exits_with_1_if_the_hub_waits_for_a_frozen_node(
    shell: Shell, site: Site
) -> None:
    site.effects["SIGSTOP broker leader"] = lambda: site.hub.pause(40)
    assert run(shell) == (1, ["BROKEN: SIGSTOP broker leader: the hub did not go on"])


@pytest.mark.parametrize(
    ("version", "finding"),
    [(0, "health names no version of the directory"), (4, "the directory has version 4, not 5")],
)
def test_a_chaos_run_exits_with_1_if_a_power_cut_loses_the_last_change_of_the_directory(
    shell: Shell, site: Site, version: int, finding: str
) -> None:
    site.change_at("power cut of all nodes", directory_version=version)
    assert run(shell) == (1, [f"BROKEN: after a power cut, {finding}"])


@pytest.mark.parametrize(
    ("gauges", "finding"),
    [
        ({"hubex_watch_active": 0}, "the watch does not work"),
        ({"hubex_watch_notices_total": 2}, "the watch has reported 2 messages as lost"),
    ],
)
def test_a_chaos_run_exits_with_1_if_the_watch_is_wrong_at_the_end(
    shell: Shell, site: Site, gauges: dict[str, int], finding: str
) -> None:
    site.hub.before_stop = lambda: site.watch_gauges.update(gauges)
    assert run(shell) == (1, [f"BROKEN: {finding}"])


def test_a_chaos_run_exits_with_1_for_a_false_report_that_a_power_cut_wipes_from_the_watch(
    shell: Shell, site: Site
) -> None:
    site.watch_gauges["hubex_watch_notices_total"] = 2
    site.effects["power cut of all nodes"] = lambda: site.watch_gauges.update(
        hubex_watch_notices_total=0
    )
    assert run(shell) == (1, ["BROKEN: the watch has reported 2 messages as lost"])


def test_a_chaos_run_exits_with_3_if_it_had_to_leave_out_the_partitions(
    shell: Shell, site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    refusal = Mock(side_effect=LocalClusterError("not permitted"))
    monkeypatch.setattr("cli.bench.chaos.check_namespaces", refusal)
    incomplete = (
        "INCOMPLETE: partition one node from the others: left out; "
        "partition one node from one other: left out"
    )
    assert run(shell) == (3, [incomplete, KEPT])


def test_a_chaos_run_exits_with_3_if_its_faults_never_met_enough_messages(
    shell: Shell, site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(chaos_run, "TRIES_MAX", 1)
    monkeypatch.setattr(chaos_run, "BURSTS_MAX", 1)
    site.in_hand = (IN_HAND_MIN - 1, IN_HAND_MIN)
    code, (incomplete, kept) = run(shell)
    assert (code, kept) == (3, KEPT) and "never with 50 messages" in incomplete


def test_a_chaos_run_that_a_fault_ends_early_exits_with_1_although_it_is_also_incomplete(
    shell: Shell, site: Site
) -> None:
    site.is_router_ready = False
    code, (incomplete, broken) = run(shell)
    assert code == 1 and "the run ended before it" in incomplete and broken.endswith("no recovery")


def test_a_chaos_run_exits_with_4_if_its_readers_do_not_reconnect_to_a_healthy_hub(
    shell: Shell, site: Site
) -> None:
    site.effects[LAST_FAULT] = lambda: site.hub.recipients.counts.subtract({"connected": 1})
    assert run(shell) == (4, [])


def test_a_chaos_run_exits_with_4_if_it_cannot_read_the_inboxes_of_a_healthy_hub(
    shell: Shell, site: Site
) -> None:
    site.hub.recipients.can_finish = False
    assert run(shell) == (4, [])


@pytest.mark.parametrize(
    ("facts", "finding"),
    [
        ({"is_router_ready": False}, "power cut of all nodes: no recovery"),
        ({"directory_version": 4}, "after a power cut, the directory has version 4, not 5"),
    ],
)
def test_a_chaos_run_exits_with_1_if_it_cannot_read_the_inboxes_after_a_failure_of_the_hub(
    shell: Shell, site: Site, facts: dict[str, object], finding: str
) -> None:
    site.change_at("power cut of all nodes", **facts)
    site.hub.recipients.can_finish = False
    assert run(shell) == (1, [f"BROKEN before that: {finding}"])
