"""What the test interface remembers: messages with their states, and the bodies that its clients wrote or read.

One SQLite file, for one thread. Every change of a message gets the next number: a page that knows the last number it
saw asks for what changed since, so a live page, a reload and a restarted server are the same question.

Law: a message is known by its id and by who published it, whom the broker vouches for. An id alone is what anybody may
write into a body: it leads to nobody else's message.
"""

import asyncio
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from msgspec import Struct, json

from admin.trace.state import State, answer_to, most_complete, state_of
from admin.watch.database import Transaction, open_database
from router.core.message_ids import redacted
from router.observe.log_reader import LogLine, in_order

KEPT_SECONDS: Final = 7 * 86_400
MAX_BYTES: Final = 500_000_000
PAGE_ROWS: Final = 200
CHANGED_ROWS: Final = 500

_SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS message (
    vhost TEXT NOT NULL, id TEXT NOT NULL, publisher TEXT NOT NULL, changed INTEGER NOT NULL, at REAL NOT NULL,
    sender TEXT NOT NULL, recipient TEXT NOT NULL, kind TEXT NOT NULL, use_case TEXT NOT NULL, case_id TEXT NOT NULL,
    about TEXT NOT NULL, title TEXT NOT NULL, state TEXT NOT NULL, code INTEGER NOT NULL, reason TEXT NOT NULL,
    lines TEXT NOT NULL, answers TEXT NOT NULL, PRIMARY KEY (vhost, id, publisher)
);
CREATE UNIQUE INDEX IF NOT EXISTS message_changed ON message (changed);
CREATE INDEX IF NOT EXISTS message_id ON message (id);
CREATE INDEX IF NOT EXISTS message_at ON message (at);
CREATE INDEX IF NOT EXISTS message_about ON message (about) WHERE about != '';
CREATE TABLE IF NOT EXISTS body (
    vhost TEXT NOT NULL, id TEXT NOT NULL, publisher TEXT NOT NULL, client TEXT NOT NULL, at REAL NOT NULL,
    content BLOB NOT NULL, PRIMARY KEY (vhost, id, publisher, client)
);
CREATE INDEX IF NOT EXISTS body_at ON body (at);
CREATE TABLE IF NOT EXISTS heard (source TEXT PRIMARY KEY, number INTEGER NOT NULL) WITHOUT ROWID;
"""
"""`body`: as one client wrote or read it."""
_COLUMNS: Final = (
    "vhost, id, changed, at, sender, recipient, publisher, kind, use_case, case_id, about, title, state, code, reason"
)
_READ: Final = ", ".join(
    f"{name} = iif(excluded.{name} = '', {name}, excluded.{name})" for name in ("kind", "use_case", "case_id", "about")
)
"""What the hub could not read of a message that it refuses stays as its body says it."""
_OF_CLIENT: Final = """vhost = :vhost AND (publisher = :client OR recipient = :client AND NOT EXISTS (
    SELECT 1 FROM message AS first
    WHERE first.vhost = message.vhost AND first.id = message.id AND first.rowid < message.rowid))"""
"""Whoever copies an id is the only one to see that message: it takes no other's place on a page."""
_ONE: Final = "vhost = ? AND id = ? AND publisher = ?"

Key = tuple[str, str, str]
"""Vhost, id, publisher."""


class Message(Struct, frozen=True):
    """One message as a list shows it. `at` is epoch seconds of the first event about it; `publisher` is its sender, or
    the partner hub that speaks for it; `about` is the id that an acknowledgement or an error report is about; `title`
    is a few words of its content, "" if the body is unknown."""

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

    @property
    def key(self) -> Key:
        return self.vhost, redacted(self.id), self.publisher


class History:
    """The history of one `hubex ihm`. `more` is set, and replaced, at each change."""

    def __init__(self, file: Path) -> None:
        """Raises SettingsError when the file cannot be used."""
        self._database = open_database(file, "ihm.file", _SCHEMA)
        last: int
        (last,) = self._database.execute("SELECT coalesce(max(changed), 0) FROM message").fetchone()
        # Never lower than before, whatever was dropped meanwhile: a page that reconnects shows its last number.
        self._changed = max(last, int(time.time() * 1000))
        self.more = asyncio.Event()

    def close(self) -> None:
        self._database.close()

    # ---- what is heard and read ------------------------------------------------------------------

    def take(self, lines: Iterable[LogLine], source: str = "", number: int = 0) -> None:
        """What the hub told of messages, all or nothing. `number` is how far `source` was heard. Raises
        sqlite3.Error."""
        own: dict[Key, list[LogLine]] = {}
        later: list[LogLine] = []
        for line in lines:
            for vhost in {line.vhost, line.inbox_vhost or line.vhost} if line.distribution_id else ():
                own.setdefault((vhost, line.distribution_id, line.client), []).append(line)
            if line.dead_in or (line.references and line.action == "forwarded"):
                later.append(line)
        with self._transaction():
            for key, told in own.items():
                self._add(key, told, self._answers_to(key[1]) if any(line.inbox_vhost for line in told) else [])
            for line in later:
                self._add_from_inbox(line)
            if source:
                self._database.execute("INSERT OR REPLACE INTO heard VALUES (?, ?)", (source, number))

    def _answers_to(self, identifier: str) -> list[LogLine]:
        """Those that are stored. The events of another vhost may bring an answer before its message."""
        rows = self._database.execute("SELECT lines FROM message WHERE about = ? AND about != ''", (identifier,))
        lines = [line for (text,) in rows for line in json.decode(text, type=list[LogLine])]
        return [line for line in lines if line.action == "forwarded" and line.references == identifier]

    def _add_from_inbox(self, line: LogLine) -> None:
        """An answer or a dead letter. The message that it is about may have come from another vhost."""
        found = self._database.execute(
            "SELECT vhost, id, publisher FROM message WHERE id = :id AND (vhost = :vhost OR EXISTS ("
            """ SELECT 1 FROM json_each(lines) WHERE json_extract(value, '$."hubex.inbox_vhost"') = :vhost))""",
            {"vhost": line.vhost, "id": line.distribution_id if line.dead_in else line.references},
        )
        for vhost, identifier, publisher in found.fetchall():
            if not line.dead_in:
                self._add((vhost, identifier, publisher), [], [line])
            elif publisher == line.client and vhost != line.vhost:
                self._add((vhost, identifier, publisher), [line], [])

    def heard(self, source: str) -> int:
        """How far `source` was heard; 0 before the first time."""
        row = self._database.execute("SELECT number FROM heard WHERE source = ?", (source,)).fetchone()
        return 0 if row is None else int(row[0])

    def wake(self) -> None:
        """Whoever waits for `more` looks again."""
        self.more.set()
        self.more = asyncio.Event()

    def keep_body(self, message: Message, client: str, content: bytes) -> None:
        """A body that `client` wrote or read, before anything else is done with it: the same twice is kept once. Raises
        sqlite3.Error."""
        with self._transaction():
            key = message.key
            self._database.execute(
                "INSERT OR REPLACE INTO body VALUES (?, ?, ?, ?, ?, ?)", (*key, client, message.at, content)
            )
            self._database.execute(
                "INSERT INTO message VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, '[]', '[]')"
                " ON CONFLICT DO UPDATE SET changed = excluded.changed, title = excluded.title,"
                " sender = excluded.sender, recipient = excluded.recipient",
                (
                    *(*key, self._next(), message.at, message.sender, message.recipient, message.kind),
                    *(message.use_case, message.case_id, message.about, message.title, message.state, 0, ""),
                ),
            )

    def _add(self, key: Key, lines: list[LogLine], answers: list[LogLine]) -> None:
        row = self._database.execute(f"SELECT lines, answers FROM message WHERE {_ONE}", key).fetchone()
        if row is not None:
            lines = json.decode(row[0], type=list[LogLine]) + lines
            answers = json.decode(row[1], type=list[LogLine]) + answers
        if not lines:
            return  # an answer to a message that nobody here heard of
        lines = in_order([*{_mark(line): line for line in lines}.values()])
        best = most_complete(lines)
        last = lines[-1]
        state = state_of(last, answer_to(best, answers))
        self._database.execute(
            "INSERT INTO message VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, '', ?, ?, ?, ?, ?)"
            f" ON CONFLICT DO UPDATE SET {_READ}, changed = excluded.changed, state = excluded.state,"
            " code = excluded.code, reason = excluded.reason, lines = excluded.lines, answers = excluded.answers",
            (
                *(*key, self._next(), lines[0].at.timestamp(), best.sender, best.recipient, best.kind, best.use_case),
                *(best.case_id, best.references, state, last.status_code, last.reason),
                *(json.encode(lines).decode(), json.encode(answers).decode()),
            ),
        )

    def _next(self) -> int:
        self._changed += 1
        return self._changed

    # ---- what pages ask --------------------------------------------------------------------------

    @property
    def last_change(self) -> int:
        return self._changed

    def messages(self, vhost: str, client: str, words: str = "", before: float = float("inf")) -> list[Message]:
        """The newest messages of a client before a moment, but for answers to messages that are known; `words` is part
        of an id, a case's id, a party, a use case or the title."""
        asked = {"vhost": vhost, "client": client, "before": before, "words": words.lower()}

        def rows(since: float, most: int) -> list[Message]:
            found = self._database.execute(
                f"SELECT {_COLUMNS} FROM message WHERE {_OF_CLIENT} AND at < :before AND at >= :since"
                " AND (kind NOT IN ('Ack', 'Error') OR NOT EXISTS (SELECT 1 FROM message AS one"
                " WHERE one.vhost = message.vhost AND one.id = message.about"
                " AND :client IN (one.publisher, one.recipient)))"
                " AND (:words = '' OR instr(lower(id || ' ' || case_id || ' ' || sender || ' ' || recipient || ' ' ||"
                " use_case || ' ' || title), :words)) ORDER BY at DESC LIMIT :most",
                {**asked, "since": since, "most": most},
            )
            return [Message(*row) for row in found]

        found = rows(0.0, PAGE_ROWS)
        # The next page begins before the last moment of this one, so that is here whole: a batch has one for all.
        return found if len(found) < PAGE_ROWS else rows(found[-1].at, -1)

    def changed_since(self, number: int, vhost: str, client: str) -> list[Message]:
        """What changed of a client's messages after this change, in the order of the changes; [] when nothing did."""
        rows = self._database.execute(
            f"SELECT {_COLUMNS} FROM message WHERE changed > :number AND {_OF_CLIENT} ORDER BY changed LIMIT :most",
            {"vhost": vhost, "client": client, "number": number, "most": CHANGED_ROWS},
        )
        return [Message(*row) for row in rows]

    def message(self, vhost: str, client: str, identifier: str) -> Message | None:
        """One message of a client; None where it has none with this id."""
        row = self._database.execute(
            f"SELECT {_COLUMNS} FROM message WHERE {_OF_CLIENT} AND id = :id ORDER BY publisher != :client LIMIT 1",
            {"vhost": vhost, "client": client, "id": redacted(identifier)},
        ).fetchone()
        return None if row is None else Message(*row)

    def answers(self, message: Message, client: str) -> list[Message]:
        """Acknowledgements and error reports about a message that this client wrote or got, the oldest first."""
        rows = self._database.execute(
            f"SELECT {_COLUMNS} FROM message WHERE {_OF_CLIENT} AND about = :about AND about != '' ORDER BY at",
            {"vhost": message.vhost, "client": client, "about": message.id},
        )
        return [Message(*row) for row in rows]

    def lines(self, message: Message) -> list[LogLine]:
        """What the hub told of a message, the oldest first."""
        row = self._database.execute(f"SELECT lines FROM message WHERE {_ONE}", message.key).fetchone()
        return [] if row is None else json.decode(row[0], type=list[LogLine])

    def body(self, message: Message, client: str) -> bytes | None:
        """A message's body as this client wrote or read it."""
        row = self._database.execute(
            f"SELECT content FROM body WHERE {_ONE} AND client = ?", (*message.key, client)
        ).fetchone()
        return None if row is None else bytes(row[0])

    # ---- bounds ----------------------------------------------------------------------------------

    def trim(self, now: float) -> None:
        """Drops what is older than seven days, and the oldest tenth while the file is larger than 500 MB. Raises
        sqlite3.Error."""
        self._drop_before(now - KEPT_SECONDS)
        while self._size_bytes() > MAX_BYTES:
            both = "(SELECT at FROM message UNION ALL SELECT at FROM body)"
            row = self._database.execute(
                f"SELECT at FROM {both} ORDER BY at LIMIT 1 OFFSET (SELECT count(*) / 10 FROM {both})"
            ).fetchone()
            if row is None:
                return
            self._drop_before(row[0] + 0.001)

    def _drop_before(self, moment: float) -> None:
        with self._transaction():
            self._database.execute("DELETE FROM message WHERE at < ?", (moment,))
            self._database.execute("DELETE FROM body WHERE at < ?", (moment,))

    def _size_bytes(self) -> int:
        (used,) = self._database.execute(
            "SELECT (page_count - freelist_count) * page_size"
            " FROM pragma_page_count, pragma_freelist_count, pragma_page_size"
        ).fetchone()
        return int(used)

    @contextmanager
    def _transaction(self) -> Iterator[None]:
        with Transaction(self._database):
            yield
        self.wake()


def new_message(vhost: str, identifier: str, sender: str, recipient: str, publisher: str, **more: object) -> Message:
    """A message that is seen for the first time, now."""
    return Message(vhost, identifier, 0, time.time(), sender, recipient, publisher, **more)  # type: ignore[arg-type]


def _mark(line: LogLine) -> tuple[object, ...]:
    """Two lines of one message never have the same."""
    return line.action, line.host, line.worker, line.queue, line.at
