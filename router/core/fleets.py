"""Remember the vehicles that health senders announced to a fire service, for a day (docs/delivery.md#vehicles).

Each change is a record in the stream `hub.cases`, which all workers of the vhost read. Law: of two records of one case
the newer one counts, so a worker may read a record twice, late, or from a new stream. Each client has its own bound.
"""

from typing import Final

import msgspec
from msgspec import Raw, Struct

from router.conversions.vehicles import Fleet

KEPT_SECONDS: Final = 24 * 3600.0
CLIENT_MAX_BYTES: Final = 512 * 1024
"""The memory for one client's records: some 700 cases of two vehicles. Beyond it, the oldest case is forgotten."""
_OVERHEAD_BYTES: Final = 300
"""Python's objects around one record."""
_TICK_SECONDS: Final = 0.001


class Record(Struct, frozen=True, array_like=True, gc=False):
    """One message of the stream. `at` is in epoch seconds. `fleet` is decoded only when a message needs it."""

    client_id: str
    key: str
    at: float
    fleet: Raw

    @property
    def size_bytes(self) -> int:
        return len(self.fleet) + len(self.key) + _OVERHEAD_BYTES


_decode_record: Final = msgspec.json.Decoder(Record).decode
_decode_fleet: Final = msgspec.json.Decoder(Fleet).decode


class Fleets:
    """The newest record of each case of one vhost, by the client that published it."""

    def __init__(self) -> None:
        self._records: dict[str, dict[str, Record]] = {}
        self._bytes: dict[str, int] = {}

    def get(self, client_id: str, key: str, now: float) -> Fleet | None:
        """Return the vehicles of a case, or None if the client said nothing about them within a day."""
        record = self._records.get(client_id, {}).get(key)
        return None if record is None or record.at < now - KEPT_SECONDS else _decode_fleet(record.fleet)

    def put(self, client_id: str, key: str, fleet: Fleet, now: float) -> bytes:
        """Remember the vehicles of a case, and return the record for the stream."""
        before = self._records.get(client_id, {}).get(key)
        at = now if before is None else max(now, before.at + _TICK_SECONDS)  # the last writer's clock may be ahead
        record = Record(client_id, key, at, Raw(msgspec.json.encode(fleet)))
        self._keep(record)
        return msgspec.json.encode(record)

    def take(self, body: bytes) -> None:
        """Remember a record from the stream, unless a newer one is known. Raises msgspec.DecodeError."""
        self._keep(_decode_record(body))

    def _keep(self, record: Record) -> None:
        records = self._records.setdefault(record.client_id, {})
        before = records.get(record.key)
        if before is not None and before.at >= record.at:
            return
        records[record.key] = record
        size = self._bytes.get(record.client_id, 0) + record.size_bytes - (before.size_bytes if before else 0)
        while size > CLIENT_MAX_BYTES:
            size -= records.pop(min(records.values(), key=lambda each: each.at).key).size_bytes
        self._bytes[record.client_id] = size
