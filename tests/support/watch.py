"""A running `hubex watch` beside a test's hub."""

import json
import os
import signal
import subprocess
from contextlib import suppress
from typing import Any

from router.settings.config import load_config
from tests.support.hub import CHECKOUT, HUBEX, A, Hub, wait_until
from tests.support.pages import page


class Watch:
    """A running `hubex watch`."""

    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        settings = load_config(hub.config, {}).watch
        self.port, self.token = settings.port, settings.pages_secret()
        self.process: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> "Watch":
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def spawn(self) -> None:
        with self._hub.output.open("ab") as output:
            self.process = subprocess.Popen(
                [*HUBEX, "watch", "--config", str(self._hub.config)],
                cwd=CHECKOUT,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            )

    def start(self) -> None:
        self.spawn()
        wait_until("the watch hears", lambda: any(each["hears"] for each in self.page().get("vhosts", {}).values()))

    def kill(self) -> None:
        if self.process is not None:
            with suppress(ProcessLookupError):
                os.kill(self.process.pid, signal.SIGKILL)
            self.process.wait()

    def get(self, path: str) -> str:
        return page(self.port, path, self.token)[1]

    def page(self) -> dict[str, Any]:
        """What it knows; nothing while it does not answer."""
        status, text = page(self.port, "/pairs", self.token)
        known: dict[str, Any] = json.loads(text) if status == 200 else {}
        return known

    def wait_pair(self, in_inbox: int, acknowledged: int) -> None:
        """Until it knows so much of A's messages to S."""

        def seen() -> bool:
            of_a = [pair for pair in self.page()["pairs"] if pair["sender"] == A]
            found = [(pair["in_inbox"], pair["acknowledged"]) for pair in of_a]
            return found == [(in_inbox, acknowledged)]

        try:
            wait_until(f"{in_inbox} in the inbox, {acknowledged} acknowledged", seen)
        except AssertionError as error:
            streams = [line for line in self._hub.get("/metrics")[1].splitlines() if line.startswith("hubex_events_")]
            raise AssertionError("\n".join([str(error), str(self.page()), *streams, self._hub.tail()])) from None
