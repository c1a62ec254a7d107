"""Deletes the events that are too old, or for which the file has no room.

Events go from the oldest end, in steps that each have a transaction of their own. SQLite may zero
what it deletes through the write-ahead log, so one large step would need a second copy of the file.
"""

import sqlite3
from collections import Counter
from collections.abc import Callable, Iterator
from typing import Final

from storage.database import transaction
from watch.api import Gap
from watch.traces.chunks import Chunks
from watch.traces.dates import DAY_SECONDS, believed, last_expired
from watch.traces.gaps import Gaps
from watch.traces.partitions import POSITIONS, owner_of

STEP_BYTES: Final = 12 * 1024**2
"""A step ends with the chunk at which it has deleted so much."""
LARGE_SHARE: Final = 1 / 50
"""A client is large if its events take more than this share of a full file."""
ALL_LARGE_SHARE: Final = 1 / 8
"""The share of a full file that the large clients may take together."""


class Retention:
    """Each method but `used_bytes` yields after each step. Call none inside a transaction."""

    def __init__(self, database: sqlite3.Connection, chunks: Chunks, gaps: Gaps) -> None:
        self._database = database
        self._chunks = chunks
        self._gaps = gaps

    def drop_old(self, kept_from: float, now: float) -> Iterator[None]:
        """Delete the chunks that are older than `kept_from`."""
        last = last_expired(self._chunks.dates_until(kept_from), kept_from, now)
        while last and self._drop_for_all(last, STEP_BYTES):
            yield

    def drop_positions(self, followed_from: int, sure_at: float, now: float) -> Iterator[None]:
        """Delete the positions that are over a day old. None is older than `followed_from`."""
        kept_from = sure_at - DAY_SECONDS
        last = last_expired(self._chunks.dates_until(kept_from, followed_from), kept_from, now)
        if not last:
            return
        partitions = self._chunks.partitions_like(POSITIONS)
        while True:
            with transaction(self._database):
                if not self._chunks.drop_oldest(last, STEP_BYTES, partitions):
                    self._follow_after(last)
                    return
            yield

    def make_room(self, bytes_max: int, last: int, start: Callable[[], float]) -> Iterator[None]:
        """Delete events until the file fits. `start` returns the time of its oldest event."""
        if self.used_bytes() <= bytes_max:
            return
        sizes = Counter(self._chunks.partition_sizes())
        while (excess := self.used_bytes() - bytes_max) > 0:
            most_bytes = min(excess, STEP_BYTES)
            if partition := _partition_to_thin(sizes, bytes_max):
                with transaction(self._database):
                    dropped = self._chunks.drop_oldest(last, most_bytes, [partition])
                    if dropped:
                        until = believed(dropped.chunk.last_at, dropped.chunk.heard_at)
                        self._gaps.add(Gap(min(start(), until), until, owner_of(partition)))
                sizes[partition] -= dropped.size if dropped else sizes[partition]
            elif not self._drop_for_all(last, most_bytes):
                return
            yield

    def used_bytes(self) -> int:
        """Return the size of the file, without the pages that it can use again."""
        query = """SELECT (page_count - freelist_count) * page_size
            FROM pragma_page_count, pragma_freelist_count, pragma_page_size"""
        return int(self._database.execute(query).fetchone()[0])

    def _drop_for_all(self, last: int, most_bytes: int) -> bool:
        """Delete the oldest chunks, up to the number `last`. Return whether there were any."""
        with transaction(self._database):
            dropped = self._chunks.drop_oldest(last, most_bytes)
            if dropped:
                chunk = dropped.chunk
                self._follow_after(chunk.last)
                self._database.execute(
                    "UPDATE newest SET covered_from = ?", (believed(chunk.last_at, chunk.heard_at),)
                )
        return dropped is not None

    def _follow_after(self, last: int) -> None:
        query = "UPDATE newest SET followed_from = max(followed_from, ?)"
        self._database.execute(query, (last + 1,))


def _partition_to_thin(sizes: Counter[str], bytes_max: int) -> str:
    """Return the largest partition if the large ones take too much together, or else ""."""
    large = [size for size in sizes.values() if size > LARGE_SHARE * bytes_max]
    return sizes.most_common(1)[0][0] if sum(large) > ALL_LARGE_SHARE * bytes_max else ""
