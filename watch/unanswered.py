"""What an operator must look at, in SQLite: the cases that wait for each client, and since when it is absent.

The tables of the overdue notice (`owed.py`) tell why a message was late. These keep every message that has a deadline
until it is answered, and every one that failed at its recipient for a day. Times are seconds since 1970.
"""

import sqlite3
from collections.abc import Iterator
from functools import cached_property
from typing import Final

import msgspec

from router import names
from router.core.clients import Client
from router.core.overdue import UNREAD_SECONDS, Reason, deadline_seconds
from router.core.version import Content
from router.observe.events import Action
from watch.api import IDS_MAX, OVERDUE, Inbox, Query
from watch.index import named_as, with_names
from watch.owed import OwedMessages
from watch.state import State, Status

KEPT_SECONDS: Final = 86_400.0
ROWS_MAX: Final = 200_000

SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS unanswered (
    id, client, recipient, sender, inbox_vhost, inbox, use_case, case_id, delivered_at, has_failed,
    PRIMARY KEY (id, client, recipient)
) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS unanswered_at ON unanswered (delivered_at);
CREATE INDEX IF NOT EXISTS unanswered_inbox ON unanswered (inbox_vhost, inbox, has_failed, delivered_at);
CREATE TABLE IF NOT EXISTS absent (vhost, client, since, PRIMARY KEY (vhost, client)) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS directory (one INTEGER PRIMARY KEY CHECK (one = 1), content);
"""
_WITH_NOTICES: Final = "unanswered u LEFT JOIN owed USING (id, client, recipient)"
_IS_OVERDUE: Final = "(noticed IS NOT NULL OR u.delivered_at + nullif(deadline_seconds(u.use_case), 0) <= :now)"
_OF_INBOX: Final = "u.inbox_vhost = :vhost AND u.inbox = :inbox AND has_failed = 0"
_WAITING: Final = f"""
SELECT count(DISTINCT case_id), count(*) FILTER (WHERE {_IS_OVERDUE}), min(u.delivered_at) FILTER (WHERE {_IS_OVERDUE}),
       max(u.delivered_at) FILTER (WHERE noticed = '{Reason.NOT_READING}')
FROM {_WITH_NOTICES} WHERE {_OF_INBOX} AND u.delivered_at >= :first
"""  # noqa: S608
_FIRST_UNREAD: Final = f"""
SELECT min(u.delivered_at) FROM {_WITH_NOTICES} WHERE {_OF_INBOX} AND noticed = '{Reason.NOT_READING}'
"""  # noqa: S608
_BEHIND: Final = f"SELECT count(*) FROM unanswered u WHERE {_OF_INBOX} AND delivered_at BETWEEN :first AND :last"  # noqa: S608
_IDS: Final = f"""
SELECT id FROM {_WITH_NOTICES}
WHERE has_failed = (:state = '{State.FAILED}') AND u.delivered_at BETWEEN :first AND :last
  AND (:state != '{OVERDUE}' OR {_IS_OVERDUE} AND (noticed IS NOT NULL OR acknowledges(u.inbox)))
  AND {named_as("sender", "u.sender", "client")} AND {named_as("recipient", "recipient")}
  AND {named_as("client", "u.sender", "recipient", "client")} AND :use_case IN ('', u.use_case)
ORDER BY u.delivered_at DESC LIMIT {IDS_MAX}
"""  # noqa: S608


class Unanswered:
    """Uses a connection whose file has `SCHEMA` and that of `owed`. Methods raise sqlite3.Error."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database, self._owed = database, OwedMessages(database)
        self._deadlines_seconds: dict[str, int] = {}
        database.create_function("deadline_seconds", 1, self._deadline_seconds)

    @cached_property
    def directory(self) -> Content:
        """The directory as the watch last read it, also before a restart; empty if it never did."""
        row = self._database.execute("SELECT content FROM directory").fetchone()
        try:
            return msgspec.json.decode(row[0], type=Content) if row else Content()
        except msgspec.MsgspecError:  # another release wrote it
            return Content()

    def keep_directory(self, content: Content) -> None:
        if content != self.directory:
            self._database.execute("INSERT OR REPLACE INTO directory VALUES (1, ?)", (msgspec.json.encode(content),))
            self.directory, self._deadlines_seconds = content, {}

    def _deadline_seconds(self, use_case: str) -> int:
        """Return a use case's deadline. Only those of the packs reach an inbox, which bounds the cache."""
        if use_case not in self._deadlines_seconds:
            self._deadlines_seconds[use_case] = deadline_seconds(self.directory.deadlines, use_case)
        return self._deadlines_seconds[use_case]

    # ---- writing ---------------------------------------------------------------------------------

    def note(self, status: Status) -> str:
        """Follow the status of a message that has reached an inbox. Return the client that reads this inbox."""
        assert status.delivered_at is not None
        sent = next(each for each in reversed(status.events) if each.action == Action.FORWARDED)
        key, has_failed = (sent.distribution_id, sent.client, sent.recipient), status.state is State.FAILED
        # A site that gives cases no deadline still wants to know how many wait.
        is_case = self._deadline_seconds(sent.use_case) or deadline_seconds((), sent.use_case)
        if has_failed or (is_case and status.state is State.DELIVERED):
            about = sent.sender, sent.inbox_vhost or sent.vhost, sent.queue, sent.use_case, sent.case_id or key[0]
            row = (*key, *about, status.delivered_at.timestamp(), has_failed)
            self._database.execute("INSERT OR REPLACE INTO unanswered VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", row)
        else:
            self._database.execute("DELETE FROM unanswered WHERE id = ? AND client = ? AND recipient = ?", key)
        return names.reader_of(sent.queue)

    def set_absent(self, places: set[tuple[str, str]], now: float) -> None:
        """Record (vhost, client) of all who are not connected now."""
        before = set(self._database.execute("SELECT vhost, client FROM absent"))
        self._database.executemany("DELETE FROM absent WHERE vhost = ? AND client = ?", before - places)
        self._database.executemany("INSERT INTO absent VALUES (?, ?, ?)", ((*each, now) for each in places - before))

    def forget(self) -> None:
        """Drop the waiting messages, because their answers may have been missed."""
        self._database.execute("DELETE FROM unanswered WHERE NOT has_failed")

    def trim(self, now: float) -> None:
        query = "SELECT delivered_at FROM unanswered ORDER BY delivered_at DESC LIMIT 1 OFFSET ?"
        (surplus_at,) = self._database.execute(query, (ROWS_MAX,)).fetchone() or (0.0,)
        self._database.execute("DELETE FROM unanswered WHERE delivered_at <= ?", (max(surplus_at, now - KEPT_SECONDS),))

    # ---- reading ---------------------------------------------------------------------------------

    def inboxes(self) -> Iterator[Inbox]:
        """Yield the inboxes of the directory whose client is absent, that nobody reads, or for which cases wait."""
        absent = {(vhost, client): since for vhost, client, since in self._database.execute("SELECT * FROM absent")}
        unread, now = self._owed.unread(), self._owed.known_until()
        for client in self.directory.clients:
            for vhost in client.vhosts:
                times = absent.get((vhost, client.id)), unread.get((vhost, client.inbox(names.MESSAGE)))
                if (inbox := self._inbox(client, vhost, *times, now)) != Inbox(vhost, client.id):
                    yield inbox

    def _inbox(self, client: Client, vhost: str, absent_at: float | None, unread_at: float | None, now: float) -> Inbox:
        asked = {"vhost": vhost, "inbox": client.inbox(names.MESSAGE), "now": now, "first": 0.0}
        if not client.acknowledges:  # nothing tells that it has read a message, so count only those that it cannot have
            (stuck_at,) = self._database.execute(_FIRST_UNREAD, asked).fetchone()
            asked["first"] = min(filter(None, (absent_at, unread_at)), default=stuck_at or float("inf"))
        cases, overdue, overdue_at, stuck_at = self._database.execute(_WAITING, asked).fetchone()
        held = 0
        if stuck_at is not None:  # the broker may not have counted the newest ones
            times = {"first": stuck_at, "last": max(stuck_at, now - UNREAD_SECONDS)}
            (held,) = self._database.execute(_BEHIND, asked | times).fetchone()
        return Inbox(vhost, client.id, absent_at, unread_at, cases, overdue, overdue_at, held)

    def find_ids(self, query: Query, now: float) -> set[str]:
        """Return the ids of the newest messages in the query's `state` that match its other filters."""
        silent = {client.inbox(names.MESSAGE) for client in self.directory.clients if not client.acknowledges}
        self._database.create_function("acknowledges", 1, lambda inbox: inbox not in silent)
        times = {"first": now - query.since if query.since else 0.0, "last": now - query.until}
        asked = with_names(self._database, query) | times | {"now": self._owed.known_until()}
        return {identifier for (identifier,) in self._database.execute(_IDS, asked)}
