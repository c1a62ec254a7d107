"""Runs `hubex bench chaos`: injects faults under load, then checks that no message was lost.

Each fault is injected while the router has messages in flight. The next fault comes only after the
hub has recovered.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from msgspec import Struct

from bench.accounting.ledger import LedgerResult
from bench.chaos.evidence import keep
from bench.chaos.faults import FaultKind, ScheduledFault, schedule
from bench.chaos.power import PowerCuts
from bench.chaos.report import ReportCheck
from bench.chaos.result import IN_HAND_MIN, Chaos, InjectedFault, outages
from bench.chaos.router import RouterUnderTest
from bench.chaos.tail import FLUSH_SECONDS, NANOSECONDS, Tail
from bench.chaos.victims import Victims
from bench.failure import BenchFailure
from bench.generator.load_run import LoadRun
from bench.generator.processes import wait_until
from bench.generator.senders import BURST_SECONDS
from bench.interference import InterferenceMeter
from bench.private_hub.hub import BenchHub, make_clients
from bench.private_hub.rounds import Say
from bench.resource_usage import describe_machine, load_average
from deploy.local import LocalCluster, LocalClusterError
from router.broker.management import ManagementError

# The load.
RATE: Final = 100.0
"""The default load in messages per second, which is three times the national peak.

Three nodes on two shared cores sustain this rate with capacity left to clear a backlog. An
overloaded machine would say nothing about the hub.
"""
CLIENTS: Final = 30
RUN_UP_MESSAGES: Final = 5
"""The messages for each client before the first fault."""
READY_SECONDS: Final = 60.0
SETTLE_SECONDS: Final = 120.0

# Before a fault.
CATCH_UP_SECONDS: Final = 120.0
"""The time allowed to clear the previous fault's backlog. A hub that needs more lacks CPU."""
CALM_SECONDS: Final = 1.0
BURST_OF_SECONDS: Final = 1.0
"""A burst contains this many seconds of the offered rate."""
BURST_MIN: Final = 800
"""The minimum number of messages in a burst: half a second's work for a hub on an idle machine."""
BURSTS_MAX: Final = 5
METRICS_SECONDS: Final = 0.6
"""How long the router's metrics may take to show a burst; they are written every 0.2 s."""
TRIES_MAX: Final = 4
"""The maximum number of attempts at a fault that hits too few messages."""

# After it.
LOOK_SECONDS: Final = 0.2
RECOVERY_SECONDS: Final = 180.0
"""The time allowed for the hub to recover from a fault.

It covers the longest back-off (30 s), a missing confirm (30 s) and all retry delays (71 s) in a
row.
"""
RECONNECT_SECONDS: Final = 5.0
"""The time allowed for a reader that is just reconnecting because its inboxes were quiet."""
WHOLE_SECONDS: Final = 300.0
"""The time allowed for all nodes to serve again, once the hub has recovered from a fault.

A node boots in ten seconds on idle cores, but can take a minute beside the load.
"""


class ChaosOptions(Struct, frozen=True, kw_only=True):
    """The options of a chaos run, which goes on after `seconds` until all `kinds` are injected."""

    seed: int
    seconds: float
    kinds: tuple[FaultKind, ...]
    clients: int = CLIENTS
    """The number of clients. Half of them send, and the other half only receive."""
    workers: int = 2
    rate: float = RATE


class ChaosRun:
    """One chaos run on a running cluster. The hub's files, log and journals go into `folder`."""

    def __init__(
        self,
        cluster: LocalCluster,
        folder: Path,
        options: ChaosOptions,
        say: Say,
        vhost: str = "chaos",
    ) -> None:
        self._cluster = cluster
        self._folder = folder
        self._options = options
        self._say = say
        self._meter = InterferenceMeter()
        self._load_began = 0.0
        self._journals: tuple[Path, ...] = ()
        clients = make_clients(options.clients)
        self._pairs = list(zip(clients[::2], clients[1::2], strict=False))
        self._hub = BenchHub(cluster, folder, clients, vhost=vhost, workers=options.workers)

    def run(self, struck: Callable[[InjectedFault], None]) -> Chaos:
        """Run the load under faults and return the result. `struck` is called after each fault."""
        load_before = load_average()
        started = time.strftime("%Y-%m-%dT%H:%M:%S%z")
        hub = self._hub
        options = self._options
        hub.remove()
        try:
            hub.apply()
            with (
                RouterUnderTest(hub, self._folder) as router,
                PowerCuts(self._cluster, hub, router, self._folder) as power,
            ):
                router.start()
                router.running.wait_ready(READY_SECONDS)
                senders = [sender.id for sender, _ in self._pairs]
                report = ReportCheck(hub.config.watch, senders)
                strikes, ledger_result, offered_rate, seconds = self._break_all(
                    router, power, struck
                )
                power.check_reports()
                reported, untrue = report.finish(self._journals, strikes, self._load_began)
                router.running.stop()
            machine = describe_machine(hub.versions())
        finally:
            # A broker that does not answer must hide neither the result nor an earlier error.
            with suppress(ManagementError):
                hub.remove()
        return Chaos(
            command="chaos",
            started=started,
            seed=options.seed,
            nodes=len(self._cluster.nodes),
            clients=options.clients,
            workers=options.workers,
            offered_rate=offered_rate,
            seconds=seconds,
            machine=machine,
            load_before=load_before,
            kinds=options.kinds,
            strikes=strikes,
            verdict=ledger_result,
            untrue=(*power.untrue, *untrue),
            reported=reported,
            interference=self._meter.result(),
        )

    def keep_evidence(self, results: Path) -> Path:
        """Save a failed run's logs and journals before its cluster is removed.

        Return the folder that holds them. Raises OSError.
        """
        return keep(self._cluster, self._folder, results, self._pairs)

    def _break_all(
        self, router: RouterUnderTest, power: PowerCuts, struck: Callable[[InjectedFault], None]
    ) -> tuple[tuple[InjectedFault, ...], LedgerResult, float, float]:
        """Run the load under faults, and return what happened.

        The result has the injected faults, the ledger's counts, the offered rate and the duration.
        """
        rate = self._options.rate
        victims = Victims(self._cluster, self._hub, router, power)
        burst = max(BURST_MIN, int(rate * BURST_OF_SECONDS))
        folder = self._folder / "load"
        seed = self._options.seed
        with LoadRun(
            self._hub.target, self._pairs, folder, rate=rate, burst=burst, seed=seed
        ) as load:
            load.start()
            begun = time.monotonic()
            load.wait_received(self._options.clients * RUN_UP_MESSAGES)
            strikes = []
            self._load_began = time.time()
            self._journals = load.journals
            for strike in self._strikes(FaultInjector(load, router, victims, rate, self._meter)):
                strikes.append(strike)
                struck(strike)
            offered = load.progress()
            seconds = time.monotonic() - begun
            self._say("reading the inboxes", 1.0)
            try:
                ledger_result = load.finish(self._hub.is_idle_by_ctl, settle_seconds=SETTLE_SECONDS)
            except BenchFailure as failure:
                failure.hub_faults = (*power.untrue, *outages(strikes))
                raise
        return (
            tuple(strikes),
            ledger_result,
            (offered.published + offered.waiting) / seconds,
            seconds,
        )

    def _strikes(self, injector: FaultInjector) -> Iterator[InjectedFault]:
        """Inject faults and yield their records.

        Stop when the time is up and every kind has been injected, or when the hub or a node fails
        to recover. A fault that hits too few messages is tried at most `TRIES_MAX` times.
        """
        options = self._options
        begun = time.monotonic()
        tried = set[str]()
        for fault in schedule(options.seed, options.kinds):
            share = (time.monotonic() - begun) / options.seconds
            if share >= 1 and len(tried) == len(options.kinds):
                return
            for _ in range(TRIES_MAX):
                self._say(fault.kind.name, min(share, 1.0))
                strike = injector.strike(fault)
                yield strike
                if strike.recovery_seconds is None or strike.whole_seconds is None:
                    return
                if strike.enough:
                    break
            tried.add(fault.kind.name)


class FaultInjector:
    """Injects faults under one load, one at a time."""

    def __init__(
        self,
        load: LoadRun,
        router: RouterUnderTest,
        victims: Victims,
        rate: float,
        meter: InterferenceMeter,
    ) -> None:
        self._load = load
        self._router = router
        self._victims = victims
        self._rate = rate
        self._meter = meter
        self._tail = Tail(load.journals)
        self._begun = time.monotonic_ns()

    def strike(self, fault: ScheduledFault) -> InjectedFault:
        """Inject a fault, undo it even on an error, and wait for the hub and all its nodes."""
        tail = self._tail
        wait_until(self._has_caught_up, CATCH_UP_SECONDS, LOOK_SECONDS)
        with self._meter.measuring():
            time.sleep(CALM_SECONDS)
        aim = self._victims.aim(fault)
        unsettled, unconfirmed = self._fill()
        began = time.monotonic_ns()
        try:
            aim.strike()
            # Wait at least until the journals show which messages were in flight.
            time.sleep(max(FLUSH_SECONDS, fault.kind.seconds))
        finally:
            aim.mend()
        mended = time.monotonic_ns()
        tail.advance(began)
        owed = tail.owed
        tail.forget_before(began)
        recovered = wait_until(lambda: self._has_recovered(mended), RECOVERY_SECONDS, LOOK_SECONDS)
        ended = time.monotonic_ns()
        if recovered:
            aim.check()
        else:
            self._check_observable()
        whole_seconds = self._wait_whole(mended)
        gap, clients_gap = tail.gaps(began, ended - int(FLUSH_SECONDS * NANOSECONDS))
        return InjectedFault(
            at_seconds=(began - self._begun) / NANOSECONDS,
            kind=fault.kind,
            who=aim.who,
            unsettled=unsettled,
            unconfirmed=unconfirmed,
            owed=owed,
            gap_seconds=gap,
            client_gap_seconds=clients_gap,
            recovery_seconds=(ended - mended) / NANOSECONDS if recovered else None,
            whole_seconds=whole_seconds,
        )

    def _wait_whole(self, mended_ns: int) -> float | None:
        """Return the seconds from `mended_ns` until all nodes serve, or None if they do not."""
        if wait_until(self._victims.whole, WHOLE_SECONDS, 1.0):
            return (time.monotonic_ns() - mended_ns) / NANOSECONDS
        # The run has failed. A restart still lets the ledger see the messages that the node holds,
        # and a restart that fails must not hide the verdict.
        with suppress(LocalClusterError):
            self._victims.make_whole()
        return None

    def _check_observable(self) -> None:
        """Raise BenchFailure if the hub looks healthy, but the load is not connected to it."""
        if not (self._router.running.ready() and self._victims.whole()):
            return
        if not wait_until(lambda: self._load.connected, RECONNECT_SECONDS):
            raise BenchFailure(
                "the router and all nodes are ready, but not all senders and readers have "
                f"connected again: {self._load.progress().why or 'no reason'}"
            )

    def _fill(self) -> tuple[int, int]:
        """Publish bursts until the router has enough messages in flight.

        Return the router's last counts of unacknowledged inputs and unconfirmed outputs. The method
        gives up after `BURSTS_MAX` bursts, and a count is then below `IN_HAND_MIN`.
        """
        in_hand = (0, 0)
        for _ in range(BURSTS_MAX):
            self._load.publish_burst()
            time.sleep(BURST_SECONDS)
            deadline = time.monotonic() + METRICS_SECONDS
            while time.monotonic() < deadline:
                in_hand = self._router.in_hand()
                if min(in_hand) >= IN_HAND_MIN:
                    return in_hand
                time.sleep(0.02)
        return in_hand

    def _has_caught_up(self) -> bool:
        """Return whether the hub is less than a second behind. Raises BenchFailure."""
        self._load.check()
        self._router.check_relay()
        self._tail.advance_to_now()
        return self._tail.owed < self._rate

    def _has_recovered(self, mended: int) -> bool:
        """Return whether the hub has recovered from a fault that was undone at the time `mended`.

        All clients must be connected, the router ready, no sender behind schedule, and every
        message confirmed before `mended` must have arrived. Raises LoadError or LocalClusterError
        if the load or the router has exited.
        """
        self._tail.advance_to_now()
        self._router.check_relay()
        self._router.running.check()
        return (
            self._load.connected
            and self._load.progress().waiting < self._rate
            and self._tail.owes_nothing_before(mended)
            and self._router.running.ready()
        )
