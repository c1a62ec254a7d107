"""Runs a hubex command, by default `hubex run`, as a child of the demo, a benchmark or a test."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final, Self

import msgspec

from deploy.local.processes import LocalClusterError
from router import http_client
from router.status.health import HealthReport

STOP_SECONDS: Final = 40.0
POLL_SECONDS: Final = 0.05
HUBEX: Final = (sys.executable, "-P", "-c", "from cli.app import main; main()")
ROUTER: Final = (*HUBEX, "run", "--config")


class HubexProcess:
    """A running router, or another `command` whose last argument is a configuration file.

    The constructor starts the process, and the end of a `with` block kills it. Its output goes to
    `<name>.stderr` in `folder`. The process does not inherit our HUBEX_ variables; `marks` are
    extra environment variables for it. Methods raise LocalClusterError, which calls the process by
    its `title`, or else its `name`.
    """

    def __init__(
        self,
        config_file: Path,
        folder: Path,
        http_port: int,
        command: Sequence[str] = ROUTER,
        marks: Mapping[str, str] | None = None,
        *,
        name: str = "router",
        title: str = "",
        ready_page: str = "/readyz",
    ) -> None:
        self._url = f"http://127.0.0.1:{http_port}"
        self._name = title or name
        self._ready_page = ready_page
        self._output = folder / f"{name}.stderr"
        with self._output.open("ab") as output:
            self._process = subprocess.Popen(
                [*command, str(config_file)],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                env={**without_settings(os.environ), **(marks or {})},
                # Ctrl-C at the terminal does not reach it, and Linux gives it a fair share of the
                # processors (`bench.generator.processes`).
                start_new_session=True,
            )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        if self._process.poll() is None:
            self._process.kill()
            self._process.wait()

    @property
    def pid(self) -> int:
        return self._process.pid

    def check(self) -> None:
        """Raise LocalClusterError if the process has exited."""
        if (code := self._process.poll()) is not None:
            if code < 0:
                raise LocalClusterError(f"the {self._name} was killed by signal {-code}")
            lines = self._output.read_text(encoding="utf-8", errors="replace").strip().splitlines()
            raise LocalClusterError(
                f"the {self._name} ended with exit code {code}: "
                f"{lines[-1] if lines else 'no output'}"
            )

    def wait_ready(self, seconds: float = 60.0) -> None:
        """Wait until `ready_page` answers 200. Raises LocalClusterError on an exit or a timeout."""
        deadline = time.monotonic() + seconds
        while not self.ready():
            self.check()
            if time.monotonic() > deadline:
                raise LocalClusterError(
                    f"the {self._name} is not ready after {seconds:.0f} s: "
                    f"see {self._output.parent}"
                )
            time.sleep(POLL_SECONDS)

    def ready(self) -> bool:
        return self._page(self._ready_page) is not None

    def health(self) -> HealthReport | None:
        """Return the report of /health, or None if there is no answer or the hub is DOWN."""
        page = self._page("/health")
        return None if page is None else msgspec.json.decode(page, type=HealthReport)

    def metrics(self) -> bytes:
        """Return the text of /metrics, or nothing if there is no answer."""
        return self._page("/metrics") or b""

    def gauge(self, *names: str) -> tuple[float, ...]:
        """Return each metric's sum over all its series, or 0 if there is no answer."""
        series = [
            line.rpartition(" ")
            for line in self.metrics().decode().splitlines()
            if not line.startswith("#")
        ]
        return tuple(
            sum(float(value) for found, _, value in series if found.partition("{")[0] == name)
            for name in names
        )

    def signal(self, number: signal.Signals) -> None:
        self._process.send_signal(number)

    def stop(self) -> int:
        """Send SIGTERM, wait until the process has drained, and return its exit code.

        After `STOP_SECONDS`, kill the process and raise LocalClusterError.
        """
        self._process.send_signal(signal.SIGTERM)
        try:
            return self._process.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            self.__exit__()
            raise LocalClusterError(
                f"the {self._name} did not drain in {STOP_SECONDS:.0f} s"
            ) from None

    def _page(self, path: str) -> bytes | None:
        """Fetch a page; return None unless the answer is 200."""
        try:
            answer = http_client.request("GET", self._url + path, timeout_seconds=5)
        except http_client.HttpError:
            return None
        return answer.body if answer.status == 200 else None


def without_settings(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the environment without HUBEX_ variables, which would change the configuration."""
    return {name: value for name, value in environment.items() if not name.startswith("HUBEX_")}
