"""The program that sends the log to Elasticsearch (docs/how-to/ship-logs.md).

Invariant: each line is stored once, unless the store refuses it for its own content.

rsyslog starts it, and starts it again if it ends (`rsyslog.conf`). The lines do not pass through
rsyslog, which drops those that it holds when it is stopped, and misses the end of a file that is
rotated while it does not run.
"""

import argparse
import json
import logging
import sqlite3
import sys
import threading
import time
from datetime import UTC, datetime
from logging.handlers import RotatingFileHandler
from pathlib import Path
from typing import Final

from deploy.elk.reading import DAMAGED, LogReader
from deploy.elk.store import BulkApi, NotTaken

POLL_SECONDS: Final = 1
RETRY_SECONDS: Final = 2
REFUSALS_MAX_BYTES: Final = 16 * 2**20


class Refusals:
    """The file of refused lines and of reasons to wait. One full file is kept beside it."""

    def __init__(self, file: Path, max_bytes: int = REFUSALS_MAX_BYTES) -> None:
        self._file = RotatingFileHandler(file, maxBytes=max_bytes, backupCount=1, delay=True)

    def note(self, **fields: object) -> None:
        """Append one JSON object. A file that cannot be written does not stop the other lines."""
        entry = {"at": datetime.now(UTC).isoformat(timespec="seconds"), **fields}
        self._file.emit(logging.makeLogRecord({"msg": json.dumps(entry)}))

    def close(self) -> None:
        self._file.close()


class LogForwarder:
    def __init__(self, reader: LogReader, store: BulkApi, refusals: Refusals) -> None:
        self._reader = reader
        self._store = store
        self._refusals = refusals
        self._sent_versions: dict[Path, tuple[int, int]] = {}
        self._faults: set[str] = set()

    def send_new_lines(self) -> bool:
        """Send what the files hold now, and return whether all is sent.

        A file that cannot be read, or whose lines the store does not take now, holds up no other.
        """
        faults = set()
        for path in self._reader.files():
            try:
                self._send(path)
            except FileNotFoundError:
                continue  # It was just rotated, and has its new name in the next round.
            except (NotTaken, OSError) as error:
                faults.add(f"{path.name}: {error}")
        for fault in faults - self._faults:
            self._refusals.note(waiting=fault)
        self._faults = faults
        return not faults

    def _send(self, path: Path) -> None:
        status = path.stat()
        version = (status.st_ctime_ns, status.st_size)
        if self._sent_versions.get(path) == version:
            return
        try:
            for batch in self._reader.batches(path):
                for refusal in self._store.index(batch):
                    self._refusals.note(**refusal._asdict())
        except DAMAGED as error:
            self._refusals.note(damaged=str(path), error=str(error))
        self._sent_versions[path] = version


def _forward(options: argparse.Namespace) -> None:
    refusals = Refusals(options.refusals)
    store = BulkApi(options.url, options.ca_file, options.login_file)
    try:
        forwarder = LogForwarder(LogReader(options.log, options.state), store, refusals)
        while True:
            time.sleep(POLL_SECONDS if forwarder.send_new_lines() else RETRY_SECONDS)
    except sqlite3.Error as error:
        refusals.note(waiting=f"{options.state}: {error}")


def main() -> None:
    parser = argparse.ArgumentParser(description="Send the hub's logs to Elasticsearch.")
    parser.add_argument("url")
    parser.add_argument("--log", type=Path, action="append", required=True)
    parser.add_argument("--state", type=Path, required=True)
    parser.add_argument("--refusals", type=Path, required=True)
    parser.add_argument("--ca-file", type=Path)
    parser.add_argument("--login-file", type=Path, help="a file that holds USER:PASSWORD")
    sender = threading.Thread(target=_forward, args=[parser.parse_args()], daemon=True)
    sender.start()
    # rsyslog writes a line each second, and closes the pipe when it ends.
    for _ in sys.stdin.buffer:
        if not sender.is_alive():
            sys.exit(1)


if __name__ == "__main__":
    main()
