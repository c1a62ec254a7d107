"""Finds the stored bodies of a message that a client may see.

Invariant: a recipient never sees the sender's copy of a body, unless a robot wrote that body for
the recipient. A copy is known by its message's publisher, id and recipient, since a client may send
one id to several recipients.
"""

import sqlite3
from hashlib import sha256
from typing import Final

from router.conversions.context import PART_SUFFIX, own_id
from router.core.protocol.message_ids import redact
from router.names import dispatch_queue
from router.observe.events import Action, MessageEvent
from watch.state import State, Status
from web.sandbox.messages.rows import ONE_MESSAGE, MessageRow, StoredBody
from web.sandbox.messages.statuses import status_for

MOST_PARTS: Final = 20
MOST_RECALLED: Final = 5000

_MEDICAL_FIELDS: Final = ("patient", "medicalNote", "decision", "qualification.details")
"""The fields of a case's state that a conversion for another force leaves out."""
_TO_RECIPIENT: Final = "recipient IN (?, '')"
"""SQL condition for the copies for one recipient. An unreadable body may be meant for any."""


class Copies:
    """Reads the bodies that `MessageStore` has stored."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database

    def body(self, message: MessageRow, client: str) -> bytes | None:
        """Return a message's body as this client wrote or read it.

        Return None unless the client's web page has stored that body.
        """
        row = self._database.execute(
            f"SELECT content FROM body WHERE {ONE_MESSAGE} AND client = ? AND {_TO_RECIPIENT}"
            " ORDER BY at DESC",
            (*message.key, client, redact(message.recipient)),
        ).fetchone()
        return None if row is None else bytes(row[0])

    def copy(self, message: MessageRow, client: str) -> StoredBody | None:
        """Return the client's own copy of a body, or else a robot's copy for this client.

        Return None if neither is stored.
        """
        own = self._sent_copy(message, client) or self._copy_in("body", message, client)
        return own or self._copy_in("robot_copy", message, client)

    def _sent_copy(self, message: MessageRow, client: str) -> StoredBody | None:
        """Return the router's copy of the last body that the client sent under this id.

        Return None if that copy is not stored. If no event gives the body's digest, return the copy
        that is stored under the id, unless there are several.
        """
        status = (
            status_for(self._database, message, client) if client == message.publisher else None
        )
        digests = [
            step.body_sha256 for step in _receptions(status) if step.queue == dispatch_queue(client)
        ]
        if not digests:
            return self._only_sent_copy(message, client)
        return self._sent_copy_with(digests[-1], message)

    def _only_sent_copy(self, message: MessageRow, client: str) -> StoredBody | None:
        rows = self._database.execute(
            "SELECT vhost, content FROM sent_copy WHERE id = ? AND publisher = ? AND client = ?"
            " LIMIT 2",
            (redact(message.id), message.publisher, client),
        ).fetchall()
        return StoredBody(rows[0][0], bytes(rows[0][1])) if len(rows) == 1 else None

    def _sent_copy_with(self, digest: str, message: MessageRow) -> StoredBody | None:
        rows = self._database.execute(
            "SELECT vhost, content FROM sent_copy WHERE id = :id AND publisher = :publisher"
            " AND client = :publisher AND sha256 IN (:digest, '')",
            {"id": redact(message.id), "publisher": message.publisher, "digest": digest},
        )
        copies = (StoredBody(vhost, bytes(body)) for vhost, body in rows)
        return next((each for each in copies if sha256(each.body).hexdigest() == digest), None)

    def delivered_copies(self, message: MessageRow, client: str) -> list[StoredBody] | None:
        """Return the bodies that this client may see of what the message's recipient has got.

        Return None if the recipient does not have the message. Return [] if the recipient has or
        may have the message, but no body that this client may see is known to match what was
        delivered.
        """
        status = status_for(self._database, message, client)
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

    def last_case_of_robot(self, robot: str, client: str, prefix: str, length: int) -> str:
        """Return the newest case id that begins with `prefix` in what a robot sent to a client.

        The id has `length` characters. Messages that the hub refused do not count. Return "" if
        there is no such case.
        """
        row = self._database.execute(
            "SELECT substr(content, instr(content, :prefix), :length) AS found"
            " FROM robot_copy AS copy"
            " WHERE publisher = :robot AND client = :client AND instr(content, :prefix)"
            " AND NOT EXISTS (SELECT 1 FROM message WHERE id = copy.id AND publisher = :robot"
            " AND state = 'refused')"
            " GROUP BY found ORDER BY min(at) DESC LIMIT 1",
            {"robot": robot, "client": client, "prefix": prefix.encode(), "length": length},
        ).fetchone()
        return "" if row is None else bytes(row[0]).decode(errors="replace")

    def read_by_robots(self, client: str, case_id: str, before: float) -> list[StoredBody]:
        """Return the bodies naming a case that robots read from a client before a time, in order.

        What a robot has refused is left out. Only the robots' last `MOST_RECALLED` copies are
        searched, since each new case asks.
        """
        rows = self._database.execute(
            "SELECT vhost, content FROM robot_copy AS copy WHERE rowid IN"
            " (SELECT rowid FROM robot_copy WHERE at < :before ORDER BY at DESC LIMIT :most)"
            " AND publisher = :client AND client = :client AND instr(content, :case)"
            " AND NOT EXISTS (SELECT 1 FROM message JOIN arrival USING (vhost, id, publisher)"
            " WHERE id = copy.id AND publisher = :client AND client = copy.recipient"
            " AND arrival.state = 'failed') ORDER BY at",
            {"client": client, "before": before, "case": case_id.encode(), "most": MOST_RECALLED},
        )
        return [StoredBody(vhost, bytes(body), is_robots=True) for vhost, body in rows]

    def _copy_in(self, table: str, message: MessageRow, client: str) -> StoredBody | None:
        row = self._database.execute(
            f"SELECT vhost, content FROM {table} WHERE id = ? AND publisher = ? AND client = ?"
            f" AND {_TO_RECIPIENT} ORDER BY vhost != ?, at DESC",
            (*message.key[1:], client, redact(message.recipient), message.vhost),
        ).fetchone()
        return (
            None
            if row is None
            else StoredBody(row[0], bytes(row[1]), is_robots=table == "robot_copy")
        )

    def copies_at(
        self, message: MessageRow, holder: str, *, by_robot: bool = False
    ) -> list[StoredBody]:
        """Return the bodies that the client `holder` has of a message.

        There are several bodies if a conversion has split the message. With `by_robot`, return the
        copies that a robot exchanged with `holder`. The caller checks who may see the bodies.
        """
        if not by_robot and (sent := self._sent_copy(message, holder)):
            return [sent]
        whole = redact(own_id(message.id))
        rows = self._database.execute(
            f"SELECT vhost, content, max(at) FROM {'robot_copy' if by_robot else 'body'}"
            " WHERE vhost IN (SELECT vhost FROM message WHERE id = :whole"
            " AND publisher = :publisher)"
            " AND id >= :whole AND id < :after AND (id = :whole OR id > :parts)"
            " AND publisher = :publisher AND client = :holder AND recipient IN (:recipient, '')"
            " GROUP BY id ORDER BY length(id), id LIMIT :most",
            # ":" follows the digits.
            {"whole": whole, "parts": whole + PART_SUFFIX, "after": f"{whole}{PART_SUFFIX}:"}
            | {"publisher": message.publisher, "recipient": redact(message.recipient)}
            | {"holder": holder, "most": MOST_PARTS},
        )
        return [StoredBody(vhost, bytes(body), by_robot) for vhost, body, _ in rows]


def _arrived_in_part(forward: MessageEvent) -> bool:
    """Return whether the hub reported a part as left out, or a conversion lost a medical field.

    A cancellation says the same without its medical fields.
    """
    is_medical = (field.startswith(_MEDICAL_FIELDS) for field in forward.lost.split(", "))
    return bool(forward.status_code) or (forward.kind != "Cancel" and any(is_medical))


def _receptions(status: Status | None) -> list[MessageEvent]:
    """Return the events by which a router received a body of this message, oldest first."""
    steps = (step for event in status.events for step in event.steps()) if status else ()
    return [step for step in steps if step.action == Action.RECEIVED and step.body_sha256]
