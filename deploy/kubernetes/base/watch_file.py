"""Carries the watch's file from a pod of 5.0.0's Deployment to the volume of a new pod.

`wait` is the new pod's init container. ../carry-watch-files.sh pipes `send` in an old pod into
`receive` in that container (docs/how-to/upgrade.md#the-watches-files).

A file gets its name only when it is whole, and is never replaced. A watch starts without a file
only when no old watch is left, so a volume that has a file needs no other.

`send` runs in the image of 5.0.0, which has Python 3.11 and none of this release's modules.
"""

import fcntl
import hashlib
import os
import shutil
import signal
import socket
import sqlite3
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing
from io import BufferedIOBase
from pathlib import Path
from typing import Final

SERVICE: Final = "watches"
UNFINISHED: Final = "carrying-"
"""How the folder of a copy that is not yet whole begins."""
CHUNK_BYTES: Final = 1024**2
SIZE_BYTES: Final = 8
WAL_HEADER_BYTES: Final = 32
WAL_MAX_BYTES: Final = 2 * 1024**3
"""Kubernetes deletes an old pod whose folder exceeds 10 GiB, of which the file may take 6."""
LOOK_SECONDS: Final = 1.0


class CarryError(Exception):
    """The file was not carried, and nothing has changed."""


# ---- the init container --------------------------------------------------------------------------


def wait(file: Path) -> None:
    """Return when the volume has a file, or no old watch has one to give."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # a container's first process ignores it
    told = ""
    while not file.exists() and (reason := reason_to_wait(socket.gethostname())):
        if reason != told:
            print(reason, flush=True)
            told = reason
        time.sleep(LOOK_SECONDS)
    _lock_until_exit(file.parent)
    _remove_unfinished(file.parent)


def reason_to_wait(own_name: str) -> str:
    """Return why the pod of this name must not start with an empty volume, or nothing.

    The Service lists every watch, ready or not. Only the StatefulSet's pods have names in it.
    """
    everyone = _addresses(SERVICE)
    # An answer without this pod is an old or a failed one, and proves nothing.
    if not everyone & _addresses(f"{own_name}.{SERVICE}"):
        return f"Waiting until the Service `{SERVICE}` lists this pod in DNS."
    names = {own_name, *(f"watch-{number}" for number in range(len(everyone)))}
    if everyone.difference(*(_addresses(f"{name}.{SERVICE}") for name in names)):
        return (
            "Waiting for the traces of the Deployment `watch`. In the site's folder, run: "
            "sh release/kubernetes/carry-watch-files.sh"
        )
    return ""


def _addresses(name: str) -> set[str]:
    try:
        return {str(address[0]) for *_, address in socket.getaddrinfo(name, None)}
    except socket.gaierror:
        return set()


# ---- the old pod ---------------------------------------------------------------------------------


def send(file: Path, output: BufferedIOBase) -> None:
    """Write the file and its write-ahead log, each after its size, and then their SHA-256.

    The watch goes on writing. Its folder has no room for the second file that SQLite's own backup
    needs, so this copies the bytes during a read transaction. While that lasts, a page of the file
    changes only if the log has it, and keeps it. So the log, which is read last, mends the copy.
    """
    wal = Path(f"{file}-wal")
    digest = hashlib.sha256()

    def check_wal(*_: object) -> None:
        if wal.stat().st_size > WAL_MAX_BYTES:
            raise CarryError("the copy is so slow that the old pod's folder would fill")

    def send_part(part: BufferedIOBase) -> None:
        size = os.fstat(part.fileno()).st_size
        output.write(size.to_bytes(SIZE_BYTES))
        for chunk in _chunks(part, size):
            digest.update(chunk)
            output.write(chunk)

    # The file is closed last, because closing it drops SQLite's locks.
    with file.open("rb") as pages, closing(sqlite3.connect(file)) as database:
        database.execute("BEGIN")
        database.execute("SELECT count(*) FROM sqlite_schema").fetchall()
        # A timer also interrupts a write that hangs.
        signal.signal(signal.SIGALRM, check_wal)
        signal.setitimer(signal.ITIMER_REAL, LOOK_SECONDS, LOOK_SECONDS)
        try:
            send_part(pages)
            with wal.open("rb") as log:
                header = os.pread(log.fileno(), WAL_HEADER_BYTES, 0)
                send_part(log)
                # SQLite may begin the log anew once, if the file had all of it at the start.
                if header and header != os.pread(log.fileno(), WAL_HEADER_BYTES, 0):
                    raise CarryError("the watch has begun a new write-ahead log meanwhile")
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)
    output.write(digest.digest())
    output.flush()


def _chunks(source: BufferedIOBase, size: int) -> Iterator[bytes]:
    """Yield exactly `size` bytes, or raise CarryError."""
    while size:
        chunk = source.read(min(size, CHUNK_BYTES))
        if not chunk:
            raise CarryError("the copy was cut short")
        yield chunk
        size -= len(chunk)


# ---- the new pod ---------------------------------------------------------------------------------


def receive(file: Path, source: BufferedIOBase) -> None:
    """Make the file from what `send` has written, unless the volume has one."""
    os.umask(0o077)
    _remove_unfinished(file.parent)
    # An interrupted run may still be writing, so each has a folder of its own.
    with tempfile.TemporaryDirectory(prefix=UNFINISHED, dir=file.parent) as folder:
        copy = Path(folder, file.name)
        digest = hashlib.sha256()
        for path in (copy, Path(f"{copy}-wal")):
            with path.open("wb") as part:
                for chunk in _chunks(source, int.from_bytes(source.read(SIZE_BYTES))):
                    digest.update(chunk)
                    part.write(chunk)
        if source.read(digest.digest_size) != digest.digest():
            raise CarryError("the copy was cut short or damaged")
        with closing(sqlite3.connect(copy, isolation_level=None)) as database:
            # Readers tell the watches apart by it (watch/process/tables.py).
            database.execute("UPDATE newest SET numbering = 1 + (random() & 0x3FFFFFFF)")
            database.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        with copy.open("rb") as whole:
            os.fsync(whole.fileno())
        volume = _lock_until_exit(file.parent)
        if not file.exists():
            copy.rename(file)
        os.fsync(volume)


def _lock_until_exit(folder: Path) -> int:
    """Lock the volume and return its descriptor, because the end of `wait` would kill `receive`."""
    descriptor = os.open(folder, os.O_RDONLY)
    fcntl.flock(descriptor, fcntl.LOCK_EX)
    return descriptor


def _remove_unfinished(folder: Path) -> None:
    for unfinished in folder.glob(f"{UNFINISHED}*"):
        shutil.rmtree(unfinished, ignore_errors=True)


def main(command: str) -> None:
    file = Path(os.environ["HUBEX_WATCH__FILE"])
    try:
        if command == "wait":
            wait(file)
        elif command == "send":
            with open(sys.stdout.fileno(), "wb") as output:
                send(file, output)
        else:
            with open(sys.stdin.fileno(), "rb") as source:
                receive(file, source)
    except (CarryError, OSError, sqlite3.Error) as error:
        sys.exit(f"{socket.gethostname()}: `{command}` has failed: {error}")


if __name__ == "__main__":
    main(sys.argv[1])
