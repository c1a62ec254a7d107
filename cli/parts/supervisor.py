"""Runs a program, and makes sure that no process that it started outlives it.

Brokers and routers run in sessions of their own, so Ctrl-C does not reach them, and a pytest that
crashes or is interrupted twice does not stop them. This process therefore becomes a "child
subreaper" (prctl(2)): Linux makes it the parent of every orphan among its descendants.

Invariant: only children of this process get a signal, and only before they are reaped. Their pids
cannot have been reused, so the processes of another run are never touched.
"""

import ctypes
import os
import signal
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

import psutil

GRACE_SECONDS: Final = 10.0
"""The time that the program gets to clean up after the first stop signal, before it is killed."""
STOP_SIGNALS: Final = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT)

_PR_SET_CHILD_SUBREAPER: Final = 36
_SI_KERNEL: Final = 0x80
"""The `si_code` of a signal that comes from the terminal, and not from another process."""


def run_and_clean_up(command: Sequence[str]) -> int:
    """Run a command, then kill every process that it left behind. Return its exit code.

    The first stop signal asks the command to stop; a second one kills it at once. If the command
    died of a signal, the exit code is 128 plus the signal's number, as in a shell. The stop signals
    stay blocked afterwards, so the caller should exit.

    This works only on Linux. Elsewhere, the command replaces this process and nothing is killed.
    """
    if sys.platform != "linux":  # Local brokers, like subreapers, exist only on Linux.
        os.execv(command[0], list(command))

    if ctypes.CDLL(None, use_errno=True).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) != 0:
        raise OSError(ctypes.get_errno(), "cannot become a child subreaper")
    # A shell may have left us children that are not the command's, as in `> >(tee log)`.
    inherited = set(psutil.Process().children())

    # Blocked signals wait until they are asked for, so none can interrupt the clean-up. A signal
    # that our caller ignores (nohup) stays ignored.
    watched = {number for number in STOP_SIGNALS if signal.getsignal(number) != signal.SIG_IGN}
    watched.add(signal.SIGCHLD)
    former_mask = signal.pthread_sigmask(signal.SIG_BLOCK, watched)

    pid = os.posix_spawn(command[0], list(command), os.environ, setsigmask=former_mask)
    try:
        return _wait_for(pid, watched)
    finally:
        _kill_descendants(inherited)


def _wait_for(pid: int, watched: set[signal.Signals]) -> int:
    """Wait until the command exits, or until it must be killed. Return the exit code."""
    while True:
        first = signal.sigwaitinfo(watched)
        if first.si_signo != signal.SIGCHLD:
            break
        exit_code = _reap(pid)
        if exit_code is not None:
            return exit_code

    if first.si_signo != signal.SIGINT:
        os.kill(pid, signal.SIGTERM)
    elif first.si_code != _SI_KERNEL:  # The terminal sends Ctrl-C to the command as well.
        os.kill(pid, signal.SIGINT)

    deadline = time.monotonic() + GRACE_SECONDS
    while True:
        following = signal.sigtimedwait(watched, max(0.0, deadline - time.monotonic()))
        if following is None or following.si_signo != signal.SIGCHLD:
            return 128 + first.si_signo
        exit_code = _reap(pid)
        if exit_code is not None:
            return exit_code


def _reap(pid: int) -> int | None:
    """Reap the children that have exited. Return the exit code of `pid` if it is among them."""
    while True:
        exited, status = os.waitpid(-1, os.WNOHANG)
        if exited == 0:
            return None
        if exited == pid:
            exit_code = os.waitstatus_to_exitcode(status)
            return exit_code if exit_code >= 0 else 128 - exit_code


def _kill_descendants(spared: set[psutil.Process]) -> None:
    """Kill our children. Their children then become ours, so repeat until none is left."""
    while children := set(psutil.Process().children()) - spared:
        for child in children:
            try:
                os.kill(child.pid, signal.SIGKILL)
            except PermissionError:  # It runs as another user, through sudo.
                spared.add(child)
        # Never wait for one particular child: the first process of a pid namespace exits only
        # after the others were reaped.
        time.sleep(0.01)
        with suppress(ChildProcessError):
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass
