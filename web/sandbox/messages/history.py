"""Stores the messages that the sandbox shows: their states, and test clients' bodies.

The store is one SQLite file, used from one thread. Every change of a message gets the next change
number, and a page asks for what changed after the last number that it saw. The same query thus
serves a live page, a reloaded page and a restarted server.

Invariant: a message is identified by its id together with its publisher, whom the broker has
authenticated. Anybody can write any id into a body, so an id alone never gives access to another
client's message. A recipient sees only messages that have reached its inbox, and never the sender's
copy of a body, unless a robot wrote that body for the recipient.
"""

import asyncio
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from hashlib import sha256
from pathlib import Path
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from router.conversions.context import PART_SUFFIX, own_id
from router.core.protocol.message_ids import redact
from router.names import dispatch_queue
from router.observe.events import Action, MessageEvent
from watch.api import OVERDUE
from watch.database import transaction
from watch.state import State, Status, is_answer, statuses
from web.sandbox.messages import recent
from web.shared.database import IHM_STEPS, open_database

KEPT_SECONDS: Final = 7 * 86_400
MAX_BYTES: Final = 500_000_000
PAGE_ROWS: Final = 200
CHANGED_ROWS: Final = 500
CASE_ROWS: Final = 500
MOST_PARTS: Final = 20

_OWN: Final = (
    "vhost = message.vhost AND id = message.id AND publisher = message.publisher AND "
    "client = :client"
)
"""SQL condition for the client's own row in `body`, `sent_copy`, `robot_copy` or `arrival`."""
_SEEN: Final = {
    name: f"iif(publisher = :client, {name}, (SELECT {name} FROM arrival WHERE {_OWN}))"
    for name in (
        "sender",
        "recipient",
        "kind",
        "use_case",
        "case_id",
        "about",
        "title",
        "state",
        "code",
        "reason",
        "is_exercise",
    )
}
"""SQL for each column: a publisher reads it from `message`, and a recipient from `arrival`."""
_SEEN["title"] = (
    f"coalesce(nullif({_SEEN['title']}, ''), "
    f" (SELECT title FROM sent_copy WHERE {_OWN} ORDER BY at LIMIT 1),"
    f" (SELECT title FROM robot_copy WHERE {_OWN}), '')"
)
_COLUMNS: Final = (
    "vhost, id, changed, at, {sender}, {recipient}, publisher, {kind}, {use_case}, {case_id}, "
    "{about}, {title},"
    " {state}, {code}, {reason}, {is_exercise}"
).format_map(_SEEN)
_SEARCHED: Final = " || ' ' || ".join(
    ("id", *map(_SEEN.__getitem__, ("case_id", "sender", "recipient", "use_case", "title")))
)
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
_OF_CLIENT: Final = f"""vhost = :vhost AND (publisher = :client
    OR EXISTS (SELECT 1 FROM arrival WHERE {_OWN})
    AND NOT EXISTS (SELECT 1 FROM message AS first JOIN arrival USING (vhost, id, publisher)
    WHERE first.vhost = message.vhost AND first.id = message.id AND first.rowid < message.rowid))"""
"""SQL condition for the messages that a client has published or received.

A message that reuses the id of a delivered message is shown only to its publisher, so it cannot
replace the first message in the recipient's list.
"""
_IS_LISTED: Final = (
    f"NOT (publisher != :client AND message.state = 'unknown' AND id GLOB '*{PART_SUFFIX}[0-9]*')"
)
"""SQL condition that hides the extra messages into which a conversion has split a message.

These parts have no events of their own, and are shown together with the original message.
"""
_ONE: Final = "vhost = ? AND id = ? AND publisher = ?"
_NOTICES: Final = (Action.NOTICED, Action.UNREPORTED)
"""The actions of the events by which the watch reports a delivered message as overdue."""
_MEDICAL_FIELDS: Final = ("patient", "medicalNote", "decision", "qualification.details")
"""The fields of a case's state that a conversion for another force leaves out."""
_DATED_TABLES: Final = ("message", "body", "sent_copy", "robot_copy", "recent")

Key = tuple[str, str, str]
"""The primary key of a message: its vhost, its id and its publisher."""


class MessageRow(Struct, frozen=True):
    """One message as the pages list it.

    - `at` is the time of the first event about the message, in epoch seconds.
    - `publisher` is the sender, or the partner hub that publishes for the sender.
    - `about` is the id that an acknowledgement or an error report refers to.
    - `title` is the case's reason and town, or "" if the body is unknown or has neither.
    - `reason` is "overdue" while a delivered message is overdue.
    """

    vhost: str
    id: str
    changed: int
    at: float
    sender: str
    recipient: str
    publisher: str
    kind: str = ""
    use_case: str = ""
    case_id: str = ""
    about: str = ""
    title: str = ""
    state: State = State.UNKNOWN
    code: int = 0
    reason: str = ""
    is_exercise: bool = False

    @property
    def key(self) -> Key:
        return self.vhost, redact(self.id), self.publisher


class Copy(Struct, frozen=True):
    """A stored body, written in the message models of `vhost`.

    `is_robots` says that a robot wrote or read this copy, and not the client's page.
    """

    vhost: str
    body: bytes
    is_robots: bool = False


class Software(Struct, frozen=True):
    """What a client's own software has done so far, for the checklist of first steps.

    What the web page did in the client's name does not count.
    """

    has_sent: bool
    has_acknowledged: bool
    was_acknowledged: bool


class History:
    """The message history of one `hubex ihm`.

    To wait for the next change, await the event `more`: each change sets it and then replaces it.
    """

    def __init__(self, file: Path) -> None:
        """Open the file. Raises SettingsError if it cannot be used."""
        self._database = open_database(file, IHM_STEPS)
        last: int
        (last,) = self._database.execute("SELECT coalesce(max(changed), 0) FROM message").fetchone()
        # Start from the clock, so that change numbers never go back after rows were deleted. A page
        # that reconnects sends the last number that it saw.
        self._changed = max(last, int(time.time() * 1000))
        self.more = asyncio.Event()

    def close(self) -> None:
        self._database.close()

    # ---- what is heard and read ------------------------------------------------------------------

    def take(self, events: Iterable[MessageEvent], source: str = "", number: int = 0) -> None:
        """Store events and update their messages, in one transaction. Raises sqlite3.Error.

        If `source` is given, the same transaction notes that it has been read up to the event
        `number`.
        """
        events = list(events)
        own = [
            (event.distribution_id, event)
            for event in map(_with_id, events)
            if event.distribution_id
        ]
        answers = [
            (each.references, each)
            for event in filter(is_answer, events)
            for each in event.per_reference()
        ]
        with self._transaction():
            for identifier, found in recent.add_events(self._database, own + answers).items():
                for key, status in _by_key(found).items():
                    self._update(key, status)
                for status in self._deliveries(identifier):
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

        The body replaces an earlier body of the same message and client.
        """
        with self._transaction():
            key = message.key
            self._database.execute(
                "INSERT OR REPLACE INTO body VALUES (?, ?, ?, ?, ?, ?)",
                (*key, client, message.at, content),
            )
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

    def keep_robot_copy(self, message: MessageRow, client: str, content: bytes) -> None:
        """Store a body that a robot read from `client` or wrote to it. Raises sqlite3.Error.

        The message appears in the list only once the hub's events mention it.
        """
        self._keep_copy("robot_copy", message, client, content)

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
                f"UPDATE message SET changed = ? WHERE {_ONE}", (self._next(), *message.key)
            )

    def _update(self, key: Key, status: Status) -> None:
        self._database.execute(
            "INSERT INTO message VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, '', ?, ?, ?, ?)"
            f" ON CONFLICT DO UPDATE SET {_SET_FROM_EVENTS}, changed = excluded.changed",
            (*key, self._next(), status.events[0].at.timestamp(), *_event_columns(status)),
        )

    def _update_arrival(self, status: Status) -> None:
        self._database.executemany(
            "INSERT INTO arrival VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, '', ?, ?, ?, ?)"
            f" ON CONFLICT DO UPDATE SET {_SET_FROM_EVENTS}",
            [(*key, status.subject.recipient, *_event_columns(status)) for key in _keys(status)],
        )

    def _deliveries(self, identifier: str) -> list[Status]:
        """Return the statuses of the messages with this id, as their recipients may see them.

        Attempts that reached no inbox are left out.
        """
        events = recent.read_events(self._database, identifier)
        reached = {
            (event.client, event.at)  # an outcome has the time of its `received`
            for event in events
            if event.action == Action.FORWARDED or event.dead_in
        }
        found = statuses(
            event
            for event in events
            if (event.client, event.at) in reached or event.action in _NOTICES
        )
        return [
            each
            for each in found
            if each.subject.distribution_id == identifier and each.delivered_at is not None
        ]

    def _next(self) -> int:
        (last,) = self._database.execute("SELECT coalesce(max(changed), 0) FROM message").fetchone()
        self._changed = max(self._changed, last) + 1  # the demo writes too, from its own process
        return self._changed

    # ---- what pages ask --------------------------------------------------------------------------

    @property
    def last_change(self) -> int:
        return self._changed

    def messages(
        self, vhost: str, client: str, words: str = "", before: float = float("inf")
    ) -> list[MessageRow]:
        """Return one page of a client's messages from before a time, newest first.

        Acknowledgements and error reports about known messages are left out. `words` must occur in
        the message's id, case id, sender, recipient, message type or title.
        """
        asked = {"vhost": vhost, "client": client, "before": before, "words": words.lower()}

        def rows(since: float, most: int) -> list[MessageRow]:
            found = self._database.execute(
                f"SELECT {_COLUMNS} FROM message WHERE {_OF_CLIENT} AND {_IS_LISTED} AND at < "
                ":before AND at >= :since"
                " AND (kind NOT IN ('Ack', 'Error') OR NOT EXISTS (SELECT 1 FROM message AS one"
                " WHERE one.vhost = message.vhost AND one.id = message.about"
                " AND :client IN (one.publisher, one.recipient)))"
                f" AND (:words = '' OR instr(lower({_SEARCHED}), "
                ":words)) ORDER BY at DESC LIMIT :most",
                {**asked, "since": since, "most": most},
            )
            return [_row_of(row) for row in found]

        found = rows(0.0, PAGE_ROWS)
        # Include all messages of the last timestamp, because the next page starts before it.
        return found if len(found) < PAGE_ROWS else rows(found[-1].at, -1)

    def changed_since(self, number: int, vhost: str, client: str) -> list[MessageRow]:
        """Return a client's messages that changed after change `number`, oldest change first.

        At most `CHANGED_ROWS` messages are returned.
        """
        rows = self._database.execute(
            f"SELECT {_COLUMNS} FROM message WHERE changed > :number AND {_OF_CLIENT} "
            f"AND {_IS_LISTED}"
            " ORDER BY changed LIMIT :most",
            {"vhost": vhost, "client": client, "number": number, "most": CHANGED_ROWS},
        )
        return [_row_of(row) for row in rows]

    def message(self, vhost: str, client: str, identifier: str) -> MessageRow | None:
        """Return the client's message with this id, or None."""
        row = self._database.execute(
            f"SELECT {_COLUMNS} FROM message WHERE {_OF_CLIENT} AND id = :id ORDER BY publisher "
            "!= :client LIMIT 1",
            {"vhost": vhost, "client": client, "id": redact(identifier)},
        ).fetchone()
        return None if row is None else _row_of(row)

    def case_messages(self, vhost: str, client: str, case_id: str) -> list[MessageRow]:
        """Return the client's last `CASE_ROWS` messages of a case, oldest first.

        Acknowledgements and error reports are left out.
        """
        rows = self._database.execute(
            f"SELECT {_COLUMNS} FROM message WHERE {_OF_CLIENT} AND {_IS_LISTED} AND "
            f"{_SEEN['case_id']} = :case"
            f" AND {_SEEN['kind']} NOT IN ('Ack', 'Error') ORDER BY at DESC, id DESC LIMIT :most",
            {"vhost": vhost, "client": client, "case": case_id, "most": CASE_ROWS},
        ).fetchall()
        return [_row_of(row) for row in reversed(rows)]

    def is_real_case(self, vhost: str, client: str, case_id: str) -> bool:
        """Return whether the client has a case with this id whose first message is no exercise."""
        messages = self.case_messages(vhost, client, case_id) if case_id else []
        return bool(messages) and not messages[0].is_exercise

    def answers(self, message: MessageRow, client: str) -> list[MessageRow]:
        """Return a message's acknowledgements and error reports that the client may see.

        The oldest comes first.
        """
        rows = self._database.execute(
            f"SELECT {_COLUMNS} FROM message WHERE {_OF_CLIENT} AND about = :about AND about != "
            "'' ORDER BY at",
            {"vhost": message.vhost, "client": client, "about": message.id},
        )
        return [_row_of(row) for row in rows]

    def by_software(self, vhost: str, client: str) -> Software:
        """Return what the client's own software has done, for the checklist of first steps.

        The evidence is the hub's events about messages that the page neither wrote nor read.
        """
        rows = self._database.execute(
            "SELECT DISTINCT publisher = :client, state, kind FROM message"
            f" WHERE {_OF_CLIENT} AND state IN ('delivered', 'acknowledged', 'failed')"
            f" AND NOT EXISTS (SELECT 1 FROM body WHERE {_OWN})",
            {"vhost": vhost, "client": client},
        ).fetchall()
        return Software(
            has_sent=any(is_own and kind not in ("Ack", "Error") for is_own, _, kind in rows),
            has_acknowledged=any(is_own and kind == "Ack" for is_own, _, kind in rows),
            was_acknowledged=any(
                is_own and state == State.ACKNOWLEDGED for is_own, state, _ in rows
            ),
        )

    def is_sent_by_page(self, client: str, identifier: str) -> bool:
        """Return whether the client's page published this message, in any vhost.

        For a part that a conversion split off, the answer is about the original message.
        """
        query = (
            "SELECT 1 FROM message WHERE id IN (:id, :whole) AND publisher = :client"
            f" AND EXISTS (SELECT 1 FROM body WHERE {_OWN})"
        )
        asked = {"id": redact(identifier), "whole": redact(own_id(identifier)), "client": client}
        return self._database.execute(query, asked).fetchone() is not None

    def status(self, message: MessageRow, client: str) -> Status | None:
        """Return a message's status as this client may see it, or None before the first event."""
        if client == message.publisher:
            found = recent.read_statuses(self._database, redact(message.id))
        else:
            found = [
                each
                for each in self._deliveries(redact(message.id))
                if each.subject.recipient == client
            ]
        return _by_key(found).get(message.key)

    def body(self, message: MessageRow, client: str) -> bytes | None:
        """Return a message's body as this client wrote or read it.

        Return None unless the client's web page has stored that body.
        """
        row = self._database.execute(
            f"SELECT content FROM body WHERE {_ONE} AND client = ?", (*message.key, client)
        ).fetchone()
        return None if row is None else bytes(row[0])

    def copy(self, message: MessageRow, client: str) -> Copy | None:
        """Return the client's own copy of a body, or else a robot's copy for this client.

        Return None if neither is stored.
        """
        own = self._sent_copy(message, client) or self._copy_in("body", message, client)
        return own or self._copy_in("robot_copy", message, client)

    def _sent_copy(self, message: MessageRow, client: str) -> Copy | None:
        """Return the router's copy of the last body that the client sent under this id.

        Return None if that copy is not stored. If no event gives the body's digest, return any copy
        that is stored under the id.
        """
        status = self.status(message, client) if client == message.publisher else None
        digests = [
            step.body_sha256 for step in _receptions(status) if step.queue == dispatch_queue(client)
        ]
        if not digests:
            return self._copy_in("sent_copy", message, client)
        return self._sent_copy_with(digests[-1], message)

    def _sent_copy_with(self, digest: str, message: MessageRow) -> Copy | None:
        rows = self._database.execute(
            "SELECT vhost, content FROM sent_copy WHERE id = :id AND publisher = :publisher"
            " AND client = :publisher AND sha256 IN (:digest, '')",
            {"id": redact(message.id), "publisher": message.publisher, "digest": digest},
        )
        copies = (Copy(vhost, bytes(body)) for vhost, body in rows)
        return next((each for each in copies if sha256(each.body).hexdigest() == digest), None)

    def delivered_copies(self, message: MessageRow, client: str) -> list[Copy] | None:
        """Return the bodies that this client may see of what the message's recipient has got.

        Return None if the recipient does not have the message. Return [] if the recipient has or
        may have the message, but no body that this client may see is known to match what was
        delivered.
        """
        status = self.status(message, client)
        is_publisher = client == message.publisher
        if status is None:
            # The page may read an inbox before the hub's events about the message arrive.
            return None if is_publisher else self.copies_at(message, client)
        if not status.is_with_recipient:
            return [] if status.state is State.LOST else None

        forwards = [event for event in status.events if event.action == Action.FORWARDED]
        forwarded_at = {event.at for event in forwards}
        receptions = _receptions(status)
        delivered = {step.body_sha256 for step in receptions if step.at in forwarded_at}
        if len(delivered) > 1:
            return []  # The recipient may have taken any of these bodies for a duplicate.
        robots = self.copies_at(message, client, by_robot=True)
        if is_publisher and any(map(_arrived_in_part, forwards)):
            return robots  # The hub left a part out, so the sender's body says too much.
        if is_publisher and len({step.body_sha256 for step in receptions}) > 1:
            # The hub has refused another body with this id.
            copies = (self._sent_copy_with(digest, message) for digest in delivered)
            return [*filter(None, copies)] or robots
        return self.copies_at(message, client) or robots

    def recipients_hidden_by(self, message: MessageRow, client: str) -> list[MessageEvent]:
        """Return an event for each other recipient that got a message of this client with this id.

        A row shows only one of the messages that share an id.
        """
        if client != message.publisher:
            return []
        return [
            replace(each.subject, exercise=each.is_exercise)
            for each in recent.read_statuses(self._database, redact(message.id))
            if message.key in _keys(each)
            and each.is_with_recipient
            and each.subject.recipient != message.recipient
        ]

    def _copy_in(self, table: str, message: MessageRow, client: str) -> Copy | None:
        row = self._database.execute(
            f"SELECT vhost, content FROM {table} WHERE id = ? AND publisher = ? AND client = ? "
            "ORDER BY vhost != ?",
            (redact(message.id), message.publisher, client, message.vhost),
        ).fetchone()
        return None if row is None else Copy(row[0], bytes(row[1]), is_robots=table == "robot_copy")

    def copies_at(self, message: MessageRow, holder: str, *, by_robot: bool = False) -> list[Copy]:
        """Return the bodies that the client `holder` has of a message.

        There are several bodies if a conversion has split the message. With `by_robot`, return the
        copies that a robot exchanged with `holder`. The caller checks who may see the bodies.
        """
        if not by_robot and (sent := self._sent_copy(message, holder)):
            return [sent]
        whole = redact(own_id(message.id))
        rows = self._database.execute(
            f"SELECT vhost, content FROM {'robot_copy' if by_robot else 'body'}"
            " WHERE vhost IN (SELECT vhost FROM message WHERE id = :whole"
            " AND publisher = :publisher)"
            " AND id >= :whole AND id < :after AND (id = :whole OR id > :parts)"
            " AND publisher = :publisher AND client = :holder ORDER BY length(id), id LIMIT :most",
            # ":" follows the digits.
            {"whole": whole, "parts": whole + PART_SUFFIX, "after": f"{whole}{PART_SUFFIX}:"}
            | {"publisher": message.publisher, "holder": holder, "most": MOST_PARTS},
        )
        return [Copy(vhost, bytes(body), by_robot) for vhost, body in rows]

    # ---- bounds ----------------------------------------------------------------------------------

    def forget_contents(self, before: Mapping[str, float]) -> None:
        """Delete each client's bodies and titles from before `before[client]`, in epoch seconds.

        Raises sqlite3.Error.
        """
        self._database.create_function("limit_of", 1, before.get)
        with self._transaction():
            self._database.execute("DELETE FROM body WHERE at < limit_of(client)")
            self._database.execute("DELETE FROM sent_copy WHERE at < limit_of(client)")
            self._database.execute("DELETE FROM robot_copy WHERE at < limit_of(client)")
            self._database.execute(
                "UPDATE message SET title = '' WHERE title != '' AND at < limit_of(publisher)"
            )
            self._database.execute(
                "UPDATE arrival SET title = '' WHERE title != ''"
                " AND limit_of(client) > (SELECT min(at) FROM message WHERE id = arrival.id)"
            )

    def trim(self, now: float) -> None:
        """Drop rows older than seven days, then the oldest tenth while the file exceeds 500 MB."""
        self._drop_before(now - KEPT_SECONDS)
        while self._size_bytes() > MAX_BYTES:
            times = " UNION ALL ".join(f"SELECT at FROM {table}" for table in _DATED_TABLES)
            row = self._database.execute(
                f"SELECT at FROM ({times}) ORDER BY at LIMIT 1 OFFSET (SELECT count(*) / 10 "
                f"FROM ({times}))"
            ).fetchone()
            if row is None:
                return
            self._drop_before(row[0] + 0.001)

    def _drop_before(self, moment: float) -> None:
        with self._transaction():
            for table in _DATED_TABLES:
                self._database.execute(f"DELETE FROM {table} WHERE at < ?", (moment,))

    def _size_bytes(self) -> int:
        (used,) = self._database.execute(
            "SELECT (page_count - freelist_count) * page_size"
            " FROM pragma_page_count, pragma_freelist_count, pragma_page_size"
        ).fetchone()
        return int(used)

    @contextmanager
    def _transaction(self) -> Iterator[None]:
        with transaction(self._database):
            yield
        self.wake()


def new_message(
    vhost: str, identifier: str, sender: str, recipient: str, publisher: str, **more: object
) -> MessageRow:
    """Return the row of a message that is first seen now."""
    return MessageRow(vhost, identifier, 0, time.time(), sender, recipient, publisher, **more)  # type: ignore[arg-type]


def _row_of(columns: tuple[Any, ...]) -> MessageRow:
    row = MessageRow(*columns)
    return replace(row, is_exercise=bool(row.is_exercise))


def id_of_digest(publisher: str, body_sha256: str) -> str:
    """Return the id under which a body without a distributionID is listed."""
    return f"{publisher}_sans-id-{body_sha256[:12]}"


def _arrived_in_part(forward: MessageEvent) -> bool:
    """Return whether the hub reported a part as left out, or a conversion lost a medical field."""
    is_medical = (field.startswith(_MEDICAL_FIELDS) for field in forward.lost.split(", "))
    return bool(forward.status_code) or any(is_medical)


def _receptions(status: Status | None) -> list[MessageEvent]:
    """Return the events by which a router received a body of this message, oldest first."""
    steps = (step for event in status.events for step in event.steps()) if status else ()
    return [step for step in steps if step.action == Action.RECEIVED and step.body_sha256]


def _with_id(event: MessageEvent) -> MessageEvent:
    if event.distribution_id or not event.body_sha256:
        return event
    return replace(event, distribution_id=id_of_digest(event.client, event.body_sha256))


def _event_columns(status: Status) -> tuple[object, ...]:
    """Return the values of the columns from `sender` to `is_exercise` that a status provides."""
    subject = status.subject
    last = status.last
    sender = subject.sender or subject.client  # the hub may not have read the envelope
    is_status_known = status.is_exercise or status.delivered_at is not None
    return (
        sender,
        subject.recipient,
        subject.kind,
        subject.use_case,
        subject.case_id,
        subject.references,
        status.state,
        last.status_code,
        OVERDUE if _is_overdue(status) else last.reason,
        status.is_exercise if is_status_known else None,
    )


def _is_overdue(status: Status) -> bool:
    """Return whether the watch has reported a delivered, unanswered message as overdue."""
    if status.state is not State.DELIVERED or status.delivered_at is None:
        return False
    notices = (event for event in status.events if event.action in _NOTICES)
    return any(notice.at >= status.delivered_at for notice in notices)


def _keys(status: Status) -> list[Key]:
    """Return the keys of a message's rows. A converted message has a row in both vhosts."""
    vhosts = {name for event in status.events for name in (event.vhost, event.inbox_vhost) if name}
    return [(vhost, status.subject.distribution_id, status.subject.client) for vhost in vhosts]


def _by_key(found: list[Status]) -> dict[Key, Status]:
    """Return the status that each row shows, by the row's key.

    If a client has used one id for several recipients, the row shows the first message that was
    delivered, or the last message if none was.
    """
    rows: dict[Key, Status] = {}
    for status in found:
        for key in _keys(status):
            if key not in rows or rows[key].delivered_at is None:
                rows[key] = status
    return rows
