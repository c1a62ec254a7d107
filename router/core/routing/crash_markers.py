"""Remembers which messages crashed the workers of a router
(docs/delivery/failures.md#poison-messages).

A worker sets a crash marker before it processes a message, and clears the marker afterwards. The
markers are in memory that all workers of the router share and that outlives them. A marker that is
still set therefore means that a worker died while it processed that message.
"""

from typing import Final
from zlib import crc32

POISON_CRASHES: Final = 2
"""The number of crashes after which a message counts as poison.

One crash proves nothing: a worker that is killed from outside is usually processing some message.
"""
SLOTS: Final = 16_384
"""The number of slots in the hash table of crash markers."""
MARKS_BYTES: Final = 8 * (SLOTS + 1)
"""The size of the shared memory: 8 bytes for each slot, and 8 for the flag `has_seen_a_kill`."""
_CRASHES_MASK: Final = 0b11
_CHECKSUM_DIGITS: Final = 15
"""The hexadecimal digits of a body's hash that fit into a slot beside the count of crashes."""


def seed_of(vhost: str, queue: str) -> int:
    """Return the checksum seed that separates the crash markers of one queue from all others.

    Two workers may process equal bodies at the same time, but never from the same queue.
    """
    return crc32(f"{vhost} {queue}".encode())


class CrashMarkers:
    """One worker's access to the table of crash markers.

    `memory` is the shared table: `MARKS_BYTES` long and initially zero. Without `memory`, the table
    is private to this object.

    A slot holds a body's checksum and its count of crashes. There is no lock: a race between
    workers can lose a marker, which costs one more crash.

    A message whose slot is taken uses the next free one (linear probing). If an earlier slot later
    becomes free, the message moves there and leaves its old marker behind. Its count then starts
    again, which costs at most `POISON_CRASHES` more crashes.
    """

    def __init__(self, memory: memoryview | None = None) -> None:
        self._slots = (memoryview(bytearray(MARKS_BYTES)) if memory is None else memory).cast("Q")
        self._marked: int | None = None

    @property
    def has_seen_a_kill(self) -> bool:
        """Whether a signal or a hang has ended a worker of this router."""
        return bool(self._slots[SLOTS])

    def note_kill(self) -> None:
        """Set `has_seen_a_kill` for all workers of the router."""
        self._slots[SLOTS] = 1

    def mark(self, seed: int, body_sha256: str) -> int:
        """Set the crash marker for a message, and return how many workers have died on it before.

        The result is at most `POISON_CRASHES`; at that count the marker stays for good.
        """
        if self._marked is not None:
            self.survived()  # a nested decision replaces the marker of the outer one
        checksum = int(body_sha256[:_CHECKSUM_DIGITS], 16) ^ seed
        slot = checksum % SLOTS
        key = checksum << 2
        stored = self._slots[slot] or key
        # The XOR leaves only the count of crashes, unless the slot belongs to another message.
        crashes = stored ^ key
        if crashes > _CRASHES_MASK:
            slot, crashes = self._resolve_collision(slot, key)
        if crashes < POISON_CRASHES:
            self._slots[slot] = key + crashes + 1
            self._marked = slot
        return crashes

    def _resolve_collision(self, taken_slot: int, key: int) -> tuple[int, int]:
        """Return the next slot that is free or has this key, and the count of crashes in it.

        Every message must get a marker. Without one, a poison message would crash workers for as
        long as the broker redelivers it. So a full table is emptied, and all counts start again.
        """
        for distance in range(1, SLOTS):
            slot = (taken_slot + distance) % SLOTS
            stored = self._slots[slot] or key
            crashes = stored ^ key
            if crashes <= _CRASHES_MASK:
                return slot, crashes
        for slot in range(SLOTS):
            self._slots[slot] = 0
        return taken_slot, 0

    def survived(self) -> None:
        """Clear the crash marker that `mark` has just set, and its count of earlier crashes."""
        if self._marked is not None:
            self._slots[self._marked] = 0
            self._marked = None
