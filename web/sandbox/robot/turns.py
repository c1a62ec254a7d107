"""Chooses which waiting message a robot handles next. No I/O.

Invariant: guests are served in round-robin order, and each guest's messages keep their order.

All guests share a robot's inbox, so the robot must drain a flood to reach the other guests'
messages. When too many messages wait, the guest who uses the most capacity loses its newest
messages (docs/how-to/editors/test-with-the-robot.md).
"""

from collections import deque
from collections.abc import Iterable
from typing import Final

from clientlib.inboxes import Received

MOST_WAITING: Final = 250
PLACE_BYTES: Final = 32 * 1024
"""A message counts once more towards `MOST_WAITING` for each multiple of this size.

The waiting messages therefore need about 8 MiB at most.
"""


class Turns:
    """The messages that wait for one robot. An instance is truthy while any message waits."""

    def __init__(self) -> None:
        self._lines: dict[str, deque[Received]] = {}
        """The waiting messages of each publisher. The first publisher is served next."""

    def __bool__(self) -> bool:
        return bool(self._lines)

    def add(self, received: Received) -> list[Received]:
        """Queue a message, and return the messages that are dropped to stay within capacity.

        A guest's only waiting message is never dropped.
        """
        self._lines.setdefault(received.publisher, deque()).append(received)
        lines = self._lines.values()
        surplus = []
        while sum(map(_places, lines)) > MOST_WAITING:
            droppable = [line for line in lines if len(line) > 1]
            if not droppable:
                break
            surplus.append(max(droppable, key=_places).pop())
        return surplus

    def take(self) -> Received:
        """Remove and return the next guest's oldest message. Some message must be waiting."""
        guest = next(iter(self._lines))
        line = self._lines.pop(guest)
        if len(line) > 1:
            self._lines[guest] = line
        return line.popleft()


def _places(line: Iterable[Received]) -> int:
    return sum(1 + len(each.body) // PLACE_BYTES for each in line)
