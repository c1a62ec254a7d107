"""What the overdue notice needs to survive a restart, in SQLite: the messages that are owed an acknowledgement, since
when each inbox is unread, and up to when each worker was heard. Times are seconds since 1970."""

import sqlite3
from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from admin.watch.state import State, Status
from router.core.overdue import DEADLINE_MAX_SECONDS
from router.observe.events import Action

SILENT_SECONDS: Final = 20.0
"""A worker that is so far behind the others has ended, or is cut off: the watch no longer waits for its events."""
FLUSH_SECONDS: Final = 0.3
"""An event reaches a worker's stream within this time."""
NOTICED_SECONDS: Final = 86_400.0

SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS owed (
    id TEXT NOT NULL, client TEXT NOT NULL, recipient TEXT NOT NULL, sender TEXT NOT NULL, use_case TEXT NOT NULL,
    vhost TEXT NOT NULL, inbox_vhost TEXT NOT NULL, inbox TEXT NOT NULL, delivered_at REAL NOT NULL, expires_at REAL,
    look_at REAL, noticed TEXT,
    PRIMARY KEY (id, client, recipient)
) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS owed_due ON owed (look_at) WHERE look_at IS NOT NULL;
CREATE INDEX IF NOT EXISTS owed_inbox ON owed (inbox_vhost, inbox, delivered_at);
CREATE TABLE IF NOT EXISTS unread (
    vhost TEXT NOT NULL, inbox TEXT NOT NULL, since REAL NOT NULL, PRIMARY KEY (vhost, inbox)
) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS heard (stream TEXT PRIMARY KEY, at REAL NOT NULL) WITHOUT ROWID;
"""
"""`look_at` is NULL once a message needs no notice any more; `noticed` is the reason of the one that it got. The others
stay for a while, because the place of a message in its inbox follows from those that came after it."""
_DROP_SETTLED: Final = """
DELETE FROM owed WHERE look_at IS NULL AND noticed IS NULL AND delivered_at < coalesce(
    (SELECT min(delivered_at) FROM owed INDEXED BY owed_due WHERE look_at IS NOT NULL), :now - 60)
"""


class Owed(Struct, frozen=True):
    """A message in the inbox `inbox`, or taken from it. `vhost` is where `client` published it."""

    id: str
    client: str
    recipient: str
    sender: str
    use_case: str
    vhost: str
    inbox_vhost: str
    inbox: str
    delivered_at: float
    expires_at: float | None


class OwedMessages:
    """Uses a connection whose file has `SCHEMA`. Methods raise sqlite3.Error."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database

    def note(self, status: Status) -> None:
        """Follow the status of a message that has reached an inbox."""
        assert status.delivered_at is not None
        sent = [each for each in status.events if (each.at, each.action) == (status.delivered_at, Action.FORWARDED)][0]
        key, at = (sent.distribution_id, sent.client, sent.recipient), status.delivered_at.timestamp()
        places = sent.vhost, sent.inbox_vhost or sent.vhost, sent.queue
        expires_at = at + sent.life_ms / 1000 if sent.life_ms else None
        self._database.execute(
            "DELETE FROM owed WHERE id = ? AND client = ? AND recipient = ? AND delivered_at != ? AND noticed IS NULL",
            (*key, at),
        )
        self._database.execute(
            "INSERT OR IGNORE INTO owed VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, NULL)",
            (*key, sent.sender, sent.use_case, *places, at, expires_at, at + 1.0),
        )
        if status.state is not State.DELIVERED:
            self._database.execute("UPDATE owed SET look_at = NULL WHERE id = ? AND client = ? AND recipient = ?", key)

    def due(self, now: float, most: int) -> list[Owed]:
        """Return the messages that are to be looked at, those that have waited longest first."""
        columns = ", ".join(Owed.__struct_fields__)
        query = f"SELECT {columns} FROM owed WHERE look_at <= ? ORDER BY look_at LIMIT ?"  # noqa: S608
        return [Owed(*row) for row in self._database.execute(query, (now, most))]

    def is_waiting(self, message: Owed) -> bool:
        query = "SELECT look_at IS NOT NULL FROM owed WHERE id = ? AND client = ? AND recipient = ?"
        return bool(self._database.execute(query, _key(message)).fetchone() == (1,))

    def look_again(self, message: Owed, at: float | None, noticed: str | None = None) -> None:
        """Set when a message is looked at again; None: never. One that was answered meanwhile stays so."""
        self._database.execute(
            "UPDATE owed SET look_at = CASE WHEN look_at IS NULL THEN NULL ELSE ? END, noticed = ?"
            " WHERE id = ? AND client = ? AND recipient = ?",
            (at, noticed, *_key(message)),
        )

    def oldest_held_at(self, vhost: str, inbox: str, depth: int, counted_at: float) -> float:
        """Return when the oldest of `depth` messages in an inbox was delivered, as a queue keeps their order.

        Deliveries after `counted_at` are left out, because the broker may not have counted them.
        """
        if depth <= 0:
            return float("inf")
        row = self._database.execute(
            "SELECT delivered_at FROM owed WHERE inbox_vhost = ? AND inbox = ? AND delivered_at <= ?"
            " ORDER BY delivered_at DESC LIMIT 1 OFFSET ?",
            (vhost, inbox, counted_at, depth - 1),
        ).fetchone()
        return float(row[0]) if row else float("-inf")

    def forget(self) -> None:
        """Send no notice about the messages so far, because their answers may have been missed."""
        self._database.execute("UPDATE owed SET look_at = NULL WHERE look_at IS NOT NULL")

    def trim(self, now: float) -> None:
        self._database.execute("UPDATE owed SET look_at = NULL WHERE look_at < ?", (now - NOTICED_SECONDS,))
        self._database.execute(_DROP_SETTLED, {"now": now})
        self._database.execute(
            "DELETE FROM owed WHERE delivered_at < ?", (now - NOTICED_SECONDS - DEADLINE_MAX_SECONDS,)
        )
        self._database.execute("DELETE FROM heard WHERE at < (SELECT max(at) FROM heard) - ?", (SILENT_SECONDS,))

    # ---- inboxes that nobody reads ---------------------------------------------------------------

    def unread(self) -> dict[tuple[str, str], float]:
        """Return since when each unread inbox has been seen so, by vhost and name."""
        return {(vhost, inbox): since for vhost, inbox, since in self._database.execute("SELECT * FROM unread")}

    def set_unread(self, inboxes: Iterable[tuple[str, str]], now: float) -> None:
        """Record which inboxes are unread now."""
        before, after = self.unread().keys(), set(inboxes)
        self._database.executemany("DELETE FROM unread WHERE vhost = ? AND inbox = ?", before - after)
        self._database.executemany("INSERT INTO unread VALUES (?, ?, ?)", ((*each, now) for each in after - before))

    # ---- how far the events are known ------------------------------------------------------------

    def hear(self, stream: str, complete_until: float) -> None:
        """Record that all events of a worker up to this time are stored."""
        self._database.execute("INSERT OR REPLACE INTO heard VALUES (?, ?)", (stream, complete_until))

    def known_until(self) -> float:
        """Return the time up to which the events of all workers are stored. Nothing later may be judged."""
        query = "SELECT min(at) FROM heard WHERE at >= (SELECT max(at) FROM heard) - ?"
        (at,) = self._database.execute(query, (SILENT_SECONDS,)).fetchone()
        return float(at or 0.0) - FLUSH_SECONDS


def _key(message: Owed) -> tuple[str, str, str]:
    return message.id, message.client, message.recipient
