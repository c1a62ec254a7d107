"""Defines the result of a load test of a running hub, as it is written to JSON and to the report.

Rates are messages per second. Latency counts from the moment when a message was due.
"""

from enum import StrEnum

from msgspec import Struct

from bench.accounting.latency import Latency
from bench.accounting.ledger import LedgerResult
from bench.interference import Interference, warning_lines
from bench.reports.benchmark_result import ResultFile
from bench.resource_usage import Machine


class Bottleneck(StrEnum):
    """What kept a step from holding. Only `HUB` says something about the hub's capacity."""

    NONE = "none"
    HUB = "hub"
    """The hub, or the network to it: a client cannot tell them apart."""
    GENERATOR = "generator"
    """The load generator had too little CPU."""
    LOGIN = "login"
    """The hub's limit on what one login or one client may do."""


class RateStep(Struct, frozen=True, kw_only=True):
    """The messages that were due while one rate was asked for."""

    rate: float
    """The rate that was asked for."""
    start_seconds: float
    """When the step began, on the time axis of `Sample.seconds`."""
    seconds: float
    due: int
    arrived: int
    """The messages of this step that arrived, at whatever time."""
    latency: Latency | None
    """The latency of the messages that arrived, or None if none did."""
    held: bool
    """Whether the step ran to its end, and 99 % of its messages arrived within the limit."""
    bound: Bottleneck
    """`NONE` for a step that held, or that was interrupted."""
    generator_cpu_share: float
    """The share of the time in which the generator's busiest process ran or waited for a core."""
    interference: Interference = Interference()
    """On the generator's machine. The processes of a hub there do not count."""


class Sample(Struct, frozen=True, kw_only=True):
    """About one second of a run."""

    seconds: float
    """The end of the interval, counted from the start of the load."""
    asked_rate: float
    """0 while the bench only waits for the last messages."""
    sent_rate: float
    arrived_rate: float
    p50_ms: float | None
    """The latency of what arrived in the interval, or None if nothing did."""
    p99_ms: float | None
    outstanding: int
    """The messages that were due and had not arrived, when the recipients last wrote their journal.
    """
    connections_down: int


class Circumstances(Struct, frozen=True, kw_only=True):
    """What was tested, with what, and from where."""

    addresses: tuple[str, ...]
    vhosts: tuple[str, ...]
    tls: bool
    clients: int
    converted_clients: int
    """The clients whose messages the hub converts to another version."""
    mix: str
    p99_limit_ms: float
    generator: Machine
    """The machine of the load generator, not of the hub."""


class LoadResult(ResultFile, frozen=True, kw_only=True):
    """The result of one load test."""

    verdict: str
    """The result in one sentence."""
    passed: bool
    interrupted: bool
    highest_held_rate: float
    """0 if no step held."""
    bound: Bottleneck
    steps: tuple[RateStep, ...]
    samples: tuple[Sample, ...]
    ledger: LedgerResult
    """Its `lost` leaves out the messages of `not_arrived`."""
    not_arrived: int
    """The confirmed messages that may still have been under way when the bench stopped waiting."""
    unserved_clients: int
    """The clients of which the hub carried no message when the run ended."""
    circumstances: Circumstances

    @property
    def warnings(self) -> list[str]:
        return warning_lines(step.interference for step in self.steps)
