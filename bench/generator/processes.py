"""Starts and controls the child processes of a bench.

The parent uses `ChildProcess`, and the child's module calls `main`. A child reads its job (one line
of JSON, so that no secret is on a command line) and then one-word commands from standard input. It
writes its state as JSON lines to standard output. When the parent dies, the input ends and the
child exits.

Each child has its own process session (setsid), because Linux shares CPU time among sessions
(`sched_autogroup`), as systemd does among services. A router that shared the bench's own session
would get only a tenth of a core beside three broker nodes.
"""

import asyncio
import contextlib
import gc
import json
import math
import subprocess
import sys
import threading
import time
import traceback
from collections import Counter
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any, Final

import msgspec
import uvloop
from msgspec import Struct

from bench.failure import BenchFailure, bench_frames, describe, raise_first, run_with_tasks
from router.tasks import TaskScope, until_one_ends

STOP: Final = "stop"
"""The command to start no new work, finish the work in progress, and exit."""
FENCE: Final = "fence"
"""The command to read every inbox up to its current end, and exit."""
END: Final = "end"
"""The command to exit immediately."""
BURST: Final = "burst"
"""The command to publish the job's `burst` messages at once."""
NEXT_STEP: Final = "next-step"
"""The command to publish the next of the job's `steps`."""
ABANDON_STEP: Final = "abandon-step"
"""The command to drop the messages of `steps` that are not published yet. Probes are still sent."""
PROBE: Final = "probe"
"""The command that each sender publish one message of each type, in a job with `steps`."""

STATUS_SECONDS: Final = 0.2
END_SECONDS: Final = 10.0
POLL_SECONDS: Final = 0.05
JOB_MAX_BYTES: Final = 64 * 1024 * 1024
CRASH_PREFIX: Final = "crashed: "
"""This begins the line of a child's standard error that describes its crash."""


def wait_until(
    test: Callable[[], bool], seconds: float, every_seconds: float = POLL_SECONDS
) -> bool:
    """Poll until `test` is true; return False on timeout."""
    deadline = time.monotonic() + seconds
    while not test():
        if time.monotonic() > deadline:
            return False
        time.sleep(every_seconds)
    return True


# ---- the parent's side ---------------------------------------------------------------------------


class ChildProcess:
    """Runs `python -m <module>` with a job. The child's standard error goes to `errors_file`."""

    def __init__(self, module: str, job: Struct, errors_file: Path) -> None:
        self._name = module
        self._errors = errors_file
        self.counts: Counter[str] = Counter()
        """The counters that the child last reported."""
        self.why = ""
        """The reason why one of the child's connections is down, or "" if all are up."""
        self.last_cause = ""
        """The cause in the last error report that the child has read."""
        self.done = False
        """Whether the child has finished all its work."""
        self.longest_stall_seconds = 0.0
        """The most by which a line of the child's state was late. The caller may reset it."""
        self._listener_error: Exception | None = None
        with self._errors.open("wb") as errors:
            self._process = subprocess.Popen(
                [sys.executable, "-P", "-m", module],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                start_new_session=True,
            )
        self.send(msgspec.json.encode(job).decode())
        self._listener = threading.Thread(target=self._listen, daemon=True)
        self._listener.start()

    @property
    def pid(self) -> int:
        return self._process.pid

    def _listen(self) -> None:
        try:
            self._read_states()
        except Exception as error:
            self._listener_error = error

    def _read_states(self) -> None:
        assert self._process.stdout is not None
        expected_at = math.inf
        for line in self._process.stdout:
            now = time.monotonic()
            self.longest_stall_seconds = max(self.longest_stall_seconds, now - expected_at)
            expected_at = now + STATUS_SECONDS
            state = msgspec.json.decode(line, type=dict[str, int | bool | str])
            self.why = str(state.pop("why"))
            self.last_cause = str(state.pop("last_cause", ""))
            self.done = bool(state.pop("done"))
            self.counts = Counter({name: int(value) for name, value in state.items()})

    def send(self, command: str) -> None:
        """Send a command to the child, unless it has exited."""
        assert self._process.stdin is not None
        if not self._process.stdin.closed:
            with contextlib.suppress(BrokenPipeError):
                self._process.stdin.write(command.encode() + b"\n")
                self._process.stdin.flush()

    def check(self) -> None:
        """Raise BenchFailure if the child has failed, or the thread that reads its state."""
        code = self._process.poll()
        if code:
            raise BenchFailure(f"{self._name} ended with {code}: {self._crash_reason()}")
        if self._listener_error is not None:
            reason = describe(self._listener_error)
            raise BenchFailure(f"the state of {self._name} cannot be read: {reason}")

    def _crash_reason(self) -> str:
        """Return the child's description of its crash, or else its last line of error output."""
        lines = self._errors.read_text(encoding="utf-8", errors="replace").strip().splitlines()
        for line in lines:
            if line.startswith(CRASH_PREFIX):
                return line.removeprefix(CRASH_PREFIX)
        return lines[-1] if lines else "no output"

    def wait_done(self, seconds: float) -> bool:
        """Wait for the child to exit, and return whether it finished its work in time.

        Raises BenchFailure if the child failed.
        """
        if not wait_until(self._has_ended, seconds):
            return False
        self._listener.join(END_SECONDS)
        self.check()
        return self.done

    def _has_ended(self) -> bool:
        self.check()
        return self._process.poll() == 0

    def end(self) -> None:
        """Make the child exit now. It is safe to call this twice.

        A child that still runs after ten seconds is killed, which leaves its journal incomplete.
        """
        self.send(END)
        try:
            self._process.wait(END_SECONDS)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
        self._listener.join(END_SECONDS)
        for pipe in (self._process.stdin, self._process.stdout):
            if pipe is not None:
                with contextlib.suppress(BrokenPipeError):
                    pipe.close()


# ---- the child's side ----------------------------------------------------------------------------


class Commands:
    """The commands received from the parent. The end of the input counts as END."""

    def __init__(self) -> None:
        self._counts: Counter[str] = Counter()
        self._changed = asyncio.Event()

    def has(self, command: str) -> bool:
        return self._counts[command] > 0

    def count(self, command: str) -> int:
        return self._counts[command]

    def add(self, command: str) -> None:
        self._counts[command] += 1
        self._changed.set()

    async def listen(self, reader: asyncio.StreamReader) -> None:
        while line := await reader.readline():
            self.add(line.decode().strip())
        self.add(END)

    async def wait(self, seconds: float) -> None:
        """Wait for the next command, for at most `seconds`."""
        self._changed.clear()
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._changed.wait(), seconds)


def main[Job](kind: type[Job], work: Callable[[Job, Commands], Coroutine[Any, Any, None]]) -> None:
    """Run a child process: read the job from standard input, then do the work."""
    try:
        uvloop.run(until_one_ends(_raise_callback_error(), _run(kind, work)))
    except (Exception, asyncio.CancelledError) as error:
        traceback.print_exc()
        sys.exit(CRASH_PREFIX + describe(error))


async def _raise_callback_error() -> None:
    """Wait until one of the bench's callbacks fails, and raise its error.

    Messages are published and recorded in callbacks, whose errors the event loop would only log.
    """
    errors: asyncio.Queue[BaseException] = asyncio.Queue()

    def handle(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        error = context.get("exception")
        # After a lost connection, aiormq leaves futures behind whose errors nobody has read.
        if error is not None and "future" not in context and bench_frames(error):
            errors.put_nowait(error)
        else:
            loop.default_exception_handler(context)

    asyncio.get_running_loop().set_exception_handler(handle)
    await raise_first(errors)


async def _run[Job](
    kind: type[Job], work: Callable[[Job, Commands], Coroutine[Any, Any, None]]
) -> None:
    reader = asyncio.StreamReader(JOB_MAX_BYTES)
    transport, _ = await asyncio.get_running_loop().connect_read_pipe(
        lambda: asyncio.StreamReaderProtocol(reader), sys.stdin
    )
    job = msgspec.json.decode(await reader.readline(), type=kind)
    gc.freeze()
    commands = Commands()

    async def listen_and_work(tasks: TaskScope) -> None:
        tasks.spawn(commands.listen(reader))
        await work(job, commands)

    try:
        await run_with_tasks(listen_and_work)
    finally:
        transport.close()


def report(state: dict[str, Any]) -> None:
    """Write one line of state for the parent, ignoring a parent that is gone."""
    with contextlib.suppress(BrokenPipeError):
        sys.stdout.write(json.dumps(state) + "\n")
        sys.stdout.flush()
