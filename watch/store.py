"""The messages that wait for their functional acknowledgement, in SQLite. Survives kill -9 and repeated events.

A message waits while its state (`watch.state`) is `DELIVERED`. Rows are limited by age and number. A waiting
message that is dropped for room counts as forgotten.
"""

import sqlite3
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final

from msgspec import Struct

from router.core.message_ids import ABOUT_ANOTHER
from router.observe.events import Action, MessageEvent
from watch import daily, owed, recent, unanswered
from watch.api import ClientDay
from watch.database import Transaction, open_database
from watch.state import State, Status

LATE_SECONDS: Final = 300.0
"""A message without acknowledgement for so long is late."""
WAITING_SECONDS: Final = 86_400.0
"""No inbox keeps a message for longer."""
ENDED_SECONDS: Final = 3_600.0
"""An acknowledged message is kept for so long, because events may be repeated or come in another order."""
MESSAGES_MAX: Final = 200_000
"""Some 300 MB with their events. Ended messages are dropped first, the oldest before the others."""

_SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS delivery (
    id TEXT NOT NULL, client TEXT NOT NULL, recipient TEXT NOT NULL, vhost TEXT NOT NULL, sender TEXT NOT NULL,
    sent_at REAL NOT NULL, ended_at REAL, state TEXT NOT NULL,
    PRIMARY KEY (id, client, recipient)
) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS delivery_waiting ON delivery (vhost, sent_at) WHERE ended_at IS NULL;
"""
"""`vhost` is the recipient's. `ended_at` is NULL while the message waits."""
_DROP_UNUSED_EVENTS: Final = """
DELETE FROM recent WHERE rowid IN (
    SELECT rowid FROM recent WHERE (at < :before OR rowid <= (SELECT max(rowid) FROM recent) - :most)
    AND NOT EXISTS (SELECT 1 FROM delivery WHERE delivery.id = recent.id))
"""
"""Events without a delivery stay for a while, because an answer may arrive before its message."""
_PAIRS: Final = """
SELECT vhost, sender, recipient, sum(ended_at IS NULL), sum(ended_at IS NULL AND sent_at < :late),
       min(CASE WHEN ended_at IS NULL THEN sent_at END), sum(state = 'acknowledged'),
       sum(state = 'failed')
FROM delivery GROUP BY vhost, sender, recipient ORDER BY 6 NULLS LAST LIMIT :most
"""
_WAITING: Final = """
SELECT count(*), min(sent_at) FROM delivery WHERE vhost = ? AND ended_at IS NULL AND sent_at < ?
"""
_LATE_PAIRS: Final = """
SELECT count(*) FROM
(SELECT DISTINCT sender, recipient FROM delivery WHERE vhost = ? AND ended_at IS NULL AND sent_at < ?)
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
    """The table of waiting messages, on one connection for one thread. Open a second store to read from another."""

    def __init__(self, file: Path, *, messages_max: int = MESSAGES_MAX) -> None:
        """Open the file. Raises SettingsError if it is no database or cannot be written."""
        self._messages_max = messages_max
        schema = _SCHEMA + recent.SCHEMA + owed.SCHEMA + daily.SCHEMA + unanswered.SCHEMA
        self._database = open_database(file, "watch.file", schema)
        self.owed = owed.OwedMessages(self._database)
        self.daily, self.unanswered = daily.Daily(self._database), unanswered.Unanswered(self._database)

    def close(self) -> None:
        self._database.close()

    @property
    def database(self) -> sqlite3.Connection:
        """The connection, for the other tables of the file."""
        return self._database

    def take(self, events: Iterable[MessageEvent]) -> list[tuple[str, float]]:
        """Store all events or none. Return (vhost, seconds waited) of each message that is now acknowledged.

        Raises sqlite3.Error."""
        waited: list[tuple[str, float]] = []
        with Transaction(self._database) as database:
            for found in recent.add_events(database, _by_message(events)).values():
                waited += filter(None, map(self._update, found))
        return waited

    def _update(self, status: Status) -> tuple[str, float] | None:
        """Write a delivered message's row. Return its vhost and its wait if it has just been acknowledged."""
        if status.delivered_at is None:
            return None
        self.owed.note(status)
        reader = self.unanswered.note(status)
        subject, sent_at = status.subject, status.delivered_at.timestamp()
        key, vhost = (subject.distribution_id, subject.client, subject.recipient), subject.inbox_vhost or subject.vhost
        ended_at = (status.answer or status.last).at.timestamp()
        query = "SELECT state FROM delivery WHERE id = ? AND client = ? AND recipient = ?"
        before = self._database.execute(query, key).fetchone()
        self._database.execute(
            "INSERT OR REPLACE INTO delivery VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
            (*key, vhost, subject.sender, sent_at, None if status.state is State.DELIVERED else ended_at, status.state),
        )
        if status.state is not State.ACKNOWLEDGED or before == (State.ACKNOWLEDGED,):
            return None
        waited_seconds = max(0.0, ended_at - sent_at)
        self.daily.count_acknowledgement(reader, ended_at, waited_seconds)
        return vhost, waited_seconds

    def trim(self, now: float) -> int:
        """Apply the limits. Return how many waiting messages were dropped for room."""
        with Transaction(self._database) as database:
            database.execute("DELETE FROM delivery WHERE ended_at < ?", (now - ENDED_SECONDS,))
            database.execute("DELETE FROM delivery WHERE ended_at IS NULL AND sent_at < ?", (now - WAITING_SECONDS,))
            (count,) = database.execute("SELECT count(*) FROM delivery").fetchone()
            gone = []
            if count > self._messages_max:
                gone = database.execute(
                    "DELETE FROM delivery WHERE (id, client, recipient) IN (SELECT id, client, recipient FROM delivery"
                    " ORDER BY ended_at IS NULL, coalesce(ended_at, sent_at) LIMIT ?) RETURNING ended_at",
                    (count - self._messages_max,),
                ).fetchall()
            database.execute(_DROP_UNUSED_EVENTS, {"before": now - ENDED_SECONDS, "most": self._messages_max})
            self.owed.trim(now)
            self.daily.trim(now)
            self.unanswered.trim(now)
            return gone.count((None,))

    def forget(self) -> int:
        """Drop all waiting messages, because their answers may have been missed. Return how many there were."""
        with Transaction(self._database) as database:
            self.owed.forget()
            self.unanswered.forget()
            database.execute("DELETE FROM recent WHERE id IN (SELECT id FROM delivery WHERE ended_at IS NULL)")
            return database.execute("DELETE FROM delivery WHERE ended_at IS NULL").rowcount

    def client_days(self) -> list[ClientDay]:
        """Return the last day of each client of the directory."""
        return self.daily.clients(client.id for client in self.unanswered.directory.clients)

    def vhosts(self) -> list[str]:
        """Return the vhosts in which messages wait, or were answered in the last hour."""
        return [vhost for (vhost,) in self._database.execute("SELECT DISTINCT vhost FROM delivery")]

    def pairs(self, now: float) -> list[Pair]:
        """Return up to 1000 pairs, the one with the oldest message first."""
        rows = self._database.execute(_PAIRS, {"late": now - LATE_SECONDS, "most": PAIRS_MAX}).fetchall()
        return [
            Pair(vhost, sender, recipient, waiting, late, 0.0 if oldest is None else max(0.0, now - oldest), *ended)
            for vhost, sender, recipient, waiting, late, oldest, *ended in rows
        ]

    def waiting(self, vhost: str, now: float) -> Waiting:
        """Count the waiting messages of a vhost."""
        (count, oldest) = self._database.execute(_WAITING, (vhost, float("inf"))).fetchone()
        older = [self._database.execute(_WAITING, (vhost, now - age)).fetchone()[0] for age in AGES_SECONDS]
        (late_pairs,) = self._database.execute(_LATE_PAIRS, (vhost, now - LATE_SECONDS)).fetchone()
        return Waiting(count, tuple(older), 0.0 if oldest is None else max(0.0, now - oldest), late_pairs)


def _by_message(events: Iterable[MessageEvent]) -> Iterator[tuple[str, MessageEvent]]:
    """Yield each outcome with the id of the message that it is about. Answers wait for no answer themselves."""
    for event in events:
        if owed.is_accepted_answer(event):
            yield event.references, event
        elif event.action != Action.RECEIVED and event.distribution_id and event.kind not in ABOUT_ANOTHER:
            yield event.distribution_id, event
