"""The SQLite table of the messages that wait for their recipient's answer.

A message waits from its first outcome until the recipient answers (with an acknowledgement or an
error report), or until the message is refused or dead-lettered. In the stream, an answer may come
before its message, so the table `ended` remembers answers. Each event costs a few lookups by key,
whatever its id. The column `stamp` is event time (see `watch.stream.event_time`), and `at` is the
epoch time in an event.

A message beyond the limits of `watch.traces.rate_limit` begins to wait only if it is a real case;
`trim` bounds those. Every event that ends a wait is processed, so a flood never makes a recipient
that acknowledges look late.
"""

import sqlite3
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import starmap
from typing import Any, Final

import msgspec
from msgspec import Struct

from router import names
from router.conversions.context import own_id
from router.core.protocol.traffic import (
    HARMLESS_USE_CASES,
    TRAFFIC_OF_USE_CASE,
    Traffic,
    traffic_of,
)
from router.names import ABOUT_ANOTHER
from router.observe.events import Action, MessageEvent
from watch.state import State, ending_after, is_answer
from watch.status.failures import DeliveredCase, FailureTable
from watch.status.late_errors import LateErrors

WAITING_SECONDS: Final = 86_400.0
"""How long a message stays in the table; no inbox keeps a message for longer.

Messages that failed at their recipient stay searchable for the same time.
"""
ENDED_SECONDS: Final = 3_600.0
"""How long an acknowledgement is remembered, so that a duplicate of its message does not wait."""
OVERTAKEN_SECONDS: Final = 30.0
"""The longest time by which an answer's event may precede the event of a re-sent message."""
ROWS_MAX: Final = 200_000
CLIENT_ROWS_MAX: Final = 50_000
"""The most waiting messages that are kept for one client, and also the most failed messages.

Each round reads all waiting messages, so more would delay the notices of other clients.
"""

_KEY: Final = "key = ? AND recipient = ? AND sender = ?"
_WAITS: Final = (
    "INSERT OR REPLACE INTO waiting VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, 0, 0, 0, 0, "
    "NULL, ?)"
)
_ENDS: Final = """
INSERT INTO ended VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)
ON CONFLICT DO UPDATE SET state = excluded.state, at = excluded.at, stamp = excluded.stamp
"""
_CASE: Final = "key, inbox_vhost, reader, recipient, use_case, stamp, is_exercise"
"""The columns from which `_real_cases` reads."""
_ANSWERED: Final = f"""
DELETE FROM waiting
WHERE (key = ?1 AND recipient = ?2 AND sender = ?4) OR (key = ?1 AND recipient = ?2 AND client = ?4)
   OR (key = ?1 AND recipient = ?3 AND sender = ?4) OR (key = ?1 AND recipient = ?3 AND client = ?4)
RETURNING recipient, sender, inbox_vhost, reader, at, id, client, use_case, {_CASE}
"""  # noqa: S608
_LEAVES: Final = """
INSERT OR IGNORE INTO ended SELECT key, recipient, sender, ?, at, ?, id, client, use_case
FROM waiting WHERE rowid = ?
"""
_HAS_FAILED: Final = f"state = '{State.FAILED}' AND id IS NOT NULL"
_DROP_OLD_ENDED: Final = (
    f"DELETE FROM ended WHERE stamp < ? - iif({_HAS_FAILED}, {WAITING_SECONDS}, {ENDED_SECONDS})"  # noqa: S608
)
_ENDED_POOLS: Final = ("id IS NULL", f"id IS NOT NULL AND state != '{State.FAILED}'")
"""Two groups of rows in `ended`, each with its own row limit.

The answers to a flood fall into the first group, and must not evict the second group.
"""
_OF_REFUSALS: Final = (names.REASON_REPORT_REFUSED, names.REASON_REPORT_FAILED)
"""The reasons with which a refused message is parked or retried, when its error report fails."""
_NO_CASES: Final = ", ".join(f"'{each}'" for each in TRAFFIC_OF_USE_CASE)
_WORTH: Final = f"iif(use_case LIKE 'GEO-%', 0, iif(use_case IN ({_NO_CASES}) OR {{}}, 1, 2))"
"""What a row is worth, given whether it is an exercise: positions least, and real cases most."""


class WaitingMessage(Struct, frozen=True, gc=False):
    """A row of the table `waiting`: a message that `client` published in `vhost`.

    The message was put into the inbox of the client `reader` in `inbox_vhost`. Both fields are ""
    while the message is being retried or is parked. Only `inbox_vhost` is "" if the recipient's
    error report about the message did not reach the sender.
    """

    rowid: int
    id: str
    recipient: str
    sender: str
    client: str
    vhost: str
    inbox_vhost: str
    reader: str
    use_case: str
    case_id: str
    at: float
    stamp: float
    life_seconds: float
    """The message's own time to live in its inbox, or 0 if only the inbox's limit applies."""
    is_told: bool
    """Whether the sender has been notified, or for another reason needs no overdue notice."""
    is_doubtful: bool
    """Whether events were lost while the message waited, perhaps with its acknowledgement."""
    is_lost: bool
    """Whether the broker has lost its data. If so, `stamp` is when the watch noticed the loss."""
    ack_refusal_code: int = 0
    """The error code with which the hub refused the recipient's answer, or 0."""
    is_exercise: bool = False

    @property
    def is_real(self) -> bool:
        """Whether the message is worth a page if it does not get through."""
        return not self.is_exercise and self.use_case not in HARMLESS_USE_CASES


class AcknowledgementWait(Struct, frozen=True, gc=False):
    """How long a message waited for its acknowledgement, which came at `ended_at` (epoch)."""

    vhost: str
    reader: str
    ended_at: float
    seconds: float


class Followed(Struct):
    """The result of `WaitingTable.take`.

    `kept` are the events to add to the index. `waits` has the waiting time of each message that was
    acknowledged. `untracked` counts the delivered messages, except positions, that were beyond the
    rate limit.
    """

    kept: list[MessageEvent] = []
    waits: list[AcknowledgementWait] = []
    untracked: int = 0


class WaitingTable:
    """Tracks the waiting messages, on a connection whose database has the schema of `Store`.

    Call the writing methods inside a transaction. All methods can raise sqlite3.Error.
    """

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database
        self._execute = database.execute
        self.failures = FailureTable(database)
        self._late_errors = LateErrors(self.failures)
        self._untraced: OrderedDict[int, bool] = OrderedDict()
        """The hashed ids of the latest cases that wait although they were beyond the rate limit."""

    def take(
        self,
        events: Iterable[MessageEvent],
        now: float,
        admit: Callable[[MessageEvent], bool] = lambda _: True,
    ) -> Followed:
        """Update the table from events that arrived at the event time `now`.

        `admit` says whether an event is within the rate limit. It is called once for each event,
        and once more for each additional message that the event references.
        """
        followed = Followed()
        for event in events:
            is_kept = admit(event)
            if event.more_references:
                is_kept = is_kept and all(admit(event) for _ in event.more_references)
                event = event if is_kept else self._with_awaited_references(event)
            if event.kind in ABOUT_ANOTHER:
                # The answer to a waiting message that has a trace is always kept, or the trace
                # would call that message unacknowledged.
                for answer in event.per_reference():
                    if _is_accepted_answer(answer):
                        was_waiting = self._answer(answer, now, followed.waits)
                        is_traced = not self._untraced.pop(hash(answer.references), False)
                        is_kept |= was_waiting and is_traced
            elif event.action != Action.RECEIVED and event.distribution_id:
                may_wait = is_kept or _is_real_case(event.use_case, event.exercise)
                if may_wait and not is_kept:
                    self._note_untraced(event)
                followed.waits += self._step(event, now, may_wait=may_wait)
                is_untracked_delivery = not may_wait and event.action == Action.FORWARDED
                is_position = traffic_of(event.kind, event.use_case) is Traffic.POSITION
                if is_untracked_delivery and not is_position:
                    followed.untracked += 1
            is_refused_answer = event.references and event.action == Action.REFUSED
            if is_refused_answer and not _is_accepted_answer(event):
                self._note_refused_answer(event)
            if is_kept:
                followed.kept.append(event)
        acknowledgers = {(wait.vhost, wait.reader, now) for wait in followed.waits}
        self._database.executemany(
            "INSERT OR REPLACE INTO acknowledged VALUES (?, ?, ?)", acknowledgers
        )
        return followed

    def _note_untraced(self, event: MessageEvent) -> None:
        """Remember a case that has no trace. One that already waits may have one."""
        if self.origin_of(event) is not None:
            return
        self._untraced[hash(own_id(event.distribution_id))] = True
        if len(self._untraced) > CLIENT_ROWS_MAX:
            self._untraced.popitem(last=False)

    def origin_of(self, dead_letter: MessageEvent) -> tuple[str, str] | None:
        """Return the use case and the sender's vhost of the waiting message of a dead letter."""
        key = own_id(dead_letter.distribution_id), dead_letter.recipient, dead_letter.sender
        query = f"SELECT use_case, vhost FROM waiting WHERE {_KEY}"  # noqa: S608
        found: tuple[str, str] | None = self._execute(query, key).fetchone()
        return found

    def _with_awaited_references(self, event: MessageEvent) -> MessageEvent:
        """Return the event with only those additional references that match a waiting message."""
        ids = msgspec.json.encode([each.about for each in event.more_references]).decode()
        query = (
            "SELECT key FROM waiting WHERE key IN (SELECT value FROM json_each(?)) AND reader = ?"
        )
        awaited = {key for (key,) in self._execute(query, (ids, event.client))}
        kept = tuple(each for each in event.more_references if each.about in awaited)
        return msgspec.structs.replace(event, more_references=kept)

    def _step(
        self, event: MessageEvent, now: float, *, may_wait: bool
    ) -> list[AcknowledgementWait]:
        """Apply the outcome of a message that is not an answer. Return the waits that it ends."""
        key = own_id(event.distribution_id), event.recipient, event.sender or event.client
        match event.action:
            case Action.FORWARDED if may_wait:
                self._execute(f"DELETE FROM waiting WHERE {_KEY}", (key[0], "", event.client))  # noqa: S608
                return self._arrive(event, key, now)
            case Action.RETRIED | Action.PARKED if not _may_be_report(event):
                if may_wait:
                    self._arrive(event, key, now)
            case Action.NOTICED | Action.UNREPORTED:
                self._execute(f"UPDATE waiting SET is_told = 1 WHERE {_KEY} AND NOT is_lost", key)  # noqa: S608
            case Action.REPLAYED:
                pass  # the message waits on, until a router's event says what has become of it
            case Action.LOST:
                self._execute(f"DELETE FROM waiting WHERE {_KEY} AND is_lost", key)  # noqa: S608
            case _ if event.dead_in and event.recipient and self._follow_later_copy(key, event):
                pass
            case _ if event.dead_in and event.recipient:
                for case in self._waiting_cases(_KEY, key):
                    if event.reason == "expired":
                        self.failures.add(case, now, has_expired=True)
                    else:
                        self._late_errors.note_rejected(case, now)
                query = f"DELETE FROM waiting WHERE {_KEY} RETURNING id, client, use_case"  # noqa: S608
                self._end(key, event, now, self._execute(query, key).fetchone())
            case _ if event.dead_in or event.action in (Action.EXPIRED, Action.DROPPED):
                # The message was not decoded, so the event names no recipient.
                query = "DELETE FROM waiting WHERE key = ? AND client = ? AND (reader != '') = ?"
                self._execute(query, (key[0], event.client, bool(event.dead_in)))
            case _:
                # End only a copy that is being retried or is parked. A refused or untracked copy
                # must not end a message that is in an inbox, because a client can write any id into
                # a message.
                query = (
                    "DELETE FROM waiting WHERE key = ? AND recipient IN (?, "
                    "'') AND client = ? AND reader = ''"
                )
                self._execute(query, (*key[:2], event.client))
        return []

    def _arrive(
        self, event: MessageEvent, key: tuple[str, str, str], now: float
    ) -> list[AcknowledgementWait]:
        """Add a waiting message, unless it has already ended or an earlier copy is in an inbox.

        If the acknowledgement came before the message, return the wait that it ended.
        """
        is_delivered = event.action == Action.FORWARDED
        at = event.at.timestamp()
        vhost, reader = (
            (event.inbox_vhost or event.vhost, names.reader_of(event.queue))
            if is_delivered
            else ("", "")
        )
        if ended := self._ended(key):
            state, ended_at, stamp, is_early = ended
            if is_early and is_delivered:
                about = event.distribution_id, event.client, event.use_case
                query = f"UPDATE ended SET id = ?, client = ?, use_case = ? WHERE {_KEY}"  # noqa: S608
                self._execute(query, (*about, *key))
                row = key[0], vhost, reader, event.recipient, event.use_case, now, event.exercise
                self._note_ending(row, state, now)
                if state == State.ACKNOWLEDGED:
                    return [AcknowledgementWait(vhost, reader, ended_at, max(0.0, ended_at - at))]
                return []
            has_ended = (
                ending_after(state, event)
                if is_delivered
                else is_early or state == State.ACKNOWLEDGED
            )
            if has_ended or (ended_at >= at and now - stamp < OVERTAKEN_SECONDS):
                return []
            self._execute(f"DELETE FROM ended WHERE {_KEY}", key)  # noqa: S608
        resent_at = at if is_delivered and not event.redelivered else 0
        query = (
            f"UPDATE waiting SET resent_at = max(resent_at, ?) WHERE {_KEY} AND inbox_vhost != ''"  # noqa: S608
        )
        if self._execute(query, (resent_at, *key)).rowcount:
            return []
        # An earlier error report from the partner hub replaces the notice (see `_answer`).
        by_partner = reader != event.recipient and self._ended((key[0], reader, key[2]))
        is_told = bool(by_partner and by_partner[0] == State.FAILED)
        route = *key[1:], event.client, event.vhost, vhost, reader
        facts = event.use_case, event.case_id, at, now, event.life_ms / 1000, is_told
        self._execute(_WAITS, (key[0], event.distribution_id, *route, *facts, event.exercise))
        return []

    def _waiting_cases(self, condition: str, values: Sequence[object]) -> list[DeliveredCase]:
        query = f"SELECT {_CASE} FROM waiting WHERE {condition}"  # noqa: S608
        return _real_cases(self._execute(query, values))

    def _note_ending(self, row: Sequence[Any], ending: State, now: float) -> None:
        """Tell the table of failures whether a recipient has taken a message, if it is a case."""
        for case in _real_cases([row]):
            if ending == State.ACKNOWLEDGED:
                self._late_errors.note_taken(case, now, is_acknowledged=True)
            else:
                self._late_errors.note_rejected(case, now)

    def _follow_later_copy(self, key: tuple[str, str, str], dead_letter: MessageEvent) -> bool:
        """Return whether a copy of the message was delivered after this dead-lettering.

        If so, the watch now waits for the acknowledgement of that copy: the deadline counts from
        the copy's delivery, and the sender can get a new overdue notice.

        The sender may send the message again as soon as it gets the error report, and the events of
        two workers can arrive in any order.
        """
        query = f"""
            UPDATE waiting SET stamp = stamp + resent_at - at, at = resent_at,
                resent_at = 0, is_told = 0
            WHERE {_KEY} AND resent_at > ?
        """  # noqa: S608
        return self._execute(query, (*key, dead_letter.at.timestamp())).rowcount > 0

    def _ended(self, key: tuple[str, str, str]) -> Any:
        """Return a row of `ended`: state, at, stamp, and whether only the answer is known."""
        query = f"SELECT state, at, stamp, id IS NULL FROM ended WHERE {_KEY}"  # noqa: S608
        return self._execute(query, key).fetchone()

    def _end(
        self,
        key: tuple[str, str, str],
        event: MessageEvent,
        now: float,
        about: Iterable[str] | None,
    ) -> State:
        """Store that a message was answered or dead-lettered, and return its final state.

        `about` has the message's id, client and use case, or is None if it was not waiting.
        """
        before = None if about else self._ended(key)
        state = ending_after(before and before[0], event, is_answering=event.kind in ABOUT_ANOTHER)
        self._execute(_ENDS, (*key, state, event.at.timestamp(), now, *(about or (None, "", ""))))
        return state or State.UNKNOWN

    def _answer(self, answer: MessageEvent, now: float, waits: list[AcknowledgementWait]) -> bool:
        """End the messages that an answer references, and return whether any was waiting.

        The waiting times of acknowledged messages are appended to `waits`. A partner hub may act
        for either party. If the answer was logged as undeliverable, the messages go on waiting,
        because their sender knows nothing yet, and the result is False.
        """
        key = answer.references
        at = answer.at.timestamp()
        if answer.unreported:  # the recipient has done its part, but the sender knows nothing yet
            query = (
                "UPDATE waiting SET inbox_vhost = '' WHERE key = ? AND recipient IN (?, "
                "?) AND sender = ?"
            )
            self._execute(query, (key, answer.sender, answer.client, answer.recipient))
            rows = []
        else:
            rows = self._execute(
                _ANSWERED, (key, answer.sender, answer.client, answer.recipient)
            ).fetchall()
        for recipient, sender, vhost, reader, delivered_at, *columns in rows:
            about, case = columns[:3], columns[3:]
            ending = self._end((key, recipient, sender), answer, now, about)
            # A control room that declines a case in its acknowledgement has received that case.
            self._note_ending(case, State.ACKNOWLEDGED if answer.ack_refused else ending, now)
            if ending is State.ACKNOWLEDGED and vhost:
                waits.append(AcknowledgementWait(vhost, reader, at, max(0.0, at - delivered_at)))
        state = (
            None if rows else self._end((key, answer.sender, answer.recipient), answer, now, None)
        )
        if state is State.FAILED and not answer.ack_refused:
            self._late_errors.note_error(answer.client, key, now)
        if state is State.FAILED and answer.sender == answer.client and not answer.unreported:
            # A partner hub's own report about a party behind it takes the place of the notice.
            query = (
                "DELETE FROM waiting WHERE key = ? AND reader = ? AND sender = ? AND "  # noqa: S608
                f"reader != recipient RETURNING {_CASE}"
            )
            for row in self._execute(query, (key, answer.client, answer.recipient)).fetchall():
                self._note_ending(row, state, now)
        elif state is State.ACKNOWLEDGED:
            self.failures.withdraw(answer.vhost, answer.client, answer.sender, key)
        return bool(rows)

    def _note_refused_answer(self, refusal: MessageEvent) -> None:
        """Note on a waiting message that the hub refused the recipient's answer to it.

        A dead-lettered answer does not count, because the hub had accepted it.
        """
        query = "UPDATE waiting SET ack_refusal_code = ? WHERE key = ? AND reader = ?"
        for answer in () if refusal.dead_in else refusal.per_reference():
            self._execute(query, (answer.status_code, answer.references, answer.client))

    def all(self) -> Iterator[WaitingMessage]:
        """Yield the waiting messages, the newest first.

        They are read one at a time, because there may be `ROWS_MAX` of them, and a list of that
        many would take 200 MB of memory.
        """
        query = (
            f"SELECT {', '.join(WaitingMessage.__struct_fields__)} FROM waiting ORDER BY rowid DESC"  # noqa: S608
        )
        return starmap(WaitingMessage, self._execute(query))

    def acknowledged_at(self) -> dict[tuple[str, str], float]:
        """Return the event time of each client's last acknowledgement, by (vhost, client id)."""
        return {
            (vhost, reader): stamp
            for vhost, reader, stamp in self._execute("SELECT * FROM acknowledged")
        }

    def set_notified(self, message: WaitingMessage) -> None:
        """Note that the sender of a message need not be told again that it is late or lost."""
        self._execute("UPDATE waiting SET is_told = 1 WHERE rowid = ?", (message.rowid,))

    def drop(self, rowids: list[int], now: float) -> None:
        """End messages that have left their inbox and need no acknowledgement.

        They move to `ended`, because the recipient may still send an error report. Each round
        calls this, so it also judges the cases that wait for such a report.
        """
        listed = "rowid IN (SELECT value FROM json_each(?))"
        for case in self._waiting_cases(listed, (str(rowids),)):
            self._late_errors.note_taken(case, now, is_acknowledged=False)
        self._late_errors.judge(now)
        self._database.executemany(_LEAVES, ((State.DELIVERED, now, each) for each in rowids))
        self._database.executemany(
            "DELETE FROM waiting WHERE rowid = ?", ((each,) for each in rowids)
        )

    def set_doubtful(self) -> None:
        """Note that events were lost, so any waiting message may in fact have been acknowledged."""
        self._execute("UPDATE waiting SET is_doubtful = 1 WHERE NOT is_doubtful")

    def set_lost(self, now: float) -> int:
        """Flag all waiting messages as lost by the broker, and return their number."""
        query = (
            "UPDATE waiting SET is_lost = 1, is_told = 0, inbox_vhost = '', reader = '', stamp = ?"
        )
        return self._execute(query, (now,)).rowcount

    def trim(self, now: float) -> int:
        """Drop the rows beyond the limits of age and number, at the event time `now`.

        Return how many waiting messages were dropped early to free space.
        """
        self.failures.trim(now)
        self._late_errors.trim()
        self._execute(_DROP_OLD_ENDED, (now,))
        for pool in _ENDED_POOLS:
            last_dropped = (
                f"SELECT rowid FROM ended WHERE {pool} ORDER BY rowid DESC LIMIT 1 OFFSET ?"  # noqa: S608
            )
            delete = f"DELETE FROM ended WHERE {pool} AND rowid <= ({last_dropped})"  # noqa: S608
            self._execute(delete, (ROWS_MAX,))
        self._drop_surplus("ended", _HAS_FAILED, _WORTH.format("FALSE"))
        self._execute("DELETE FROM waiting WHERE stamp < ?", (now - WAITING_SECONDS,))
        return self._drop_surplus("waiting", "TRUE", _WORTH.format("is_exercise"))

    def _drop_surplus(self, table: str, condition: str, worth: str) -> int:
        """Limit the rows that meet a condition, per client and in all. Return the number dropped.

        The client with the most rows loses rows first: those of least `worth`, and among them the
        oldest of its busiest sender.
        """
        query = f"SELECT client, count(*) FROM {table} WHERE {condition}"  # noqa: S608
        counts = self._execute(f"{query} GROUP BY client ORDER BY 2 DESC").fetchall()
        oldest = (
            f"SELECT rowid FROM {table} WHERE {condition} AND client = ? "  # noqa: S608
            f"ORDER BY {worth}, "
            f"row_number() OVER (PARTITION BY sender, {worth} ORDER BY rowid DESC) DESC LIMIT ?"
        )
        delete = f"DELETE FROM {table} WHERE rowid IN ({oldest})"  # noqa: S608
        total_surplus = sum(count for _, count in counts) - ROWS_MAX
        dropped = 0
        for client, count in counts:
            surplus = max(count - CLIENT_ROWS_MAX, total_surplus - dropped)
            if surplus > 0:
                dropped += self._execute(delete, (client, surplus)).rowcount
        return dropped

    def failed(self) -> Iterable[tuple[str, str, str, str, str, float]]:
        """Yield the messages that their recipient could not use, the newest first.

        Each row has the id, sender, client, recipient, use case and time.
        """
        columns = "id, sender, client, recipient, use_case, at"
        return self._execute(f"SELECT {columns} FROM ended WHERE {_HAS_FAILED} ORDER BY rowid DESC")  # noqa: S608


def _real_cases(rows: Iterable[Sequence[Any]]) -> list[DeliveredCase]:
    """Return the real cases that have reached an inbox, among rows with the columns `_CASE`."""
    cases = ((DeliveredCase(*columns), is_exercise) for *columns, is_exercise in rows)
    return [
        case
        for case, is_exercise in cases
        if case.vhost and _is_real_case(case.use_case, is_exercise)
    ]


def _is_real_case(use_case: str, is_exercise: bool) -> bool:
    is_harmless = is_exercise or use_case in HARMLESS_USE_CASES
    return not is_harmless and traffic_of("", use_case) is Traffic.CASE


def _is_accepted_answer(event: MessageEvent) -> bool:
    """Return whether an event is about a valid answer, even one that has not reached its inbox.

    An answer that is refused for quota counts too: the recipient has answered, and it is the
    message's sender that does not read its inbox.
    """
    is_on_its_way = (
        event.action in (Action.RETRIED, Action.PARKED) and event.reason not in _OF_REFUSALS
    )
    return is_answer(event) or (bool(event.references) and (is_on_its_way or event.over_quota))


def _may_be_report(event: MessageEvent) -> bool:
    """Return whether a parked message may be an error report, which must never get a notice.

    Error reports are parked undecoded and without a report to their sender
    (docs/protocol.md#error-report).
    """
    has_no_report = event.reason == names.REASON_REPORT_REFUSED or not event.status_code
    return event.action == Action.PARKED and not event.kind and has_no_report
