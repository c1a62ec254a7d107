"""Messages that wait for their functional acknowledgement, in SQLite. Survives a kill -9, and repeated events.

A message is acknowledged when there is an event of an answer from its recipient to its sender; until then it counts as
waiting. Rows are limited by age and number. Messages that are dropped for one of these limits are counted as forgotten.
"""

import sqlite3
from collections import Counter
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from msgspec import Struct

from admin.watch.database import Transaction, open_database
from router.core.error_codes import Code
from router.core.message_ids import ERROR_STEP
from router.names import ACK, INFO, KIND_OF_DISTRIBUTION, MESSAGE
from router.observe.stages import StageEvent

LATE_SECONDS: Final = 300.0
"""A message without acknowledgement for so long is late."""
WAITING_SECONDS: Final = 86_400.0
"""No inbox keeps a message for longer."""
ENDED_SECONDS: Final = 3_600.0
"""An acknowledged message is kept for so long, because events may be repeated or come in another order."""
MESSAGES_MAX: Final = 200_000
"""Some 60 MB. Acknowledged messages are dropped first, the oldest before the others."""

_SCHEMA: Final = """
DROP TABLE IF EXISTS message;
CREATE TABLE IF NOT EXISTS sent (
    vhost TEXT NOT NULL, id TEXT NOT NULL, sender TEXT NOT NULL, recipient TEXT NOT NULL,
    sent_at REAL, ended_at REAL, ending TEXT,
    PRIMARY KEY (vhost, id, sender, recipient)
) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS unended ON sent (vhost, sent_at) WHERE ended_at IS NULL;
"""
"""`message` is the table of earlier versions. An answer that came before its message, or has none, is a row without
`sent_at` and counts nowhere."""
_SENT: Final = """
INSERT INTO sent (vhost, id, sender, recipient, sent_at) VALUES (?, ?, ?, ?, ?)
ON CONFLICT DO UPDATE SET sent_at = coalesce(sent_at, excluded.sent_at)
"""
_ENDED: Final = """
INSERT INTO sent (vhost, id, sender, recipient, ended_at, ending) VALUES (?, ?, ?, ?, ?, ?)
ON CONFLICT DO UPDATE SET ended_at = coalesce(ended_at, excluded.ended_at), ending = excluded.ending
WHERE ended_at IS NULL OR (excluded.ending = 'refused' AND ending = 'acknowledged')
RETURNING sent_at
"""
_DIED: Final = """
UPDATE sent SET ended_at = ?, ending = 'dead_letter' WHERE vhost = ? AND id = ? AND sender = ? AND ended_at IS NULL
"""
_PAIRS: Final = """
SELECT vhost, sender, recipient, sum(ended_at IS NULL), sum(ended_at IS NULL AND sent_at < :late),
       min(CASE WHEN ended_at IS NULL THEN sent_at END), sum(ending IS 'acknowledged'),
       sum(ending IS 'refused')
FROM sent WHERE sent_at IS NOT NULL GROUP BY vhost, sender, recipient ORDER BY 6 NULLS LAST LIMIT :most
"""
_WAITING: Final = """
SELECT count(*), min(sent_at) FROM sent WHERE vhost = ? AND ended_at IS NULL AND sent_at < ?
"""
_LATE_PAIRS: Final = """
SELECT count(*) FROM
(SELECT DISTINCT sender, recipient FROM sent WHERE vhost = ? AND ended_at IS NULL AND sent_at < ?)
"""
PAIRS_MAX: Final = 1000


class Pair(Struct, frozen=True):
    """A sender and a recipient. `in_inbox`: messages without acknowledgement; `late`: those older than five minutes;
    `oldest_seconds`: age of the oldest one. `acknowledged` and `refused` count those of the last hour."""

    vhost: str
    sender: str
    recipient: str
    in_inbox: int
    late: int
    oldest_seconds: float
    acknowledged: int
    refused: int = 0


class Waiting(Struct, frozen=True):
    """A vhost's messages without acknowledgement: how many, how many older than each of `AGES_SECONDS`, and in how many
    pairs some are late."""

    messages: int
    older: tuple[int, ...]
    oldest_seconds: float
    late_pairs: int


AGES_SECONDS: Final = (60.0, LATE_SECONDS, 900.0, 3_600.0)


class Store:
    """One connection, for one thread. Open a second one to read from another."""

    def __init__(self, file: Path, *, messages_max: int = MESSAGES_MAX) -> None:
        """Raises SettingsError when it is no such file or cannot be written."""
        self._messages_max = messages_max
        self._database = open_database(file, "watch.file", _SCHEMA)

    def close(self) -> None:
        self._database.close()

    @property
    def database(self) -> sqlite3.Connection:
        """For what else is kept in the file."""
        return self._database

    def take(self, vhost: str, events: Iterable[StageEvent]) -> list[float]:
        """Stores all of these events, or none and raises sqlite3.Error. Returns for how many seconds each message that
        they acknowledge had waited. The same events again change nothing."""
        waited: list[float] = []
        with self._transaction() as database:
            for event in events:
                inbox_kind = KIND_OF_DISTRIBUTION.get(event.kind)
                at = event.at.timestamp()
                if event.stage == "forwarded" and inbox_kind == MESSAGE:
                    waits_in = event.inbox_vhost or vhost  # its answer comes from there
                    database.execute(_SENT, (waits_in, event.distribution_id, event.sender, event.recipient, at))
                elif event.stage == "forwarded" and inbox_kind in (ACK, INFO) and event.references:
                    ending = _ending(event) if inbox_kind == ACK else "error"
                    # A partner hub may answer for its members.
                    for recipient in {event.sender, event.client or event.sender}:
                        sent_at = self._end(vhost, event.references, event.recipient, recipient, at, ending)
                        if sent_at is not None and ending == "acknowledged":
                            waited.append(max(0.0, at - sent_at))
                elif event.stage == "refused" and event.code == Code.DEAD_LETTER_QUEUED:
                    if event.recipient:
                        self._end(vhost, event.distribution_id, event.sender, event.recipient, at, "dead_letter")
                    else:
                        database.execute(_DIED, (at, vhost, event.distribution_id, event.sender))
        return waited

    def _end(self, vhost: str, identifier: str, sender: str, recipient: str, at: float, ending: str) -> float | None:
        """Stores a message's end. Returns when it was forwarded, or None if that is unknown or it had ended before."""
        row = self._database.execute(_ENDED, (vhost, identifier, sender, recipient, at, ending)).fetchone()
        return None if row is None else row[0]

    def trim(self, now: float) -> Counter[str]:
        """Applies the limits. Returns how many waiting messages were dropped, by vhost. `now` is epoch seconds."""
        with self._transaction() as database:
            database.execute("DELETE FROM sent WHERE ended_at < ?", (now - ENDED_SECONDS,))
            aged = "DELETE FROM sent WHERE ended_at IS NULL AND sent_at < ?"
            database.execute(aged, (now - WAITING_SECONDS,))
            (count,) = database.execute("SELECT count(*) FROM sent").fetchone()
            surplus = count - self._messages_max
            if surplus <= 0:
                return Counter()
            oldest = (
                "DELETE FROM sent WHERE (vhost, id, sender, recipient) IN"
                " (SELECT vhost, id, sender, recipient FROM sent"
                " ORDER BY ended_at IS NULL, coalesce(ended_at, sent_at) LIMIT ?) RETURNING vhost, ended_at"
            )
            gone = database.execute(oldest, (surplus,)).fetchall()
            return Counter(vhost for vhost, ended_at in gone if ended_at is None)

    def forget(self, vhost: str) -> int:
        """Drops all waiting messages after events were missed: they may be acknowledged by now. Returns how many."""
        with self._transaction() as database:
            return database.execute("DELETE FROM sent WHERE vhost = ? AND ended_at IS NULL", (vhost,)).rowcount

    def pairs(self, now: float) -> list[Pair]:
        """Up to 1000 pairs, the one with the oldest message first."""
        rows = self._database.execute(_PAIRS, {"late": now - LATE_SECONDS, "most": PAIRS_MAX}).fetchall()
        return [
            Pair(vhost, sender, recipient, waiting, late, 0.0 if oldest is None else max(0.0, now - oldest), *ended)
            for vhost, sender, recipient, waiting, late, oldest, *ended in rows
        ]

    def waiting(self, vhost: str, now: float) -> Waiting:
        """A vhost's figures."""
        (count, oldest) = self._database.execute(_WAITING, (vhost, float("inf"))).fetchone()
        older = [self._database.execute(_WAITING, (vhost, now - age)).fetchone()[0] for age in AGES_SECONDS]
        (late_pairs,) = self._database.execute(_LATE_PAIRS, (vhost, now - LATE_SECONDS)).fetchone()
        return Waiting(count, tuple(older), 0.0 if oldest is None else max(0.0, now - oldest), late_pairs)

    def _transaction(self) -> "Transaction":
        return Transaction(self._database)


def _ending(acknowledgement: StageEvent) -> str:
    """ "Received" may come first, and that it was refused afterwards: the last word stays."""
    refused = acknowledgement.ack_refused or acknowledgement.ack_step == ERROR_STEP
    return "refused" if refused else "acknowledged"
