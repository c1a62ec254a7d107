"""Statistics of the last day, for each client and for the whole hub, in SQLite.

Counts are summed as events arrive, so neither memory nor query time grows with the traffic. Old
counts are removed in slots of 15 minutes, so "the last day" is up to 15 minutes longer than 24
hours. Times are epoch seconds.
"""

import math
import sqlite3
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from itertools import accumulate
from typing import Final

from router import names
from router.core.directory.clients import ClientOf
from router.core.routing.delivery import UndeliverableReason
from router.names import ABOUT_ANOTHER
from router.observe.catalogue import LATENCY_BOUNDS_SECONDS
from router.observe.events import Action, MessageEvent
from watch.api import ClientDay, Minute
from watch.status.waiting import AcknowledgementWait

DAY_SECONDS: Final = 86_400
SLOT_SECONDS: Final = 900
STEP: Final = 1.1
"""The growth factor of the histogram of acknowledgement times. Percentiles are within 5 %."""
SHORTEST_SECONDS: Final = 0.001
BY_POLICY: Final = "policy"
"""The cause of a refusal by the sharing policy. Most other causes are error codes."""
BY_QUOTA: Final = "quota"
"""The cause of a refusal by the quota."""
UNREAD_ANSWERS: Final = "unread_answers"
"""The cause when the quota refuses an answer (an acknowledgement or an error report).

Such a refusal counts for the client that does not read its answers, because the author of the
answer has only replied to a message.
"""

_ADD: Final = "ON CONFLICT DO UPDATE SET count = count + excluded.count"
_ADD_MINUTE: Final = """
INSERT INTO minute VALUES (?, ?, ?, ?) ON CONFLICT DO UPDATE SET
    forwarded = forwarded + excluded.forwarded,
    refused = refused + excluded.refused,
    last_forwarded_at = max(last_forwarded_at, excluded.last_forwarded_at)
"""
_SET_LATEST: Final = """
INSERT INTO latest VALUES (?, ?, ?, ?)
ON CONFLICT DO UPDATE SET at = excluded.at, other_client = excluded.other_client
WHERE excluded.at >= at
"""
_SUBTRACT: Final = (
    f"INSERT INTO day SELECT client, name, label, -count FROM slot WHERE at < ? {_ADD}"  # noqa: S608
)

# The values of the column `name` in the tables `slot` and `day`.
_SENT: Final = "sent"
_RECEIVED: Final = "received"
_REFUSED: Final = "refused"
_UNREPORTED: Final = "unreported"
_WAITED: Final = "waited"
_CONNECTED: Final = "connected_ms"
_OBSERVED: Final = "observed_ms"
_PASSED: Final = "passed"

_LOG_STEP: Final = math.log(STEP)
_BOUNDS: Final = (*map(str, LATENCY_BOUNDS_SECONDS), "+Inf")

_Key = tuple[int, str, str, str]
"""The key of a count: the slot's start, the client, the statistic's name, and a label."""


class Daily:
    """Reads and writes the statistics, on a connection whose database has `SCHEMA`.

    Call the writing methods inside a transaction. All methods can raise sqlite3.Error.
    """

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database

    def count_events(self, events: Iterable[MessageEvent], client_of: ClientOf = str) -> None:
        """Count deliveries, refusals and undeliverable reports. Pass each event only once."""
        counts = Counter[_Key]()
        minutes = defaultdict[int, list[float]](lambda: [0, 0, 0.0])
        latest: dict[tuple[str, str], tuple[float, str]] = {}
        # The keys of the frequent counts are made once for a batch, and not for each event.
        passed = defaultdict[tuple[int, int], int](int)
        routes = defaultdict[tuple[int, str, str], int](int)
        for event in events:
            if event.unreported:
                at = event.at.timestamp()
                latest[event.unreported_to, event.unreported] = at, ""
                counts[_slot(at), event.unreported_to, _UNREPORTED, ""] += 1
            # A message that ended in its recipient's inbox was delivered, and is counted as that.
            if event.action not in (Action.FORWARDED, Action.REFUSED) or event.dead_in:
                continue
            at = event.at.timestamp()
            start = int(at // 60) * 60
            passed[start, bisect_left(LATENCY_BOUNDS_SECONDS, event.duration_ns / 1e9)] += 1
            minute = minutes[start]
            if event.action == Action.REFUSED:
                minute[1] += 1
                client, cause, other_client = _attribute_refusal(event, client_of)
                counts[_slot(at), client, _REFUSED, cause] += 1
                if event.over_quota:
                    latest[client, cause] = at, other_client
                continue
            minute[0] += 1
            if at > minute[2]:
                minute[2] = at
            if event.kind not in ABOUT_ANOTHER:
                routes[start, event.client, event.queue] += 1
        for (start, bucket), count in passed.items():
            counts[_slot(start), "", _PASSED, _BOUNDS[bucket]] += count
        for (start, client, inbox), count in routes.items():
            counts[_slot(start), client, _SENT, ""] += count
            counts[_slot(start), names.reader_of(inbox), _RECEIVED, ""] += count
        self._add(counts)
        self._database.executemany(_ADD_MINUTE, [(at, *figures) for at, figures in minutes.items()])
        self._database.executemany(_SET_LATEST, [(*key, *last) for key, last in latest.items()])

    def count_acknowledgements(self, waits: Iterable[AcknowledgementWait]) -> None:
        """Add the times that recipients took to acknowledge to their histograms."""
        counts = defaultdict[tuple[float, str, int], int](int)
        for wait in waits:
            seconds = wait.seconds if wait.seconds > SHORTEST_SECONDS else SHORTEST_SECONDS
            bucket = round(math.log(seconds) / _LOG_STEP)
            counts[wait.ended_at // SLOT_SECONDS, wait.reader, bucket] += 1
        self._add(
            {
                (int(slot) * SLOT_SECONDS, reader, _WAITED, str(bucket)): count
                for (slot, reader, bucket), count in counts.items()
            }
        )

    def count_presence(self, is_connected: Mapping[str, bool], now: float, seconds: float) -> None:
        """Add `seconds` to each client's observed time, and to its connected time if connected."""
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
        add_to_day = f"INSERT INTO day VALUES (?, ?, ?, ?) {_ADD}"  # noqa: S608
        self._database.executemany(add_to_day, [row[1:] for row in rows])

    def trim(self, now: float) -> None:
        """Remove the counts that are older than a day."""
        first = _slot(now - DAY_SECONDS)
        if self._database.execute(_SUBTRACT, (first,)).rowcount:
            self._database.execute("DELETE FROM slot WHERE at < ?", (first,))
            self._database.execute("DELETE FROM day WHERE count = 0")
        self._database.execute("DELETE FROM minute WHERE at < ?", (first,))
        self._database.execute("DELETE FROM latest WHERE at < ?", (first,))

    def clients(self, ids: Iterable[str]) -> list[ClientDay]:
        """Return the statistics of these clients, in the order of `ids`."""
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
        """Return the histogram of the time in the hub, as (upper bound in seconds, count)."""
        rows = self._database.execute(
            "SELECT label, count FROM day WHERE client = '' AND name = ?", (_PASSED,)
        )
        return sorted(rows, key=lambda row: float(row[0]))

    def last_forwarded_at(self) -> float | None:
        """Return when the hub last delivered a message, or None if not within the last day."""
        (at,) = self._database.execute("SELECT max(last_forwarded_at) FROM minute").fetchone()
        return float(at) if at else None


def _attribute_refusal(event: MessageEvent, client_of: ClientOf) -> tuple[str, str, str]:
    """Return the client that a refusal counts for, the cause, and the other client involved.

    The other client is "" unless the refusal was by the quota.
    """
    if not event.over_quota:
        return event.client, BY_POLICY if event.rule else str(event.status_code), ""
    reader = client_of(event.recipient)
    if event.kind in ABOUT_ANOTHER:
        return reader, UNREAD_ANSWERS, event.client
    return event.client, BY_QUOTA, reader


def _slot(at: float) -> int:
    return int(at // SLOT_SECONDS) * SLOT_SECONDS


def _percentile_seconds(buckets: Mapping[str, int], percent: int) -> float | None:
    """Return a percentile of a histogram (the middle of its bucket), or None if it is empty."""
    ordered = sorted(buckets, key=int)
    total = sum(buckets.values())
    ranks = zip(ordered, accumulate(map(buckets.__getitem__, ordered)), strict=True)
    return next(
        (STEP ** int(bucket) for bucket, rank in ranks if 100 * rank >= percent * total), None
    )
