"""Partitions the events of a chunk, so that some can be deleted before others. No I/O.

A client that takes a noticeable share of a chunk's bytes has a partition of its own in that chunk.
The others share the common one. Positions lie apart from the rest, because they go after a day.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from router.core.protocol.traffic import TRAFFIC_OF_USE_CASE, Traffic
from router.names import reader_of
from router.observe.events import MessageEvent

BLOCK_EVENTS: Final = 64
BUSY_SHARE: Final = 1 / 32
"""The share of a chunk's bytes from which a client has a partition of its own."""
LEAST_EVENT_BYTES: Final = 150
"""About the stored size of an event with short ids."""
REPEATED_BYTES: Final = 550
"""About so much of each line is like the other lines, and is compressed to next to nothing."""
COMMON: Final = ""
POSITIONS: Final = "(positions)"
"""The partition of the positions. That of a busy client has the client's id after this word."""
POSITION_USE_CASES: Final = frozenset(
    use_case for use_case, traffic in TRAFFIC_OF_USE_CASE.items() if traffic is Traffic.POSITION
)


def owner_of(partition: str) -> str:
    """Return the client that a partition belongs to, or `COMMON`."""
    return partition.removeprefix(POSITIONS)


def blocks_of(
    events: Sequence[MessageEvent], lines: Sequence[bytes]
) -> Iterator[tuple[str, list[int]]]:
    """Yield the partition of each block, and the places of its events among `events`.

    A sender's messages and the answers to them lie together, because they are read together.
    """
    sizes = [max(LEAST_EVENT_BYTES, len(line) - REPEATED_BYTES) for line in lines]
    causers = _causers(events, sizes)
    caused = Counter[str]()
    for causer, size in zip(causers, sizes, strict=True):
        caused[causer] += size
    least = max(BLOCK_EVENTS * LEAST_EVENT_BYTES, BUSY_SHARE * sum(sizes))
    partitions = defaultdict[str, list[int]](list)
    for place, (event, causer) in enumerate(zip(events, causers, strict=True)):
        owner = causer if caused[causer] >= least else COMMON
        partitions[POSITIONS + owner if event.use_case in POSITION_USE_CASES else owner].append(
            place
        )
    askers = [each.recipient if each.references else each.sender for each in events]
    for partition, places in partitions.items():
        places.sort(key=askers.__getitem__)
        for start in range(0, len(places), BLOCK_EVENTS):
            yield partition, places[start : start + BLOCK_EVENTS]


def _causers(events: Sequence[MessageEvent], sizes: Sequence[int]) -> list[str]:
    """Return the client against which each event counts.

    A flood comes back as the answers of its recipients, so answers count against their reader. But
    they do so only up to twice the size of the reader's own messages, the smallest first. What one
    client pours out beyond that counts against that client.
    """
    causers = [event.client for event in events]
    room = Counter[str]()
    answers = []
    for place, event in enumerate(events):
        if event.references:
            answers.append(place)
        else:
            room[event.client] += 2 * sizes[place]
    for place in sorted(answers, key=sizes.__getitem__):
        reader = reader_of(events[place].queue)
        if room[reader] >= sizes[place]:
            room[reader] -= sizes[place]
            causers[place] = reader
    return causers
