"""The watch's endpoints below `/history`: for reports, and for backups."""

import time
from collections.abc import Callable
from datetime import date
from threading import Lock
from typing import Any

import msgspec
from msgspec import Struct
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from router.status.http import json_response
from watch.asking import TOO_LARGE, EventsError, TooLarge
from watch.history import days
from watch.history.answers import answer
from watch.history.api import HistoryQuery, StoredDay, StoredDays
from watch.history.calendar import day_of
from watch.history.copies import Copy
from watch.process.metrics import WatchFindings
from watch.process.store import Store


class _DayQuery(Struct, frozen=True, forbid_unknown_fields=True):
    day: date
    origin: int


class HistoryPages:
    """The request handlers, run in the server's threads. `read` opens a `Store` for a function."""

    def __init__(
        self, findings: WatchFindings, read: Callable[[Callable[[Store], Any]], Any]
    ) -> None:
        self._findings = findings
        self._read = read
        self._turn = Lock()

    def routes(self) -> list[Route]:
        return [
            Route("/history", self._history),
            Route("/history/days", lambda _: self._respond(_stored_days)),
            Route("/history/day", self._day),
        ]

    def _history(self, request: Request) -> Response:
        parameters = request.query_params
        lists = {
            key: parameters.getlist(key) for key in ("topics", "by", "clients") if key in parameters
        }
        try:
            query = msgspec.convert({**parameters, **lists}, HistoryQuery, strict=False)
        except msgspec.ValidationError as error:
            return json_response({"error": str(error)}, 400)
        content = self._findings.content
        if content is None:
            raise EventsError("it has not read the directory yet")
        try:
            return self._respond(lambda store: answer(store.history, query, content, time.time()))
        except TooLarge as error:
            return json_response({"error": str(error)}, TOO_LARGE)

    def _day(self, request: Request) -> Response:
        try:
            query = msgspec.convert({**request.query_params}, _DayQuery, strict=False)
        except msgspec.ValidationError as error:
            return json_response({"error": str(error)}, 400)

        def packed(store: Store) -> Copy:
            key = query.day, query.origin
            day = store.history.day(key)
            days.add(day.figures, store.history.open_days(store.origin).get(key, {}))
            return Copy.of_day(day)

        return self._respond(packed)

    def _respond(self, read: Callable[[Store], object]) -> Response:
        """Answer one request at a time, because each may take much memory."""

        def read_one_state(store: Store) -> object:
            store.database.execute("BEGIN")  # or a day could be read both before and after a fold
            return read(store)

        with self._turn:
            return json_response(self._read(read_one_state))


def _stored_days(store: Store) -> StoredDays:
    history = store.history
    weights = history.weights() | dict.fromkeys(history.open_days(store.origin))
    # A wrong clock may have left figures in days to come.
    today = day_of(max(time.time(), history.coverage().known_at))
    return StoredDays([StoredDay(*key, weights[key]) for key in sorted(weights) if key[0] <= today])
