"""The SQLite table of real cases that a recipient has rejected or let expire, one after the other.

Such cases no longer wait, so only this table shows that a control room takes none of them. A row
ends when its recipient takes a later case. All times are event time (see
`watch.stream.event_time`).
"""

import sqlite3
from itertools import starmap
from typing import Final

from msgspec import Struct
from msgspec.structs import asdict

KEPT_SECONDS: Final = 86_400.0
WHOLE_HUB_PARTIES: Final = 3
"""If so many parties behind a partner hub fail and none succeeds, the fault is the hub's."""
READER_ROWS_MAX: Final = 1000
"""The most rows for one client. A sender can invent recipients behind a partner hub."""

_ADD: Final = """
INSERT INTO failure
VALUES (:vhost, :reader, :recipient, :use_case, :has_expired, 1, :stamp, :now, 0, :key, :stamp)
ON CONFLICT DO UPDATE SET messages = messages + (last_key != :key), failed_at = :now,
    last_key = :key, last_stamp = :stamp
"""
_NEW_CASES: Final = "('RC-EDA', 'RS-EDA')"
_REFUTED_BY_CASE: Final = f"""
vhost = :vhost AND reader = :reader
AND (:is_acknowledged OR :use_case IN {_NEW_CASES} OR use_case NOT IN {_NEW_CASES})
"""
_BEFORE_CASE: Final = f"{_REFUTED_BY_CASE} AND last_stamp <= :stamp"
_SPLIT_PAIR: Final = f"""
UPDATE failure SET messages = 1, first_stamp = last_stamp
WHERE {_REFUTED_BY_CASE} AND recipient = :recipient AND messages = 2 AND first_stamp < :stamp
"""  # noqa: S608
_TRIM: Final = """
DELETE FROM failure WHERE failed_at < ? OR rowid IN (
    SELECT rowid FROM (
        SELECT rowid, row_number() OVER (PARTITION BY reader ORDER BY failed_at DESC) AS place
        FROM failure
    ) WHERE place > ?
)
"""


class DeliveredCase(Struct, frozen=True, gc=False):
    """A real case that reached the inbox of the client `reader` at the time `stamp`."""

    key: str
    vhost: str
    reader: str
    recipient: str
    use_case: str
    stamp: float


class FailureStreak(Struct, frozen=True, gc=False):
    """Consecutive messages of one type that a recipient has rejected, or that have expired."""

    vhost: str
    reader: str
    recipient: str
    has_expired: bool
    messages: int
    first_stamp: float
    """When the first of them reached the inbox."""
    failed_at: float
    """When the last of them failed."""
    is_isolated: bool
    """Whether another recipient behind the same partner hub has taken a case since the first."""
    last_stamp: float = 0.0
    """When the last of them reached the inbox."""


class FailureTable:
    """Call the writing methods inside a transaction. All methods can raise sqlite3.Error."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._execute = database.execute

    def add(self, case: DeliveredCase, now: float, *, has_expired: bool = False) -> None:
        """Count a case that has failed. A case that fails twice in a row counts once."""
        self._execute(_ADD, asdict(case) | {"now": now, "has_expired": has_expired})

    def end_before(self, case: DeliveredCase, *, is_acknowledged: bool) -> None:
        """End the failures that precede a case which its recipient has taken.

        A room that rejects every new case may still take updates and requests. So these end the
        failures of new cases only if the room acknowledges them (docs/delivery/watch.md#outages).
        """
        any_failure = "SELECT 1 FROM failure WHERE vhost = ? AND reader = ? LIMIT 1"
        if not self._execute(any_failure, (case.vhost, case.reader)).fetchone():
            return
        values = asdict(case) | {"is_acknowledged": is_acknowledged}
        # A partner hub that rejected everything works again: its parties were not at fault.
        of_whole_hub = f"FROM failure WHERE {_BEFORE_CASE} AND NOT is_isolated"
        count = f"SELECT count(DISTINCT recipient) {of_whole_hub} AND messages > 1"
        if self._execute(count, values).fetchone()[0] >= WHOLE_HUB_PARTIES:
            self._execute(f"DELETE {of_whole_hub}", values)
        isolate = f"UPDATE failure SET is_isolated = 1 WHERE {_BEFORE_CASE}"  # noqa: S608
        if self._execute(isolate, values).rowcount:
            ended = f"{_BEFORE_CASE} AND (recipient = :recipient OR has_expired)"
            self._execute(f"DELETE FROM failure WHERE {ended}", values)  # noqa: S608
        # The watch may learn only after a second failure that a case between the two was taken.
        self._execute(_SPLIT_PAIR, values)

    def has_later(self, case: DeliveredCase) -> bool:
        """Return whether a case that reached this one's recipient after it has failed."""
        query = (
            "SELECT 1 FROM failure WHERE vhost = :vhost AND reader = :reader "
            "AND recipient = :recipient AND last_stamp > :stamp"
        )
        return self._execute(query, asdict(case)).fetchone() is not None

    def withdraw(self, vhost: str, reader: str, recipient: str, key: str) -> None:
        """End the failures whose last case was acknowledged after all."""
        self._execute(
            "DELETE FROM failure WHERE vhost = ? AND reader = ? AND recipient = ? AND last_key = ?",
            (vhost, reader, recipient, key),
        )

    def all(self) -> list[FailureStreak]:
        query = f"SELECT {', '.join(FailureStreak.__struct_fields__)} FROM failure"  # noqa: S608
        return list(starmap(FailureStreak, self._execute(query)))

    def trim(self, now: float) -> None:
        """Drop the rows beyond the limits of age and number."""
        self._execute(_TRIM, (now - KEPT_SECONDS, READER_ROWS_MAX))
