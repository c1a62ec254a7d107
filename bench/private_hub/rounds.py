"""Runs `hubex bench run` and `compare`: the same messages through each forwarder in turn.

There are two modes. A backlog is published while the forwarder is down, drained while the senders
are off, and read afterwards. In a live load, senders, forwarder and recipients run together, and
each message's latency is measured. Start-up and a run-up (warm-up) precede the measured time.
"""

import asyncio
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace

from bench.accounting.journal import RecordKind, records
from bench.accounting.latency import measure
from bench.failure import LoadError
from bench.generator.jobs import ring, routes_of
from bench.generator.load_run import LoadRun, wait_idle
from bench.interference import read_core_time
from bench.messages.bodies import Bodies, parse_mix
from bench.private_hub.cpu_limit import precise_cpu_seconds
from bench.private_hub.drain_markers import CpuReading, Markers, with_own_key
from bench.private_hub.forwarders import Forwarder, RivalForwarder, RouterForwarder, ShovelForwarder
from bench.private_hub.hub import (
    DEFAULT_INBOX_MAX_BYTES,
    MARKER_INBOX,
    BenchHub,
    make_client,
    make_clients,
    with_older_recipients,
)
from bench.reports.benchmark_result import RIVALS, ROUTER, UNCONVERTED, Result, Round, RunOptions
from bench.resource_usage import cpu_seconds, describe_machine, load_average, yardstick_us
from deploy.local import LocalCluster
from router.broker.management import ManagementError
from router.core.directory.clients import Format
from router.core.limits.quota import QUOTA_SHARE
from router.settings.sections import MIB

DRAIN_SECONDS: Final = 600.0
IDLE_WAIT_SECONDS: Final = 60.0
STALL_SECONDS: Final = 30.0
"""The time without arrivals after which a fixed-size load ends, with the rest counted as lost."""
LOOK_SECONDS: Final = 0.05
RUN_UP_SHARE: Final = 0.1
"""The run-up of a load lasts this share of the measured time."""
BYTES_PER_MESSAGE: Final = 8 * 1024
"""The space in a dispatch queue for each message, in addition to twice `size_bytes`."""
QUOTAS_PER_INBOX: Final = round(1 / QUOTA_SHARE)
"""The factor by which an inbox must exceed the backlog that it receives.

A backlog must fit into its sender's quota (the bytes that one sender may have waiting for one
recipient), because nobody reads the inbox during the drain.
"""
ARRIVALS: Final = (RecordKind.RECEIVED, RecordKind.REPORTED)

Say = Callable[[str, float], None]
"""Receives the current step and the overall progress, from 0 to 1."""
Finished = Callable[[Round], None]


class Bench:
    """Runs the rounds of a bench on a running cluster, in a temporary vhost.

    The hub's files, its log and the journals go into `folder`. Errors propagate; nothing is
    retried.
    """

    def __init__(self, cluster: LocalCluster, folder: Path, options: RunOptions, say: Say) -> None:
        self.folder = folder
        self.options = options
        self.so_far: list[Result] = []
        """The results with the rounds that have finished, for a run that is interrupted."""
        self._say = say
        self._finished_rounds = 0
        self._broker_pids = tuple(cluster.status().pids.values())
        clients = make_clients(options.clients, options.xml_share)
        # The run-up must cost as much as what follows: when everybody reads XML, so does its inbox.
        form = Format.XML if options.xml_share == 1 else None
        inbox = make_client(MARKER_INBOX, form)
        self._bodies = Bodies(
            options.seed, time.time(), parse_mix(options.mix), size_bytes=options.size_bytes
        )
        self._pairs = ring(clients)
        self._converted_pairs = with_older_recipients(self._pairs, options.converted_share)
        older = [recipient for _, recipient in self._converted_pairs if recipient not in clients]
        self._marker_routes = routes_of([(sender, inbox) for sender in clients])
        backlog_bytes = (
            options.planned * (BYTES_PER_MESSAGE + 2 * options.size_bytes) // options.clients
        )
        unread_bytes = 0 if options.live else backlog_bytes
        self.hub = BenchHub(
            cluster,
            folder,
            [*clients, *older, inbox],
            workers=options.workers,
            prefetch=options.prefetch,
            dispatch_max_bytes=max(64 * MIB, 2 * backlog_bytes),
            inbox_max_bytes=max(DEFAULT_INBOX_MAX_BYTES, QUOTAS_PER_INBOX * unread_bytes),
            all_packs=True,
        )

    def run(self, finished: Finished, command: str = "run") -> Result:
        """Run all rounds and return the result. `finished` is called after each round."""
        return self.measured(command, lambda: self._rounds(finished))

    def run_each(
        self,
        variants: Iterable[RunOptions],
        finished: Finished,
        command: str,
    ) -> tuple[Result, ...]:
        """Run the rounds of each variant of the options, in one vhost because creating it is slow.

        Variants may differ in their rounds, in the router's workers and prefetch, and in `live`.
        The queues keep the sizes that the first options need.
        """
        results = []
        with self._vhost():
            for options in variants:
                self.options = options
                self._finished_rounds = 0
                results.append(self._result(command, lambda: self._rounds(finished)))
        return tuple(results)

    def measured(self, command: str, rounds: Callable[[], Iterable[Round]]) -> Result:
        """Create the vhost, play the rounds, remove the vhost, and return the result."""
        with self._vhost():
            return self._result(command, rounds)

    @contextmanager
    def _vhost(self) -> Iterator[None]:
        self.hub.remove()
        try:
            self.hub.apply()
            yield
        finally:
            # A busy broker may not answer in time. That must not cost the results.
            with suppress(ManagementError):
                self.hub.remove()

    def _result(self, command: str, rounds: Callable[[], Iterable[Round]]) -> Result:
        load_before = load_average()
        started = time.strftime("%Y-%m-%dT%H:%M:%S%z")
        machine = describe_machine(self.hub.versions())
        count = len(self._bodies.templates)
        result = Result(
            command=command,
            started=started,
            options=self.options,
            body_bytes_mean=sum(len(self._body(number)) for number in range(count)) / count,
            machine=machine,
            load_before=load_before,
            rounds=(),
        )
        self.so_far.append(result)
        for each in rounds():
            result = self.so_far[-1] = replace(result, rounds=(*result.rounds, each))
        return result

    def _rounds(self, finished: Finished) -> Iterator[Round]:
        forwarders = [self._forwarder(name) for name in self.options.forwarders]
        for number in range(1, self.options.rounds + 1):
            # The first forwarder of a round gets a fresher broker, so they take turns to be first.
            first = (number - 1) % len(forwarders)
            for forwarder in forwarders[first:] + forwarders[:first]:
                with forwarder:
                    result = (
                        self._live_round(number, forwarder)
                        if self.options.live
                        else self._drain(number, forwarder)
                    )
                self._finished_rounds += 1
                finished(result)
                yield result

    def _forwarder(self, name: str) -> Forwarder:
        if name in (ROUTER, UNCONVERTED):
            return RouterForwarder(self.hub, self.folder, self.options, name)
        routes = [
            *routes_of(self._pairs, self.options.xml_senders),
            *map(with_own_key, self._marker_routes),
        ]
        if name in RIVALS:
            return RivalForwarder(name, self.hub, routes, self.folder)
        return ShovelForwarder(name, self.hub, routes)

    # ---- a backlog -------------------------------------------------------------------------------

    def _drain(self, number: int, forwarder: Forwarder) -> Round:
        say = self._progress_callback(number, forwarder)
        say("prefilling", 0.0)
        ready_seconds = 0.0

        def begin() -> None:
            nonlocal ready_seconds
            ready_seconds = _start(forwarder)

        routes = [
            with_own_key(route) if forwarder.routes_by_key else route
            for route in self._marker_routes
        ]
        with self._load(forwarder, count=self.options.messages, read_live=False) as load:
            markers = Markers(self.hub.target, routes, self._bodies, self.options.run_up)
            asyncio.run(markers.publish_front())
            load.start()
            load.wait_sent(DRAIN_SECONDS)
            asyncio.run(markers.publish_back())
            say("draining", 0.4)
            before = self._yardstick_us()
            drain = asyncio.run(
                markers.watch(
                    begin, lambda: self._cpu_reading(forwarder), forwarder.check, DRAIN_SECONDS
                )
            )
            rss = forwarder.rss_bytes()
            if not wait_idle(self.hub.is_idle, IDLE_WAIT_SECONDS):
                raise LoadError("messages are left in the hub's queues after the drain")
            forwarder.stop()
            yardstick = (before + self._yardstick_us()) / 2
            say("reading the inboxes", 0.8)
            ledger_result = load.read_to_the_end()
        return Round(
            number=number,
            forwarder=forwarder.name,
            messages=self.options.messages + drain.run_up_left,
            **_used(drain.begin, drain.end),
            yardstick_us=yardstick,
            workers_rss_bytes=rss,
            verdict=ledger_result,
            ready_seconds=ready_seconds,
            forwarded_by_worker=forwarder.forwarded_by_worker(),
        )

    # ---- a load ----------------------------------------------------------------------------------

    def _live_round(self, number: int, forwarder: Forwarder) -> Round:
        self._progress_callback(number, forwarder)("starting", 0.0)
        ready_seconds = _start(forwarder)
        if isinstance(forwarder, RouterForwarder) and self.options.routers > 1:
            forwarder.wait_until_settled()
        result = self.load_round(number, forwarder, ready_seconds)
        forwarder.stop()
        return replace(result, forwarded_by_worker=forwarder.forwarded_by_worker())

    def load_round(self, number: int, forwarder: Forwarder, ready_seconds: float = 0.0) -> Round:
        """Measure one load on a running forwarder, and leave it running."""
        options = self.options
        say = self._progress_callback(number, forwarder)
        before = self._yardstick_us()
        with self._load(
            forwarder, count=0 if options.seconds else options.planned, rate=options.rate
        ) as load:

            def until(doing: str, seconds: float, arrivals: int) -> CpuReading:
                """Wait for `seconds`, or in a fixed-size load for `arrivals` messages.

                The wait for messages also ends if none arrives for `STALL_SECONDS`.
                """
                begun = changed_at = time.monotonic()
                arrived = 0
                while True:
                    forwarder.check()
                    now = time.monotonic()
                    progress = load.progress()
                    if progress.arrived != arrived:
                        arrived = progress.arrived
                        changed_at = now
                    if options.seconds:
                        share = (now - begun) / seconds
                    else:
                        share = arrived / arrivals if arrivals else 1.0
                    if share >= 1 or (not options.seconds and now - changed_at > STALL_SECONDS):
                        return self._cpu_reading(forwarder)
                    say(doing, share)
                    time.sleep(LOOK_SECONDS)

            load.start()
            begin = until("run-up", options.seconds * RUN_UP_SHARE, options.run_up)
            end = until("measuring", options.seconds, options.planned)
            rss = forwarder.rss_bytes()
            say("reading the inboxes", 1.0)
            ledger_result = load.finish(self.hub.is_idle)
            sent, read = (list(records(journal)) for journal in load.journals)
        window = range(begin.nanoseconds, end.nanoseconds)
        return Round(
            number=number,
            forwarder=forwarder.name,
            messages=sum(each.nanoseconds in window for each in read if each.kind in ARRIVALS),
            **_used(begin, end),
            yardstick_us=(before + self._yardstick_us()) / 2,
            workers_rss_bytes=rss,
            verdict=ledger_result,
            latencies=measure(sent, read, load.formats, window.start, window.stop),
            ready_seconds=ready_seconds,
        )

    # ---- what both need --------------------------------------------------------------------------

    def _load(self, forwarder: Forwarder, **more: Any) -> LoadRun:
        options = self.options
        return LoadRun(
            self.hub.target,
            self._converted_pairs if forwarder.name == ROUTER else self._pairs,
            self.folder / "load",
            seed=options.seed,
            mix=dict(parse_mix(options.mix)),
            invalid_share=options.invalid_share,
            size_bytes=options.size_bytes,
            xml_senders=options.xml_senders,
            dominant_share=options.dominant_share,
            **more,
        )

    def _progress_callback(self, number: int, forwarder: Forwarder) -> Say:
        """Return the progress callback of this round."""

        def say(doing: str, share: float) -> None:
            rounds = self.options.rounds * len(self.options.forwarders)
            self._say(
                f"round {number} {forwarder.name}: {doing}",
                (self._finished_rounds + share) / rounds,
            )

        return say

    def _cpu_reading(self, forwarder: Forwarder) -> CpuReading:
        """Return the current time and the CPU time used so far by the broker and the forwarder."""
        broker = sum(cpu_seconds(pid) for pid in self._broker_pids)
        workers = {pid: precise_cpu_seconds(pid) for pid in forwarder.worker_pids()}
        now = time.monotonic()
        return CpuReading(
            now, broker, forwarder.cpu_seconds(), workers, read_core_time(self._broker_pids)
        )

    def _yardstick_us(self) -> float:
        return yardstick_us(self._body(1))

    def _body(self, number: int) -> bytes:
        sender, recipient = self._pairs[0]
        return self._bodies.message(0, sender.id, recipient.id, number).body


def _start(forwarder: Forwarder) -> float:
    """Start the forwarder; return the seconds until it was ready."""
    begun = time.monotonic()
    forwarder.start()
    return time.monotonic() - begun


def _used(begin: CpuReading, end: CpuReading) -> dict[str, Any]:
    """Return the wall time, the CPU times and the interference between two readings."""
    return {
        "seconds": end.seconds - begin.seconds,
        "cpu_seconds": end.forwarder_cpu_seconds - begin.forwarder_cpu_seconds,
        "broker_cpu_seconds": end.broker_cpu_seconds - begin.broker_cpu_seconds,
        "interference": end.core_time.since(begin.core_time).interference(),
        "workers_cpu_seconds": tuple(
            seconds - begin.cpu_seconds_by_worker.get(pid, 0.0)
            for pid, seconds in end.cpu_seconds_by_worker.items()
        ),
    }
