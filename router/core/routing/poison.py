"""Detects poison: messages that crash their worker (docs/delivery.md#poison-messages).

The evidence is a crash marker (see `crash_markers`) or, where markers cannot show it, the broker's
delivery count.

Invariant: a poison message is never decoded. It is never sent to a retry queue either, because it
would come back without that evidence.
"""

from enum import Enum, auto
from typing import Final

from router import names
from router.core.routing.crash_markers import POISON_CRASHES, CrashMarkers
from router.core.routing.delivery import Delivery, Role

ALONE_COUNT: Final = 3
"""From this delivery count on, a message is processed alone, with a prefetch of 1."""
POISON_COUNT: Final = 8
"""From this delivery count on, a message is poison.

Once a worker of the replica has been killed, the message must also have a crash marker.
"""
COUNTS_ACQUIRED_FROM: Final = (4, 3)
"""The first RabbitMQ series that counts all earlier deliveries in `x-acquired-count`.

On older brokers, only a client can have written that header. From this series on, the broker writes
`x-delivery-count` only after a failed delivery, so after a fail-over its value may be a client's.
"""
DEAD_LETTERS_LATER_SECONDS: Final = 0.25
"""The delay between subscribing to the dispatch queues and to the dead-letter queues.

A worker in a crash loop dies within this delay, so the loop does not push any dead letter to the
delivery limit.
"""


def is_poison(delivery: Delivery) -> bool:
    """Return whether a message is suspected of crashing workers, and so must not be decoded.

    A first delivery is never poison, because an operator may have replayed it.
    """
    return delivery.redelivered and (
        delivery.crashes >= POISON_CRASHES or delivery.delivery_count >= POISON_COUNT
    )


class Triage(Enum):
    """What a channel does with a redelivered message."""

    DECIDE = auto()
    """Process the message as usual."""
    REQUEUE = auto()
    """Requeue the message, so that its next delivery shows its true delivery count."""
    ALONE = auto()
    """Subscribe again with a prefetch of 1, so that a crash raises only one message's count."""


class Suspects:
    """Collects the evidence of poison for the messages of one consuming channel.

    `seed` is the checksum seed of the channel's queue (`crash_markers.seed_of`).
    """

    def __init__(self, markers: CrashMarkers, seed: int) -> None:
        self._markers = markers
        self._seed = seed
        self._requeued: set[int] = set()
        """The fingerprints of the dead letters that this channel has requeued and not yet got back.
        """

    def triage(self, delivery: Delivery, prefetch: int, broker_series: tuple[int, ...]) -> Triage:
        """Return what to do with a redelivered message, and correct its delivery count.

        On its first delivery, a dead letter shows the count from the queue that dead-lettered it,
        and looks like any redelivery. From the second delivery on, the broker counts from zero. So
        every channel requeues a dead letter once, and only half of the resulting count stands for
        real failures.
        """
        is_dead_letter = delivery.exchange in names.DEAD_QUEUES
        if broker_series >= COUNTS_ACQUIRED_FROM and delivery.properties is not None:
            acquired = delivery.properties.number("x-acquired-count") or delivery.delivery_count
            delivery.delivery_count = (
                acquired if is_dead_letter else min(acquired, delivery.delivery_count)
            )
        if is_dead_letter:
            fingerprint = _fingerprint(delivery)
            if fingerprint not in self._requeued:
                self._requeued.add(fingerprint)
                return Triage.REQUEUE
            self._requeued.remove(fingerprint)
            delivery.delivery_count //= 2
            delivery.redelivered = delivery.delivery_count > 0
            delivery.possible_duplicate = delivery.redelivered
        is_suspect = (
            ALONE_COUNT <= delivery.delivery_count < POISON_COUNT
            and not self._markers.has_seen_a_kill
        )
        return Triage.ALONE if is_suspect and prefetch != 1 else Triage.DECIDE

    def mark(self, delivery: Delivery) -> None:
        """Set the crash marker for a message, and store in the delivery what `is_poison` needs.

        Call `CrashMarkers.survived` after processing the message, to clear the marker.
        """
        markers = self._markers
        delivery.crashes = markers.mark(self._seed, delivery.body)
        if delivery.delivery_count and not delivery.crashes and markers.has_seen_a_kill:
            # Without a marker, the count comes from crashes on other messages, so reset it. An
            # inbox's dead letter keeps its count: it gets the same report without decoding, and
            # otherwise a series of poison dead letters would push all others to the delivery limit.
            if delivery.role is not Role.DEAD_INBOX:
                delivery.delivery_count = 0


def _fingerprint(dead_letter: Delivery) -> int:
    """Return a number that all deliveries of one dead letter share, within one process."""
    properties = dead_letter.properties
    number = properties.number(names.HEADER_PUBLISH) if properties is not None else 0
    return hash((dead_letter.routing_key, number, dead_letter.first_seen_ms, dead_letter.body))
