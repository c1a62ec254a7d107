"""Which messages the workers of a replica died on (docs/delivery.md#poison-messages).

A worker marks a message before it decides on it, and removes the mark afterwards. The marks lie in
memory that all workers of the replica share and that outlives them, so a mark that stays is a crash
on that message.
"""

from typing import Final
from zlib import crc32

POISON_CRASHES: Final = 2
"""One crash proves nothing: a worker that is killed from outside usually has some message in
hand."""
SLOTS: Final = 16_384
MARKS_BYTES: Final = 8 * (SLOTS + 1)
"""Eight bytes for each slot, and eight more for the flag `has_seen_a_kill`."""
_CRASHES_MASK: Final = 0b11


def seed_of(vhost: str, queue: str) -> int:
    """Return a queue's checksum seed. Two workers may decide on equal bodies at once, but not in
    the same queue."""
    return crc32(f"{vhost} {queue}".encode())


class CrashMarkers:
    """One worker's view of the marks. `memory` has `MARKS_BYTES`, all zero at first; by default it
    is private.

    A slot holds a body's checksum, its length and its count of crashes. There is no lock: a race
    between workers can lose a mark, which costs one more crash.
    """

    def __init__(self, memory: memoryview | None = None) -> None:
        self._slots = (memoryview(bytearray(MARKS_BYTES)) if memory is None else memory).cast("Q")
        self._marked: int | None = None

    @property
    def has_seen_a_kill(self) -> bool:
        """Whether a signal or a hang has ended a worker of this replica."""
        return bool(self._slots[SLOTS])

    def note_kill(self) -> None:
        """Set `has_seen_a_kill` for all workers of the replica."""
        self._slots[SLOTS] = 1

    def mark(self, seed: int, body: bytes) -> int:
        """Mark a message as in hand. Return how many workers died on it before, `POISON_CRASHES` at
        most.

        Poison keeps its mark. If another message holds the slot, set no mark and return 0.
        """
        if self._marked is not None:
            self.survived()  # a decision can start another one, which replaces its mark
        checksum = crc32(body, seed)
        slot = checksum % SLOTS
        key = checksum << 32 | len(body) << 2
        found = self._slots[slot] or key
        crashes = found ^ key
        if crashes > _CRASHES_MASK:
            return 0
        if crashes < POISON_CRASHES:
            self._slots[slot], self._marked = found + 1, slot
        return crashes

    def survived(self) -> None:
        """Remove the mark that `mark` has just set, and with it the earlier crashes on that
        message."""
        if self._marked is not None:
            self._slots[self._marked] = 0
            self._marked = None
