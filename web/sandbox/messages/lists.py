"""Lists the messages that a client has published or received.

Invariant: a message is identified by its id together with its publisher, whom the broker has
authenticated. Anybody can write any id into a body, so an id alone never gives access to another
client's message. A recipient sees only messages that have reached its inbox.

A case may span several of a client's vhosts, so a list has the messages of all of them. A converted
message has a row in two vhosts and is listed once: the argument `vhost` helps to choose the row.
"""

import sqlite3
from typing import Any, Final

from msgspec.structs import replace

from clientlib.display import short_name
from clientlib.folding import fold
from router.conversions.context import PART_SUFFIX, own_id
from router.core.protocol.message_ids import redact
from watch.state import State
from web.sandbox.messages.recent import RECIPIENT
from web.sandbox.messages.rows import MessageRow, Software

PAGE_ROWS: Final = 200
CHANGED_ROWS: Final = 500
CASE_ROWS: Final = 500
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
    f" (SELECT title FROM robot_copy WHERE {_OWN} AND recipient IN (message.recipient, :client)),"
    " '')"
)
_COLUMNS: Final = (
    "vhost, id, changed, at, {sender}, {recipient}, publisher, {kind}, {use_case}, {case_id}, "
    "{about}, {title},"
    " {state}, {code}, {reason}, {is_exercise},"
    " publisher != :client"
    " AND EXISTS (SELECT 1 FROM message AS own WHERE id = message.id AND +publisher = :client)"
).format_map(_SEEN)
_SEARCHED: Final = " || ' ' || ".join(
    (
        "id",
        *(_SEEN[column] for column in ("case_id", "sender", "recipient", "use_case", "title")),
        *(f"short_name(coalesce({_SEEN[party]}, ''))" for party in ("sender", "recipient")),
        f"iif(publisher = :client, (SELECT coalesce(group_concat({RECIPIENT} || ' ' ||"
        f" short_name({RECIPIENT}), ' '), '') FROM recent WHERE recent.id = message.id"
        f" AND client = :client AND {RECIPIENT} != message.recipient), '')",
    )
)
_OF_TWIN: Final = _OWN.replace("message.", "twin.")
_LISTED_VHOST: Final = f"""SELECT vhost FROM message AS twin
    WHERE id = message.id AND publisher = message.publisher
    AND (publisher = :client OR EXISTS (SELECT 1 FROM arrival WHERE {_OF_TWIN}))
    ORDER BY NOT EXISTS (SELECT 1 FROM body WHERE {_OF_TWIN})
    AND NOT EXISTS (SELECT 1 FROM sent_copy WHERE {_OF_TWIN}), vhost != :vhost, rowid LIMIT 1"""
"""SQL for the vhost whose row stands for a message: where the client wrote or read it, if known."""
_OF_CLIENT: Final = f"""(publisher = :client
    OR EXISTS (SELECT 1 FROM arrival WHERE {_OWN})
    AND NOT EXISTS (SELECT 1 FROM message AS first JOIN arrival USING (vhost, id, publisher)
    WHERE first.id = message.id AND first.publisher != message.publisher
    AND first.rowid < message.rowid AND (first.vhost = message.vhost OR client = :client)))
    AND vhost = ({_LISTED_VHOST})"""
"""SQL condition for the messages that a client has published or received.

A message that reuses the id of a delivered message is shown only to its publisher, so it cannot
replace the first message in the recipient's list.
"""
_CANDIDATES: Final = """SELECT rowid FROM message WHERE publisher = :client {condition}
    UNION ALL SELECT message.rowid FROM (SELECT * FROM arrival WHERE client = :client {condition})
    CROSS JOIN message USING (vhost, id, publisher)"""
"""SQL for the rows that `_OF_CLIENT` may accept, so that it is not tried on everybody's rows."""
_OWN_ROWS: Final = _CANDIDATES.format(condition="")
_OWN_ROWS_OF_CASE: Final = _CANDIDATES.format(condition="AND case_id = :case")
_IS_LISTED: Final = (
    f"(message.state != 'unknown' OR id NOT GLOB '*{PART_SUFFIX}[0-9]*'"
    f" OR publisher = :client AND EXISTS (SELECT 1 FROM body WHERE {_OWN}))"
)
"""SQL condition that hides the extra messages into which a conversion has split a message.

These parts have no events of their own, and are shown together with the original message. A message
that the client's page wrote is no part, whatever its id.
"""


class MessageLists:
    """Reads the rows that `MessageStore` has stored, as one client may see them."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database
        database.create_function("fold", 1, fold, deterministic=True)
        database.create_function("short_name", 1, short_name, deterministic=True)

    def messages(
        self, vhost: str, client: str, words: str = "", before: float = float("inf")
    ) -> list[MessageRow]:
        """Return one page of a client's messages from before a time, newest first.

        Acknowledgements and error reports about known messages are left out. `words` must occur in
        the message's id, case id, type or title, or in the id or short name of a party, whatever
        their letter case and accents. For its publisher, each recipient of the id is a party.
        """
        asked = {"vhost": vhost, "client": client, "before": before, "words": fold(words)}

        def rows(since: float, most: int) -> list[MessageRow]:
            # The `+` makes SQLite walk the index of times, and so stop at the end of the page.
            found = self._database.execute(
                f"SELECT {_COLUMNS} FROM message WHERE +rowid IN ({_OWN_ROWS}) AND {_OF_CLIENT}"
                f" AND {_IS_LISTED} AND at < :before AND at >= :since"
                " AND (kind NOT IN ('Ack', 'Error') OR NOT EXISTS (SELECT 1 FROM message AS one"
                " WHERE one.id = message.about"
                " AND :client IN (one.publisher, one.recipient)))"
                f" AND (:words = '' OR instr(fold(coalesce({_SEARCHED}, '')), "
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
        return next(iter(self.with_id(vhost, client, identifier)), None)

    def with_id(self, vhost: str, client: str, identifier: str) -> list[MessageRow]:
        """Return the message that the client has published under an id, then the one received."""
        rows = self._database.execute(
            f"SELECT {_COLUMNS} FROM message WHERE {_OF_CLIENT} AND id = :id"
            " ORDER BY publisher != :client",
            {"vhost": vhost, "client": client, "id": redact(identifier)},
        )
        return [_row_of(row) for row in rows]

    def case_messages(self, vhost: str, client: str, case_id: str) -> list[MessageRow]:
        """Return the client's last `CASE_ROWS` messages of a case, oldest first.

        Acknowledgements and error reports are left out.
        """
        rows = self._database.execute(
            f"SELECT {_COLUMNS} FROM message WHERE rowid IN ({_OWN_ROWS_OF_CASE})"
            f" AND {_OF_CLIENT} AND {_IS_LISTED} AND {_SEEN['case_id']} = :case"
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
        """Return what the client's own software has done in one vhost, for its first steps.

        The evidence is the hub's events about messages that the page neither wrote nor read.
        """
        rows = self._database.execute(
            "SELECT DISTINCT publisher = :client, state, kind FROM message"
            f" WHERE rowid IN ({_OWN_ROWS}) AND +vhost = :vhost AND {_OF_CLIENT}"
            " AND state IN ('delivered', 'acknowledged', 'failed')"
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


def _row_of(columns: tuple[Any, ...]) -> MessageRow:
    row = MessageRow(*columns)
    return replace(row, is_exercise=bool(row.is_exercise), is_namesake=bool(row.is_namesake))
