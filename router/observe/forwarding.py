"""The program through which rsyslog sends the log to Elasticsearch (docs/how-to/ship-logs.md).

A batch is confirmed only when Elasticsearch has stored each of its lines, or has refused that line
for good. Until then the batch stays in rsyslog's queue. rsyslog's own module for Elasticsearch
cannot do this: Debian's releases of it take an answer of 429 or 503 for a delivery.

deploy/elk/rsyslog.conf starts this program, which speaks the protocol of rsyslog's module omprog on
its standard input and output. It runs as rsyslog's account, so it imports nothing of the hub.
"""

import argparse
import base64
import json
import logging
import ssl
import sys
import time
from collections.abc import Iterable
from contextlib import closing
from datetime import UTC, datetime
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from logging.handlers import RotatingFileHandler
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

REQUEST_TIMEOUT_SECONDS: Final = 90
"""Elasticsearch itself waits a minute for a shard, and then says why."""
RETRY_SECONDS: Final = 2
REFUSALS_MAX_BYTES: Final = 16 * 2**20
DATE_IN_LINE: Final = slice(len('{"@timestamp":"'), len('{"@timestamp":"2026-01-02'))


class NotTaken(Exception):
    """Elasticsearch has answered, but not about single lines."""


class Store:
    """The bulk API of an Elasticsearch. No proxy is asked, and no redirect is followed."""

    def __init__(self, url: str, ca_file: Path | None, login_file: Path | None) -> None:
        self._url = url
        self._ca_file = ca_file
        self._login_file = login_file

    def index(self, lines: list[bytes]) -> list[tuple[int, Any]]:
        """Send each line to the index of its day, and return the status and the error of each."""
        body = b"".join(b"%b\n%b\n" % (_action_for(line), line) for line in lines)
        path = urlsplit(self._url).path.rstrip("/") + "/_bulk"
        with closing(self._connection()) as connection:
            connection.request("POST", path, body, self._headers())
            response = connection.getresponse()
            answer = response.read()
        if response.status != HTTPStatus.OK:
            raise NotTaken(f"the answer is HTTP {response.status}")
        try:
            items = [item["index"] for item in json.loads(answer)["items"]]
            return [
                (int(item["status"]), item.get("error"))
                for item, _ in zip(items, lines, strict=True)
            ]
        except ValueError, LookupError, TypeError:
            raise NotTaken("the answer is not that of Elasticsearch's bulk API") from None

    def _connection(self) -> HTTPConnection:
        url = urlsplit(self._url)
        if url.scheme == "http":
            return HTTPConnection(url.netloc, timeout=REQUEST_TIMEOUT_SECONDS)
        context = ssl.create_default_context(cafile=self._ca_file)
        return HTTPSConnection(url.netloc, timeout=REQUEST_TIMEOUT_SECONDS, context=context)

    def _headers(self) -> dict[str, str]:
        headers = {"Content-Type": "application/x-ndjson"}
        if self._login_file is not None:
            login = self._login_file.read_text(encoding="utf-8-sig").rstrip("\n")
            headers["Authorization"] = f"Basic {base64.b64encode(login.encode()).decode()}"
        return headers


def _action_for(line: bytes) -> bytes:
    day = line[DATE_IN_LINE].decode(errors="replace").replace("-", ".")
    return json.dumps({"index": {"_index": f"hubex-logs-{day}"}}).encode()


class Refusals:
    """The file of refused lines and of reasons to wait. One full file is kept beside it."""

    def __init__(self, file: Path, max_bytes: int = REFUSALS_MAX_BYTES) -> None:
        self._file = RotatingFileHandler(file, maxBytes=max_bytes, backupCount=1, delay=True)

    def note(self, **fields: Any) -> None:
        """Append one JSON object. A file that cannot be written does not stop the other lines."""
        entry = {"at": datetime.now(UTC).isoformat(timespec="seconds"), **fields}
        self._file.emit(logging.makeLogRecord({"msg": json.dumps(entry)}))

    def close(self) -> None:
        self._file.close()


def _try_once(lines: list[bytes], store: Store, refusals: Refusals) -> tuple[list[bytes], str]:
    """Send the lines. Return those that must be sent again, and why."""
    try:
        outcomes = store.index(lines)
    except (NotTaken, OSError, HTTPException, ValueError) as error:
        return lines, str(error)
    waiting, reason = [], ""
    for line, (status, cause) in zip(lines, outcomes, strict=True):
        if status == HTTPStatus.TOO_MANY_REQUESTS or status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            waiting.append(line)
            reason = f"the answer for some lines is {status}"
        elif status >= HTTPStatus.BAD_REQUEST:
            refusals.note(status=status, error=cause, line=line.decode(errors="replace"))
    return waiting, reason


def deliver(lines: list[bytes], store: Store, refusals: Refusals) -> None:
    """Return when each line is stored or refused for good, however long that takes."""
    noted_reason = None
    while lines:
        lines, reason = _try_once(lines, store, refusals)
        if lines:
            if reason != noted_reason:
                refusals.note(waiting=reason)
                noted_reason = reason
            # A dot asks rsyslog for more time. If rsyslog has gone, writing it ends this program.
            print(".", end="", flush=True)
            time.sleep(RETRY_SECONDS)


def serve(requests: Iterable[bytes], store: Store, refusals: Refusals) -> None:
    """Answer each line that rsyslog writes, until it closes the pipe."""
    print("OK", flush=True)
    batch: list[bytes] = []
    is_in_transaction = False
    for request in requests:
        line = request.removesuffix(b"\n")
        if line == b"BEGIN TRANSACTION":
            batch, is_in_transaction = [], True
        elif line == b"COMMIT TRANSACTION":
            is_in_transaction = False
        else:
            batch.append(line)
        if not is_in_transaction:
            deliver(batch, store, refusals)
            batch = []
        print("DEFER_COMMIT" if batch else "OK", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description="Send rsyslog's lines to Elasticsearch.")
    parser.add_argument("url")
    parser.add_argument("--refusals", type=Path, required=True)
    parser.add_argument("--ca-file", type=Path)
    parser.add_argument("--login-file", type=Path, help="a file that holds USER:PASSWORD")
    options = parser.parse_args()
    with closing(Refusals(options.refusals)) as refusals:
        serve(sys.stdin.buffer, Store(options.url, options.ca_file, options.login_file), refusals)


if __name__ == "__main__":
    main()
