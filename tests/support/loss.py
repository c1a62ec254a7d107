"""A hub under load, and the faults that the loss tests inflict on it."""

import os
import signal
import sys
import time
import tomllib
from collections.abc import Callable
from pathlib import Path

from bench.hub import BenchHub
from bench.job import ring
from bench.load import LoadRun
from bench.procstat import tree
from deploy.local import LocalCluster
from deploy.local.access import settings_toml
from deploy.local.hubex_process import HubexProcess
from router.broker.queue_consumers import seen_in
from router.core.assignment import shard_number
from router.core.directory import Client
from router.core.outcomes import Failure
from tests.support.listening import free_port
from tests.support.pages import page

CONFIRM_TIMEOUT_SECONDS = 5


class Hub:
    """A bench hub and how to run it. `sabotage` names a module of tests/support/sabotage."""

    def __init__(
        self, cluster: LocalCluster, folder: Path, clients: list[Client], vhost: str, workers: int = 2
    ) -> None:
        self.bench = BenchHub(cluster, folder, clients, vhost=vhost, workers=workers)
        self.folder, self.clients = folder, clients
        self.bench.apply()

    def run(self, sabotage: str = "") -> HubexProcess:
        port = self.bench.config.http.port
        if not sabotage:
            return HubexProcess(self.bench.config_file, self.folder, port)
        command = (sys.executable, "-m", "tests.support.sabotage", sabotage)
        return HubexProcess(self.bench.config_file, self.folder, port, command)

    def replica(self, name: str) -> HubexProcess:
        """Another supervisor of the same hub, its log in `<name>.log`."""
        table = tomllib.loads(self.bench.config_file.read_text())
        table["log"]["target"] = str(self.folder / f"{name}.log")
        table["http"]["port"] = port = free_port()
        config_file = self.folder / f"{name}.toml"
        config_file.write_text(settings_toml(table))
        return HubexProcess(config_file, self.folder, port)

    def consumers(self) -> dict[str, str]:
        """The worker that each shard is delivered to, as the management API tells (a second late)."""
        return {
            queue: seen.active
            for queue, seen in seen_in(self.bench.api.get("consumers", self.bench.vhost)).items()
            if seen.active is not None and shard_number(queue) is not None
        }

    def load(self, clients: list[Client] | None = None, **options: object) -> LoadRun:
        pairs = ring(clients or self.clients)
        return LoadRun(self.bench.target, pairs, self.folder, **options)  # type: ignore[arg-type]

    @property
    def idle(self) -> Callable[[], bool]:
        return self.bench.is_idle

    def log_lines(self, name: str = "events") -> list[bytes]:
        return (self.folder / f"{name}.log").read_bytes().splitlines()


def impatient(hub: Hub) -> Hub:
    """The hub with a short confirm timeout."""
    with hub.bench.config_file.open("a") as config:
        config.write(f"\n[delivery]\nconfirm_timeout_seconds = {CONFIRM_TIMEOUT_SECONDS}\n")
    return hub


def readiness(hub: Hub) -> tuple[int, str]:
    return page(hub.bench.config.http.port, "/readyz")


def wait_readiness(hub: Hub, code: int, seconds: float = 40.0) -> str:
    deadline = time.monotonic() + seconds
    while (found := readiness(hub))[0] != code:
        assert time.monotonic() < deadline, found
        time.sleep(0.2)
    return found[1]


def kill9(pid: int) -> None:
    """SIGKILL of a process that this test started."""
    os.kill(pid, signal.SIGKILL)


def broken(router: HubexProcess, failure: Failure) -> int:
    """How often this broke, over all workers, as written last."""
    series = [line.rpartition(b" ") for line in router.metrics().splitlines()]
    of_it = f'failure="{failure}"'.encode()
    return sum(
        int(float(value))
        for name, _, value in series
        if name.startswith(b"hubex_broker_failures_total{") and of_it in name
    )


def workers_of(router: HubexProcess) -> list[int]:
    """Pids of the live workers."""
    return [process.pid for process in tree(router.pid)[1:]]


def kill_all(router: HubexProcess) -> None:
    """The supervisor first, so that it starts no worker again; the workers with it, so that none drains."""
    for process in tree(router.pid):
        os.kill(process.pid, signal.SIGSTOP)
    for process in tree(router.pid)[1:]:
        kill9(process.pid)
    kill9(router.pid)
