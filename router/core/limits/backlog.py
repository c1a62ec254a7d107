"""Estimates which of a client's messages of one priority are still unread in an inbox.

One worker publishes all messages of a client in a vhost, so it knows their sizes and their order.
The broker only says how many messages an inbox holds. Messages of one priority leave in the order
in which they came, so if the inbox holds N, at most the client's newest N of each priority are
unread.
"""

from collections import Counter, defaultdict, deque
from typing import Final, NamedTuple

from router.core.protocol.traffic import Traffic

Source = tuple[str, Traffic]
"""A party (see `parties`) and a kind of traffic."""

GROUP_SHARE: Final = 1 / 16
"""Messages are remembered in groups that have at least this share of the unread ones.

So the memory grows only with the logarithm of the backlog.
"""


class _Group(NamedTuple):
    """The consecutive messages with the numbers `start` + 1 to `end`, counted from 1."""

    start: int
    end: int
    sizes_bytes: dict[Source, int]


class Backlog:
    """The messages of one client and one priority that an inbox has confirmed."""

    def __init__(self) -> None:
        self.confirmed_messages = 0
        self.read_messages = 0
        """How many of the confirmed messages, the oldest ones, are known to have left the inbox."""
        self._groups: deque[_Group] = deque()
        self._newest_start = 0
        self._newest_bytes = defaultdict[Source, int](int)

    def add(self, source: Source, size_bytes: int) -> None:
        """Count a message that the inbox has confirmed."""
        self.confirmed_messages += 1
        self._newest_bytes[source] += size_bytes

    def forget(self, read_messages: int) -> None:
        """Note that at least the oldest `read_messages` have left the inbox."""
        self.read_messages = max(self.read_messages, read_messages)
        newest = self._newest_group()
        unread_messages = self.confirmed_messages - self.read_messages
        if newest.end - newest.start > GROUP_SHARE * unread_messages:
            self._groups.append(newest)
            self._newest_start = newest.end
            self._newest_bytes = defaultdict(int)
        while self._groups and self._groups[0].end <= self.read_messages:
            self._groups.popleft()

    def unread_bytes(self, read_messages: int) -> Counter[Source]:
        """Return the bytes of the messages after the oldest `read_messages`, by party and traffic.

        In a group that has been read in part, all messages are taken to have the same size.
        """
        unread_bytes = Counter[Source]()
        for start, end, sizes_bytes in (*self._groups, self._newest_group()):
            unread_messages = max(0, end - max(start, read_messages))
            for source, size_bytes in sizes_bytes.items():
                unread_bytes[source] += size_bytes * unread_messages // (end - start)
        return unread_bytes

    def _newest_group(self) -> _Group:
        return _Group(self._newest_start, self.confirmed_messages, self._newest_bytes)
