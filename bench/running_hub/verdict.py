"""Judges a load test of a running hub, and says the result in one sentence. Does no I/O.

Invariant: a rate is given as the hub's bound only if nothing else explains why it was missed.
"""

from collections.abc import Sequence
from typing import Final

from bench.accounting.ledger import DEAD_LETTERED, FAULTS, LedgerResult
from bench.reports.load_test_result import Bottleneck, RateStep

BUSY_SHARE: Final = 0.85
"""A process that runs or waits for a core for this share of the time builds up its own queues."""
_FAULT_WORDS: Final = {
    "lost": "lost",
    "unmarked_duplicates": "duplicated without the duplicate flag",
    "disorder": "out of order",
    "misdelivered": "in the wrong inbox",
    "wrongly_refused": "wrongly refused",
    "altered": "altered",
    "strangers": "of unknown origin",
}
_MISSES: Final = {
    Bottleneck.HUB: "the hub, or the network to it, missed the limit",
    Bottleneck.GENERATOR: (
        "the generator's own CPU was the bound, so the hub's capacity is not known"
    ),
    Bottleneck.LOGIN: (
        "the hub's limit on one login (its connections or its quota) was the bound, "
        "so the hub's capacity is not known"
    ),
}


def bound_of_miss(
    *, cpu_share: float, stall_ms: float, p99_ms: float, is_limited: bool
) -> Bottleneck:
    """Say why a step was missed. `stall_ms` is the longest time that the generator stood still."""
    if cpu_share >= BUSY_SHARE or stall_ms >= p99_ms / 2:
        return Bottleneck.GENERATOR
    return Bottleneck.LOGIN if is_limited else Bottleneck.HUB


def failures(ledger: LedgerResult, not_arrived: int, is_interrupted: bool) -> list[str]:
    """Describe what fails a run at any rate. An interrupted run may leave messages under way."""
    counts = {_FAULT_WORDS[name]: getattr(ledger, name) for name in FAULTS}
    counts["reported as undeliverable"] = ledger.reports_by_code.get(DEAD_LETTERED, 0)
    if not is_interrupted:
        counts["not arrived when the bench stopped waiting"] = not_arrived
    return [f"{count} {words}" for words, count in counts.items() if count]


def highest_held_rate(steps: Sequence[RateStep]) -> float:
    return max((step.rate for step in steps if step.held), default=0.0)


def count_unserved(vhosts: Sequence[str], served: set[int], is_at_connection_limit: bool) -> int:
    """Count the routes that the hub failed to serve. `vhosts` has each route's receiving vhost.

    `served` has the indices of the routes that worked. A hub may keep clients out at the login's
    limit. But a dead vhost refuses them in the same words, so the limit excuses only the routes to
    a vhost that works.
    """
    excused = {vhosts[index] for index in served} if is_at_connection_limit else set()
    return sum(index not in served and vhost not in excused for index, vhost in enumerate(vhosts))


def verdict(
    steps: Sequence[RateStep],
    ledger: LedgerResult,
    not_arrived: int,
    limit_ms: float,
    is_interrupted: bool,
    unserved_clients: int,
) -> str:
    """Return the result of a run with at least one step."""
    messages = f"{ledger.confirmed} confirmed messages"
    failed = failures(ledger, not_arrived, is_interrupted)
    reasons = []
    if unserved_clients:
        reasons.append(
            "when it ended, the hub could not be reached or delivered nothing, "
            f"for {unserved_clients} of the bench's clients"
        )
    if failed:
        reasons.append(f"of {messages}, {', '.join(failed)}")
    if reasons:
        return f"The run failed: {'; '.join(reasons)}."

    limit = f"with a p99 latency of at most {limit_ms:g} ms"
    held_rate = highest_held_rate(steps)
    last = steps[-1]
    if held_rate:
        clauses = [f"The hub carried {held_rate:g} messages a second {limit}"]
    else:
        clauses = [f"No rate was shown to hold {limit}"]
    if last.bound is not Bottleneck.NONE:
        clauses.append(f"at {last.rate:g} a second {_MISSES[last.bound]}")
    if is_interrupted:
        clauses.append("the run was interrupted")
    elif last.held:
        clauses.append("no higher rate was tried")
    if not_arrived:
        clauses.append(f"{not_arrived} of {messages} had not arrived yet")
    else:
        clauses.append(f"none of {messages} was lost")
    return "; ".join(clauses) + "."
