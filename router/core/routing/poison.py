"""Detects poison: messages that crash their worker (docs/delivery/failures.md#poison-messages).

The evidence is a crash marker (see `crash_markers`) or, where markers cannot show it, the broker's
delivery count.

Invariant: a poison message is never decoded. It is never sent to a retry queue either, because it
would come back without that evidence.
"""

from typing import Final

from router.core.routing.crash_markers import POISON_CRASHES, CrashMarkers
from router.core.routing.delivery import Delivery

ALONE_COUNT: Final = 3
"""From this delivery count on, a message is processed alone, with a prefetch of 1."""
POISON_COUNT: Final = 8
"""From this delivery count on, a message is poison.

Once a worker of this router has been killed, the message must also have a crash marker.
"""
COUNTS_ACQUIRED_FROM: Final = (4, 3)
"""The first RabbitMQ series that counts all earlier deliveries in `x-acquired-count`.

On older brokers, only a client can have written that header. From this series on, the broker writes
`x-delivery-count` only after a failed delivery, so after a fail-over its value may be a client's.
"""
DEAD_LETTERS_LATER_SECONDS: Final = 0.25
"""The delay between subscribing to the dispatch queues and to the dead-letter queues.

A worker in a crash loop dies within this delay, so the loop does not push any dead letter to the
delivery limit of `hub.dead.shard`.
"""


def is_poison(delivery: Delivery) -> bool:
    """Return whether a message is suspected of crashing workers, and so must not be decoded.

    A first delivery is never poison, because an operator may have replayed it.
    """
    return delivery.redelivered and (
        delivery.crashes >= POISON_CRASHES or delivery.delivery_count >= POISON_COUNT
    )


def may_have_crashed(delivery: Delivery) -> bool:
    """Return whether there is a first sign that a message crashes workers."""
    return delivery.crashes > 0 or delivery.delivery_count >= ALONE_COUNT


class Suspects:
    """Collects the evidence of poison for the messages of one consuming channel.

    `seed` is the checksum seed of the channel's queue (`crash_markers.seed_of`).
    """

    def __init__(self, markers: CrashMarkers, seed: int) -> None:
        self._markers = markers
        self._seed = seed

    def must_come_alone(
        self, delivery: Delivery, prefetch: int, broker_series: tuple[int, ...]
    ) -> bool:
        """Correct a redelivered message's count, and return whether the prefetch must drop to 1.

        With that prefetch, a crash raises only one message's delivery count. The result is False if
        the prefetch is 1 already, or if a worker has been killed: the crash markers then decide.
        """
        if broker_series >= COUNTS_ACQUIRED_FROM and delivery.properties is not None:
            acquired = delivery.properties.number("x-acquired-count") or delivery.delivery_count
            delivery.delivery_count = min(acquired, delivery.delivery_count)
        is_suspect = (
            ALONE_COUNT <= delivery.delivery_count < POISON_COUNT
            and not self._markers.has_seen_a_kill
        )
        return is_suspect and prefetch != 1

    def mark(self, delivery: Delivery) -> None:
        """Set the crash marker for a message, and store in the delivery what `is_poison` needs.

        Call `CrashMarkers.survived` after processing the message, to clear the marker.
        """
        markers = self._markers
        delivery.crashes = markers.mark(self._seed, delivery.body_sha256)
        if delivery.delivery_count and not delivery.crashes and markers.has_seen_a_kill:
            # Without a marker, the count comes from crashes on other messages.
            delivery.delivery_count = 0
