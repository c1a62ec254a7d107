"""Runs a command's work on many files, on all cores if that pays, and prints in the files' order.

Invariant: the output, the written files and the exit code are the same with any number of cores.
So a worker only reads regular files and computes. Whatever has an effect, or depends on an earlier
file, happens in the command's own process.

Each worker has a fixed share of the files and a pipe of its own. A full pipe stops the worker,
which bounds the memory, and either side notices the other's death by it. The standard library's
pools share one pipe: they hang if a worker dies while it writes, and outlive a killed command.
"""

import os
import signal
import stat
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from itertools import groupby
from typing import TYPE_CHECKING, Final

from msgspec import Struct

from cli.parts.fail import fail
from cli.parts.files import STANDARD_INPUT, printed, put
from cli.parts.terminal import is_terminal, progress_bar, say
from router.settings.control_groups import usable_cores

if TYPE_CHECKING:
    from multiprocessing.connection import Connection

CHUNK_BYTES: Final = 256 * 1024
"""The files up to this size are worked on, passed on and printed together."""
LARGE_BYTES: Final = 6 * 1024 * 1024
"""Below this size of all files, forking costs about as much time as it saves in validating them."""
WORKER_BYTES: Final = 1024 * 1024
"""In a large batch, the least size of one process's share."""
_OPENING_BYTES: Final = 1024
"""What a file counts beside its size, because even an empty file takes time."""


class FileReport(Struct, frozen=True):
    """What a command says about one file: its exit code, lines for standard error, and output."""

    code: int
    errors: Sequence[str] = ()
    output: bytes = b""


class _Chunk(Struct):
    """Consecutive files. `size_bytes` is None for a single file that no worker may read."""

    files: list[str]
    size_bytes: int | None


def run_batch[T](
    files: list[str],
    work: Callable[[str], T],
    finish: Callable[[T], FileReport],
    *,
    effort: int = 1,
) -> int:
    """Print `finish(work(file))` for each file, and return the highest exit code.

    `work` may run in another process, and before its turn: it must print and change nothing, and
    its result must be picklable. `finish` runs in this process, in the order of the files.
    `effort` says how many times as long as its validation the work on a file takes.
    """
    if files.count(STANDARD_INPUT) > 1:
        fail("standard input (-) can be read once only")
    chunks = list(_chunks(files))
    code = done = 0
    bar = progress_bar() if len(chunks) > 1 else nullcontext()
    with _workers(chunks, work, effort) as pipes, bar as show:
        for number, chunk in enumerate(chunks):
            if show is not None and done:
                show(f"{done} of {len(files)} files", done / len(files))
            try:
                results = pipes[number].recv() if number in pipes else map(work, chunk.files)
            except EOFError, OSError:
                break
            reports = []
            try:
                for result in results:
                    reports.append(finish(result))
            finally:  # even after Ctrl-C, say what has been done
                if show is not None and any(map(_is_for_the_terminal, reports)):
                    show("", 1.0)  # removes the bar until the next chunk
                _print(reports)
            code = max(code, *(report.code for report in reports))
            done += len(reports)
    if done < len(files):
        fail(
            f"a worker process has died, perhaps for lack of memory: {printed(files[done])} "
            "and the files after it are not done; run the command again"
        )
    return code


def _chunks(files: list[str]) -> Iterator[_Chunk]:
    sizes = ((file, _regular_size(file)) for file in files)
    for is_regular, run in groupby(sizes, lambda each: each[1] is not None):
        names: list[str] = []
        total_bytes = 0
        for file, size_bytes in run:
            names.append(file)
            total_bytes += (size_bytes or 0) + _OPENING_BYTES
            if total_bytes >= CHUNK_BYTES or not is_regular:
                yield _Chunk(names, total_bytes if is_regular else None)
                names, total_bytes = [], 0
        if names:
            yield _Chunk(names, total_bytes)


def _regular_size(file: str) -> int | None:
    """Return a regular file's size. Other files may block, or appear later, so they get None."""
    if file == STANDARD_INPUT:
        return None
    try:
        status = os.stat(file)
    except OSError:
        return None
    return status.st_size if stat.S_ISREG(status.st_mode) else None


def _share_count(sizes_bytes: list[int]) -> int:
    """Return how many processes pay for chunks of these sizes, the command's own included."""
    if sum(sizes_bytes) < LARGE_BYTES:
        return 1
    return min(len(sizes_bytes), sum(sizes_bytes) // WORKER_BYTES, usable_cores())


@contextmanager
def _workers[T](
    chunks: list[_Chunk], work: Callable[[str], T], effort: int
) -> Iterator[dict[int, Connection]]:
    """Start the workers, and yield the pipe that brings each chunk's results, by chunk number.

    A chunk without a pipe is left to the caller. No worker outlives the block.
    """
    sizes = {number: each.size_bytes for number, each in enumerate(chunks) if each.size_bytes}
    count = _share_count([size_bytes * effort for size_bytes in sizes.values()])
    pipes: dict[int, Connection] = {}
    with ExitStack() as stack:
        # The caller does share 0, and also those for which the system grants no process.
        with suppress(OSError):
            for worker in range(1, count):
                share = list(sizes)[worker::count]
                pipe = _start([chunks[number] for number in share], work, {*pipes.values()}, stack)
                pipes.update(dict.fromkeys(share, pipe))
        yield pipes


def _start[T](
    share: list[_Chunk], work: Callable[[str], T], others: set[Connection], stack: ExitStack
) -> Connection:
    """Fork a worker that `stack` will end, and return its pipe. `others` are the earlier pipes."""
    import multiprocessing  # slow to import

    def serve() -> None:
        # While a worker holds a reading end, the command's death does not break that pipe.
        for pipe in (ours, *others):
            pipe.close()
        with suppress(ConnectionError):
            for chunk in share:
                theirs.send([work(file) for file in chunk.files])

    ours, theirs = multiprocessing.Pipe()
    stack.enter_context(ours)
    # A forked worker has the loaded pack, and needs no import.
    process = multiprocessing.get_context("fork").Process(target=serve)
    # Ctrl-C reaches all processes. It stays blocked in the worker, which the command then ends.
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT})
    try:
        process.start()
        stack.callback(process.join)
        stack.callback(process.kill)
    finally:
        theirs.close()
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)
    return ours


def _is_for_the_terminal(report: FileReport) -> bool:
    return bool(report.errors or (report.output and is_terminal()))


def _print(reports: list[FileReport]) -> None:
    """Print the reports in their order, with as few writes as that allows."""
    output = bytearray()
    for report in reports:
        if report.errors and output:
            put(bytes(output))
            output.clear()
        for line in report.errors:
            say(line, err=True)
        output += report.output
    if output:
        put(bytes(output))
