"""Times commands against a watch's file, which this process serves as a watch would."""

import subprocess
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from deploy.local.hubex_process import HUBEX
from router.core.directory.version import Content
from router.status.http import HttpServer
from watch.process.metrics import WatchFindings
from watch.process.pages import REQUEST_SECONDS, WatchPages

ROUNDS: Final = 3
TimedCommand = Callable[..., tuple[float, str]]
"""Runs `hubex` with these words, and returns its shortest time in seconds and its output."""


@contextmanager
def served(
    file: Path, folder: Path, content: Content | None = None, *, stdout: int = subprocess.PIPE
) -> Iterator[TimedCommand]:
    """Serve the watch's API from a file. The commands' configuration is written into `folder`."""
    server = HttpServer("127.0.0.1", 0, most_connections=8, request_seconds=REQUEST_SECONDS)
    token = folder / "token"
    token.touch(0o600)
    token.write_text(uuid.uuid4().hex)
    config = folder / "hubex.toml"
    config.write_text(f'[watch]\nport = {server.port}\ntoken_file = "{token}"\n')

    def run(words: tuple[str, ...]) -> tuple[float, str]:
        command = [*HUBEX, *words, "--config", str(config)]
        began = time.monotonic()
        done = subprocess.run(
            command, stdout=stdout, stderr=subprocess.PIPE, text=True, check=False
        )  # noqa: S603
        if done.returncode > 1:
            raise SystemExit(done.stderr)
        return time.monotonic() - began, done.stdout or ""

    findings = WatchFindings()
    findings.content = content
    server.serve(WatchPages(findings, file).routes())
    try:
        yield lambda *words: min(run(words) for _ in range(ROUNDS))
    finally:
        server.stop()
