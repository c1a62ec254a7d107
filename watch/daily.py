"""The figures of the last day, for each client and for the whole hub, in SQLite.

Counts are added up when they arrive, so neither memory nor the time of a reading grows with the
traffic. They leave in slots of 15 minutes: "the last day" is up to that much longer than 24 hours.
Times are seconds since 1970.
"""

import math
import sqlite3
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from itertools import accumulate
from typing import Final

from router import names
from router.core.protocol.message_ids import ABOUT_ANOTHER
from router.core.routing.delivery import UndeliverableReason
from router.observe.catalogue import LATENCY_BOUNDS_SECONDS
from router.observe.events import Action, MessageEvent
from watch.api import ClientDay, Minute
from watch.rate_limit import ClientOf
from watch.waiting import Wait

DAY_SECONDS: Final = 86_400
SLOT_SECONDS: Final = 900
STEP: Final = 1.1
"""Times to acknowledge are counted in buckets that grow by this factor, so a percentile is within
5 %."""
SHORTEST_SECONDS: Final = 0.001
BY_POLICY: Final = "policy"
BY_QUOTA: Final = "quota"
"""The causes of a refusal by the sharing policy and by the quota. Most others are the code of the
error report."""
UNREAD_ANSWERS: Final = "unread_answers"
"""The cause of an answer's refusal by the quota. It counts for the client that does not read its
answers: their sender has only answered what it was sent.
"""

SCHEMA: Final = """
CREATE TABLE slot (at, client, name, label, count, PRIMARY KEY (at, client, name, label)) WITHOUT ROWID;
CREATE TABLE day (client, name, label, count, PRIMARY KEY (client, name, label)) WITHOUT ROWID;
CREATE TABLE minute (at PRIMARY KEY, forwarded, refused, last_forwarded_at) WITHOUT ROWID;
CREATE TABLE latest (client, name, at, other_client, PRIMARY KEY (client, name)) WITHOUT ROWID;
"""
"""`day` is the sum of all rows of `slot`. Counts are integers, so that it returns to exactly 0."""
_ADD: Final = "ON CONFLICT DO UPDATE SET count = count + excluded.count"
_ADD_MINUTE: Final = """
INSERT INTO minute VALUES (?, ?, ?, ?) ON CONFLICT DO UPDATE SET forwarded = forwarded + excluded.forwarded,
    refused = refused + excluded.refused, last_forwarded_at = max(last_forwarded_at, excluded.last_forwarded_at)
"""
_SET_LATEST: Final = """
INSERT INTO latest VALUES (?, ?, ?, ?)
ON CONFLICT DO UPDATE SET at = excluded.at, other_client = excluded.other_client WHERE excluded.at >= at
"""
_SUBTRACT: Final = (
    f"INSERT INTO day SELECT client, name, label, -count FROM slot WHERE at < ? {_ADD}"  # noqa: S608
)
_SENT, _RECEIVED, _REFUSED, _UNREPORTED, _WAITED, _CONNECTED, _OBSERVED, _PASSED = (
    "sent", "received", "refused", "unreported", "waited", "connected_ms", "observed_ms", "passed",
)  # fmt: skip
_BOUNDS: Final = (*map(str, LATENCY_BOUNDS_SECONDS), "+Inf")

_Key = tuple[int, str, str, str]


class Daily:
    """Uses a connection whose file has `SCHEMA`. Write inside a transaction. Methods raise
    sqlite3.Error."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database

    def count_events(self, events: Iterable[MessageEvent], client_of: ClientOf = str) -> None:
        """Count deliveries, refusals and recorded reports. The caller gives each event once."""
        counts = Counter[_Key]()
        minutes = defaultdict[int, list[float]](lambda: [0, 0, 0.0])
        latest: dict[tuple[str, str], tuple[float, str]] = {}
        for event in events:
            if event.unreported:
                at = event.at.timestamp()
                latest[event.unreported_to, event.unreported] = at, ""
                counts[_slot(at), event.unreported_to, _UNREPORTED, ""] += 1
            if event.action not in (Action.FORWARDED, Action.REFUSED):
                continue
            at = event.at.timestamp()
            counts[
                _slot(at),
                "",
                _PASSED,
                _BOUNDS[bisect_left(LATENCY_BOUNDS_SECONDS, event.duration_ns / 1e9)],
            ] += 1
            minute = minutes[int(at // 60) * 60]
            if event.action == Action.REFUSED:
                minute[1] += 1
                client, cause, other_client = _attribute_refusal(event, client_of)
                counts[_slot(at), client, _REFUSED, cause] += 1
                if event.over_quota:
                    latest[client, cause] = at, other_client
                continue
            minute[0] += 1
            minute[2] = max(minute[2], at)
            if event.kind not in ABOUT_ANOTHER:
                counts[_slot(at), event.client, _SENT, ""] += 1
                counts[_slot(at), names.reader_of(event.queue), _RECEIVED, ""] += 1
        self._add(counts)
        self._database.executemany(_ADD_MINUTE, [(at, *figures) for at, figures in minutes.items()])
        self._database.executemany(_SET_LATEST, [(*key, *last) for key, last in latest.items()])

    def count_acknowledgements(self, waits: Iterable[Wait]) -> None:
        def key(wait: Wait) -> _Key:
            bucket = round(math.log(max(wait.seconds, SHORTEST_SECONDS), STEP))
            return _slot(wait.ended_at), wait.reader, _WAITED, str(bucket)

        self._add(Counter(map(key, waits)))

    def count_presence(self, is_connected: Mapping[str, bool], now: float, seconds: float) -> None:
        """Count `seconds` as observed for each client, and as connected for those that are."""
        ms = round(1000 * seconds)
        self._add({(_slot(now), client, _OBSERVED, ""): ms for client in is_connected})
        self._add(
            {
                (_slot(now), client, _CONNECTED, ""): ms
                for client in filter(is_connected.get, is_connected)
            }
        )

    def _add(self, counts: Mapping[_Key, int]) -> None:
        rows = [(*key, count) for key, count in counts.items()]
        self._database.executemany(f"INSERT INTO slot VALUES (?, ?, ?, ?, ?) {_ADD}", rows)  # noqa: S608
        self._database.executemany(
            f"INSERT INTO day VALUES (?, ?, ?, ?) {_ADD}", [row[1:] for row in rows]
        )  # noqa: S608

    def trim(self, now: float) -> None:
        first = _slot(now - DAY_SECONDS)
        if self._database.execute(_SUBTRACT, (first,)).rowcount:
            self._database.execute("DELETE FROM slot WHERE at < ?", (first,))
            self._database.execute("DELETE FROM day WHERE count = 0")
        self._database.execute("DELETE FROM minute WHERE at < ?", (first,))
        self._database.execute("DELETE FROM latest WHERE at < ?", (first,))

    def clients(self, ids: Iterable[str]) -> list[ClientDay]:
        """Return the figures of these clients, in their order."""
        counts = defaultdict[tuple[str, str], dict[str, int]](dict)
        for client, name, label, count in self._database.execute("SELECT * FROM day"):
            counts[client, name][label] = count
        rows = self._database.execute("SELECT * FROM latest").fetchall()
        latest = {(client, name): at for client, name, at, _ in rows}
        other_clients = {(client, name): other_client for client, name, _, other_client in rows}
        return [
            ClientDay(
                client,
                connected_seconds=counts[client, _CONNECTED].get("", 0) / 1000,
                observed_seconds=counts[client, _OBSERVED].get("", 0) / 1000,
                sent=counts[client, _SENT].get("", 0),
                received=counts[client, _RECEIVED].get("", 0),
                refused=counts[client, _REFUSED],
                acknowledged=sum(counts[client, _WAITED].values()),
                median_seconds=_percentile_seconds(counts[client, _WAITED], 50),
                p95_seconds=_percentile_seconds(counts[client, _WAITED], 95),
                unreported=counts[client, _UNREPORTED].get("", 0),
                over_quota_at=latest.get((client, BY_QUOTA)),
                not_listening_at=latest.get((client, UndeliverableReason.INBOX_FULL)),
                over_quota_recipient=other_clients.get((client, BY_QUOTA), ""),
                unread_answers_at=latest.get((client, UNREAD_ANSWERS)),
            )
            for client in ids
        ]

    def minutes(self) -> list[Minute]:
        """Return the minutes in which something was delivered or refused, oldest first."""
        return [
            Minute(*row)
            for row in self._database.execute(
                "SELECT at, forwarded, refused FROM minute ORDER BY at"
            )
        ]

    def latency(self) -> list[tuple[str, int]]:
        rows = self._database.execute(
            "SELECT label, count FROM day WHERE client = '' AND name = ?", (_PASSED,)
        )
        return sorted(rows, key=lambda row: float(row[0]))

    def last_forwarded_at(self) -> float | None:
        (at,) = self._database.execute("SELECT max(last_forwarded_at) FROM minute").fetchone()
        return float(at) if at else None


def _attribute_refusal(event: MessageEvent, client_of: ClientOf) -> tuple[str, str, str]:
    """Return the client for which a refusal counts, its cause, and the other client of a refusal
    for quota."""
    if not event.over_quota:
        return event.client, BY_POLICY if event.rule else str(event.status_code), ""
    reader = client_of(event.recipient)
    if event.kind in ABOUT_ANOTHER:
        return reader, UNREAD_ANSWERS, event.client
    return event.client, BY_QUOTA, reader


def _slot(at: float) -> int:
    return int(at // SLOT_SECONDS) * SLOT_SECONDS


def _percentile_seconds(buckets: Mapping[str, int], percent: int) -> float | None:
    """Return the middle of the bucket that has the percentile's nearest rank; None without a
    count."""
    ordered = sorted(buckets, key=int)
    total = sum(buckets.values())
    ranks = zip(ordered, accumulate(map(buckets.__getitem__, ordered)), strict=True)
    return next(
        (STEP ** int(bucket) for bucket, rank in ranks if 100 * rank >= percent * total), None
    )
