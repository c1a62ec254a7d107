"""Remember the vehicles that health senders announced to a fire service, for a day
(docs/delivery.md#vehicles).

Each change is a record in the stream `hub.cases`, which all workers of the vhost read. Law: of two
records of one case the newer one counts, so a worker may read a record twice, late, or from a new
stream.

No client can push out the cases of another: each has its own bound in memory, and each new record
takes as many bytes of the oldest live records along into the stream, before the stream drops them.
"""

from collections import OrderedDict
from typing import Final

import msgspec
from msgspec import Raw, Struct, structs

from router.conversions.vehicles import Fleet

KEPT_SECONDS: Final = 24 * 3600.0
CLIENT_MAX_BYTES: Final = 512 * 1024
"""The memory for one client's records: some 500 cases of two vehicles. Beyond it, the oldest case
is forgotten."""
_OVERHEAD_BYTES: Final = 450
"""Python's objects around one record, and more than the JSON around it."""
_TICK_SECONDS: Final = 0.001


class Record(Struct, frozen=True, array_like=True, gc=False):
    """The vehicles of one case. `at` is in epoch seconds. `fleet` is decoded only when a message
    needs it."""

    client_id: str
    key: str
    at: float
    fleet: Raw

    @property
    def size_bytes(self) -> int:
        return len(self.fleet) + len(self.key) + _OVERHEAD_BYTES


def fits(fleet: Fleet, max_bytes: int) -> bool:
    """Return whether the broker takes a record of these vehicles. It closes a channel that
    publishes a longer one."""
    return len(msgspec.json.encode(fleet)) + _OVERHEAD_BYTES <= max_bytes


_decode_records: Final = msgspec.json.Decoder(list[Record]).decode
_decode_fleet: Final = msgspec.json.Decoder(Fleet).decode


class Fleets:
    """The newest record of each case of one vhost, by the client that published it."""

    def __init__(self) -> None:
        self._records: dict[str, dict[str, Record]] = {}
        self._bytes: dict[str, int] = {}
        self._stream_order: OrderedDict[tuple[str, str], Record] = OrderedDict()
        """The same records by client and key. The first is the one that the stream would drop
        first."""

    def get(self, client_id: str, key: str, now: float) -> Fleet | None:
        """Return the vehicles of a case, or None if the client said nothing about them within a
        day."""
        record = self._records.get(client_id, {}).get(key)
        return (
            None
            if record is None or record.at < now - KEPT_SECONDS
            else _decode_fleet(record.fleet)
        )

    def put(self, client_id: str, key: str, fleet: Fleet, now: float, max_bytes: int) -> bytes:
        """Remember the vehicles of a case, and return the message for the stream, of at most
        `max_bytes`."""
        before = self._records.get(client_id, {}).get(key)
        # The last writer's clock may be ahead.
        at = now if before is None else max(now, before.at + _TICK_SECONDS)
        record = Record(client_id, key, at, Raw(msgspec.json.encode(fleet)))
        renewed = self._renew_oldest(record, now, max_bytes)
        self._keep(record)
        return msgspec.json.encode([*renewed, record])

    def take(self, body: bytes) -> None:
        """Remember the records of a message of the stream, unless newer ones are known. Raises
        msgspec.DecodeError."""
        for record in _decode_records(body):
            # Or it would keep the whole body alive.
            self._keep(structs.replace(record, fleet=record.fleet.copy()))

    def _renew_oldest(self, new: Record, now: float, max_bytes: int) -> list[Record]:
        """Return the records to write again beside a new one, and forget those that have
        expired."""
        renewed = []
        size_bytes = new.size_bytes
        for _ in range(len(self._stream_order)):
            if size_bytes >= 2 * new.size_bytes:
                break
            name, oldest = next(iter(self._stream_order.items()))
            self._stream_order.move_to_end(name)
            if oldest.at < now - KEPT_SECONDS:
                self._forget(oldest)
            elif name != (new.client_id, new.key) and size_bytes + oldest.size_bytes <= max_bytes:
                renewed.append(oldest)
                size_bytes += oldest.size_bytes
        return renewed

    def _keep(self, record: Record) -> None:
        client_id = record.client_id
        records = self._records.setdefault(record.client_id, {})
        if (before := records.get(record.key)) is not None:
            if before.at > record.at:
                return
            self._forget(before)
        records[record.key] = self._stream_order[client_id, record.key] = record
        self._bytes[client_id] = self._bytes.get(client_id, 0) + record.size_bytes
        while self._bytes[client_id] > CLIENT_MAX_BYTES:
            self._forget(min(records.values(), key=lambda each: each.at))

    def _forget(self, record: Record) -> None:
        del (
            self._records[record.client_id][record.key],
            self._stream_order[record.client_id, record.key],
        )
        self._bytes[record.client_id] -= record.size_bytes
