"""What a chaos run found: a row for each fault, and the ledger's verdict. Pure.

Nothing was broken when every confirmed message is accounted for and the hub recovered from each
fault, and went on without a frozen or cut-off node. The run is complete when each kind of fault has
struck while the router had enough messages in hand.
"""

from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from bench.chaos.faults import KINDS, FaultKind, victims_among
from bench.ledger import LedgerResult
from bench.procstat import Machine
from bench.results import ResultFile

IN_HAND_MIN: Final = 50
"""A fault must hit at least this many messages in flight, or it is repeated."""


class Strike(Struct, frozen=True, kw_only=True):
    """The record of one injected fault. `at_seconds` counts from the start of the load."""

    at_seconds: float
    kind: FaultKind
    who: str
    unsettled: int
    """Unacknowledged inputs, by the router's metrics just before, which are at most 0.2 s old."""
    unconfirmed: int
    """Unconfirmed outputs, by the same metrics."""
    owed: int
    """Messages that were confirmed but neither delivered nor reported when the fault struck, by the
    journals."""
    gap_seconds: float
    """The longest time without any arrival, from the fault to the recovery."""
    client_gap_seconds: float
    """The longest time in which one inbox got nothing although a message for it was due."""
    recovery_seconds: float | None
    """The time from the end of the fault until the hub recovered; None if it did not."""
    whole_by_itself: bool = True
    """Whether every node served again without being killed and started by the bench."""

    @property
    def enough(self) -> bool:
        """Whether the fault hit enough messages in flight, by all three counts."""
        return min(self.unsettled, self.unconfirmed, self.owed) >= IN_HAND_MIN

    @property
    def late(self) -> bool:
        """Whether a client waited longer than the limit."""
        return 0 < self.kind.gap_limit_seconds < self.client_gap_seconds


class Chaos(ResultFile, frozen=True, kw_only=True):
    seed: int
    nodes: int
    clients: int
    workers: int
    offered_rate: float
    seconds: float
    """From the first message of the load to the last."""
    machine: Machine
    load_before: float
    kinds: tuple[FaultKind, ...]
    strikes: tuple[Strike, ...]
    verdict: LedgerResult
    untrue: tuple[str, ...] = ()
    """What the hub got wrong after a power cut."""

    @property
    def faults(self) -> tuple[str, ...]:
        """The broken promises. A client's long wait is one only if the fault itself lasted longer
        than the limit."""
        stalled = (each for each in self.strikes if each.late and each.kind.outlasts_limit)
        return (
            *self.verdict.faults,
            *self.untrue,
            *(f"{each.kind.name}: the hub did not go on" for each in stalled),
            *(
                f"{each.kind.name}: no recovery"
                for each in self.strikes
                if each.recovery_seconds is None
            ),
        )

    @property
    def unshown(self) -> tuple[str, ...]:
        """The reasons why the run is incomplete."""
        return tuple(self._unshown())

    @property
    def helped(self) -> tuple[str, ...]:
        """Nodes that the bench had to start again, as an operator would, and after which fault."""
        return tuple(
            f"{each.who} after {each.kind.name}"
            for each in self.strikes
            if not each.whole_by_itself
        )

    @property
    def late(self) -> tuple[str, ...]:
        """Gaps above their limit, each for the recipient that waited longest."""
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
)


def timeline_row(each: Strike) -> tuple[str, ...]:
    """Format a fault as a row under `TIMELINE_HEADING`."""
    return (
        f"{each.at_seconds:.1f}",
        each.kind.name,
        each.who,
        str(each.unsettled),
        str(each.unconfirmed),
        str(each.owed) + ("" if each.enough else " (too few)"),
        f"{each.gap_seconds:.2f}",
        f"{each.client_gap_seconds:.2f}" + (" LATE" if each.late else ""),
        f"{each.kind.gap_limit_seconds:g}" if each.kind.gap_limit_seconds else "",
        "NEVER" if each.recovery_seconds is None else f"{each.recovery_seconds:.1f}",
    )


def summary(found: Chaos) -> Iterable[str]:
    """Yield the lines that follow the timeline."""
    verdict = found.verdict
    yield (
        f"seed {found.seed}, {found.nodes} nodes, {found.workers} workers, "
        f"{found.clients} clients: "
        f"{found.offered_rate:.0f} messages/s offered for {found.seconds:.0f} s"
    )
    yield (
        f"{verdict.confirmed} confirmed ({verdict.resent} sent again): lost {verdict.lost}, "
        f"unmarked duplicates {verdict.unmarked_duplicates}, "
        f"marked duplicates {verdict.marked_duplicates}, "
        f"disorder {verdict.disorder}, marked disorder {verdict.marked_disorder}, "
        f"given again by the broker {verdict.reread}"
    )
    if found.late:
        yield f"LATE: {'; '.join(found.late)}"
    if found.helped:
        yield f"the broker was not whole again by itself: {'; '.join(found.helped)}"
    if found.unshown:
        yield f"INCOMPLETE: {'; '.join(found.unshown)}"
    yield (
        f"BROKEN: {'; '.join(found.faults)}"
        if found.faults
        else "kept: every confirmed message is accounted for"
    )
