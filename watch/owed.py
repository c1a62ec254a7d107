"""What the overdue notice needs to survive a restart, in SQLite: the messages that are owed an acknowledgement, since
when each inbox is unread, and up to when each worker was heard. Times are seconds since 1970."""

import sqlite3
from collections.abc import Iterable
from math import inf
from typing import Final

from msgspec import Struct

from router.conversions.context import own_id
from router.core.overdue import DEADLINE_MAX_SECONDS
from router.names import REASON_REPORT_REFUSED
from router.observe.events import Action, MessageEvent
from router.observe.stream import ENDED, STALL_SECONDS
from watch.recent import read_events
from watch.state import State, Status, is_answer

SILENT_SECONDS: Final = 20.0
"""A worker that stands still while the others go on for so long is dead or cut off: the watch waits no longer."""
NOTICED_SECONDS: Final = 86_400.0

SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS owed (
    id TEXT NOT NULL, client TEXT NOT NULL, recipient TEXT NOT NULL, sender TEXT NOT NULL, use_case TEXT NOT NULL,
    vhost TEXT NOT NULL, inbox_vhost TEXT NOT NULL, inbox TEXT NOT NULL, delivered_at REAL NOT NULL, expires_at REAL,
    look_at REAL, noticed TEXT,
    PRIMARY KEY (id, client, recipient)
) WITHOUT ROWID;
DROP INDEX IF EXISTS owed_due;
CREATE INDEX IF NOT EXISTS owed_turn ON owed (client, look_at) WHERE look_at IS NOT NULL;
CREATE INDEX IF NOT EXISTS owed_inbox ON owed (inbox_vhost, inbox, delivered_at);
CREATE INDEX IF NOT EXISTS owed_age ON owed (noticed IS NULL, delivered_at);
CREATE TABLE IF NOT EXISTS unread (
    vhost TEXT NOT NULL, inbox TEXT NOT NULL, since REAL NOT NULL, PRIMARY KEY (vhost, inbox)
) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS progress (
    worker TEXT PRIMARY KEY, at REAL NOT NULL, missed_seconds REAL NOT NULL
) WITHOUT ROWID;
"""
"""`look_at` is NULL once a message needs no notice any more; `noticed` is the reason of the one that it got, or that
its sender declines. The others stay for a while, because the place of a message in its inbox follows from those that
came after it."""
_DROP_SETTLED: Final = """
DELETE FROM owed WHERE (noticed IS NULL) = 1 AND look_at IS NULL AND delivered_at < coalesce(
    (SELECT min(delivered_at) FROM owed INDEXED BY owed_turn WHERE look_at IS NOT NULL), :now - 60)
"""
_NEXT_CLIENT: Final = "SELECT min(client) FROM owed INDEXED BY owed_turn WHERE look_at IS NOT NULL AND client > ?"
_DROP_NOTICED: Final = "DELETE FROM owed WHERE (noticed IS NULL) = 0 AND delivered_at < ?"
_WAITS: Final = """
INSERT INTO owed VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, NULL) ON CONFLICT DO UPDATE
SET look_at = CASE WHEN excluded.look_at IS NOT NULL AND noticed IS NULL THEN coalesce(look_at, excluded.look_at) END,
    inbox = excluded.inbox
"""
"""A message waits again if a copy of it was retried, and is then delivered."""
_HEARD: Final = """
INSERT INTO progress VALUES (?, ?, 0)
ON CONFLICT DO UPDATE SET at = excluded.at, missed_seconds = 0 WHERE excluded.at > at
"""


def is_accepted_answer(event: MessageEvent) -> bool:
    """Return whether an event says that the hub has an answer, even if that has not reached its inbox yet."""
    is_on_its_way = event.action in (Action.RETRIED, Action.PARKED) and event.reason != REASON_REPORT_REFUSED
    return is_answer(event) or (bool(event.references) and is_on_its_way)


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
        # One that has expired or was rejected takes no place in the inbox, which may hold an older one instead.
        has_died = status.state is not State.DELIVERED and bool(status.last.dead_in)
        places = sent.vhost, sent.inbox_vhost or sent.vhost, "" if has_died else sent.queue
        expires_at = at + sent.life_ms / 1000 if sent.life_ms else None
        self._database.execute(
            "DELETE FROM owed WHERE id = ? AND client = ? AND recipient = ? AND delivered_at != ? AND noticed IS NULL",
            (*key, at),
        )
        # A sender that did not get the recipient's error report knows nothing yet.
        is_owed = status.state is State.DELIVERED or (status.answer is not None and status.answer.unreported)
        look_at = at + 1.0 if is_owed else None
        self._database.execute(_WAITS, (*key, sent.sender, sent.use_case, *places, at, expires_at, look_at))

    def due(self, now: float, most: int) -> list[Owed]:
        """Return the messages that are to be looked at: of each client the `most` that have waited longest, so that
        none waits behind the flood of another."""
        columns, client, due = ", ".join(Owed.__struct_fields__), "", []
        query = f"SELECT {columns} FROM owed WHERE client = ? AND look_at <= ? ORDER BY look_at LIMIT ?"  # noqa: S608
        while client := self._database.execute(_NEXT_CLIENT, (client,)).fetchone()[0]:
            due += [Owed(*row) for row in self._database.execute(query, (client, now, most))]
        return due

    def is_waiting(self, message: Owed) -> bool:
        query = "SELECT look_at IS NOT NULL FROM owed WHERE id = ? AND client = ? AND recipient = ?"
        return bool(self._database.execute(query, _key(message)).fetchone() == (1,))

    def is_answered_by(self, message: Owed, reader: str) -> bool:
        """Return whether the client that reads the message's inbox has answered, although its state does not say so.

        The answer may wait for room in the sender's inbox, or be the report of the partner hub about its own client.
        A report that was only recorded does not count.
        """
        return any(
            is_accepted_answer(event)
            and not event.unreported
            and event.client == reader
            and event.sender in (message.recipient, reader)
            and event.recipient in (message.sender, message.client)
            and event.at.timestamp() >= message.delivered_at
            for event in read_events(self._database, own_id(message.id))
        )

    def case_of(self, message: Owed) -> str:
        """Return the id of the message's case; "" if its events have none."""
        own = (each for each in read_events(self._database, message.id) if each.client == message.client)
        return next((each.case_id for each in own if each.case_id), "")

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
        self._database.execute(_DROP_NOTICED, (now - NOTICED_SECONDS - DEADLINE_MAX_SECONDS,))
        # A time far ahead comes from a wrong clock, and would make the other workers seem to stand still.
        self._database.execute("DELETE FROM progress WHERE at NOT BETWEEN ? AND ?", (now - NOTICED_SECONDS, now + 60))

    # ---- inboxes that nobody reads ---------------------------------------------------------------

    def unread(self) -> dict[tuple[str, str], float]:
        """Return since when each unread inbox has been seen so, by vhost and name."""
        return {(vhost, inbox): since for vhost, inbox, since in self._database.execute("SELECT * FROM unread")}

    def set_unread(self, inboxes: Iterable[tuple[str, str]], now: float) -> None:
        """Record which inboxes are unread now. The messages of those that are newly so may be due earlier."""
        before, after = self.unread().keys(), set(inboxes)
        self._database.executemany("DELETE FROM unread WHERE vhost = ? AND inbox = ?", before - after)
        self._database.executemany("INSERT INTO unread VALUES (?, ?, ?)", ((*each, now) for each in after - before))
        self._database.executemany(
            "UPDATE owed SET look_at = ?3 WHERE inbox_vhost = ?1 AND inbox = ?2 AND look_at > ?3",
            ((*each, now) for each in after - before),
        )

    # ---- how far the events are known ------------------------------------------------------------

    def hear(self, worker: str, complete_until: float) -> None:
        """Record that all events of a worker up to this time are stored, or that it has `ENDED`."""
        database = self._database
        if complete_until == ENDED:
            database.execute("UPDATE progress SET missed_seconds = ? WHERE worker = ?", (inf, worker))
            return
        (newest,) = database.execute("SELECT coalesce(max(at), 0) FROM progress").fetchone()
        if complete_until > newest:
            # A time in which no worker was heard counts against none: the first one back must not leave out the others.
            passed_seconds = min(complete_until - newest, STALL_SECONDS)
            query = "UPDATE progress SET missed_seconds = missed_seconds + ? WHERE missed_seconds <= ?"
            database.execute(query, (passed_seconds, SILENT_SECONDS))
        database.execute(_HEARD, (worker, complete_until))

    def known_until(self) -> float:
        """Return the time up to which the events of all workers are stored. Nothing later may be judged."""
        query = "SELECT coalesce(min(at) FILTER (WHERE missed_seconds <= ?), max(at), 0) FROM progress"
        return float(self._database.execute(query, (SILENT_SECONDS,)).fetchone()[0])


def _key(message: Owed) -> tuple[str, str, str]:
    return message.id, message.client, message.recipient
