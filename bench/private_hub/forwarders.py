"""Gives one interface to the forwarders that a bench compares: router, shovel and rivals.

Use a forwarder as a context manager; leaving it ends everything that the forwarder started.
"""

import time
from abc import ABC, abstractmethod
from collections.abc import Sequence
from pathlib import Path
from typing import Final, Self
from urllib.parse import quote

from bench.failure import LoadError
from bench.generator.jobs import ForwardJob, SenderRoute
from bench.generator.processes import STOP, ChildProcess, wait_until
from bench.messages.bodies import PACK
from bench.private_hub.hub import BenchHub
from bench.reports.benchmark_result import FASTSTREAM, NULL, ROUTER, SHOVEL, RunOptions
from bench.resource_usage import cpu_seconds, peak_rss_bytes, tree
from deploy.local.hubex_process import HubexProcess
from deploy.local.ports import free_base_port
from router.broker.management import NotFound
from router.core.assignment import EAGER_SECONDS
from router.names import dispatch_queue
from router.observe.events import Action, read_line
from router.process.machine import worker_count

SCRAPE_SECONDS: Final = 5.0
READY_SECONDS: Final = 30.0
SETTLE_MAX_SECONDS: Final = 120.0
ASSIGNMENT_METRICS: Final = (
    "hubex_queues_owned",
    "hubex_queue_subscribers",
    "hubex_hand_overs_total",
)
EXCHANGE: Final = "hub.bench"
MODULES: Final = {
    NULL: "bench.rivals.null",
    FASTSTREAM: "bench.rivals.faststream_checking",
}


class Forwarder(ABC):
    """A program that moves messages from dispatch queues to inboxes. Methods raise LoadError."""

    name: str
    routes_by_key = True
    """Whether the forwarder finds the inbox by routing key. The router reads the body instead."""

    def __enter__(self) -> Self:
        return self

    @abstractmethod
    def __exit__(self, *_: object) -> None: ...

    @abstractmethod
    def start(self) -> None:
        """Start the forwarder and wait until it is ready."""

    @abstractmethod
    def stop(self) -> None:
        """Stop the forwarder gracefully."""

    @abstractmethod
    def check(self) -> None:
        """Raise LoadError if the forwarder has failed. Call it about once a second."""

    def pids(self) -> tuple[int, ...]:
        """Return the forwarder's top-level pids; none if it runs inside the broker."""
        return ()

    def worker_pids(self) -> tuple[int, ...]:
        """Return the pids of the processes that handle messages."""
        return self.pids()

    def rss_bytes(self) -> tuple[int, ...]:
        """Return the peak resident size of each worker process."""
        return tuple(peak_rss_bytes(pid) for pid in self.worker_pids())

    def cpu_seconds(self) -> float:
        """Return the user and system time of the forwarder's processes and their children."""
        return sum(cpu_seconds(pid) for pid in self.pids())

    def forwarded_by_worker(self) -> tuple[tuple[int, ...], ...]:
        """Return, for each router, how many messages each worker forwarded. Call it after `stop`.

        Other forwarders than the router return nothing.
        """
        return ()


class RouterForwarder(Forwarder):
    """`hubex run`, once or several times. The metrics are read every 5 s, as Prometheus would.

    The workers of `options` are shared out among its routers. A router without any is left out.
    """

    routes_by_key = False

    def __init__(
        self, hub: BenchHub, folder: Path, options: RunOptions, name: str = ROUTER
    ) -> None:
        self._hub = hub
        self._folder = folder
        self.name = name
        self._prefetch = options.prefetch
        workers = options.workers or worker_count(hub.config)
        self._worker_counts = share_out(workers, options.routers)
        self._processes: list[HubexProcess] = []
        self._scraped_at = 0.0

    def __exit__(self, *_: object) -> None:
        for process in self._processes:
            process.__exit__()
        self._processes.clear()

    def start(self) -> None:
        # One at a time: routers that start together share the cores, and may pick the same port.
        for index, workers in enumerate(self._worker_counts):
            process = self._start_router(index, workers)
            self._processes.append(process)
            process.wait_ready(READY_SECONDS)
        self._scraped_at = time.monotonic()

    def _start_router(self, index: int, workers: int) -> HubexProcess:
        name = f"router-{index}"
        port = free_base_port("127.0.0.1")
        # `forwarded_by_worker` must not count the messages of an earlier round.
        self.log_file(index).unlink(missing_ok=True)
        config_file = self._hub.variant(
            name,
            http={"port": port},
            log={"target": str(self.log_file(index))},
            workers={"count": workers, "prefetch": self._prefetch},
        )
        return HubexProcess(config_file, self._folder, port, name=name)

    def log_file(self, index: int) -> Path:
        """Return the log of the router with this index, from 0."""
        return self._folder / f"router-{index}.log"

    def wait_until_settled(self) -> None:
        """Wait until queues stop moving between workers, and workers rarely list consumers.

        For a while after each move, workers ask the management API for the consumers more often.
        Raises LoadError if queues still move after `SETTLE_MAX_SECONDS`.
        """
        deadline = time.monotonic() + SETTLE_MAX_SECONDS
        assignment = self._assignment_metrics()
        changed_at = time.monotonic()
        while time.monotonic() - changed_at < EAGER_SECONDS:
            if time.monotonic() > deadline:
                raise LoadError(f"queues still change workers after {SETTLE_MAX_SECONDS:.0f} s")
            time.sleep(1.0)
            self.check()
            latest = self._assignment_metrics()
            if latest != assignment:
                assignment = latest
                changed_at = time.monotonic()

    def _assignment_metrics(self) -> list[tuple[float, ...]]:
        return [process.gauge(*ASSIGNMENT_METRICS) for process in self._processes]

    def stop(self) -> None:
        for process in self._processes:
            if code := process.stop():
                raise LoadError(f"hubex run ended with exit code {code}")

    def check(self) -> None:
        for process in self._processes:
            process.check()
        if time.monotonic() - self._scraped_at >= SCRAPE_SECONDS:
            self._scraped_at = time.monotonic()
            for process in self._processes:
                process.metrics()

    def pids(self) -> tuple[int, ...]:
        return tuple(process.pid for process in self._processes)

    def worker_pids(self) -> tuple[int, ...]:
        return tuple(worker.pid for pid in self.pids() for worker in tree(pid)[1:])

    def forwarded_by_worker(self) -> tuple[tuple[int, ...], ...]:
        routers = enumerate(self._worker_counts)
        return tuple(_count_forwarded(self.log_file(index), workers) for index, workers in routers)


def share_out(workers: int, routers: int) -> list[int]:
    """Return the number of workers of each router that gets any. They differ by one at most."""
    return [len(range(first, workers, routers)) for first in range(min(workers, routers))]


def _count_forwarded(log_file: Path, workers: int) -> tuple[int, ...]:
    """Count each worker's forwards in a router's log. The metrics only have their sum."""
    counts = [0] * workers
    with log_file.open("rb") as lines:
        for line in lines:
            event = read_line(line)
            if event is not None and event.action == Action.FORWARDED and event.worker is not None:
                counts[event.worker] += 1
    return tuple(counts)


class ShovelForwarder(Forwarder):
    """RabbitMQ's shovel as a forwarder, which does not validate, report or flag duplicates.

    There is one shovel for each dispatch queue. It publishes with confirms to an exchange that has
    the same routes as the router. `shovel` passes messages inside the node, and `shovel-tcp`
    through AMQP on loopback.
    """

    def __init__(self, name: str, hub: BenchHub, routes: Sequence[SenderRoute]) -> None:
        """Create the shovel's exchange and bindings. Raises ManagementError."""
        self.name = name
        self._hub = hub
        self._queues = _dispatch_queues(routes)
        api = hub.api
        vhost = hub.vhost
        everything = {"configure": ".*", "write": ".*", "read": ".*"}
        api.put("permissions", vhost, hub.config.management.user, body=everything)
        api.put("exchanges", vhost, EXCHANGE, body={"type": "direct", "durable": True})
        for key, inbox in {
            (route.keys[kind], route.inboxes[kind]) for route in routes for kind in route.keys
        }:
            api.post(
                "bindings",
                vhost,
                "e",
                EXCHANGE,
                "q",
                inbox,
                body={"routing_key": key, "arguments": {}},
            )

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> None:
        uri = self._uri()
        for queue in self._queues:
            value = {
                "src-protocol": "amqp091",
                "src-uri": uri,
                "src-queue": queue,
                "src-prefetch-count": self._hub.config.workers.prefetch,
                "dest-protocol": "amqp091",
                "dest-uri": uri,
                "dest-exchange": EXCHANGE,
                "ack-mode": "on-confirm",
                "reconnect-delay": 1,
            }
            self._hub.api.put(
                "parameters", "shovel", self._hub.vhost, f"bench-{queue}", body={"value": value}
            )
        if not wait_until(
            lambda: self._states().count("running") == len(self._queues), READY_SECONDS
        ):
            raise LoadError(f"the shovels are not running after {READY_SECONDS:.0f} s")

    def stop(self) -> None:
        for queue in self._queues:
            try:
                self._hub.api.delete("parameters", "shovel", self._hub.vhost, f"bench-{queue}")
            except NotFound:
                continue
        if not wait_until(lambda: not self._states(), READY_SECONDS):
            raise LoadError("the shovels do not end")

    def check(self) -> None: ...

    def _states(self) -> list[str]:
        return [
            str(shovel.get("state")) for shovel in self._hub.api.get("shovels", self._hub.vhost)
        ]

    def _uri(self) -> str:
        management = self._hub.config.management
        broker = self._hub.config.broker
        login = f"{quote(management.user, safe='')}:{quote(management.secret(), safe='')}"
        address = "" if self.name == SHOVEL else f"{broker.host}:{broker.port}"
        return f"amqp://{login}@{address}/{quote(self._hub.vhost, safe='')}"


class RivalForwarder(Forwarder):
    """Runs a program from `bench.rivals` in as many processes as the router has workers.

    Each process consumes its share of the dispatch queues.
    """

    def __init__(
        self, name: str, hub: BenchHub, routes: Sequence[SenderRoute], folder: Path
    ) -> None:
        self.name = name
        self._hub = hub
        self._folder = folder
        queues = _dispatch_queues(routes)
        count = min(worker_count(hub.config), len(queues))
        inboxes = {route.keys[kind]: route.inboxes[kind] for route in routes for kind in route.keys}
        self._jobs = [
            ForwardJob(
                hub.target,
                tuple(queues[first::count]),
                inboxes,
                hub.config.workers.prefetch,
                str(PACK),
            )
            for first in range(count)
        ]
        self._processes: list[ChildProcess] = []

    def __exit__(self, *_: object) -> None:
        for process in self._processes:
            process.end()
        self._processes.clear()

    def start(self) -> None:
        for index, job in enumerate(self._jobs):
            errors = self._folder / f"{self.name}-{index}.stderr"
            self._processes.append(ChildProcess(MODULES[self.name], job, errors))
        # FastStream subscribes to one queue after the other, while it already drains the first
        # ones. So the wait goes on for as long as the backlog changes.
        backlog = self._backlog()
        while not wait_until(self._are_connected, READY_SECONDS):
            backlog_before, backlog = backlog, self._backlog()
            if backlog == backlog_before:
                raise LoadError(
                    f"{self.name} is not connected, "
                    f"and has forwarded nothing for {READY_SECONDS:.0f} s"
                )

    def _backlog(self) -> int:
        """Return how many messages the rival's queues hold. Raises ManagementError."""
        own = {queue for job in self._jobs for queue in job.queues}
        queues = self._hub.api.get("queues", self._hub.vhost, columns="name,messages")
        return sum(queue.get("messages") or 0 for queue in queues if queue["name"] in own)

    def _are_connected(self) -> bool:
        self.check()
        return all(process.counts["connected"] for process in self._processes)

    def stop(self) -> None:
        for process in self._processes:
            process.send(STOP)
        if not all(process.wait_done(READY_SECONDS) for process in self._processes):
            raise LoadError(f"{self.name} does not end")

    def check(self) -> None:
        for process in self._processes:
            process.check()

    def pids(self) -> tuple[int, ...]:
        return tuple(process.pid for process in self._processes)


def _dispatch_queues(routes: Sequence[SenderRoute]) -> list[str]:
    """Return the dispatch queue of each sender, once."""
    return list(dict.fromkeys(dispatch_queue(route.sender) for route in routes))
