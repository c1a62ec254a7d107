"""Log lines read back: from a file line by line, or from Elasticsearch, where deploy/elk ships those of all
machines."""

import json
import urllib.error
import urllib.request
from collections.abc import Collection
from datetime import datetime
from typing import Any, Final, Protocol, TypeVar

import msgspec

from router.observe.events import MessageEvent, field_name
from router.settings.http_client import opener
from router.settings.sections import ElasticsearchConfig

T = TypeVar("T")

ID_FIELDS = ("distribution_id", "message_id", "case_id", "references")
"""The ids by which a message can be searched."""


class LogLine(MessageEvent):
    """A line as a trace reads it; absent fields are at their defaults."""

    host: str = msgspec.field(name="host.name", default="")
    redelivered: bool = False
    replayed: bool = False
    converted: str = ""
    lost: str = ""
    filled: str = ""
    inbox_vhost: str = ""
    duration_ns: int = 0
    """Since the delivery."""
    status_code: int = 0
    reason: str = ""
    dead_in: str = ""
    ack_refused: bool = False
    ack_step: str = ""

    def has(self, ids: Collection[str]) -> bool:
        """True when the line has one of these ids."""
        return any(getattr(self, field) in ids for field in ID_FIELDS)


class LogsError(Exception):
    """The log lines cannot be read; one line."""


class Logs(Protocol):
    """A place where log lines are searched: a file, Elasticsearch, the event stream."""

    def find(self, ids: Collection[str]) -> list[LogLine]:
        """Every line about a message with one of these ids, oldest first. Raises LogsError."""


_decode = msgspec.json.Decoder(LogLine).decode


def read_line(text: bytes) -> LogLine | None:
    """None when the text is no log line of the hub: another program may write into the same file."""
    try:
        return _decode(text)
    except msgspec.MsgspecError:
        return None


def in_order(lines: list[LogLine]) -> list[LogLine]:
    """Oldest first. Lines of one batch have the same time, so `received` is put before the message's other lines."""
    return sorted(lines, key=lambda line: (line.at, line.action != "received"))


# ---- Elasticsearch --------------------------------------------------------------------------------

TIMEOUT_SECONDS: Final = 5.0
MOST_LINES: Final = 10_000
"""The most that Elasticsearch returns at once (`index.max_result_window`): a case of thousands of messages."""


class ElasticLogs:
    """The lines in the configured indices."""

    def __init__(self, settings: ElasticsearchConfig, patience_seconds: float = TIMEOUT_SECONDS) -> None:
        self._patience_seconds = patience_seconds
        self._url = f"{settings.url.rstrip('/')}/{settings.index}/_search"
        self._opener = opener(proxy=settings.proxy)
        self._headers = {"Content-Type": "application/json"}
        if key := settings.secret():
            self._headers["Authorization"] = f"ApiKey {key}"

    def find(self, ids: Collection[str]) -> list[LogLine]:
        """Every line about a message with one of `ids`. Raises LogsError."""
        wanted = sorted(filter(None, ids))
        query = {
            "size": MOST_LINES,
            "sort": [{"@timestamp": "asc"}],
            "query": {
                "bool": {
                    "should": [{"terms": {field_name(field): wanted}} for field in ID_FIELDS],
                    "minimum_should_match": 1,
                }
            },
        }
        return in_order(_converted([hit["_source"] for hit in self._ask(query)], list[LogLine]))

    def newest(self, host: str) -> datetime | None:
        """The time of a machine's latest line; None when it has none. Raises LogsError."""
        query = {
            "size": 1,
            "sort": [{"@timestamp": "desc"}],
            "query": {"bool": {"should": [{"terms": {"host.name": [host]}}], "minimum_should_match": 1}},
        }
        hits = self._ask(query)
        return _converted(hits[0]["_source"]["@timestamp"], datetime) if hits else None

    def _ask(self, query: dict[str, Any]) -> list[dict[str, Any]]:
        request = urllib.request.Request(self._url, json.dumps(query).encode(), self._headers)
        try:
            with self._opener.open(request, timeout=self._patience_seconds) as answer:
                hits: list[dict[str, Any]] = json.load(answer)["hits"]["hits"]
                return hits
        except urllib.error.HTTPError as error:
            with error:
                raise LogsError(f"elasticsearch answers {error.code}") from None
        except (OSError, ValueError, KeyError) as error:
            raise LogsError(f"elasticsearch: no answer ({getattr(error, 'reason', error)})") from None


def _converted(value: Any, form: type[T]) -> T:
    try:
        return msgspec.convert(value, form)
    except msgspec.ValidationError as error:
        raise LogsError(f"elasticsearch: a document is no line of the hub ({error})") from None
