"""Defines the results of a bench, as they are written to a file.

A rate is meaningless if messages were lost, so each round is stored with its ledger's result. Each
median comes with its range.
"""

import time
from collections.abc import Callable
from pathlib import Path
from statistics import median
from typing import Final

import msgspec
from msgspec import Struct

from bench.accounting.latency import Latency
from bench.accounting.ledger import LedgerResult
from bench.interference import Interference
from bench.resource_usage import Machine
from router.settings.sections import WorkersConfig

ROUTER: Final = "router"
SHOVEL: Final = "shovel"
"""The name of the forwarder that is RabbitMQ's shovel, running inside the node."""
SHOVEL_TCP: Final = "shovel-tcp"
"""The name of the forwarder that is RabbitMQ's shovel, using AMQP on loopback like the router."""
NULL: Final = "null"
"""The name of the baseline forwarder, which has only the hub's AMQP reader and writer."""
FASTSTREAM: Final = "faststream"
"""The name of the forwarder that is built with FastStream and validates with fastjsonschema."""
UNCONVERTED: Final = "unconverted"
"""The name for the router when it gets the same messages, but none needs a version conversion."""
RIVALS: Final = (NULL, FASTSTREAM)
FORWARDERS: Final = (ROUTER, SHOVEL, SHOVEL_TCP, *RIVALS)
"""The forwarders of `hubex bench compare`."""
MICRO: Final = 1e6
DEFAULT_PREFETCH: Final = WorkersConfig().prefetch


class RunOptions(Struct, frozen=True, kw_only=True):
    """The options of a run, which drains a backlog or, with `live`, loads a running forwarder."""

    messages: int = 0
    """The number of messages to measure in each round, or 0 to measure for `seconds`."""
    run_up: int = 0
    rounds: int = 1
    clients: int = 50
    workers: int = 0
    """The number of workers of all routers together, or 0 for one on each core."""
    routers: int = 1
    """The number of routers that share the workers. More than one needs `live`."""
    worker_cores: float = 0.0
    """The share of a core to which `sweep --worker-cores` limits a worker, or 0 for no limit."""
    dominant_share: float = 0.0
    """The share of a load at a fixed rate that one sender sends, or 0 if all send equally."""
    prefetch: int = DEFAULT_PREFETCH
    seed: int = 1
    mix: str = "rc-eda"
    forwarders: tuple[str, ...] = (ROUTER,)
    """Names from `FORWARDERS`, or `UNCONVERTED`. Each round runs all of them."""
    live: bool = False
    seconds: float = 0.0
    """The measured duration of a live load, or 0 to run until `messages` are published."""
    rate: float = 0.0
    """The messages per second of a live load, or 0 to publish as fast as confirms come."""
    invalid_share: float = 0.0
    xml_share: float = 0.0
    """Share of the clients that read XML."""
    xml_senders: float = 0.0
    """Share of the clients that write XML."""
    converted_share: float = 0.0
    """Share of the clients whose recipient speaks an older version."""
    size_bytes: int = 0
    """The size to which smaller JSON bodies are padded, or 0 for no padding."""
    nodes: int = 1
    """The number of broker nodes."""
    tls: bool = False
    """Whether all connections to the broker use mutual TLS."""

    @property
    def planned(self) -> int:
        """The number of messages in one round, with the warm-up; 0 if the round is timed."""
        return self.messages + self.run_up


class Round(Struct, frozen=True, kw_only=True):
    """The measurements of one drain or one live load.

    A drain is timed from its first front marker to its last back marker. A load is timed from the
    end of its run-up until its time is over or, if it has a fixed size, until its messages have
    arrived or stop arriving. `messages` is the number that arrived in that time.
    """

    number: int
    forwarder: str
    messages: int
    seconds: float
    cpu_seconds: float
    """The CPU time of the forwarder's processes; 0 for the shovel, which runs inside the broker."""
    broker_cpu_seconds: float
    yardstick_us: float
    """The CPU time of parsing one body as JSON, averaged from before and after the round."""
    workers_rss_bytes: tuple[int, ...]
    """The peak resident size of each worker, with all shipped model packs loaded."""
    verdict: LedgerResult
    latencies: dict[str, Latency] = {}
    """The latencies of a live load, by the recipient's format and for error reports."""
    ready_seconds: float = 0.0
    """The time that the forwarder took to become ready, or 0 if it was already running."""
    forwarded_by_worker: tuple[tuple[int, ...], ...] = ()
    """For each router, the messages that each of its workers forwarded, run-up included."""
    workers_cpu_seconds: tuple[float, ...] = ()
    """The CPU time of each router's workers, without their supervisors."""
    interference: Interference = Interference()

    @property
    def rate(self) -> float:
        """The throughput in messages per second."""
        return self.messages / self.seconds

    @property
    def cpu_us(self) -> float:
        """Microseconds of the forwarder's CPU for each message."""
        return self.cpu_seconds / self.messages * MICRO

    @property
    def broker_cpu_us(self) -> float:
        return self.broker_cpu_seconds / self.messages * MICRO


class Spread(Struct, frozen=True):
    """The median, lowest and highest value of a measurement over several rounds."""

    median: float
    lowest: float
    highest: float

    def __str__(self) -> str:
        return f"{self.median:.2f} ({self.lowest:.2f}–{self.highest:.2f})"


class ResultFile(Struct, frozen=True, kw_only=True):
    """The fields that every result file has."""

    command: str
    started: str
    """The local time at which the run started, in ISO 8601 with its offset."""


class Result(ResultFile, frozen=True, kw_only=True):
    """The rounds of one run."""

    options: RunOptions
    body_bytes_mean: float
    machine: Machine
    load_before: float
    """The machine's one-minute load average before the run."""
    rounds: tuple[Round, ...]

    def of(self, forwarder: str) -> tuple[Round, ...]:
        """Return the rounds of one forwarder."""
        return tuple(each for each in self.rounds if each.forwarder == forwarder)

    def spread(self, forwarder: str, figure: Callable[[Round], float]) -> Spread:
        """Return the median and range of a figure over a forwarder's rounds.

        Raises ValueError if the forwarder has no rounds.
        """
        values = [figure(each) for each in self.of(forwarder)]
        return Spread(median(values), min(values), max(values))

    def ratio(self, forwarder: str) -> Spread:
        """Return the median and range of the router's rate divided by another forwarder's.

        Rates are compared round by round. Raises ValueError if there are no rounds.
        """
        others = {each.number: each.rate for each in self.of(forwarder)}
        values = [
            each.rate / others[each.number] for each in self.of(ROUTER) if each.number in others
        ]
        return Spread(median(values), min(values), max(values))

    @property
    def faults(self) -> tuple[str, ...]:
        """The delivery guarantees that the router or RabbitMQ's shovel violated.

        A violation by the shovel would mean that the bench itself has a bug.
        """
        own_rounds = [each for each in self.rounds if each.forwarder not in RIVALS]
        return tuple(fault for each in own_rounds for fault in _faults(each))

    @property
    def rivals_faults(self) -> tuple[str, ...]:
        """The rivals' losses, duplicates and reorderings, which do not fail the run."""
        rivals_rounds = [each for each in self.rounds if each.forwarder in RIVALS]
        return tuple(fault for each in rivals_rounds for fault in _faults(each))


class ResultSet(ResultFile, frozen=True, kw_only=True):
    """The results of a command that measures with several options."""

    results: tuple[Result, ...]

    @property
    def faults(self) -> tuple[str, ...]:
        return tuple(fault for result in self.results for fault in result.faults)


def _faults(each: Round) -> tuple[str, ...]:
    return tuple(f"{each.forwarder} round {each.number}: {fault}" for fault in each.verdict.faults)


def write(result: ResultFile, folder: Path) -> Path:
    """Write the result to a new file named by time and command; return its path. Raises OSError."""
    folder.mkdir(parents=True, exist_ok=True)
    path = folder / f"{time.strftime('%Y%m%dT%H%M%S')}-{result.command}.json"
    path.write_bytes(msgspec.json.format(msgspec.json.encode(result), indent=1) + b"\n")
    return path
