"""The broker's objects as values. Two values are equal when the broker would treat them alike."""

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final

from msgspec import Struct

SEGMENT_BYTES: Final = 4 * 1024 * 1024
"""The segment size of a stream. A stream deletes only whole segments, and never the newest."""


class Exchange(Struct, frozen=True):
    """A durable exchange without arguments."""

    name: str
    type: str


class Queue(Struct, frozen=True):
    """A durable quorum queue, or a stream that keeps `stream_max_bytes`. Arguments can never be
    changed, so everything else is policy.
    """

    name: str
    single_active: bool = False
    stream_max_bytes: int = 0
    stream_max_age: str = ""
    """The age at which a stream deletes segments, in RabbitMQ's notation ("1D")."""

    @property
    def arguments(self) -> dict[str, Any]:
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
        return f"{self.source} -> {self.queue}" + (f" by {self.key}" if self.key else "")


class Policy(Struct, frozen=True):
    name: str
    pattern: str
    apply_to: str
    priority: int
    definition: Mapping[str, str | int]


class Rights(Struct, frozen=True):
    """What a user may do in a vhost: three patterns."""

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
    """A dynamic shovel: RabbitMQ's own client, which moves messages from a queue to an exchange,
    here or elsewhere."""

    name: str
    value: Mapping[str, object]


class UserLimits(Struct, frozen=True):
    """The connections and channels that a user may have on the whole broker; 0: no limit is set."""

    connections: int = 0
    channels: int = 0


def policies_in(answers: Iterable[Mapping[str, Any]]) -> tuple[Policy, ...]:
    """Return the policies of a list that the management API gave."""
    return tuple(
        Policy(
            answer["name"],
            answer["pattern"],
            answer["apply-to"],
            answer["priority"],
            answer["definition"],
        )
        for answer in answers
    )


def series_of(version: str) -> tuple[int, ...]:
    """Return (4, 3) for a version of RabbitMQ like "4.3.6" or "4.3.0-rc.1", and () for one without
    numbers."""
    return tuple(map(int, re.findall(r"\d+", version)[:2]))
