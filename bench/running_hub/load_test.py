"""Runs `hubex bench run --hub`: a load on a running hub, with no more than a client's rights.

Every wait has a limit, so a run ends by itself. A client cannot look into the hub's queues. So a
missing message is called lost only if the hub's retries must be over, and later messages of every
sender and type have arrived (docs/how-to/load-test-your-hub.md#read-the-result).
"""

import time
from collections.abc import Callable, Sequence
from math import ceil
from pathlib import Path
from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from bench.accounting.latency import summarize
from bench.failure import BenchFailure, LoadError
from bench.generator.amqp import Address
from bench.generator.jobs import Target
from bench.generator.load_run import LoadRun
from bench.generator.processes import ABANDON_STEP, STATUS_SECONDS, STOP
from bench.interference import Interference, InterferenceMeter, local_hub_pids
from bench.messages.bodies import Bodies, parse_mix
from bench.realistic_mix import XML_WRITERS_SHARE
from bench.reports.load_test_result import Bottleneck, Circumstances, LoadResult, RateStep, Sample
from bench.resource_usage import busy_seconds, describe_machine
from bench.running_hub.clients import in_pairs
from bench.running_hub.discovery import claim_inboxes
from bench.running_hub.timeline import LoadPhase, LoadTimeline
from bench.running_hub.verdict import (
    bound_of_miss,
    count_unserved,
    failures,
    highest_held_rate,
    verdict,
)
from router.broker.connection import VHOST_REFUSED
from router.core.directory.clients import Client
from router.names import BENCH_TTL_MS, RETRY_QUEUES
from router.settings.sections import host_and_port

LOOK_SECONDS: Final = 0.1
SAMPLE_NS: Final = 10**9
PROBE_SECONDS: Final = 20.0
LAST_SECONDS: Final = 1.0
"""How long the inboxes are still read at the end, for duplicates and after an interruption."""
RETRIES_SECONDS: Final = sum(delay.ttl_ms for delay in RETRY_QUEUES) / 1000 + 10
TTL_SECONDS: Final = BENCH_TTL_MS / 1000
RUN_MAX_HOURS: Final = 8
"""The first bodies expire ten hours after the start."""
OUTSTANDING_MAX: Final = 200_000
"""The backlog at which the load stops, to spare the broker's disk: 300 MB of the realistic mix."""
PREFETCH: Final = 100
"""With this prefetch, the broker's guard has no reason to disconnect the bench's login."""


class LoadPlan(Struct, frozen=True, kw_only=True):
    """What to send, and how to judge it. Raises ValueError for an endless load or a wrong mix."""

    rates: tuple[float, ...]
    step_seconds: float
    p99_limit_ms: float
    wait_seconds: float
    """The time without any arrival after which the bench stops waiting, at the end."""
    mix: str
    pack: str
    seed: int

    def __post_init__(self) -> None:
        if not (all(self.rates) and self.step_seconds > 0):
            raise ValueError("--hub needs --rate and --seconds")
        if len(self.rates) * self.step_seconds > RUN_MAX_HOURS * 3600:
            raise ValueError(f"a load on a running hub lasts at most {RUN_MAX_HOURS} hours")
        # A wrong mix must fail here, and not in the senders' process.
        Bodies(self.seed, time.time(), parse_mix(self.mix), count=100, pack=self.pack)

    @property
    def steps(self) -> tuple[tuple[float, int], ...]:
        """The rate and the number of messages of each step."""
        return tuple((rate, ceil(rate * self.step_seconds)) for rate in self.rates)


class _PlayedStep(NamedTuple):
    """What is known when a step ends. Its late messages are added to `phase` afterwards."""

    phase: LoadPhase
    held: bool
    bound: Bottleneck
    cpu_share: float
    interference: Interference


class LoadTest:
    """One load test. Its journals go into `folder`, and `show` gets a sample every second."""

    def __init__(
        self,
        address: Address,
        clients: Sequence[Client],
        plan: LoadPlan,
        folder: Path,
        show: Callable[[Sample], None],
    ) -> None:
        self._address = address
        self._pairs = in_pairs(clients)
        self._plan = plan
        self._show = show
        self._timeline = LoadTimeline(plan.p99_limit_ms)
        self._played: list[_PlayedStep] = []
        self._is_interrupted = False
        self._is_step_abandoned = False
        self._missing = 0
        self._load = LoadRun(
            Target(address),
            self._pairs,
            folder,
            seed=plan.seed,
            mix=dict(parse_mix(plan.mix)),
            xml_senders=XML_WRITERS_SHARE,
            pack=plan.pack,
            steps=plan.steps,
            prefetch=PREFETCH,
            on_records=self._timeline.add,
        )

    def interrupt(self) -> None:
        """Make `run` return the result so far. Call this from a signal handler.

        Before the first step there is no result, and this raises KeyboardInterrupt.
        """
        self._is_interrupted = True
        if not self._timeline.origin_ns:
            raise KeyboardInterrupt

    def run(self) -> LoadResult:
        """Run the load. Raises LoadError if it cannot start, and BenchFailure."""
        started = time.strftime("%Y-%m-%dT%H:%M:%S%z")
        with self._load:
            obstacle = self._connect() or self._try_routes()
            if not obstacle:
                for rate, count in self._plan.steps:
                    self._played.append(self._play_step(rate, count))
                    if self._is_interrupted or not self._played[-1].held:
                        break
                return self._result(started, are_missing_lost=self._settle())
        raise LoadError(obstacle)

    # ---- before the load -------------------------------------------------------------------------

    def _connect(self) -> str:
        """Connect all clients; return what prevents that, or ""."""
        try:
            with claim_inboxes(self._address):
                self._load.start_reading()
            self._load.start()
        except BenchFailure:
            if not self._is_at_connection_limit():
                raise
            return (
                f"the hub's limit on one login does not allow {2 * len(self._pairs)} connections: "
                "raise topology.client_max_connections"
            )
        except LoadError as refusal:
            return str(refusal)
        return ""

    def _is_at_connection_limit(self) -> bool:
        """Return whether the broker keeps some connections out of a vhost that others are in."""
        progress = self._load.progress()
        return progress.why == VHOST_REFUSED and progress.recipients_connected > 0

    def _try_routes(self) -> str:
        """Send each type of message on each route; return why a load makes no sense, or ""."""
        probes = self._probe()
        sending, reading = self._load.processes
        if probes.reported:
            return (
                f"the hub refuses the bench's messages (see --pack and --mix): {reading.last_cause}"
            )
        if not sending.counts["confirmed"]:
            return f"the broker confirmed no message in {PROBE_SECONDS:g} s: ask `hubex health` why"
        if not probes.arrived:
            return (
                f"the broker takes messages, but none arrived in {PROBE_SECONDS:g} s: "
                f"is a router running for vhost {self._address.vhost!r}?"
            )
        # A hub that drops only some of a sender's messages is for the ledger to judge.
        for index, (_, recipient) in enumerate(self._pairs):
            if index not in self._timeline.senders_heard:
                return (
                    f"nothing arrived for {recipient.id} in {PROBE_SECONDS:g} s: "
                    "is a --vhost of `hubex clients add --bench` missing here?"
                )
        return ""

    def _probe(self) -> LoadPhase:
        """Send probes and wait for them, longer while an earlier run's backlog is ahead of them."""
        sending, reading = self._load.processes
        probes = self._send_probes()

        def is_outcome_known() -> bool:
            # The journals are ahead of the state that each process reports at intervals.
            lacks_cause = probes.reported > 0 and not reading.last_cause
            return probes.is_complete and sending.counts["confirmed"] > 0 and not lacks_cause

        for _ in range(ceil(TTL_SECONDS / PROBE_SECONDS)):
            leftovers = reading.counts["leftovers"]
            self._observe(PROBE_SECONDS, until=is_outcome_known)
            if reading.counts["leftovers"] == leftovers:
                break
        return probes

    def _send_probes(self) -> LoadPhase:
        sending, _ = self._load.processes
        planned = len(self._pairs) * sending.counts["models"]
        probes = self._timeline.begin(time.monotonic_ns(), 0.0, planned)
        self._load.publish_probes()
        return probes

    # ---- the load --------------------------------------------------------------------------------

    def _play_step(self, rate: float, count: int) -> _PlayedStep:
        """Send one rate, and wait until it is known whether it held."""
        processes = self._load.processes
        for process in processes:
            process.longest_stall_seconds = 0.0
        meter = InterferenceMeter(local_hub_pids())
        with meter.measuring():
            busy_before = {process.pid: busy_seconds(process.pid) for process in processes}
            phase = self._timeline.begin(time.monotonic_ns(), rate, count)
            self._load.start_step()
            self._observe(
                self._plan.step_seconds, until=lambda: self._outstanding() > OUTSTANDING_MAX
            )
            now_ns = time.monotonic_ns()
            busiest_seconds = max(busy_seconds(pid) - before for pid, before in busy_before.items())
        cpu_share = min(1.0, busiest_seconds * 1e9 / (now_ns - phase.begin_ns))

        limit_ms = self._plan.p99_limit_ms
        if phase.due(now_ns) < count:
            phase.planned = phase.due(now_ns)
            self._abandon_step()
        else:
            self._observe(limit_ms / 1000 + 2 * STATUS_SECONDS, until=lambda: phase.is_complete)
        held = phase.is_timely and not self._is_step_abandoned
        if held or self._is_interrupted:
            return _PlayedStep(phase, held, Bottleneck.NONE, cpu_share, meter.result())
        bound = bound_of_miss(
            cpu_share=cpu_share,
            stall_ms=1000 * max(process.longest_stall_seconds for process in processes),
            p99_ms=max(limit_ms, phase.histogram.get_value_at_percentile(99) / 1000),
            is_limited=self._over_quota() > 0 or self._is_at_connection_limit(),
        )
        return _PlayedStep(phase, held, bound, cpu_share, meter.result())

    def _observe(self, seconds: float, until: Callable[[], bool]) -> None:
        """Follow the journals until the time is over, the condition holds, or an interruption."""
        _, reading = self._load.processes
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline and not (self._is_interrupted or until()):
            time.sleep(LOOK_SECONDS)
            flushed_ns = reading.counts["flushed_ns"]  # before the journals are read
            self._missing = self._load.missing()
            now_ns = time.monotonic_ns()
            if self._timeline.origin_ns and now_ns - self._timeline.sampled_ns >= SAMPLE_NS:
                self._show(self._timeline.sample(now_ns, flushed_ns, self._connections_down()))

    def _connections_down(self) -> int:
        progress = self._load.progress()
        return 2 * len(self._pairs) - progress.senders_connected - progress.recipients_connected

    def _outstanding(self) -> int:
        return self._timeline.outstanding(time.monotonic_ns())

    def _over_quota(self) -> int:
        _, reading = self._load.processes
        return reading.counts["over_quota"]

    def _abandon_step(self) -> None:
        self._is_step_abandoned = True
        sending, _ = self._load.processes
        sending.send(ABANDON_STEP)

    # ---- the end ---------------------------------------------------------------------------------

    def _settle(self) -> bool:
        """Wait for the last messages, and return whether those that are still missing are lost."""
        sending, _ = self._load.processes
        ended_ns = time.monotonic_ns()
        if sending.counts["waiting"] and not self._played[-1].held:
            self._abandon_step()  # the senders' own backlog would only prolong an overload

        def is_over() -> bool:
            is_idle = not (sending.counts["waiting"] or sending.counts["in_flight"])
            is_all_sent = (self._is_step_abandoned and is_idle) or not self._outstanding()
            is_wait_over = self._quiet_seconds(ended_ns) >= self._plan.wait_seconds
            return (is_all_sent and not self._missing) or is_wait_over

        self._observe(TTL_SECONDS, until=is_over)
        slowest_us = max(phase.histogram.get_max_value() for phase in self._timeline.phases)
        may_have_expired = slowest_us / 1e6 > TTL_SECONDS / 2
        are_retries_over = self._quiet_seconds(ended_ns) >= RETRIES_SECONDS
        can_tell = are_retries_over and not (may_have_expired or self._is_step_abandoned)
        have_probes_arrived = not self._is_interrupted and self._probe_again(ended_ns).is_complete
        sending.send(STOP)
        time.sleep(LAST_SECONDS)
        return can_tell and have_probes_arrived

    def _probe_again(self, ended_ns: int) -> LoadPhase:
        """Try each route after the load, which ended at `ended_ns`.

        The ledger does not show a dead broker, which confirms nothing and so owes nothing. The
        probes get the rest of the plan's wait, and a short time of their own if that is used up.
        """
        wait_seconds = self._plan.wait_seconds
        missing_before = self._missing
        probes = self._send_probes()

        def is_over() -> bool:
            if probes.is_complete and self._missing <= missing_before:
                return True
            had_own_time = self._quiet_seconds(probes.begin_ns) >= min(PROBE_SECONDS, wait_seconds)
            return had_own_time and self._quiet_seconds(ended_ns) >= wait_seconds

        left_seconds = TTL_SECONDS - (probes.begin_ns - ended_ns) / 1e9
        self._observe(max(PROBE_SECONDS, left_seconds), until=is_over)
        return probes

    def _quiet_seconds(self, since_ns: int) -> float:
        """Return how long nothing has arrived, counted from `since_ns` at the earliest."""
        return (time.monotonic_ns() - max(since_ns, self._timeline.last_arrival_ns)) / 1e9

    def _unserved_clients(self) -> int:
        """Count the clients of which nothing has arrived since the last probes were sent."""
        if self._is_interrupted:
            return 0
        vhosts = [recipient.vhosts[0] for _, recipient in self._pairs]
        return count_unserved(vhosts, self._timeline.senders_heard, self._is_at_connection_limit())

    def _result(self, started: str, are_missing_lost: bool) -> LoadResult:
        ledger = self._load.ledger_so_far()
        # A refusal for quota is the hub's right.
        ledger = replace(
            ledger, wrongly_refused=max(0, ledger.wrongly_refused - self._over_quota())
        )
        not_arrived = 0
        if not are_missing_lost:
            not_arrived = ledger.lost
            examples = {
                name.replace("lost", "not_arrived"): ids for name, ids in ledger.examples.items()
            }
            ledger = replace(ledger, lost=0, examples=examples)
        steps = tuple(map(self._step, self._played))
        is_interrupted = self._is_interrupted
        unserved_clients = self._unserved_clients()
        has_failed = bool(unserved_clients or failures(ledger, not_arrived, is_interrupted))
        return LoadResult(
            command="load",
            started=started,
            verdict=verdict(
                steps,
                ledger,
                not_arrived,
                self._plan.p99_limit_ms,
                is_interrupted,
                unserved_clients,
            ),
            passed=steps[0].held and not (has_failed or is_interrupted),
            interrupted=is_interrupted,
            highest_held_rate=highest_held_rate(steps),
            bound=steps[-1].bound,
            steps=steps,
            samples=tuple(self._timeline.samples),
            ledger=ledger,
            not_arrived=not_arrived,
            unserved_clients=unserved_clients,
            circumstances=self._circumstances(),
        )

    def _step(self, played: _PlayedStep) -> RateStep:
        phase = played.phase
        return RateStep(
            rate=phase.rate,
            start_seconds=round((phase.begin_ns - self._timeline.origin_ns) / 1e9, 2),
            seconds=round(phase.planned / phase.rate, 2),
            due=max(phase.planned, phase.arrived),  # the senders stop a moment after the command
            arrived=phase.arrived,
            latency=summarize(phase.histogram) if phase.arrived else None,
            held=played.held,
            bound=played.bound,
            generator_cpu_share=round(played.cpu_share, 2),
            interference=played.interference,
        )

    def _circumstances(self) -> Circumstances:
        vhosts = [client.vhosts[0] for client, _ in self._pairs]
        return Circumstances(
            addresses=tuple(host_and_port(*each) for each in self._address.endpoints),
            vhosts=tuple(dict.fromkeys(vhosts)),
            tls=bool(self._address.ca_file),
            clients=len(vhosts),
            converted_clients=len(vhosts) - vhosts.count(self._address.vhost),
            mix=self._plan.mix,
            p99_limit_ms=self._plan.p99_limit_ms,
            generator=describe_machine({}),
        )
