"""What recipients know of the vehicles of each case, by sender, recipient and case, for a day.

It is a stream on the broker, `hub.cases`, that every worker of the vhost reads (docs/delivery.md#vehicles). One worker
at a time writes about a sender, and knows what it wrote before the stream tells it: so a worker passes over its own
records. A mark is an empty record: whoever reads its own has read all that was there before.
"""

import zlib
from contextlib import suppress
from typing import Final

import msgspec
from msgspec import Raw, Struct

from router.conversions.vehicles import Fleet

KEPT_SECONDS: Final = 24 * 3600.0
_MARK: Final = Raw(b"null")


class Record(Struct, frozen=True):
    """One message of the stream. `by` is the worker's process, `at` epoch seconds."""

    by: str
    at: float
    key: str
    fleet: Raw = _MARK


_decode_fleet: Final = msgspec.json.Decoder(Fleet).decode


def _decode(body: bytes) -> Record:
    """Compressed or, as marks are, plain. Raises msgspec.DecodeError."""
    with suppress(zlib.error):
        body = zlib.decompress(body)
    return msgspec.json.decode(body, type=Record)


class Fleets:
    """Those of one vhost, as this process knows them: some kilobytes each, decoded when they are needed."""

    def __init__(self, by: str) -> None:
        """`by`: a name that no other process has, nor this one after a restart."""
        self.by = by
        self._known: dict[str, Record] = {}
        """The oldest first."""

    def __len__(self) -> int:
        return len(self._known)

    def get(self, key: str) -> Fleet | None:
        """What is known; None when nothing was told within a day."""
        found = self._known.get(key)
        return None if found is None else _decode_fleet(found.fleet)

    def record(self, key: str, fleet: Fleet, now: float) -> bytes:
        """The message for the stream. This process does not know it before `keep`.

        Compressed: it has nearly the same vehicles five times, and the stream is limited in bytes."""
        return zlib.compress(msgspec.json.encode(Record(self.by, now, key, Raw(msgspec.json.encode(fleet)))))

    def keep(self, record: bytes) -> None:
        """Remember a record of this process, once the recipient's inbox has the messages that it tells of."""
        self._put(_decode(record))

    def take(self, body: bytes) -> str:
        """A record of the stream. Returns the key of a mark of this process, else "". Raises msgspec.DecodeError."""
        record = _decode(body)
        if record.by == self.by:
            return record.key if record.fleet == _MARK else ""
        if record.fleet != _MARK:
            self._put(record)
        return ""

    def mark(self, name: str, now: float) -> bytes:
        """An empty record."""
        return msgspec.json.encode(Record(self.by, now, name))

    def _put(self, record: Record) -> None:
        self._known.pop(record.key, None)
        self._known[record.key] = record
        while (oldest := next(iter(self._known.values()))).at < record.at - KEPT_SECONDS:
            del self._known[oldest.key]
