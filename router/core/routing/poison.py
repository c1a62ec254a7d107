"""The rule for messages that crash their worker (docs/delivery.md#poison-messages).

The evidence is a crash mark (`crash_marks`) or, where marks cannot tell, the broker's delivery
count. Law: poison is never decoded, and never retried: it would come back without that evidence.
"""

from enum import Enum, auto
from typing import Final

from router import names
from router.core.routing.crash_markers import POISON_CRASHES, CrashMarkers
from router.core.routing.delivery import Delivery, Role

ALONE_COUNT: Final = 3
"""From this delivery count on a message is decided alone, with a prefetch of 1."""
POISON_COUNT: Final = 8
"""From this delivery count on a message is poison. After a worker was killed, it also needs one
crash mark."""
COUNTS_ACQUIRED_FROM: Final = (4, 3)
"""From this series on RabbitMQ counts all earlier deliveries in `x-acquired-count`; before, that
header is a client's. It writes `x-delivery-count` only after a failed one, so after a fail-over
that header may be a client's.
"""
DEAD_LETTERS_LATER_SECONDS: Final = 0.25
"""A worker subscribes to dead letters so long after its dispatch queues. In a run of crashes it
dies before that, so the run raises no dead letter's delivery count to the limit.
"""


def is_poison(delivery: Delivery) -> bool:
    """Return whether a message must not be decoded. A first delivery is never poison: it may be a
    replay."""
    return delivery.redelivered and (
        delivery.crashes >= POISON_CRASHES or delivery.delivery_count >= POISON_COUNT
    )


class Triage(Enum):
    """What a channel does with a redelivered message."""

    DECIDE = auto()
    REQUEUE = auto()
    """Requeue it, to learn its delivery count."""
    ALONE = auto()
    """Subscribe again with a prefetch of 1, so that only the first message gains counts."""


class Suspects:
    """The evidence about the messages of one consuming channel. `seed` is that of its queue
    (`crash_marks.seed_of`)."""

    def __init__(self, marks: CrashMarkers, seed: int) -> None:
        self._marks = marks
        self._seed = seed
        self._requeued: set[int] = set()
        """The fingerprints of dead letters that this channel has requeued and not got again."""

    def triage(self, delivery: Delivery, prefetch: int, broker_series: tuple[int, ...]) -> Triage:
        """Return what to do with a redelivered message, and correct its delivery count.

        A dead letter's first delivery shows the count of the queue where it died, and looks like
        any redelivery. From the second one on the broker counts anew. So every channel requeues it
        once, and half of that count is real.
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
            delivery.redelivered = delivery.possible_duplicate = delivery.delivery_count > 0
        is_suspect = (
            ALONE_COUNT <= delivery.delivery_count < POISON_COUNT
            and not self._marks.has_seen_a_kill
        )
        return Triage.ALONE if is_suspect and prefetch != 1 else Triage.DECIDE

    def mark(self, delivery: Delivery) -> None:
        """Mark a message as in hand, and note on it what `is_poison` needs. `CrashMarkers.survived`
        removes the mark."""
        marks = self._marks
        delivery.crashes = marks.mark(self._seed, delivery.body)
        if delivery.delivery_count and not delivery.crashes and marks.has_seen_a_kill:
            # Crashes on other messages raised it. A dead letter keeps it: undecoded it gets the
            # same report, and a row of poisonous ones would take all others to the delivery limit.
            if delivery.role is not Role.DEAD_INBOX:
                delivery.delivery_count = 0


def _fingerprint(dead_letter: Delivery) -> int:
    """Return a number that all deliveries of one dead letter share, within one process."""
    properties = dead_letter.properties
    number = properties.number(names.HEADER_PUBLISH) if properties is not None else 0
    return hash((dead_letter.routing_key, number, dead_letter.first_seen_ms, dead_letter.body))
