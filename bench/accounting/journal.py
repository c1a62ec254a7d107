"""Records what a load process published or received, as fixed-size records for the ledger.

Times are nanoseconds of CLOCK_MONOTONIC, which all processes of a machine share. A journal is
complete unless its process was killed.
"""

import time
from collections.abc import Iterator, Sequence
from enum import IntEnum
from pathlib import Path
from struct import Struct as Packer
from typing import Final, NamedTuple

from bench.accounting.ledger import REFUSED, Ledger

_RECORD: Final = Packer("<BBHHBBHIQQQq?")
FLUSH_BYTES: Final = 256 * 1024
NOWHERE: Final = 0xFFFF
"""The `place` of a publish that must be refused, and the `client` of an unknown sender."""


class RecordKind(IntEnum):
    """The event that a journal record describes."""

    PUBLISHED = 1
    RESENT = 2
    CONFIRMED = 3
    NACKED = 4
    RECEIVED = 5
    REPORTED = 6
    PARKED = 7
    REREAD = 8
    """A redelivery of a queue entry that its recipient had already read. It is not a duplicate."""


class Record(NamedTuple):
    """One event in a journal.

    `client` is an index into the run's clients. `place` is an index into its inboxes or, for an
    error report, the status code. `marked` is the duplicate flag.
    """

    kind: int
    marked: int
    client: int
    place: int
    redelivered: int
    delivery_count: int
    """How often the broker had requeued the message, capped at 255."""
    connection: int
    """The number of the recipient's connection, counted from 0, modulo 65536."""
    digest: int
    publish: int
    """The router's sequence number of the publish. See `reading.Arrival`, also for `first_seen`."""
    first_seen: int
    number: int
    nanoseconds: int
    is_position: bool = False


class JournalWriter:
    """Appends records to a file. Use one writer for each file."""

    def __init__(self, path: Path) -> None:
        self._file = path.open("wb", buffering=0)
        self._buffer = bytearray()

    def add(
        self,
        kind: RecordKind,
        client: int,
        number: int,
        place: int = 0,
        digest: int = 0,
        marked: bool = False,
        nanoseconds: int = 0,
        redelivered: bool = False,
        delivery_count: int = 0,
        connection: int = 0,
        publish: int = 0,
        first_seen: int = 0,
        is_position: bool = False,
    ) -> None:
        """Append a record. Its time is now unless `nanoseconds` is given."""
        self._buffer += _RECORD.pack(
            kind,
            marked,
            client,
            place,
            redelivered,
            min(delivery_count, 0xFF),
            connection & 0xFFFF,
            digest,
            publish,
            first_seen,
            number,
            nanoseconds or time.monotonic_ns(),
            is_position,
        )
        if len(self._buffer) >= FLUSH_BYTES:
            self.flush()

    def flush(self) -> None:
        if self._buffer:
            self._file.write(self._buffer)
            self._buffer.clear()

    def close(self) -> None:
        self.flush()
        self._file.close()


def records(path: Path, start: int = 0) -> Iterator[Record]:
    """Yield a journal's records from byte `start` on, ignoring a partly written one at the end."""
    with path.open("rb") as file:
        file.seek(start)
        data = file.read()
    whole = len(data) - len(data) % _RECORD.size
    for fields in _RECORD.iter_unpack(memoryview(data)[:whole]):
        yield Record(*fields)


RECORD_BYTES: Final = _RECORD.size


def feed(
    ledger: Ledger, clients: Sequence[str], inboxes: Sequence[str], found: Iterator[Record]
) -> None:
    """Pass a journal's records to the ledger.

    `clients` and `inboxes` are the lists that the records' indices refer to.
    """
    for record in found:
        client = clients[record.client] if record.client != NOWHERE else "?"
        kind = record.kind
        if kind == RecordKind.CONFIRMED:
            ledger.confirmed(client, record.number)
        elif kind == RecordKind.RECEIVED:
            marked = bool(record.marked)
            redelivered = bool(record.redelivered)
            ledger.received(
                client,
                record.number,
                marked,
                inboxes[record.place],
                record.digest,
                redelivered,
                record.is_position,
            )
        elif kind == RecordKind.PUBLISHED or kind == RecordKind.RESENT:
            inbox = inboxes[record.place] if record.place != NOWHERE else REFUSED
            add_publish = ledger.published if kind == RecordKind.PUBLISHED else ledger.resent
            add_publish(client, record.number, inbox, record.digest)
        elif kind == RecordKind.REPORTED:
            ledger.reported(client, record.number, record.place, bool(record.marked))
        elif kind == RecordKind.PARKED:
            ledger.parked(client, record.number)
        elif kind == RecordKind.REREAD:
            ledger.reread()
