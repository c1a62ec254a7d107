"""Stores the statistics of the last 24 hours, for each client and for the whole hub.

`watch.history.counting` counts them. They are summed as events arrive, so neither memory nor query
time grows with the traffic. They are kept in slots of 15 minutes, so "the last day" is up to 15
minutes longer than 24 hours. Times are epoch seconds.
"""

import math
import sqlite3
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from itertools import accumulate
from typing import Final

from router.core.routing.delivery import UndeliverableReason
from router.observe.catalogue import LATENCY_BOUNDS_SECONDS
from watch.api import ClientDay, Minute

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
_SET_LATEST: Final = f"""
INSERT INTO latest VALUES (?, ?, ?, ?)
ON CONFLICT DO UPDATE SET at = excluded.at, other_client = excluded.other_client
WHERE excluded.at >= at OR excluded.at < at - {SLOT_SECONDS}
"""  # noqa: S608
"""Workers are heard in any order, but one date that was far ahead must not stay for ever."""
_SUBTRACT: Final = (
    f"INSERT INTO day SELECT client, name, label, -count FROM slot WHERE at < ? {_ADD}"  # noqa: S608
)

_OF_LAST_DAY: Final = """
SELECT client, name, label, sum(count) FROM (
    SELECT * FROM day
    UNION ALL SELECT client, name, label, -count FROM slot WHERE at < :first
    UNION ALL SELECT client, name, label, -count FROM slot WHERE at > :last
) WHERE client = coalesce(:client, client) GROUP BY 1, 2, 3 HAVING sum(count)
"""
"""The table `day` also has the slots that are not yet deleted, and those of a wrong date."""
_IN_LAST_DAY: Final = "WHERE at BETWEEN :first AND :last"

# The values of the column `name` in the tables `slot` and `day`.
SENT: Final = "sent"
RECEIVED: Final = "received"
REFUSED: Final = "refused"
UNREPORTED: Final = "unreported"
WAITED: Final = "waited"
CONNECTED: Final = "connected_ms"
OBSERVED: Final = "observed_ms"
PASSED: Final = "passed"

LATENCY_LABELS: Final = (*map(str, LATENCY_BOUNDS_SECONDS), "+Inf")
_LOG_STEP: Final = math.log(STEP)


def wait_label(seconds: float) -> str:
    """Return the bucket of an acknowledgement's time."""
    return str(round(math.log(max(seconds, SHORTEST_SECONDS)) / _LOG_STEP))


class DailyAdditions:
    """New figures for `Daily.add`."""

    def __init__(self) -> None:
        self.counts = Counter[tuple[int, str, str, str]]()
        """By the slot's start, the client, the statistic's name, and a label."""
        self.minutes: list[tuple[int, int, int, float]] = []
        """A minute's start, deliveries and refusals in it, and the time of the last delivery."""
        self.latest: list[tuple[str, str, float, str]] = []
        """A client, something that has happened to it, when, and the other client involved."""

    def put(self, at: float, client: str, name: str, label: str = "", count: int = 1) -> None:
        self.counts[_slot(at), client, name, label] += count

    def put_minute(self, at: float, *, forwarded: int = 0, refused: int = 0) -> None:
        self.minutes.append((int(at // 60) * 60, forwarded, refused, at if forwarded else 0.0))


class Daily:
    """Reads and writes the statistics, on a connection to the watch's file.

    Call the writing methods inside a transaction. All methods can raise sqlite3.Error.
    """

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database

    def add(self, additions: DailyAdditions) -> None:
        execute_many = self._database.executemany
        rows = [(*key, count) for key, count in additions.counts.items()]
        execute_many(f"INSERT INTO slot VALUES (?, ?, ?, ?, ?) {_ADD}", rows)  # noqa: S608
        add_to_day = f"INSERT INTO day VALUES (?, ?, ?, ?) {_ADD}"  # noqa: S608
        execute_many(add_to_day, [row[1:] for row in rows])
        execute_many(_ADD_MINUTE, additions.minutes)
        execute_many(_SET_LATEST, additions.latest)

    def trim(self, sure_at: float) -> None:
        """Remove the counts that are a day older than a time that has surely passed."""
        first = _slot(sure_at - DAY_SECONDS)
        if self._database.execute(_SUBTRACT, (first,)).rowcount:
            self._database.execute("DELETE FROM slot WHERE at < ?", (first,))
            self._database.execute("DELETE FROM day WHERE count = 0")
        self._database.execute("DELETE FROM minute WHERE at < ?", (first,))
        self._database.execute("DELETE FROM latest WHERE at < ?", (first,))

    def clients(self, ids: Iterable[str], now: float) -> list[ClientDay]:
        """Return the statistics of these clients, in the order of `ids`."""
        counts = defaultdict[tuple[str, str], dict[str, int]](dict)
        for client, name, label, count in self._counts(now):
            counts[client, name][label] = count
        query = f"SELECT * FROM latest {_IN_LAST_DAY}"  # noqa: S608
        rows = self._database.execute(query, _last_day(now)).fetchall()
        latest = {(client, name): at for client, name, at, _ in rows}
        other_clients = {(client, name): other_client for client, name, _, other_client in rows}
        return [
            ClientDay(
                client,
                connected_seconds=counts[client, CONNECTED].get("", 0) / 1000,
                observed_seconds=counts[client, OBSERVED].get("", 0) / 1000,
                sent=counts[client, SENT].get("", 0),
                received=counts[client, RECEIVED].get("", 0),
                refused=counts[client, REFUSED],
                acknowledged=sum(counts[client, WAITED].values()),
                median_seconds=_percentile_seconds(counts[client, WAITED], 50),
                p95_seconds=_percentile_seconds(counts[client, WAITED], 95),
                unreported=counts[client, UNREPORTED].get("", 0),
                over_quota_at=latest.get((client, BY_QUOTA)),
                not_listening_at=latest.get((client, UndeliverableReason.INBOX_FULL)),
                over_quota_recipient=other_clients.get((client, BY_QUOTA), ""),
                unread_answers_at=latest.get((client, UNREAD_ANSWERS)),
            )
            for client in ids
        ]

    def minutes(self, now: float) -> list[Minute]:
        """Return the minutes in which something was delivered or refused, oldest first."""
        query = f"SELECT at, forwarded, refused FROM minute {_IN_LAST_DAY} ORDER BY at"  # noqa: S608
        return [Minute(*row) for row in self._database.execute(query, _last_day(now))]

    def latency(self, now: float) -> list[tuple[str, int]]:
        """Return the histogram of the time in the hub, as (upper bound in seconds, count)."""
        rows = [(label, count) for _, name, label, count in self._counts(now, "") if name == PASSED]
        return sorted(rows, key=lambda row: float(row[0]))

    def last_forwarded_at(self, now: float) -> float | None:
        """Return when the hub last delivered a message, or None if not within the last day."""
        query = f"SELECT max(last_forwarded_at) FROM minute {_IN_LAST_DAY}"  # noqa: S608
        (at,) = self._database.execute(query, _last_day(now)).fetchone()
        return float(at) if at else None

    def _counts(self, now: float, client: str | None = None) -> Iterable[tuple[str, str, str, int]]:
        return self._database.execute(_OF_LAST_DAY, _last_day(now) | {"client": client})


def _last_day(now: float) -> dict[str, float]:
    """Return the bounds of the last day. The routers' clocks may be a little ahead."""
    return {"first": _slot(now - DAY_SECONDS), "last": now + SLOT_SECONDS}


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
