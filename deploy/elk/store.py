"""Puts lines into Elasticsearch, and tells a refused line from a store that takes none now."""

import base64
import json
import ssl
from collections.abc import Sequence
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from pathlib import Path
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from router.observe.log_files import EVENT_START

REQUEST_TIMEOUT_SECONDS: Final = 90
"""Elasticsearch itself waits a minute for a shard, and then says why."""
DATE_IN_LINE: Final = slice(len(EVENT_START), len(EVENT_START) + len("2026-01-02"))
FAULTS_OF_A_LINE: Final = frozenset(
    {
        "document_parsing_exception",
        "mapper_parsing_exception",
        "strict_dynamic_mapping_exception",
        "invalid_index_name_exception",  # the name comes from the line's date
    }
)
"""The status does not tell: a cluster that has all the shards it allows also answers 400."""


class LogDocument(NamedTuple):
    id: str
    line: bytes


class RefusedLine(NamedTuple):
    """A line that the store will never take, because of its content."""

    status: int
    error: object
    line: str


class NotTaken(Exception):
    """Some lines may not be stored, through no fault of theirs. All can be sent again."""


class BulkApi:
    """The bulk API of an Elasticsearch. No proxy is asked, and no redirect is followed."""

    def __init__(self, url: str, ca_file: Path | None, login_file: Path | None) -> None:
        self._url = url
        self._ca_file = ca_file
        self._login_file = login_file

    def index(self, documents: Sequence[LogDocument]) -> list[RefusedLine]:
        """Store each line in the index of its day, and return those refused. Raises NotTaken."""
        try:
            status, answer = self._post(b"".join(map(_request_for, documents)))
        except (OSError, HTTPException, ValueError) as error:
            raise NotTaken(str(error)) from None
        if status == HTTPStatus.REQUEST_ENTITY_TOO_LARGE:
            if half := len(documents) // 2:
                return self.index(documents[:half]) + self.index(documents[half:])
            return [RefusedLine(status, "too large", documents[0].line.decode(errors="replace"))]
        if status != HTTPStatus.OK:
            raise NotTaken(f"the answer is HTTP {status}")
        try:
            return _refusals_in(answer, documents)
        except ValueError, LookupError, TypeError, AttributeError:
            raise NotTaken("the answer is not that of Elasticsearch's bulk API") from None

    def _post(self, body: bytes) -> tuple[int, bytes]:
        path = urlsplit(self._url).path.rstrip("/") + "/_bulk"
        with closing(self._connection()) as connection:
            connection.request("POST", path, body, self._headers())
            response = connection.getresponse()
            return response.status, response.read()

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


def _request_for(document: LogDocument) -> bytes:
    day = document.line[DATE_IN_LINE].decode(errors="replace").replace("-", ".")
    action = {"index": {"_index": f"hubex-logs-{day}", "_id": document.id}}
    return b"%b\n%b\n" % (json.dumps(action).encode(), document.line)


def _refusals_in(answer: bytes, documents: Sequence[LogDocument]) -> list[RefusedLine]:
    refusals = []
    for item, document in zip(json.loads(answer)["items"], documents, strict=True):
        status, error = item["index"]["status"], item["index"].get("error", {})
        if status in (HTTPStatus.OK, HTTPStatus.CREATED):
            continue
        if error.get("type") not in FAULTS_OF_A_LINE:
            raise NotTaken(f"the answer for a line is {status} {error.get('reason', '')}".strip())
        refusals.append(RefusedLine(status, error, document.line.decode(errors="replace")))
    return refusals
