"""Whose message a robot treats next (docs/how-to/editors/test-with-the-robot.md). No I/O.

Law: guests take turns, and each one's messages keep their order. A robot's inbox is one queue for
all guests, so a flood must leave it for the others to be seen: the guest who takes the most room
loses its newest messages.
"""

from collections import deque
from collections.abc import Iterable
from typing import Final

from clientlib.inboxes import Received

MOST_WAITING: Final = 250
PLACE_BYTES: Final = 32 * 1024
"""A larger message takes several places, so that those that wait need some 8 MiB."""


class Turns:
    """The messages that wait for one robot. True while there are any."""

    def __init__(self) -> None:
        self._lines: dict[str, deque[Received]] = {}
        """By publisher, in the order of their turns."""

    def __bool__(self) -> bool:
        return bool(self._lines)

    def add(self, received: Received) -> list[Received]:
        """Let a message wait. Return those for which there is no room: never the only one of a
        guest."""
        self._lines.setdefault(received.publisher, deque()).append(received)
        lines = self._lines.values()
        surplus = []
        while sum(map(_places, lines)) > MOST_WAITING and (
            long := [line for line in lines if len(line) > 1]
        ):
            surplus.append(max(long, key=_places).pop())
        return surplus

    def take(self) -> Received:
        """Return the oldest message of the guest whose turn it is. One must wait."""
        guest = next(iter(self._lines))
        line = self._lines.pop(guest)
        if len(line) > 1:
            self._lines[guest] = line
        return line.popleft()


def _places(line: Iterable[Received]) -> int:
    return sum(1 + len(each.body) // PLACE_BYTES for each in line)
