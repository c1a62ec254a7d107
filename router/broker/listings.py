"""Defines the queues, consumers, connections and shovels that the management API lists.

`Monitor` (`monitor.py`) fetches them. For several of these classes it requests one column for each
field, so a new field makes the broker's answer larger.
"""

from collections.abc import Mapping
from typing import Any, Final

from msgspec import Struct

from router.core.protocol.traffic import POSITION_PRIORITY


class Counters(Struct, frozen=True):
    """The part of a queue's `message_stats` that the hub uses."""

    ack: int = 0
    deliver_no_ack: int = 0
    get_no_ack: int = 0
    redeliver: int = 0

    @property
    def taken(self) -> int:
        """How many messages readers have acknowledged, by hand or automatically."""
        return self.ack + self.deliver_no_ack + self.get_no_ack


class QueueFlow(Struct, frozen=True):
    """A queue's message counts. They are a few seconds old, and 0 until its leader reports them."""

    name: str
    messages_ready: int = 0
    messages_unacknowledged: int = 0
    message_stats: Counters = Counters()
    messages: int | None = None
    """The sum of ready and unacknowledged messages, or None if the broker has not counted them."""
    message_bytes_ready: int = 0
    messages_delayed: int = 0
    """The nacked messages that the broker holds back. Only their bytes count as ready."""
    messages_by_priority: dict[str, int] = {}
    """The ready messages that no consumer has had yet, by priority."""
    messages_active_priorities: int | None = None
    """The length of `messages_by_priority`, or None if the broker does not count by priority."""

    @property
    def ready_positions(self) -> int:
        """How many of the ready messages are known to be positions."""
        return self.messages_by_priority.get(str(POSITION_PRIORITY), 0)

    @property
    def ready_others(self) -> int | None:
        """How many of the ready messages are known not to be positions.

        It is None if the broker does not count by priority.
        """
        if self.messages_active_priorities is None:
            return None
        return sum(self.messages_by_priority.values()) - self.ready_positions


class ReadyMessages(Struct, frozen=True):
    """What a queue had ready a few seconds ago. The defaults mean that the broker did not say."""

    size_bytes: int = 0
    """The total size of the bodies."""
    normal_messages: int | None = None
    """The number of messages that are not known to be positions."""
    positions: int = 0
    delayed: int = 0
    """The nacked messages that the broker holds back. The first two fields include them."""


class QueueDepth(Struct, frozen=True):
    """The size of a queue. `messages_dlx` counts the dead letters that it has not passed on yet."""

    name: str
    vhost: str
    messages: int = 0
    consumers: int = 0
    messages_dlx: int = 0


class Channel(Struct, frozen=True):
    """The channel of a consumer, as the management API describes it."""

    user: str = ""
    connection_name: str = ""
    node: str = ""


class Named(Struct, frozen=True):
    """Any object of the management API, when only its name is needed."""

    name: str


class Consumer(Struct, frozen=True):
    """A subscription to a queue, as the management API lists it."""

    queue: Named
    consumer_tag: str
    active: bool
    channel_details: Channel = Channel()
    """The consumer's channel; empty just after subscribing, and after the channel has closed.

    With empty details, the API may still list a deleted queue's consumer as active, even beside the
    consumer of a new queue of the same name.
    """
    ack_required: bool = True
    """False with automatic acknowledgement. Only `Monitor.reading_of` requests it."""


class QueueReading(Struct, frozen=True):
    """How a queue is read: its subscriptions, and its counters, which are a few seconds old."""

    consumer_details: tuple[Consumer, ...] = ()
    message_stats: Counters = Counters()


BY_THE_BROKER: Final = "direct"
"""The connection type of the broker's internal connections, such as those of its shovels."""


class Connection(Struct, frozen=True):
    """A client connection. All fields are empty while it opens or closes."""

    user: str = ""
    vhost: str = ""
    peer_cert_validity: str = ""
    type: str = ""


def client_properties(connection: Mapping[str, Any], *keys: str) -> list[str]:
    """Return the texts that a client has announced under these keys, from a listed connection.

    A client may announce anything, so a value that is neither a text nor a number is left out.
    """
    properties = connection.get("client_properties")
    values = map(properties.get, keys) if isinstance(properties, Mapping) else ()
    return [str(value) for value in values if value and isinstance(value, str | int | float)]


class ShovelState(Struct, frozen=True):
    """A shovel's state, and the node on which it runs. `node` is "" if the broker does not say."""

    name: str
    state: str = ""
    node: str = ""

    @property
    def is_moving(self) -> bool:
        """Whether the shovel moves messages. In the state `flow` it is only slowed down."""
        return self.state in ("running", "flow")
