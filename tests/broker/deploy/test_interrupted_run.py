"""However a run of `hubex test` ends, its processes end with it, and no other process does."""

import os
import pty
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

from tests.support.needs import RABBITMQ
from tests.support.waiting import PATIENCE_SECONDS

WITH_BROKER = """
import pathlib, time
from deploy.local import temporary_cluster

def test_waits():
    here = pathlib.Path(__file__).parent
    with temporary_cluster(here, "test"):
        (here / "ready").touch()
        time.sleep(300)
"""
WITH_DAEMON = """
import pathlib, subprocess, time

def test_waits():
    subprocess.run(["sh", "-c", "sleep 300 &"], start_new_session=True)
    pathlib.Path(__file__).with_name("ready").touch()
    time.sleep(300)
"""
"""A test whose process is detached like a broker's, but starts at once."""


class Run:
    """A run of `hubex test` on a terminal of its own."""

    def __init__(self, folder: Path, test: str) -> None:
        self.folder = folder
        (folder / "test_inner.py").write_text(test)
        terminal, device = pty.openpty()
        self.terminal = os.fdopen(terminal, "wb", buffering=0)
        # Restore the signals that a background job or nohup would have made the run ignore.
        program = (
            "import fcntl, signal, termios; fcntl.ioctl(0, termios.TIOCSCTTY, 0);"
            "signal.signal(signal.SIGHUP, signal.SIG_DFL);"
            "signal.signal(signal.SIGINT, signal.default_int_handler);"
            "from cli.app import main; main()"
        )
        # A folder is run with xdist, a file without. xdist takes seconds to start.
        target = folder if test == WITH_BROKER else folder / "test_inner.py"
        arguments = ["test", "-q", "-p", "tests.conftest", "-c", os.devnull, str(target)]
        self.runner = subprocess.Popen(
            [sys.executable, "-c", program, *arguments, f"--rootdir={folder}"],
            stdin=device,
            env=os.environ | {"PYTHONPATH": str(Path(__file__).parents[3])},
            start_new_session=True,
        )
        os.close(device)

    def wait_until_ready(self) -> list[psutil.Process]:
        """Wait until the inner test runs, and return all processes of the run."""
        deadline = time.monotonic() + 240
        while not (self.folder / "ready").exists():
            assert self.runner.poll() is None and time.monotonic() < deadline
            time.sleep(0.05)
        return psutil.Process(self.runner.pid).children(recursive=True)


def press_ctrl_c(run: Run) -> None:
    run.terminal.write(b"\x03")


def press_ctrl_c_twice(run: Run) -> None:
    press_ctrl_c(run)
    time.sleep(0.05)
    with suppress(OSError):  # The run may have ended already.
        press_ctrl_c(run)


def terminate(run: Run) -> None:
    run.runner.terminate()


def close_terminal(run: Run) -> None:
    run.terminal.close()


def crash_pytest(run: Run) -> None:
    children = psutil.Process(run.runner.pid).children()
    (controller,) = (child for child in children if "pytest" in child.cmdline())
    controller.send_signal(signal.SIGKILL)


def interrupt_and_check(folder: Path, test: str, interrupt: Callable[[Run], None]) -> set[str]:
    """Interrupt a run, check that nothing of it is left, and return the names of its programs."""
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as bystander:
        run = Run(folder, test)
        try:
            processes = run.wait_until_ready()
            names = set()
            for process in processes:
                with suppress(psutil.NoSuchProcess):
                    names.add(process.name())
            interrupt(run)
            assert run.runner.wait(PATIENCE_SECONDS) != 0
        finally:
            run.runner.terminate()
            run.runner.wait()
            run.terminal.close()
        assert [process for process in processes if process.is_running()] == []
        assert bystander.poll() is None
    return names


@pytest.mark.parametrize(
    "interrupt", [press_ctrl_c, press_ctrl_c_twice, terminate, close_terminal, crash_pytest]
)
def test_an_interrupted_test_run_leaves_no_detached_process_running(
    tmp_path: Path, interrupt: Callable[[Run], None]
) -> None:
    assert "sleep" in interrupt_and_check(tmp_path, WITH_DAEMON, interrupt)


@pytest.mark.needs(RABBITMQ)
def test_pressing_ctrl_c_twice_during_a_test_run_leaves_no_broker_running(tmp_path: Path) -> None:
    assert {"beam.smp", "epmd"} <= interrupt_and_check(tmp_path, WITH_BROKER, press_ctrl_c_twice)
