"""The journal of a load process: what it published or received, in fixed-size records for the
ledger.

Times are nanoseconds of CLOCK_MONOTONIC, which all processes of a machine share. A journal is
complete when its process was not killed.
"""

import time
from collections.abc import Iterator, Sequence
from enum import IntEnum
from pathlib import Path
from struct import Struct as Packer
from typing import Final, NamedTuple

from bench.ledger import REFUSED, Ledger

_RECORD: Final = Packer("<BBHHBBHIQQQq")
FLUSH_BYTES: Final = 256 * 1024
NOWHERE: Final = 0xFFFF
"""The `place` of a publish that must be refused, and the `client` of an arrival from an unknown
sender."""


class RecordKind(IntEnum):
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
    """`client` is an index into the run's clients, `place` one into its inboxes, or a report's
    status code."""

    kind: int
    marked: int
    client: int
    place: int
    redelivered: int
    delivery_count: int
    """How often the broker had requeued it, at most 255."""
    connection: int
    """Which connection of this recipient, counted from 0, modulo 65536."""
    digest: int
    publish: int
    """This and `first_seen` are as in `reading.Arrival`."""
    first_seen: int
    number: int
    nanoseconds: int


class JournalWriter:
    """Appends records to a file. Use one writer for each file."""

    def __init__(self, path: Path) -> None:
        self._file = path.open("wb", buffering=0)
        self._buffer = bytearray()

    def add(
        self, kind: RecordKind, client: int, number: int, place: int = 0, digest: int = 0, marked: bool = False,
        nanoseconds: int = 0, redelivered: bool = False, delivery_count: int = 0, connection: int = 0,
        publish: int = 0, first_seen: int = 0,
    ) -> None:  # fmt: skip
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
    """Give a journal's records to the ledger. `clients` and `inboxes` are the run's, in its
    order."""
    for record in found:
        client = clients[record.client] if record.client != NOWHERE else "?"
        kind = record.kind
        if kind == RecordKind.CONFIRMED:
            ledger.confirmed(client, record.number)
        elif kind == RecordKind.RECEIVED:
            marked = bool(record.marked)
            redelivered = bool(record.redelivered)
            ledger.received(
                client, record.number, marked, inboxes[record.place], record.digest, redelivered
            )
        elif kind == RecordKind.PUBLISHED or kind == RecordKind.RESENT:
            inbox = inboxes[record.place] if record.place != NOWHERE else REFUSED
            tell = ledger.published if kind == RecordKind.PUBLISHED else ledger.resent
            tell(client, record.number, inbox, record.digest)
        elif kind == RecordKind.REPORTED:
            ledger.reported(client, record.number, record.place, bool(record.marked))
        elif kind == RecordKind.PARKED:
            ledger.parked(client, record.number)
        elif kind == RecordKind.REREAD:
            ledger.reread()
