"""Stores the messages that the sandbox shows: their states, and test clients' bodies.

The store is one SQLite file, used from one thread. Every change of a message gets the next change
number, and a page asks for what changed after the last number that it saw. The same query thus
serves a live page, a reloaded page and a restarted server.
"""

import asyncio
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from hashlib import sha256
from pathlib import Path
from typing import Final

from router.core.protocol.message_ids import redact
from router.observe.events import MessageEvent
from storage.database import transaction
from watch.state import Status, is_answer
from web.sandbox.messages import recent, retention
from web.sandbox.messages.copies import Copies
from web.sandbox.messages.lists import MessageLists
from web.sandbox.messages.rows import ONE_MESSAGE, Key, MessageRow
from web.sandbox.messages.statuses import (
    by_key,
    deliveries,
    event_columns,
    keys_of,
    namesake_row,
    namesakes,
    status_for,
    with_id,
)
from web.shared.database import IHM_STEPS, open_database

_SET_FROM_EVENTS: Final = (
    "state = excluded.state, code = excluded.code, reason = excluded.reason, "
    "is_exercise = coalesce(excluded.is_exercise, is_exercise), "
    + ", ".join(
        f"{name} = iif(excluded.{name} = '', {name}, excluded.{name})"
        for name in ("recipient", "kind", "use_case", "case_id", "about")
    )
)
"""SQL assignments that update a row from events.

A field that came from the body is kept if the events lack it, as they may for a refused message.
"""


class MessageStore:
    """The stored messages of one `hubex ihm`.

    This class writes. Pages read rows through `lists`, and bodies through `copies`.

    To wait for the next change, await the event `more`: each change sets it and then replaces it.
    """

    def __init__(self, file: Path) -> None:
        """Open the file. Raises SettingsError if it cannot be used."""
        self._database = open_database(file, IHM_STEPS)
        self.lists = MessageLists(self._database)
        self.copies = Copies(self._database)
        last: int
        (last,) = self._database.execute("SELECT coalesce(max(changed), 0) FROM message").fetchone()
        # Start from the clock, so that change numbers never go back after rows were deleted. A page
        # that reconnects sends the last number that it saw.
        self._changed = max(last, int(time.time() * 1000))
        self.more = asyncio.Event()

    def close(self) -> None:
        self._database.close()

    def take(self, events: Iterable[MessageEvent], source: str = "", number: int = 0) -> None:
        """Store events and update their messages, in one transaction. Raises sqlite3.Error.

        If `source` is given, the same transaction notes that it has been read up to the event
        `number`.
        """
        events = list(events)
        own = [
            (event.distribution_id, event)
            for event in map(with_id, events)
            if event.distribution_id
        ]
        answers = [
            (each.references, each)
            for event in filter(is_answer, events)
            for each in event.per_reference()
        ]
        with self._transaction():
            for identifier, found in recent.add_events(self._database, own + answers).items():
                for key, status in by_key(found).items():
                    self._update(key, status)
                for status in deliveries(self._database, identifier):
                    self._update_arrival(status)
            if source:
                self._database.execute(
                    "INSERT OR REPLACE INTO heard VALUES (?, ?)", (source, number)
                )

    def heard(self, source: str) -> int:
        """Return the number of the last event stored from `source`, or 0 if there is none."""
        row = self._database.execute(
            "SELECT number FROM heard WHERE source = ?", (source,)
        ).fetchone()
        return 0 if row is None else int(row[0])

    def wake(self) -> None:
        """Wake the tasks that wait for `more`."""
        self.more.set()
        self.more = asyncio.Event()

    def keep_body(self, message: MessageRow, client: str, content: bytes) -> None:
        """Store a body that the page of `client` wrote or read. Raises sqlite3.Error.

        The body replaces an earlier one of the same message, recipient and client.
        """
        with self._transaction():
            key = message.key
            self._database.execute(
                "INSERT OR REPLACE INTO body VALUES (?, ?, ?, ?, ?, ?, ?)",
                (*key, client, message.at, content, redact(message.recipient)),
            )
            if client == message.publisher and message.recipient and self._is_namesake(message):
                return  # the row is that of another recipient's message
            read = (
                message.sender,
                message.recipient,
                message.kind,
                message.use_case,
                message.case_id,
                message.about,
            )
            # Never give the sender's row a title from the recipient's copy: the sender may be a
            # real client, whose guests must see no content.
            title = message.title if client == message.publisher else ""
            if client != message.publisher:
                self._database.execute(
                    "INSERT INTO arrival VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)"
                    " ON CONFLICT DO UPDATE SET title = excluded.title",
                    (*key, client, *read, message.title, message.state, 0, "", message.is_exercise),
                )
            self._database.execute(
                "INSERT INTO message VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)"
                " ON CONFLICT DO UPDATE"
                " SET changed = excluded.changed, title = iif(? = publisher, excluded.title, "
                "title)",
                (
                    *key,
                    self._next(),
                    message.at,
                    *read,
                    title,
                    message.state,
                    0,
                    "",
                    message.is_exercise,
                    client,
                ),
            )

    def _is_namesake(self, message: MessageRow) -> bool:
        shown = by_key(recent.read_statuses(self._database, redact(message.id))).get(message.key)
        return bool(shown and shown.delivered_at and shown.subject.recipient != message.recipient)

    def keep_robot_copy(self, message: MessageRow, client: str, content: bytes) -> None:
        """Store a body that a robot read from `client` or wrote to it. Raises sqlite3.Error.

        The message appears in the list only once the hub's events mention it.
        """
        self._keep_copy("robot_copy", message, client, content, redact(message.recipient))

    def keep_sent_copy(self, message: MessageRow, content: bytes) -> None:
        """Store a body as the router received it from its publisher. Raises sqlite3.Error.

        The message appears in the list only once the hub's events mention it.
        """
        digest = sha256(content).hexdigest()
        self._keep_copy("sent_copy", message, message.publisher, content, digest)

    def _keep_copy(self, table: str, message: MessageRow, client: str, *columns: object) -> None:
        with self._transaction():
            row = *message.key, client, message.at, message.title, *columns
            places = ", ".join("?" * len(row))
            self._database.execute(f"INSERT OR REPLACE INTO {table} VALUES ({places})", row)
            self._database.execute(
                f"UPDATE message SET changed = ? WHERE {ONE_MESSAGE}", (self._next(), *message.key)
            )

    def _update(self, key: Key, status: Status) -> None:
        self._database.execute(
            "INSERT INTO message VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, '', ?, ?, ?, ?)"
            f" ON CONFLICT DO UPDATE SET {_SET_FROM_EVENTS}, changed = excluded.changed",
            (*key, self._next(), status.events[0].at.timestamp(), *event_columns(status)),
        )

    def _update_arrival(self, status: Status) -> None:
        self._database.executemany(
            "INSERT INTO arrival VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, '', ?, ?, ?, ?)"
            f" ON CONFLICT DO UPDATE SET {_SET_FROM_EVENTS}",
            [(*key, status.subject.recipient, *event_columns(status)) for key in keys_of(status)],
        )

    def _next(self) -> int:
        (last,) = self._database.execute("SELECT coalesce(max(changed), 0) FROM message").fetchone()
        self._changed = max(self._changed, last) + 1  # the demo writes too, from its own process
        return self._changed

    @property
    def last_change(self) -> int:
        return self._changed

    def status(self, message: MessageRow, client: str) -> Status | None:
        """Return a message's status as this client may see it, or None before the first event."""
        return status_for(self._database, message, client)

    def namesakes(self, message: MessageRow, client: str) -> list[Status]:
        """Return what else this client has published under a message's id, to other recipients."""
        is_reused = client == message.publisher and recent.has_several_recipients(
            self._database, redact(message.id), client
        )
        shown = self.status(message, client) if is_reused else None
        if shown is None:
            return []
        return namesakes(recent.read_statuses(self._database, shown.subject.distribution_id), shown)

    def message(self, vhost: str, client: str, name: str) -> MessageRow | None:
        """Return the client's message that has this `MessageRow.name`, or None."""
        if listed := self.lists.message(vhost, client, name):
            return listed
        identifier, _, recipient = name.rpartition("@")
        rows = self.with_namesakes(self.lists.with_id(vhost, client, identifier), client)
        addressed = (row for row in rows if row.recipient == recipient)
        return max(addressed, key=lambda row: row.is_namesake, default=None)

    def case_messages(self, vhost: str, client: str, case_id: str) -> list[MessageRow]:
        """Return a case's listed messages and their namesakes in that case, oldest first."""
        rows = self.with_namesakes(self.lists.case_messages(vhost, client, case_id), client)
        return sorted((row for row in rows if row.case_id == case_id), key=lambda row: row.at)

    def with_namesakes(self, listed: Iterable[MessageRow], client: str) -> list[MessageRow]:
        """Return a client's listed messages, each followed by its namesakes."""
        rows = []
        for row in listed:
            rows.append(row)
            rows += [namesake_row(row, each) for each in self.namesakes(row, client)]
        return rows

    def forget_contents(self, before: Mapping[str, float]) -> None:
        """Delete each client's bodies and titles from before its time. Raises sqlite3.Error."""
        retention.forget_contents(self._database, before)
        self.wake()

    def trim(self, now: float) -> None:
        """Keep the file within its limits of age and size. Raises sqlite3.Error."""
        retention.trim(self._database, now)
        self.wake()

    @contextmanager
    def _transaction(self) -> Iterator[None]:
        with transaction(self._database):
            yield
        self.wake()
