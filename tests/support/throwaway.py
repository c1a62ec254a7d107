"""Starts `hubex demo --serve`, and reads its description."""

import json
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from demo.hub import WORDS
from demo.vendor import NAME
from deploy.local import processes
from tests.support.hub import started
from tests.support.waiting import wait_until

SECONDS = 280


def processes_of(root: Path) -> list[tuple[processes.Process, str]]:
    folder = root.resolve() / NAME
    tags = (str(folder), *(f"{folder}/{word}" for word in WORDS))
    return [(found, tag) for tag in tags for found in processes.find(tag)]


@contextmanager
def serving(root: Path, *options: str) -> Iterator[subprocess.Popen[str]]:
    try:
        with started("demo", "--serve", "--root", str(root), *options) as running:
            yield running
    finally:
        for found, tag in processes_of(root):
            processes.send(found, tag, signal.SIGKILL)


def description(root: Path, running: subprocess.Popen[str]) -> dict:
    """Wait for the file of this very demo."""

    def look() -> dict | None:
        assert running.poll() is None, running.communicate()
        with suppress(FileNotFoundError):
            hub = json.loads((root / NAME / "hub.json").read_text())
            return hub if hub["pid"] == running.pid else None
        return None

    return wait_until("the hub is ready", look, SECONDS)
