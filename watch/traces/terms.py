"""The index from terms, such as an id or a sender, to the blocks that may have them.

A term is stored as its CRC-32, so the index may name a block too many, but never one too few.

An entry has 8 bytes: the term, and the block's place in its segment. A segment is a range of event
numbers, and only the newest segment is written to. A row has all entries of one segment whose terms
begin with the same bits. A row for each entry would take several times the space and the time.
"""

import sqlite3
import struct
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from enum import IntEnum
from itertools import repeat
from typing import Final
from zlib import crc32

SEGMENT_BITS: Final = 17
_ROW_BITS: Final = 8
_FEW_TERMS: Final = 6
"""For more terms than this in one row, unpacking the row is faster than searching it for each."""
_ENTRY: Final = struct.Struct(">II")
ENTRY_BYTES: Final = _ENTRY.size
_APPEND: Final = """INSERT INTO trace_term VALUES (?, ?)
    ON CONFLICT DO UPDATE SET entries = CAST(entries || excluded.entries AS BLOB)"""


class TermKind(IntEnum):
    """What a term is. The values are stored, as the start values of the checksums."""

    ID = 0
    CASE_END = 1
    SENDER = 2
    RECIPIENT = 3
    USE_CASE = 4
    OUTCOME = 5
    PARTY_HINT = 6


def terms_of(kind: TermKind, values: Iterable[str]) -> set[int]:
    """Return the terms of some values. An empty value has none."""
    return set(map(crc32, map(str.encode, filter(None, values)), repeat(kind.value)))


def term_of(kind: TermKind, value: str) -> int:
    """Return the term of one value."""
    return crc32(value.encode(), kind.value)


def segment_of(chunk: int) -> int:
    """Return the segment of all blocks of the chunk that begins with this event number."""
    return chunk >> SEGMENT_BITS


def start_of_segment(segment: int) -> int:
    """Return the lowest number at which a chunk of this segment can begin."""
    return segment << SEGMENT_BITS


class Terms:
    """The table `trace_term`. Call the writing methods inside a transaction."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database

    def add(self, segment: int, terms_by_block: Mapping[int, set[int]]) -> None:
        entries: list[int] = []
        for block, terms in terms_by_block.items():
            place = block - start_of_segment(segment)
            entries += [term << 32 | place for term in terms]
        entries.sort()
        data = struct.pack(f">{len(entries)}Q", *entries)
        rows = []
        start = 0
        for row in range(1 << _ROW_BITS):
            end = bisect_left(entries, (row + 1) << (64 - _ROW_BITS), start)
            if end > start:
                rows.append(
                    (segment << _ROW_BITS | row, data[start * _ENTRY.size : end * _ENTRY.size])
                )
            start = end
        self._database.executemany(_APPEND, rows)

    def blocks(self, segment: int, terms: Iterable[int]) -> dict[int, list[int]]:
        """Return the blocks of a segment that may have any of `terms`, each with those terms."""
        by_row = defaultdict[int, set[int]](set)
        for term in terms:
            by_row[segment << _ROW_BITS | term >> (32 - _ROW_BITS)].add(term)
        found = defaultdict[int, list[int]](list)
        for key, wanted in by_row.items():
            query = "SELECT entries FROM trace_term WHERE key = ?"
            for (entries,) in self._database.execute(query, (key,)):
                if len(wanted) > _FEW_TERMS:
                    words = struct.unpack_from(f">{len(entries) // 4}I", entries)
                    wanted.intersection_update(words[::2])
                for term in wanted:
                    for place in _places(entries, term):
                        found[start_of_segment(segment) + place].append(term)
        return found

    def keep_only(self, segment: int, blocks: Collection[int]) -> None:
        """Delete the entries of a segment's other blocks."""
        keys = (segment << _ROW_BITS, (segment + 1) << _ROW_BITS)
        of_segment = "FROM trace_term WHERE key >= ? AND key < ?"
        places = {block - start_of_segment(segment) for block in blocks}
        rows = self._database.execute(f"SELECT * {of_segment}", keys).fetchall() if places else []
        self._database.execute(f"DELETE {of_segment}", keys)
        for key, data in rows:
            entries = struct.unpack(f">{len(data) // _ENTRY.size}Q", data)
            if kept := [entry for entry in entries if entry & 0xFFFF_FFFF in places]:
                self._database.execute(_APPEND, (key, struct.pack(f">{len(kept)}Q", *kept)))


def _places(entries: bytes, term: int) -> Iterator[int]:
    wanted = term.to_bytes(4, "big")
    at = entries.find(wanted)
    while at >= 0:
        if at % _ENTRY.size == 0:
            yield _ENTRY.unpack_from(entries, at)[1]
        at = entries.find(wanted, at + 1)
