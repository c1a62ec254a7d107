"""A supervisor process with fake workers, and what a test asks of it."""

import json
import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import msgspec

from router.process.child import Supervision
from tests.support import log_lines
from tests.support.pages import page
from tests.support.waiting import PATIENCE_SECONDS, wait_until


def lives(pid: int) -> bool:
    """True while the process runs (a zombie does not)."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return False
    return stat.rpartition(")")[2].split()[0] != "Z"


class RunningHub:
    """Leave it by `with`: nothing that it started survives."""

    def __init__(self, folder: Path, behaviour: str, **plan: Any) -> None:
        self.folder = folder
        self.journal = folder / "journal"
        self.log = folder / "log"
        # A test shortens the timeout that it is about. No other may expire on a busy machine.
        times = {
            "startup_seconds": PATIENCE_SECONDS,
            "heartbeat_timeout_seconds": PATIENCE_SECONDS,
            "drain_seconds": PATIENCE_SECONDS,
            "close_seconds": PATIENCE_SECONDS,
            "grace_seconds": 0.5,
        }
        self.plan = Supervision(
            **({"workers": 2, "worker_module": "tests.support.fake_worker"} | times | plan)
        )
        command = [sys.executable, "-m", "tests.support.run_supervisor"]
        with (folder / "stderr").open("wb") as stderr:
            self.process = subprocess.Popen(
                [*command, msgspec.json.encode(self.plan).decode(), str(self.log)],
                env=os.environ | {"FAKE_WORKER": behaviour, "FAKE_JOURNAL": str(self.journal)},
                cwd=Path(__file__).parents[2],
                stdout=subprocess.PIPE,
                stderr=stderr,
            )
        assert self.process.stdout is not None
        self.port = int(self.process.stdout.readline())

    def __enter__(self) -> RunningHub:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()
        assert self.process.stdout is not None
        self.process.stdout.close()
        for pid in {pid for _, pid, _ in self.facts()}:
            if lives(pid) and b"fake_worker" in Path(f"/proc/{pid}/cmdline").read_bytes():
                os.kill(pid, signal.SIGKILL)

    def facts(self) -> list[tuple[int, int, str]]:
        """(worker, pid, word) as the workers wrote them."""
        lines = self.journal.read_text().splitlines() if self.journal.exists() else []
        return [
            (int(index), int(pid), word)
            for index, pid, word in (line.split(" ", 2) for line in lines)
        ]

    def words(self, index: int) -> list[str]:
        return [word for who, _, word in self.facts() if who == index]

    def pids(self, index: int) -> list[int]:
        return [pid for who, pid, word in self.facts() if who == index and word.startswith("born")]

    def notices(self, name: str) -> list[dict[str, Any]]:
        text = self.log.read_bytes() if self.log.exists() else b""
        return [line for line in log_lines.read(text) if line["name"] == name]

    def get(self, path: str) -> tuple[int, str]:
        return page(self.port, path)

    def ready(self) -> dict[str, Any]:
        answer: dict[str, Any] = json.loads(self.get("/readyz")[1])
        return answer

    def wait_ready(self) -> None:
        wait_until("ready", lambda: self.ready()["ready"])

    def metric(self, series: str) -> float | None:
        """The value of a series as written on /metrics, None when it is not there."""
        for line in self.get("/metrics")[1].splitlines():
            if line.startswith(series + " "):
                return float(line.rpartition(" ")[2])
        return None

    def signal(self, number: signal.Signals) -> None:
        self.process.send_signal(number)

    def wait(self) -> int:
        return self.process.wait(PATIENCE_SECONDS)
