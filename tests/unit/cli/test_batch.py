"""Many files in one command: the same results on any number of cores, and a clean end."""

import json
import os
import pty
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import Any

import psutil
import pytest

from cli.parts import batch
from cli.parts.batch import FileReport, run_batch
from tests.unit.validators.support import OWN, own_message, wrapped

CASE = str(OWN / "rc-eda.json")
MANY = [CASE] * 4_000
"""Their lines fill a pipe, so the command cannot end before they are read."""


def hubex(cores: int, *words: str) -> list[str]:
    """Return a command line that sees this many cores, and starts workers even for a few files."""
    start = (
        "from cli.app import main; from cli.parts import batch;"
        f"batch.usable_cores = lambda: {cores}; batch.CHUNK_BYTES = batch.WORKER_BYTES = 4096;"
        "batch.LARGE_BYTES = 0; main()"
    )
    return [sys.executable, "-c", start, *words]


def ran(command: list[str]) -> tuple[int, str]:
    done = subprocess.run(
        command, input=b"{}", stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=60
    )
    return done.returncode, done.stdout.decode()


def written(folder: Path, messages: dict[str, Any]) -> list[str]:
    for name, message in messages.items():
        (folder / name).write_text(json.dumps(message))
    return [str(folder / name) for name in messages]


@contextmanager
def under_way() -> Iterator[tuple[subprocess.Popen[bytes], list[psutil.Process]]]:
    """Yield a command that has printed a line, and its workers."""
    with subprocess.Popen(
        hubex(3, "validate", "--format", "json", *MANY * 2),
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        start_new_session=True,
    ) as command:
        try:
            assert command.stdout and command.stdout.readline()
            workers = psutil.Process(command.pid).children()
            assert len(workers) == 2
            yield command, workers
        finally:
            with suppress(ProcessLookupError):
                os.killpg(command.pid, signal.SIGKILL)


def test_validate_prints_the_same_lines_in_the_same_order_on_several_cores(tmp_path: Path) -> None:
    files = written(tmp_path, {f"{n}.json": own_message() if n % 5 else {} for n in range(30)})
    files[10:10] = ["-", str(tmp_path / "absent"), str(tmp_path)]
    code, text = ran(hubex(3, "validate", "--lang", "en", *files))
    assert (code, text) == ran(hubex(1, "validate", "--lang", "en", *files))
    assert code == 2 and re.findall(r"(?m)^(\S+): (?:valid|refused|unreadable)", text) == files


def test_convert_keeps_vehicles_and_names_in_the_order_of_the_files(tmp_path: Path) -> None:
    bodies = json.loads((OWN / "conversions.json").read_text("utf-8"))
    state = {"datetime": "2024-05-18T18:20:00+02:00", "status": "DEPART"}
    vehicle = bodies["RS-RI"]["resourcesInfo"]["resource"][0]
    vehicle |= {"vehicleType": "SMUR.VLM", "state": [state]}
    messages = {}
    for kind in ("early", "list", "status"):
        for number in range(6):
            case = {"caseId": f"fr.health.samu440.C{number}"}
            status = {"resourceId": vehicle["resourceId"], "state": {**state, "status": "ARRIVEE"}}
            messages[f"{kind}{number}.json"] = (
                wrapped("resourcesInfo", {**case, "resource": [vehicle]})
                if kind == "list"
                else wrapped("resourcesStatus", case | status)
            )
    files = written(tmp_path, messages)

    def converted(cores: int, to: str, inputs: list[str]) -> tuple[int, str, dict[str, bytes]]:
        out = tmp_path / f"{to}-{cores}"
        code, text = ran(hubex(cores, "convert", "--to", to, "--out", str(out), *inputs))
        results = {each.name: each.read_bytes() for each in out.iterdir()}
        return code, text.replace(str(out), "OUT"), results

    code, text, results = converted(3, "15-18", files)
    assert (code, text, results) == converted(1, "15-18", files)
    assert code == 1 and sorted(results) == [name for name in messages if "early" not in name]

    # Each list comes back as two messages, and so list0 takes the name of the last file's result.
    (tmp_path / "list0-2.json").write_bytes(results["list1.json"])
    back = [*sorted(map(str, (tmp_path / "15-18-3").iterdir())), str(tmp_path / "list0-2.json")]
    code, text, results = converted(3, "15-15", back)
    assert (code, text, results) == converted(1, "15-15", back)
    assert code == 2 and "OUT/list0-2.json would replace a result of" in text


def processes_of(files: list[str]) -> set[int]:
    pids: list[int] = []

    def finish(pid: int) -> FileReport:
        pids.append(pid)
        return FileReport(0)

    assert run_batch(files, lambda _: os.getpid(), finish) == 0 and len(pids) == len(files)
    return set(pids)


def test_a_small_batch_starts_no_worker(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(batch, "usable_cores", lambda: 8)
    assert processes_of([CASE] * (batch.LARGE_BYTES // 10_000)) == {os.getpid()}


def test_the_command_does_the_work_itself_if_it_gets_no_process(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def refuse(_: BaseProcess) -> None:
        raise BlockingIOError

    monkeypatch.setattr(batch, "usable_cores", lambda: 8)
    monkeypatch.setattr(BaseProcess, "start", refuse)
    assert processes_of(MANY) == {os.getpid()}


# `communicate` returns only when the workers, too, have closed standard error by ending.


def test_ctrl_c_ends_the_command_and_its_workers_silently() -> None:
    with under_way() as (command, _):
        os.killpg(command.pid, signal.SIGINT)
        assert command.communicate(timeout=60)[1] == b"" and command.returncode == 130


def test_a_closed_pipe_ends_the_command_and_its_workers_silently() -> None:
    with under_way() as (command, _):
        assert command.stdout and command.stderr
        command.stdout.close()
        assert command.wait(60) == 141 and command.stderr.read() == b""


def test_no_worker_outlives_a_killed_command() -> None:
    with under_way() as (command, _):
        command.kill()
        assert command.communicate(timeout=60)[1] == b""


def test_a_killed_worker_ends_the_command_with_an_error() -> None:
    with under_way() as (command, workers):
        workers[1].kill()
        (line,) = command.communicate(timeout=60)[1].splitlines()
        assert command.returncode == 2 and line.startswith(b"hubex: a worker process has died")


@pytest.mark.parametrize("cores", [1, 3])
def test_a_terminal_shows_a_progress_bar_that_leaves_every_line_whole(cores: int) -> None:
    ours, theirs = pty.openpty()
    shown = b""
    with subprocess.Popen(
        hubex(cores, "validate", "--lang", "en", *[CASE] * 10, "absent", *[CASE] * 10),
        env=os.environ | {"COLUMNS": "300", "TERM": "xterm"},
        stdout=theirs,
        stderr=theirs,
    ):
        os.close(theirs)
        with suppress(OSError):  # the end of a pseudo-terminal
            while data := os.read(ours, 65_536):
                shown += data
    os.close(ours)
    assert b" of 21 files" in shown
    # rich removes its bar by going up one line, and erasing that line.
    without_bars = re.sub(r"[^\n]*\n(?:\x1b\[\?25h)?\r\x1b\[1A\x1b\[2K", "", shown.decode())
    valid = [f"{CASE}: valid, RC-EDA"] * 10
    absent = ["hubex: absent: No such file or directory", "absent: unreadable"]
    assert without_bars.splitlines() == [*valid, *absent, *valid]
