"""The results of a bench, as they are written to a file.

A rate with a lost message is not a rate: each round has its ledger's verdict beside it, each median
its spread.
"""

import time
from collections.abc import Callable
from pathlib import Path
from statistics import median
from typing import Final

import msgspec
from msgspec import Struct

from bench.latency import Latency
from bench.ledger import LedgerResult
from bench.procstat import Machine
from router.settings.sections import WorkersConfig

ROUTER: Final = "router"
SHOVEL: Final = "shovel"
"""The broker's shovel, inside the node."""
SHOVEL_TCP: Final = "shovel-tcp"
"""The broker's shovel, through AMQP on loopback like the router."""
NULL: Final = "null"
"""The hub's own AMQP reader and writer without the hub."""
FASTSTREAM: Final = "faststream"
"""FastStream with fastjsonschema: a forwarder that also validates."""
UNCONVERTED: Final = "unconverted"
"""The router, with the same messages but none for a recipient that speaks an older version."""
RIVALS: Final = (NULL, FASTSTREAM)
FORWARDERS: Final = (ROUTER, SHOVEL, SHOVEL_TCP, *RIVALS)
"""The forwarders of `hubex bench compare`."""
MICRO: Final = 1e6
DEFAULT_PREFETCH: Final = WorkersConfig().prefetch


class Options(Struct, frozen=True, kw_only=True):
    """What was asked for: a backlog to drain, or with `live` a load on a running forwarder."""

    messages: int = 0
    """The messages to measure in each round; 0: as many as arrive in `seconds`."""
    run_up: int = 0
    rounds: int = 1
    clients: int = 50
    workers: int = 0
    """The workers of all routers together; 0: one for each core."""
    routers: int = 1
    """The number of routers that share the workers. More than one needs `live`."""
    prefetch: int = DEFAULT_PREFETCH
    seed: int = 1
    mix: str = "rc-eda"
    forwarders: tuple[str, ...] = (ROUTER,)
    """Names from `FORWARDERS`, or `UNCONVERTED`. Each round runs all of them."""
    live: bool = False
    seconds: float = 0.0
    """Measured time of a load; 0: until `messages` are published."""
    rate: float = 0.0
    """Messages due each second of a load; 0: as fast as confirms come."""
    invalid_share: float = 0.0
    xml_share: float = 0.0
    """Share of the clients that read XML."""
    xml_senders: float = 0.0
    """Share of the clients that write XML."""
    converted_share: float = 0.0
    """Share of the clients whose recipient speaks an older version."""
    size_bytes: int = 0
    """Smaller bodies are padded to this size as JSON; 0: no padding."""
    nodes: int = 1
    """The number of broker nodes."""
    tls: bool = False
    """Whether all connections to the broker use mutual TLS."""

    @property
    def planned(self) -> int:
        """Messages of one round, run-up included; 0 when only time ends it."""
        return self.messages + self.run_up


class Round(Struct, frozen=True, kw_only=True):
    """One drain or one load. The measured time of a drain is between its first front marker and its
    last back marker, that of a load between the end of its run-up and the end of its sending.
    `messages` arrived in that time.
    """

    number: int
    forwarder: str
    messages: int
    seconds: float
    cpu_seconds: float
    """User and system time of the forwarder's processes; 0 for the shovel, which runs inside the
    broker."""
    broker_cpu_seconds: float
    yardstick_us: float
    """CPU time of one JSON parse of one body: the mean of just before and just after."""
    workers_rss_bytes: tuple[int, ...]
    """The peak of each worker. The router has all shipped model packs loaded."""
    verdict: LedgerResult
    latencies: dict[str, Latency] = {}
    """For a load, the time from due to arrival: by the recipient's format, and for reports."""
    ready_seconds: float = 0.0
    """From the forwarder's start until it was ready; 0: it ran before."""
    forwarded_by_worker: tuple[tuple[int, ...], ...] = ()
    """For each router, the messages that each of its workers forwarded, run-up included."""

    @property
    def rate(self) -> float:
        """Messages a second."""
        return self.messages / self.seconds

    @property
    def cpu_us(self) -> float:
        """Microseconds of the forwarder's CPU for each message."""
        return self.cpu_seconds / self.messages * MICRO

    @property
    def broker_cpu_us(self) -> float:
        return self.broker_cpu_seconds / self.messages * MICRO


class Spread(Struct, frozen=True):
    """A median with its extremes."""

    median: float
    lowest: float
    highest: float

    def __str__(self) -> str:
        return f"{self.median:.2f} ({self.lowest:.2f}–{self.highest:.2f})"


class ResultFile(Struct, frozen=True, kw_only=True):
    """The fields that every result file has."""

    command: str
    started: str
    """Local time with its offset, ISO 8601."""


class Result(ResultFile, frozen=True, kw_only=True):
    """The rounds of one run."""

    options: Options
    body_bytes_mean: float
    machine: Machine
    load_before: float
    """The machine's one-minute load average before the run."""
    rounds: tuple[Round, ...]

    def of(self, forwarder: str) -> tuple[Round, ...]:
        return tuple(each for each in self.rounds if each.forwarder == forwarder)

    def spread(self, forwarder: str, figure: Callable[[Round], float]) -> Spread:
        """Return the median and range of a figure over a forwarder's rounds. Raises ValueError if
        it has none."""
        values = [figure(each) for each in self.of(forwarder)]
        return Spread(median(values), min(values), max(values))

    def ratio(self, forwarder: str) -> Spread:
        """Return the router's rate divided by another forwarder's, round by round. Raises
        ValueError without rounds."""
        others = {each.number: each.rate for each in self.of(forwarder)}
        values = [
            each.rate / others[each.number] for each in self.of(ROUTER) if each.number in others
        ]
        return Spread(median(values), min(values), max(values))

    @property
    def faults(self) -> tuple[str, ...]:
        """Broken promises in the rounds of the router, and of the shovel, where they would mean a
        broken bench."""
        return tuple(
            fault for each in self.rounds if each.forwarder not in RIVALS for fault in _faults(each)
        )

    @property
    def rivals_faults(self) -> tuple[str, ...]:
        """The rivals' losses, duplicates and reorderings, which do not fail the run."""
        return tuple(
            fault for each in self.rounds if each.forwarder in RIVALS for fault in _faults(each)
        )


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
