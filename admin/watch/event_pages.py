"""The pages `/events` and `/totals` of `hubex watch`: questions about messages, and waiting for the next event."""

import sqlite3
import threading
import time
from collections.abc import Callable
from typing import Final
from urllib.parse import parse_qs

import msgspec

from admin.watch.api import Events, Query
from admin.watch.index import Index
from admin.watch.store import Store
from router.status.http import Answer, json_answer

MOST_CONNECTIONS: Final = 64
WAIT_SECONDS_MAX: Final = 20.0
REQUEST_SECONDS: Final = WAIT_SECONDS_MAX + 10.0


class News:
    """By which the loop wakes the threads that wait for an event."""

    def __init__(self) -> None:
        self._condition = threading.Condition()
        self._last = 0

    def heard(self, last: int) -> None:
        """The event with this number can be read."""
        with self._condition:
            self._last = last
            self._condition.notify_all()

    def wait(self, after: int, seconds: float) -> None:
        """Until there is an event after that number, or for so long."""
        with self._condition:
            self._condition.wait_for(lambda: self._last > after, min(seconds, WAIT_SECONDS_MAX))


class EventPages:
    """Called by HTTP threads."""

    def __init__(self, open_store: Callable[[], Store], news: News) -> None:
        self._open_store, self._news = open_store, news

    def events(self, text: str) -> Answer:
        """`text` is what stands behind the `?`."""
        fields = {name: values if name == "id" else values[-1] for name, values in parse_qs(text).items()}
        try:
            query = msgspec.convert(fields, Query, strict=False)
        except msgspec.ValidationError as error:
            return json_answer(400, {"error": str(error)})
        if query.after is not None:
            self._news.wait(query.after, query.wait)
        return self._read(lambda index: _found(index, query))

    def totals(self) -> Answer:
        return self._read(Index.totals)

    def _read(self, read: Callable[[Index], object]) -> Answer:
        store = self._open_store()
        try:
            return json_answer(200, read(Index(store.database)))
        except sqlite3.Error:
            return json_answer(500, {"error": "watch.file cannot be read"})
        finally:
            store.close()


def _found(index: Index, query: Query) -> Events:
    if query.after is not None:
        return index.following(query.after, query.most)
    return index.find(set(query.id)) if query.id else index.newest(query, time.time())
