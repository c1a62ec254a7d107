"""The router of a chaos run, with a relay between it and the broker that can be stopped."""

from pathlib import Path
from typing import Final, Self

from bench.chaos.relay import HOST, RelayJob
from bench.failure import BenchFailure
from bench.generator.processes import ChildProcess, wait_until
from bench.private_hub.hub import BenchHub
from bench.resource_usage import tree
from deploy.local.hubex_process import HubexProcess
from router.status.health import Health, PartKind

RELAY_SECONDS: Final = 10.0


class RouterUnderTest:
    """A context manager that runs a router behind a TCP proxy.

    `broker` overrides keys in the `[broker]` section of the router's settings.
    """

    def __init__(self, hub: BenchHub, folder: Path, **broker: int) -> None:
        self._hub = hub
        self._folder = folder
        self._broker = broker
        there = hub.config.broker
        self._relay = ChildProcess(
            "bench.chaos.relay", RelayJob(there.host, there.port), folder / "relay.stderr"
        )
        self._process: HubexProcess | None = None

    def __enter__(self) -> Self:
        if not wait_until(lambda: self._relay.counts["port"] > 0, RELAY_SECONDS):
            self._relay.end()
            raise BenchFailure("the relay between router and broker does not start")
        way = {"host": HOST, "port": self._relay.counts["port"], **self._broker}
        self._config_file = self._hub.variant("relayed", broker=way)
        return self

    def __exit__(self, *_: object) -> None:
        if self._process is not None:
            self._process.__exit__()
        self._relay.end()

    def start(self) -> None:
        """Start the router, or start it again after it was killed."""
        if self._process is not None:
            self._process.__exit__()
        self._process = HubexProcess(self._config_file, self._folder, self._hub.config.http.port)

    @property
    def running(self) -> HubexProcess:
        assert self._process is not None  # started
        return self._process

    def check_relay(self) -> None:
        """Raise BenchFailure if the relay has crashed, which cuts the router off for good."""
        self._relay.check()

    def workers(self) -> list[int]:
        """Return the pids of the running workers."""
        return [process.pid for process in tree(self.running.pid)[1:]]

    def in_hand(self) -> tuple[int, int]:
        """Return the router's unacknowledged inputs and unconfirmed outputs, from its metrics."""
        unsettled, unconfirmed = self.running.gauge(
            "hubex_unsettled_inputs", "hubex_unconfirmed_outputs"
        )
        return int(unsettled), int(unconfirmed)

    def directory_number(self) -> int:
        """Return the directory version in the router's health report, or 0 if there is none."""
        report = self.running.health()
        parts = (part for part in report.parts if part.kind is PartKind.DIRECTORY) if report else ()
        return next(
            (int(part.why.removeprefix("version ")) for part in parts if part.health is Health.UP),
            0,
        )

    @property
    def relay_pid(self) -> int:
        return self._relay.pid
