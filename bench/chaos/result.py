"""Evaluates and formats the result of a chaos run. This module does no I/O.

A run passes if every confirmed message is accounted for, the hub and all its nodes recovered from
each fault, and it kept delivering while a node was frozen or cut off. A run is complete if each
kind of fault was injected while the router had enough messages in flight.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct

from bench.accounting.ledger import LedgerResult
from bench.chaos.faults import KINDS, FaultKind, victims_among
from bench.interference import Interference, warning_lines
from bench.reports.benchmark_result import ResultFile
from bench.resource_usage import Machine

IN_HAND_MIN: Final = 50
"""A fault must hit at least this many messages in flight, or it is repeated."""


class InjectedFault(Struct, frozen=True, kw_only=True):
    """The record of one injected fault. `at_seconds` counts from the start of the load."""

    at_seconds: float
    kind: FaultKind
    who: str
    unsettled: int
    """The router's unacknowledged inputs just before the fault, from metrics at most 0.2 s old."""
    unconfirmed: int
    """The router's unconfirmed publishes just before the fault, from the same metrics."""
    owed: int
    """The messages that were confirmed but not yet delivered or reported at the time of the fault.
    """
    gap_seconds: float
    """The longest time without any arrival, from the fault to the recovery."""
    client_gap_seconds: float
    """The longest time in which one inbox got nothing although a message for it was due."""
    recovery_seconds: float | None
    """The time from the end of the fault until the hub recovered; None if it did not."""
    whole_seconds: float | None
    """The time from the end of the fault until all nodes served too; None if one did not rejoin.

    The nodes are asked only after the hub's recovery, so this is never the shorter time.
    """

    @property
    def enough(self) -> bool:
        """Whether enough messages were in flight when the fault was injected.

        Three counts must each reach `IN_HAND_MIN`: the router's unacknowledged inputs, its
        unconfirmed outputs, and the confirmed messages that had not arrived yet.
        """
        return min(self.unsettled, self.unconfirmed, self.owed) >= IN_HAND_MIN

    @property
    def late(self) -> bool:
        """Whether a client waited longer for a message than this fault allows."""
        return 0 < self.kind.gap_limit_seconds < self.client_gap_seconds


def outages(strikes: Sequence[InjectedFault]) -> Iterable[str]:
    """Yield a line for each fault that stalled the hub, or from which a part did not recover.

    A client's long wait counts only if the fault itself lasted longer than the allowed wait.
    """
    for strike in strikes:
        if strike.late and strike.kind.outlasts_limit:
            yield f"{strike.kind.name}: the hub did not go on"
    for strike in strikes:
        if strike.recovery_seconds is None:
            yield f"{strike.kind.name}: no recovery"
        if strike.whole_seconds is None:
            yield f"{strike.kind.name}: the broker was not whole again by itself"


class Reported(Struct, frozen=True):
    """What the service report says of the time of a run.

    `delivered` is the ledger's count, less the messages that are `uncounted` because their events
    were lost, and with the `duplicates` that the broker has confirmed to the hub.
    """

    delivered: int
    uncounted: int
    duplicates: int
    missing_seconds: float
    outage_seconds: float


class Chaos(ResultFile, frozen=True, kw_only=True):
    """The result of a chaos run, as written to its result file."""

    seed: int
    nodes: int
    clients: int
    workers: int
    offered_rate: float
    seconds: float
    """The time from the load's first message to its last."""
    machine: Machine
    load_before: float
    kinds: tuple[FaultKind, ...]
    strikes: tuple[InjectedFault, ...]
    verdict: LedgerResult
    untrue: tuple[str, ...] = ()
    """The errors found in the hub's state after power cuts, and in its report."""
    reported: Reported | None = None
    interference: Interference = Interference()
    """In the calm before each fault. A fault can leave orphans, whose time would count too."""

    @property
    def faults(self) -> tuple[str, ...]:
        """The guarantees that the hub violated."""
        return (*self.verdict.faults, *self.untrue, *outages(self.strikes))

    @property
    def unshown(self) -> tuple[str, ...]:
        """The reasons why the run is incomplete."""
        return tuple(self._unshown())

    @property
    def late(self) -> tuple[str, ...]:
        """A line for each fault during which an inbox got no message for longer than allowed."""
        return tuple(
            f"{each.kind.name}: "
            f"{each.client_gap_seconds:.1f} s of at most {each.kind.gap_limit_seconds:g} s"
            for each in self.strikes
            if each.late
        )

    def _unshown(self) -> Iterable[str]:
        struck = {each.kind.name for each in self.strikes if each.enough}
        tried = {each.kind.name for each in self.strikes}
        possible = {kind.name for kind in self.kinds}
        for kind in KINDS:
            if kind.victim not in victims_among(self.nodes):
                continue
            if kind.name not in possible:
                yield f"{kind.name}: left out"
            elif kind.name not in tried:
                yield f"{kind.name}: the run ended before it"
            elif kind.name not in struck:
                yield f"{kind.name}: never with {IN_HAND_MIN} messages in the hub's hands"


TIMELINE_HEADING: Final = (
    "at s",
    "fault",
    "victim",
    "unsettled",
    "unconfirmed",
    "owed",
    "gap s",
    "client's gap s",
    "limit s",
    "recovered in s",
    "all nodes in s",
)


def timeline_row(strike: InjectedFault) -> tuple[str, ...]:
    """Format a fault as a row under `TIMELINE_HEADING`."""
    return (
        f"{strike.at_seconds:.1f}",
        strike.kind.name,
        strike.who,
        str(strike.unsettled),
        str(strike.unconfirmed),
        str(strike.owed) + ("" if strike.enough else " (too few)"),
        f"{strike.gap_seconds:.2f}",
        f"{strike.client_gap_seconds:.2f}" + (" LATE" if strike.late else ""),
        f"{strike.kind.gap_limit_seconds:g}" if strike.kind.gap_limit_seconds else "",
        "NEVER" if strike.recovery_seconds is None else f"{strike.recovery_seconds:.1f}",
        "NEVER" if strike.whole_seconds is None else f"{strike.whole_seconds:.1f}",
    )


def summary(run: Chaos) -> Iterable[str]:
    """Yield the summary lines to print below the table of faults."""
    counts = run.verdict
    yield (
        f"seed {run.seed}, {run.nodes} nodes, {run.workers} workers, "
        f"{run.clients} clients: "
        f"{run.offered_rate:.0f} messages/s offered for {run.seconds:.0f} s"
    )
    yield (
        f"{counts.confirmed} confirmed ({counts.resent} sent again): lost {counts.lost}, "
        f"unmarked duplicates {counts.unmarked_duplicates}, "
        f"marked duplicates {counts.marked_duplicates}, "
        f"disorder {counts.disorder}, marked disorder {counts.marked_disorder}, "
        f"given again by the broker {counts.reread}"
    )
    if reported := run.reported:
        yield (
            f"the service report: {reported.delivered} deliveries ({counts.delivered} messages "
            f"- {reported.uncounted} without events + {reported.duplicates} duplicates), "
            f"{reported.missing_seconds:.0f} s missing, "
            f"{reported.outage_seconds:.0f} s of outages of the hub"
        )
    yield from warning_lines([run.interference])
    if run.late:
        yield f"LATE: {'; '.join(run.late)}"
    if run.unshown:
        yield f"INCOMPLETE: {'; '.join(run.unshown)}"
    yield (
        f"BROKEN: {'; '.join(run.faults)}"
        if run.faults
        else "kept: every confirmed message is accounted for"
    )
