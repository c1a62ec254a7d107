"""A running `hubex watch` beside a test's hub."""

import json
import subprocess
import sys
from collections.abc import Sequence

from router.core.protocol.overdue import Reason
from router.settings.config import load_config
from tests.support.hub import CHECKOUT, HUBEX, Hub, wait_until
from tests.support.listening import free_port
from tests.support.pages import page
from watch.api import ClientStatus, EventsError, IndexedEvent, WatchClient


class Watch:
    """A `hubex watch`. One with a `name` is another watch of the same hub, with a file and a port
    of its own.

    `within` is a command that runs it and is replaced by it. `sabotage` names a fault of
    tests/support/sabotage/watch.
    """

    def __init__(
        self, hub: Hub, name: str = "", *, within: Sequence[str] = (), sabotage: str = ""
    ) -> None:
        self._hub = hub
        own = {
            "HUBEX_WATCH__FILE": str(hub.folder / f"{name}.sqlite"),
            "HUBEX_WATCH__PORT": str(free_port()),
        }
        own = own if name else {}
        settings = load_config(hub.config, own).watch
        self.port, self.token, self.file = settings.port, settings.pages_secret(), settings.file
        self.settings = settings
        self.api = WatchClient(settings)
        program = (
            (sys.executable, "-m", "tests.support.sabotage.watch", sabotage) if sabotage else HUBEX
        )
        self._command = [
            *within,
            "env",
            *map("=".join, own.items()),
            *program,
            "watch",
            "--config",
            str(hub.config),
        ]
        self.process: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def spawn(self) -> None:
        with self._hub.output.open("ab") as output:
            self.process = subprocess.Popen(
                self._command, cwd=CHECKOUT, stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )

    def start(self) -> None:
        self.spawn()
        try:
            wait_until("the watch hears", self.verdicts)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self._hub.tail()}") from None

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def remove_file(self) -> None:
        for part in self.file.parent.glob(f"{self.file.name}*"):
            part.unlink()

    def get(self, path: str) -> str:
        return page(self.port, path, self.token)[1]

    def metric(self, name: str) -> float | None:
        """Return a metric without labels; None while the watch does not answer."""
        lines = (line.partition(" ") for line in self.get("/metrics").splitlines())
        return next((float(value) for series, _, value in lines if series == name), None)

    @property
    def is_active(self) -> bool:
        return self.metric("hubex_watch_active") == 1

    def verdicts(self) -> list[ClientStatus]:
        """Return its verdicts; none while it does not answer or hear. It must not have crashed."""
        assert self.process is None or (self.process.poll() or 0) <= 0, (
            f"the watch has ended\n{self._hub.tail()}"
        )
        try:
            return self.api.summary().verdicts
        except EventsError:
            return []

    def wait_verdict(
        self, client: str, reason: Reason | None = None, **counts: int
    ) -> ClientStatus:
        """Wait for a verdict on a client with this reason and these values of its fields."""

        def find() -> ClientStatus | None:
            fitting = (
                each
                for each in self.verdicts()
                if each.client == client and reason in (None, each.reason)
            )
            return next(
                (
                    each
                    for each in fitting
                    if all(getattr(each, name) == counts[name] for name in counts)
                ),
                None,
            )

        try:
            return wait_until(f"{client} is {reason or 'judged'} with {counts}", find)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.verdicts()}\n{self._hub.tail()}") from None

    def wait_stored(self, identifier: str, action: str = "forwarded") -> None:
        """Wait until it has this event of a message."""

        def is_stored() -> bool:
            try:
                return any(each.action == action for each in self.api.find([identifier]))
            except EventsError:
                return False

        wait_until(f"the watch has `{action}` of {identifier}", is_stored)


def health_of(hub: Hub, kind: str) -> str:
    """Return what health says of its parts of a kind: "UP", what is wrong with them, or "" if it
    has none."""
    parts = [part for part in json.loads(hub.get("/health")[1])["parts"] if part["kind"] == kind]
    wrong = "; ".join(f"{part['health']} {part['why']}" for part in parts if part["health"] != "UP")
    return wrong or "UP" * bool(parts)


def everything(index: WatchClient) -> list[IndexedEvent]:
    """As a program does that follows the hub from the beginning."""
    found: list[IndexedEvent] = []
    after = 0
    while (answer := index.following(after, 0)).events:
        found += answer.events
        after = answer.last
    return found
