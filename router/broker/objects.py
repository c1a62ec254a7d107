"""Exchanges, queues, policies and other broker objects, as immutable values.

Two values are equal when the broker would treat them alike.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

from msgspec import Struct

SEGMENT_BYTES: Final = 4 * 1024 * 1024
"""The segment size of a stream. A stream deletes only whole segments, and never the newest."""


class Exchange(Struct, frozen=True):
    """A durable exchange without arguments."""

    name: str
    type: str


class Queue(Struct, frozen=True):
    """A durable quorum queue or, if `stream_max_bytes` is set, a stream of that size.

    A queue's arguments can never be changed, so all other settings are made by policies.
    """

    name: str
    single_active: bool = False
    stream_max_bytes: int = 0
    stream_max_age: str = ""
    """The age at which a stream deletes segments, in RabbitMQ's notation ("1D")."""

    @property
    def arguments(self) -> dict[str, Any]:
        """The arguments with which the queue is declared."""
        if self.stream_max_bytes:
            limits = {
                "x-max-length-bytes": self.stream_max_bytes,
                "x-stream-max-segment-size-bytes": SEGMENT_BYTES,
            }
            age = {"x-max-age": self.stream_max_age} if self.stream_max_age else {}
            return {"x-queue-type": "stream", **limits, **age}
        arguments: dict[str, Any] = {"x-queue-type": "quorum"}
        if self.single_active:
            arguments["x-single-active-consumer"] = True
        return arguments


class Binding(Struct, frozen=True):
    """A binding from an exchange to a queue."""

    source: str
    queue: str
    key: str

    def __str__(self) -> str:
        key = self.key.replace("\n", r"\n")
        return f"{self.source} -> {self.queue}" + (f" by {key}" if key else "")


class Policy(Struct, frozen=True, rename={"apply_to": "apply-to"}):
    """A RabbitMQ policy, which applies `definition` to the objects whose names match `pattern`."""

    name: str
    pattern: str
    apply_to: str
    priority: int
    definition: Mapping[str, Any]


class Rights(Struct, frozen=True):
    """A user's permissions in a vhost: the patterns of what it may configure, write and read."""

    user: str
    configure: str
    write: str
    read: str


class TopicRights(Struct, frozen=True):
    """Which routing keys a user may publish with on a topic exchange."""

    user: str
    exchange: str
    write: str
    read: str


class Shovel(Struct, frozen=True):
    """A dynamic shovel, which moves messages from a queue to a local or remote exchange."""

    name: str
    value: Mapping[str, object]


class UserLimits(Struct, frozen=True):
    """The most connections and channels that a user may have on the broker; 0 means no limit."""

    connections: int = 0
    channels: int = 0


def series_of(version: str) -> tuple[int, ...]:
    """Return the major and minor number of a RabbitMQ version, or () if it has no numbers.

    Both "4.3.6" and "4.3.0-rc.1" give (4, 3).
    """
    return tuple(map(int, re.findall(r"\d+", version)[:2]))
