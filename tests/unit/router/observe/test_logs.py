import os
import subprocess
import sys
import time
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from router.observe import logs
from router.observe.events import Event, Notice, message_event
from router.observe.logs import EventLog
from tests.support import log_lines
from tests.support.waiting import PATIENCE_SECONDS, wait_until

AT = datetime(2026, 1, 2, tzinfo=UTC)
ROOT = Path(__file__).parents[4]


def received(number: int, padding: str = "") -> Event:
    return message_event("received", at=AT, worker=0, distribution_id=f"a_{number}", client=padding)


def read(path: Path) -> list[dict[str, Any]]:
    return log_lines.read(path.read_bytes())


class Complaints(list[str]):
    def __call__(self, text: str) -> None:
        self.append(text)


def test_closing_the_log_writes_all_lines_in_order(tmp_path: Path) -> None:
    log = EventLog(str(tmp_path / "log"))
    for number in range(5000):
        log.event(received(number))
        if number % 7 == 0:
            log.flush()
    assert log.close(PATIENCE_SECONDS) and log.lost_lines == 0
    assert [line["distribution_id"] for line in read(tmp_path / "log")] == [
        f"a_{n}" for n in range(5000)
    ]


def test_an_event_logged_by_another_thread_during_a_flush_is_not_lost(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    log, encoded = EventLog(str(tmp_path / "log")), EventLog._encoded

    def and_another(self: EventLog, events: list[Event]) -> bytes:
        lines = encoded(self, events)
        if events[0] is first:
            log.event(received(1))  # as from another thread, at the worst moment
        return lines

    monkeypatch.setattr(EventLog, "_encoded", and_another)
    log.event(first := received(0))
    log.flush()
    assert log.close(PATIENCE_SECONDS)
    assert [line["distribution_id"] for line in read(tmp_path / "log")] == ["a_0", "a_1"]


def test_flushed_log_lines_are_written_while_the_log_stays_open(tmp_path: Path) -> None:
    path = tmp_path / "log"
    log = EventLog(str(path))
    for number in range(3):
        log.event(received(number))
        log.flush()
        wait_until("the line", lambda want=number + 1: path.exists() and len(read(path)) == want)
    # The writer counts a line off after it wrote it: the file is ahead of the count for a moment.
    wait_until("nothing left to write", lambda: log.backlog_size_bytes == 0)
    log.close(PATIENCE_SECONDS)


def test_logging_to_a_full_disk_counts_the_lost_lines_and_warns_once() -> None:
    complaints = Complaints()
    log = EventLog("/dev/full", complain=complaints)
    for number in range(300):
        log.event(received(number))
        log.flush()
        time.sleep(0.001)
    wait_until("losses", lambda: log.lost_lines > 0)
    assert log.close(PATIENCE_SECONDS) and log.lost_lines == 300
    assert complaints == ["log /dev/full: No space left on device; lines are being lost"]


def test_the_log_resumes_after_a_write_failure_and_reports_how_many_lines_were_lost(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(logs, "LOSS_OVER_SECONDS", 0.2)
    complaints = Complaints()
    target = tmp_path / "later" / "log"
    log = EventLog(str(target), worker=3, complain=complaints)
    log.event(received(0))
    log.flush()
    wait_until("the loss", lambda: log.lost_lines == 1)
    target.parent.mkdir()

    def back() -> bool:
        log.event(received(1))
        log.flush()
        return target.exists() and any(line["event"] == "notice" for line in read(target))

    wait_until("the gap in the log", back)
    log.close(PATIENCE_SECONDS)
    gap = next(line for line in read(target) if line["event"] == "notice")
    assert (gap["name"], gap["worker"], gap["facts"]) == (
        "log_lines_lost",
        3,
        {"lines": log.lost_lines},
    )
    assert complaints[0].endswith("No such file or directory; lines are being lost")
    assert complaints[1:] == [f"log {target}: writing again, {log.lost_lines} lines were lost"]


def test_a_blocked_log_pipe_drops_lines_instead_of_blocking_the_worker(tmp_path: Path) -> None:
    fifo = tmp_path / "fifo"
    os.mkfifo(fifo)
    reading = os.open(fifo, os.O_RDONLY | os.O_NONBLOCK)
    complaints = Complaints()
    log = EventLog(str(fifo), backlog_bytes=100_000, complain=complaints)
    for number in range(5000):
        log.event(received(number, "x" * 100))
        log.flush()  # nobody reads the pipe: a flush that waited would never return
        assert log.backlog_size_bytes <= 100_000
    lost = log.lost_lines
    assert lost > 3000
    assert not log.close(deadline_seconds=0.1), "the target still blocks"
    assert 5000 >= log.lost_lines > lost
    os.set_blocking(reading, True)
    data = b""
    while not data.endswith(b"\n") or log._thread.is_alive():
        data += os.read(reading, 65536)
    os.close(reading)
    ids = [line["distribution_id"] for line in log_lines.read(data)]
    assert ids == [f"a_{n}" for n in range(len(ids))], "what was kept is whole and in order"


def test_a_lone_surrogate_in_an_event_is_escaped_and_other_log_lines_are_kept(
    tmp_path: Path,
) -> None:
    log = EventLog(str(tmp_path / "log"))
    for event in (received(1), received(2, "bad \ud800 text"), received(3)):
        log.event(event)
    log.close(PATIENCE_SECONDS)
    lines = read(tmp_path / "log")
    assert [line["distribution_id"] for line in lines] == ["a_1", "a_2", "a_3"]
    assert lines[1]["event"] == "received" and lines[1]["client"] == "bad \\ud800 text"


def test_a_log_event_that_cannot_be_encoded_is_counted_as_lost_without_raising(
    tmp_path: Path,
) -> None:
    log = EventLog(str(tmp_path / "log"))
    broken: Event = Notice(at=AT, facts={"x": object()})  # type: ignore[dict-item]
    for event in (received(1), broken, received(2)):
        log.event(event)
    log.close(PATIENCE_SECONDS)
    assert log.lost_lines == 1 and len(read(tmp_path / "log")) == 2


def test_events_logged_after_close_are_counted_as_lost(tmp_path: Path) -> None:
    log = EventLog(str(tmp_path / "log"))
    log.close(PATIENCE_SECONDS)
    log.event(received(1))
    log.flush()
    assert log.lost_lines == 1


WRITER = """
import sys, time
from datetime import UTC, datetime
from router.observe.events import message_event
from router.observe.logs import EventLog
log = EventLog(sys.argv[1], gather_seconds=0.0)
for n in range(4000):
    facts = {"worker": int(sys.argv[2]), "distribution_id": str(n), "client": "k" * (n % 250)}
    log.event(message_event("received", at=datetime.now(UTC), **facts))
    if n % 10 == 0:
        log.flush()
        time.sleep(0.0001)
sys.exit(0 if log.close(30) and log.lost_lines == 0 else 1)
"""


@pytest.mark.parametrize("target", ["file", "pipe", "redirected"])
def test_log_lines_of_several_processes_are_never_interleaved(tmp_path: Path, target: str) -> None:
    path = tmp_path / "log"
    reading, writing = os.pipe()
    out = path.open("wb") if target == "redirected" else os.fdopen(writing, "wb")
    name = str(path) if target == "file" else "-"
    with out:
        writers = [
            subprocess.Popen([sys.executable, "-c", WRITER, name, str(n)], stdout=out, cwd=ROOT)
            for n in range(3)
        ]
    if target == "redirected":
        os.close(writing)
    with os.fdopen(reading, "rb") as pipe:
        piped = pipe.read()
    assert [writer.wait() for writer in writers] == [0, 0, 0]
    lines = log_lines.read(piped if target == "pipe" else path.read_bytes())
    for worker in range(3):
        assert [line["distribution_id"] for line in lines if line["worker"] == worker] == [
            str(n) for n in range(4000)
        ]


def test_the_log_reopens_its_file_after_rotation(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(logs, "ROTATION_CHECK_SECONDS", 0.0)
    path = tmp_path / "log"
    log = EventLog(str(path))
    log.event(received(1))
    log.flush()
    wait_until("the first line", path.exists)
    wait_until("its end", lambda: log.backlog_size_bytes == 0)
    path.rename(tmp_path / "log.1")
    log.event(received(2))
    log.close(PATIENCE_SECONDS)
    assert [line["distribution_id"] for line in read(path)] == ["a_2"]


BUSY_LOOP = """
import os, sys, time
from datetime import UTC, datetime
from router.observe.events import message_event
from router.observe.logs import EventLog
log = EventLog(sys.argv[1])
# Check the setting too, because the starvation that it prevents shows only now and then.
assert sys.getswitchinterval() <= 0.001
at = datetime.now(UTC)
lines = 0
while lines < 20_000:  # batches of 20 messages with 100 µs of work each, never idle
    for _ in range(20):
        done = time.perf_counter() + 100e-6
        while time.perf_counter() < done:
            pass
        log.event(message_event("received", at=at, distribution_id="i" * 100, client="k" * 200))
        log.event(message_event("received", at=at, distribution_id="i" * 100, client="k" * 200))
        lines += 2
    log.flush()
    os.sched_yield()
lost = log.lost_lines
log.close(10)
print(lines, lost, log.lost_lines, file=sys.stderr)
"""


@pytest.mark.parametrize("target", ["/dev/null", "-"])
def test_a_busy_event_loop_does_not_starve_the_log_writer_thread(target: str) -> None:
    run = subprocess.run(
        [sys.executable, "-c", BUSY_LOOP, target], capture_output=True, cwd=ROOT, check=True
    )
    lines, lost_before, lost = map(int, run.stderr.split())
    assert lost_before == lost == 0
    assert target != "-" or run.stdout.count(b"\n") == lines


def test_a_synchronous_log_write_returns_only_when_the_lines_are_in_the_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(logs, "WRITE_NOW_SECONDS", PATIENCE_SECONDS)
    log = EventLog(str(tmp_path / "log"), backlog_bytes=1000, gather_seconds=60.0)
    for number in range(200):
        log.event(received(number))
        log.write_now()
        assert (tmp_path / "log").read_bytes().count(b"\n") == number + 1
    assert log.close(PATIENCE_SECONDS) and log.lost_lines == 0


def test_a_synchronous_log_write_waits_only_once_for_a_blocked_pipe_until_it_recovers(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    os.mkfifo(fifo := tmp_path / "fifo")
    log = EventLog(str(fifo), gather_seconds=60.0)  # opening it blocks until somebody reads
    for number, seconds in enumerate((0.01, 3600.0)):
        monkeypatch.setattr(logs, "WRITE_NOW_SECONDS", seconds)
        log.event(received(number))
        log.write_now()
    with open(fifo, "rb", buffering=0) as reader:
        wait_until("it has caught up", lambda: log.backlog_size_bytes == 0)
        log.event(received(2))
        log.write_now()
        assert reader.read(65536).count(b"\n") == 3
        assert log.close(PATIENCE_SECONDS) and log.lost_lines == 0


def test_a_synchronous_log_write_does_not_wait_for_retries_on_a_full_disk(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    for name in ("WRITE_NOW_SECONDS", "FIRST_BACKOFF_SECONDS"):
        monkeypatch.setattr(logs, name, 3600.0)
    log = EventLog("/dev/full", complain=Complaints())
    for number in range(3):
        log.event(received(number))
        log.write_now()
    assert log.close(PATIENCE_SECONDS) and log.lost_lines == 3
