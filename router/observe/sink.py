"""Writes log lines to standard output, or to a file to which several processes append.

A reader sees only whole lines. Each chunk is written under a lock on the target itself, and if the
disk fills up, the incomplete last line is removed.

Writes are few and large, because after each write the writer thread must wait for the GIL. Atomic
writes of 4 KiB to a pipe would need no lock, but reach only 800 KB/s beside a busy event loop.
"""

import errno
import fcntl
import os
import select
import stat
from contextlib import suppress
from typing import Final

STDOUT_TARGET = "-"
STDOUT = 1
MACHINE_FAULTS: Final = (
    errno.ENOSPC,
    errno.EDQUOT,
    errno.EROFS,
    errno.EIO,
    errno.ESTALE,
    errno.ENXIO,
)
"""Errors that are not the configuration's: a full, read-only or broken disk, an unread pipe."""


def check_target(target: str) -> None:
    """Raise OSError if the log target cannot be opened because the configuration is wrong.

    A failure of the machine, such as a full disk, is ignored: the hub starts anyway, and logging
    begins when the failure ends.
    """
    if target == STDOUT_TARGET:
        return
    try:
        os.close(_open(target, os.O_NONBLOCK))
    except OSError as error:
        if error.errno not in MACHINE_FAULTS:
            raise


def _open(path: str, more_flags: int = 0) -> int:
    return os.open(
        path,
        os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC | os.O_NOCTTY | more_flags,
        0o640,
    )


class Sink:
    """Writes chunks of whole lines to a log target. One thread uses it; a write may block."""

    def __init__(self, target: str) -> None:
        self._path = None if target == STDOUT_TARGET else target
        self._fd = -1
        self._inode = (0, 0)
        self._can_take_back = False

    def write(self, chunk: bytes) -> tuple[int, OSError | None]:
        """Write whole lines. Return the number of lost lines and any error. Never raises."""
        try:
            if self._fd < 0:
                self._connect()
        except OSError as error:
            return chunk.count(b"\n"), error
        locked = self._lock(fcntl.LOCK_EX)
        done = 0
        failure = None
        while done < len(chunk) and failure is None:
            try:
                done += os.write(self._fd, memoryview(chunk)[done:])
            except BlockingIOError:  # another program made the shared pipe non-blocking
                self._wait_until_writable()
            except OSError as error:
                done = self._take_back(chunk, done, locked)
                failure = error
        if locked:
            self._lock(fcntl.LOCK_UN)
        return chunk.count(b"\n", done), failure

    def close(self) -> None:
        """Close the file, but not standard output. The next write opens it again."""
        if self._fd >= 0 and self._path is not None:
            with suppress(OSError):  # a full network file system may fail only now
                os.close(self._fd)
        self._fd = -1

    def follow(self) -> None:
        """Close the file if log rotation has moved it, so the next write creates a new file."""
        if self._path is None or self._fd < 0:
            return
        try:
            found = os.stat(self._path)
        except OSError:
            self.close()
        else:
            if (found.st_dev, found.st_ino) != self._inode:
                self.close()

    def _connect(self) -> None:
        fd = STDOUT if self._path is None else _open(self._path)
        status = os.fstat(fd)
        self._fd = fd
        self._inode = (status.st_dev, status.st_ino)
        appends = fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_APPEND
        self._can_take_back = bool(appends) and stat.S_ISREG(status.st_mode)

    def _lock(self, operation: int) -> bool:
        """Lock or unlock the target, and return whether that worked.

        A POSIX lock also works between processes that share standard output, and on Linux for pipes
        and sockets.
        """
        try:
            fcntl.lockf(self._fd, operation)
        except OSError:
            return False
        return True

    def _take_back(self, chunk: bytes, done: int, locked: bool) -> int:
        """Remove the incomplete last line of a failed write, if that is safe.

        Only a locked regular file in append mode is truncated. Return how many bytes of `chunk`
        were written as whole lines.
        """
        whole = chunk.rfind(b"\n", 0, done) + 1
        if locked and self._can_take_back and whole < done:
            with suppress(OSError):
                os.ftruncate(self._fd, os.fstat(self._fd).st_size - (done - whole))
        return whole

    def _wait_until_writable(self) -> None:
        poll = select.poll()
        poll.register(self._fd, select.POLLOUT)
        poll.poll()
