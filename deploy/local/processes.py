"""Starts, finds, signals and stops the processes of a local cluster.

A process belongs to a cluster if its environment has the cluster's tag. Children inherit the tag,
so they are found even after their parent has died, and there is no pid file that could be out of
date. A signal is sent only after checking when the process started, so it does not reach a later
process with the same pid.
"""

import atexit
import contextlib
import signal
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar, Final

import psutil

from deploy.local.ports import is_port_taken

TAG: Final = "HUBEX_LOCAL_CLUSTER"
ROLE: Final = "HUBEX_LOCAL_ROLE"
POLL_SECONDS: Final = 0.05
EXECUTION_SECONDS: Final = 0.001
PORTS_SECONDS: Final = 5.0

_children: list[subprocess.Popen[bytes]] = []
"""The processes that we started, and must reap."""


class LocalClusterError(Exception):
    """The local cluster cannot do what was asked. The text gives the reason in one line."""


@dataclass(frozen=True, order=True)
class Process:
    """One process of a cluster.

    `started`, in hundredths of a second since the boot, distinguishes it from a later process with
    the same pid.
    """

    started: int
    pid: int
    program: str
    role: str


@atexit.register
def _disown_children() -> None:
    """Keep `Popen` from warning, at our exit, of processes that are meant to outlive us."""
    for child in _children:
        child.returncode = 0


def spawn(command: list[str], environment: Mapping[str, str], *, folder: Path, log: Path) -> None:
    """Start a process in its own session, so that it outlives ours, with its output in `log`."""
    with log.open("ab") as output:
        _children.append(
            subprocess.Popen(
                command,
                env=environment,
                cwd=folder,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        )


def output_of(
    command: Sequence[str],
    name: str,
    seconds: float,
    *,
    env: Mapping[str, str] | None = None,
) -> str:
    """Run a command, and return its output.

    Raises LocalClusterError if the command cannot start, fails, or takes longer than `seconds`. The
    error's text begins with `name`.
    """
    try:
        done = subprocess.run(command, env=env, capture_output=True, text=True, timeout=seconds)
    except subprocess.TimeoutExpired:
        raise LocalClusterError(f"{name}: no answer in {seconds:.0f} s") from None
    except OSError as error:
        raise LocalClusterError(f"{name}: {error}") from None
    if done.returncode != 0:
        raise LocalClusterError(f"{name}: {' '.join(done.stderr.split())[:300]}")
    return done.stdout


def find(tag: str) -> list[Process]:
    """Return the running processes with this tag, oldest first."""
    _children[:] = [child for child in _children if child.poll() is None]
    return sorted(process for pid in psutil.pids() if (process := _read(pid, tag)))


def send(process: Process, tag: str, number: signal.Signals) -> None:
    """Send a signal to the process if it still runs, and never to another with the same pid."""
    with contextlib.suppress(psutil.NoSuchProcess):
        found = psutil.Process(process.pid)
        if _read(process.pid, tag) == process:
            found.send_signal(number)


def wait_gone(processes: Iterable[Process], tag: str, seconds: float) -> bool:
    """Wait for the processes to exit; return whether they did in time."""
    waiting = set(processes)
    deadline = time.monotonic() + seconds
    while waiting.intersection(find(tag)):
        if time.monotonic() > deadline:
            return False
        time.sleep(POLL_SECONDS)
    return True


def _read(pid: int, tag: str) -> Process | None:
    """Return the process if it is alive and carries the tag."""
    # An environment reads as empty for a moment during each exec, and a node's start has several.
    # It is also empty once a process has ended, so only a child that still runs is read again.
    while not (environment := _environment(pid)) and _is_living_child(pid):
        time.sleep(EXECUTION_SECONDS)
    if environment.get(TAG) != tag:
        return None
    try:
        found = psutil.Process(pid)
        # Since the boot, because the clock may be set between two readings.
        started = round((found.create_time() - psutil.boot_time()) * 100)
        return Process(started, pid, found.name(), environment.get(ROLE, ""))
    except psutil.Error:
        return None


def _is_living_child(pid: int) -> bool:
    return any(child.pid == pid and child.poll() is None for child in _children)


def _environment(pid: int) -> dict[str, str]:
    """Return a process's environment.

    It is empty if the process is gone, is a zombie, belongs to another user, or is in the middle of
    an exec.
    """
    try:
        return psutil.Process(pid).environ()
    except psutil.Error, OSError:
        return {}


class Service(ABC):
    """One part of a cluster. Methods block; those that start something raise LocalClusterError."""

    name: str
    stop_seconds: ClassVar[float]
    """The time allowed for a graceful stop."""

    def __init__(self, tag: str) -> None:
        self._tag = tag

    @abstractmethod
    def processes(self) -> list[Process]:
        """Return the service's running processes."""

    def signal(self, number: signal.Signals) -> None:
        """Send a signal to the service's processes, if any."""
        for found in self.processes():
            send(found, self._tag, number)

    def kill9(self) -> None:
        """Kill the service with SIGKILL and wait until it is gone."""
        found = self.processes()
        self.signal(signal.SIGKILL)
        wait_gone(found, self._tag, self.stop_seconds)

    def stop(self) -> None:
        """Stop the service gracefully, or kill it after `stop_seconds`."""
        found = self.processes()
        self.sigcont()
        self.signal(signal.SIGTERM)
        if not wait_gone(found, self._tag, self.stop_seconds):
            self.kill9()

    def sigcont(self) -> None:
        self.signal(signal.SIGCONT)


def wait_free(places: Iterable[tuple[str, int]]) -> None:
    """Wait until these ports are free, since a killed process holds them for a moment.

    Raises LocalClusterError on timeout.
    """
    deadline = time.monotonic() + PORTS_SECONDS
    for address, port in places:
        while is_port_taken(address, port):
            if time.monotonic() > deadline:
                raise LocalClusterError(f"port {port} of {address} is in use by another program")
            time.sleep(POLL_SECONDS)
