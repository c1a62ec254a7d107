"""Tests which findings fail a chaos run, and which are only reported."""

from typing import Any

import pytest
from msgspec.structs import replace

from bench.accounting.ledger import Ledger, LedgerResult
from bench.chaos.faults import KINDS, FaultKind, FaultTarget, kinds_of, victims_among
from bench.chaos.result import TIMELINE_HEADING, Chaos, InjectedFault, summary, timeline_row
from bench.resource_usage import describe_machine

WORKER, *_ = KINDS
NODES = next(kind for kind in KINDS if kind.victim is FaultTarget.NODES)


def strike(kind: FaultKind = WORKER, **other: Any) -> InjectedFault:
    usual = InjectedFault(
        at_seconds=1.0,
        kind=kind,
        who="somebody",
        unsettled=50,
        unconfirmed=50,
        owed=50,
        gap_seconds=0.5,
        client_gap_seconds=0.75,
        recovery_seconds=1.25,
        whole_seconds=62.0,
    )
    return replace(usual, **other)


def verdict(*, lost: bool = False) -> LedgerResult:
    ledger = Ledger()
    ledger.published("a", 1, "inbox")
    ledger.confirmed("a", 1)
    if not lost:
        ledger.received("a", 1, False, "inbox")
    return ledger.verdict()


EACH = tuple(strike(kind) for kind in KINDS)


def chaos(*strikes: InjectedFault, **other: Any) -> Chaos:
    """Return the result of a complete run, with `strikes` appended."""
    usual = Chaos(
        command="chaos",
        started="",
        seed=7,
        nodes=3,
        clients=20,
        workers=2,
        offered_rate=450.0,
        seconds=60.0,
        machine=describe_machine({}),
        load_before=0.0,
        kinds=KINDS,
        strikes=(*EACH, *strikes),
        verdict=verdict(),
    )
    return replace(usual, **other)


def test_a_clean_chaos_run_reports_every_confirmed_message_as_accounted_for() -> None:
    found = chaos()
    assert found.faults == found.unshown == found.late == ()
    lines = list(summary(found))
    assert lines[0].startswith("seed 7, 3 nodes") and lines[0].endswith(
        "450 messages/s offered for 60 s"
    )
    assert lines[-1] == "kept: every confirmed message is accounted for" and len(lines) == 3


def test_a_lost_message_fails_the_chaos_run() -> None:
    found = chaos(verdict=verdict(lost=True))
    assert found.faults == ("lost=1",)
    assert list(summary(found))[-1] == "BROKEN: lost=1"


def test_a_client_stalled_for_a_whole_partition_fails_the_chaos_run() -> None:
    assert chaos(strike(NODES, client_gap_seconds=29.0)).faults == ()
    assert chaos(strike(NODES, client_gap_seconds=NODES.seconds)).faults == (
        f"{NODES.name}: the hub did not go on",
    )


def test_a_fault_without_recovery_fails_the_chaos_run() -> None:
    assert chaos(strike(recovery_seconds=None)).faults == ("kill -9 worker: no recovery",)
    assert "NEVER" in timeline_row(strike(recovery_seconds=None))


@pytest.mark.parametrize("idle", ["unsettled", "unconfirmed", "owed"])
def test_a_chaos_fault_under_too_little_load_counts_as_untested_until_repeated_under_enough(
    idle: str,
) -> None:
    weak = strike(**{idle: 49})
    found = chaos(strikes=(weak, *EACH[1:]))
    assert found.faults == () and found.unshown == (
        "kill -9 worker: never with 50 messages in the hub's hands",
    )
    assert chaos(strikes=(weak, *EACH)).unshown == ()
    assert any("(too few)" in cell for cell in timeline_row(weak))


def test_the_chaos_report_says_when_the_run_ended_before_a_fault_was_injected() -> None:
    assert chaos(strikes=EACH[1:]).unshown == ("kill -9 worker: the run ended before it",)


def test_a_chaos_run_that_skips_a_kind_of_fault_is_incomplete_but_not_failed() -> None:
    """The summary must say that a fault was skipped, even though the run passes."""
    kinds = tuple(kind for kind in KINDS if kind is not NODES)
    found = chaos(kinds=kinds, strikes=tuple(map(strike, kinds)))
    assert found.faults == () and found.unshown == (f"{NODES.name}: left out",)
    assert f"INCOMPLETE: {NODES.name}: left out" in list(summary(found))


def test_a_node_that_does_not_rejoin_fails_the_chaos_run() -> None:
    found = chaos(strike(NODES, whole_seconds=None))
    assert found.faults == (f"{NODES.name}: the broker was not whole again by itself",)
    assert [timeline_row(each)[-1] for each in found.strikes[-2:]] == ["62.0", "NEVER"]


def test_a_single_node_chaos_run_is_complete_without_the_cluster_faults() -> None:
    kinds = kinds_of(victims_among(1))
    assert len(kinds) == 8
    assert chaos(nodes=1, kinds=kinds, strikes=tuple(map(strike, kinds))).unshown == ()


def test_the_chaos_report_flags_the_longest_client_outage_above_its_limit() -> None:
    """The limit applies to each client, even while another worker still serves other clients."""
    found = chaos(strike(client_gap_seconds=2.5))
    assert found.faults == () and found.late == ("kill -9 worker: 2.5 s of at most 2 s",)
    assert "LATE: kill -9 worker: 2.5 s of at most 2 s" in list(summary(found))
    row = dict(zip(TIMELINE_HEADING, timeline_row(strike(client_gap_seconds=2.5)), strict=True))
    assert (row["gap s"], row["client's gap s"]) == ("0.50", "2.50 LATE")
    assert chaos(strike(KINDS[-1], client_gap_seconds=60.0)).late == (), "none is promised"
