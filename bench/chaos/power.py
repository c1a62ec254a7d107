"""Simulates a power cut of the whole site, and checks the hub's state afterwards.

Just before each cut, a command changes the directory. The streams then lose that change and
everything written after it. See docs/delivery/failures.md#power-cuts.
"""

import contextlib
import os
import signal
from pathlib import Path
from typing import Final, Self

from msgspec.structs import replace

from admin.topology.apply import change
from admin.topology.command import ChangeOptions
from bench.chaos.router import RouterUnderTest
from bench.generator.processes import wait_until
from bench.private_hub.hub import BenchHub
from deploy.local import LocalCluster
from deploy.local.hubex_process import HUBEX, HubexProcess
from router.core.directory.sharing import SharingPolicy, SharingRule
from router.core.directory.version import Content, Version, content_of

WATCH: Final = (*HUBEX, "watch", "--config")
CHECK_SECONDS: Final = 90.0
LOOK_SECONDS: Final = 0.5


class PowerCuts:
    """Injects power cuts. As a context manager, it also runs the hub's watch process.

    `untrue` collects the errors found in the hub's state after the cuts.
    """

    def __init__(
        self, cluster: LocalCluster, hub: BenchHub, router: RouterUnderTest, folder: Path
    ) -> None:
        self._cluster = cluster
        self._hub = hub
        self._router = router
        self._folder = folder
        self._stream_sizes: dict[Path, int] = {}
        self._confirmed_number = 0
        self.untrue: list[str] = []

    def __enter__(self) -> Self:
        self._watch = self._start_watch()
        return self

    def __exit__(self, *_: object) -> None:
        self._watch.__exit__()

    def _start_watch(self) -> HubexProcess:
        port = self._hub.config.watch.port
        return HubexProcess(
            self._hub.config_file, self._folder, port, WATCH, name="watch", ready_page="/livez"
        )

    def prepare(self) -> None:
        """Record the streams' current sizes, then change the directory. Raises ManagementError."""
        self.check_reports()
        self._stream_sizes = {
            file: size for node in self._cluster.nodes for file, size in node.stream_sizes().items()
        }
        applied = change(
            self._hub.config,
            self._hub.api,
            _with_new_rule,
            ChangeOptions("bench chaos"),
            say=lambda _: None,
        )
        self._confirmed_number = applied.version.number

    def cut(self) -> None:
        """Kill the nodes, the router and the watch."""
        pids = (self._router.running.pid, *self._router.workers(), self._watch.pid)
        for node in self._cluster.nodes:
            node.signal(signal.SIGKILL)
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def restore(self) -> None:
        """Cut the streams back to the sizes that `prepare` recorded, and start everything again.

        Raises LocalClusterError.
        """
        for node in self._cluster.nodes:
            node.kill9()
            node.cut_streams_back(self._stream_sizes)
        self._cluster.up()
        self._router.start()
        self._watch.__exit__()
        self._watch = self._start_watch()

    def check_directory(self) -> None:
        """Check that the router, which must be ready, uses the last confirmed directory version.

        A failed check adds a line to `untrue`, and raises nothing.
        """
        if not wait_until(lambda: self._router.directory_number() > 0, CHECK_SECONDS, LOOK_SECONDS):
            self.untrue.append("after a power cut, health names no version of the directory")
        elif (number := self._router.directory_number()) != self._confirmed_number:
            self.untrue.append(
                f"after a power cut, the directory has version {number}, "
                f"not {self._confirmed_number}"
            )

    def check_reports(self) -> None:
        """Check that `hubex watch` has not reported any message as overdue or lost.

        A failed check, or a watch that does not become active, adds a line to `untrue`.

        Such a report would be false: no message of the load has a deadline, and none is lost.
        """
        if not wait_until(
            lambda: self._watch.gauge("hubex_watch_active")[0] > 0, CHECK_SECONDS, LOOK_SECONDS
        ):
            self.untrue.append("the watch does not work")
        elif count := int(self._watch.gauge("hubex_watch_notices_total")[0]):
            self.untrue.append(f"the watch has reported {count} messages as lost")


def _with_new_rule(before: Version | None) -> Content:
    """Return the directory with one newly named sharing rule in place of all earlier rules.

    The rule forbids nothing that the load sends.
    """
    name = f"before-the-cut-{before.number if before else 0}"
    return replace(
        content_of(before),
        sharing=SharingPolicy(rule=(SharingRule(name, False, use_cases=("RS-URL",)),)),
    )
