"""Finds software that reads its inboxes with automatic acknowledgement, from the broker's figures.

Invariant: without evidence from the management API, no fault is claimed. The evidence is a
subscription, or an inbox's counters, which also show `basic.get` and software that has gone. The
page and the robots never read that way.
"""

from collections.abc import Mapping, Sequence
from itertools import product
from typing import Final

from router.broker.listings import Counters, QueueReading
from router.broker.management import ManagementError
from router.broker.monitor import monitor_of
from router.core.directory.clients import Client
from router.http_client import reused_connections
from router.settings.config import Config

Inbox = tuple[str, str]
"""A vhost and a queue's name."""
Readings = Mapping[Inbox, QueueReading]

WHY: Final = (
    "Si la ligne tombe, les messages en route sont perdus : le hub le refuse donc aux clients "
    "réels. Désactivez-le (auto_ack, noAck), et envoyez basic.ack après avoir enregistré chaque "
    "message.",
    "If the line breaks, the messages on their way are lost, so the hub refuses it for real "
    "clients. Turn it off (auto_ack, noAck), and send basic.ack after storing each message.",
)


def fault_texts(queues: Sequence[str]) -> tuple[str, str]:
    """Return what to tell the vendor about these inboxes, in French and in English."""
    listed = ", ".join(queues)
    return (
        f"Votre logiciel lit {listed} avec l'acquittement automatique. {WHY[0]}",
        f"Your software reads {listed} with automatic acknowledgement. {WHY[1]}",
    )


@reused_connections()
def read_inboxes(config: Config, client: Client, vhosts: Sequence[str]) -> Readings:
    """Ask the broker how a client's inboxes are read. The call blocks.

    The result is empty if the management API is not configured or fails.
    """
    if (monitor := monitor_of(config)) is None:
        return {}
    try:
        return {inbox: monitor.reading_of(*inbox) for inbox in product(vhosts, client.inboxes)}
    except ManagementError:
        return {}


def has_automatic_consumer(reading: QueueReading) -> bool:
    """Return whether a subscription on an open channel acknowledges automatically."""
    return any(
        not each.ack_required and each.channel_details.connection_name
        for each in reading.consumer_details
    )


def was_read_automatically(before: Counters, now: Counters) -> bool:
    """Return whether messages have left an inbox since `before`, and none by `basic.ack`.

    The counters are late. If both kinds have grown, the automatic reads may therefore be older than
    `before`, and the software may have been mended since.
    """
    return now.ack == before.ack and now.taken > before.taken


class AutomaticReaders:
    """Remembers, in memory, which inboxes were last read with automatic acknowledgement."""

    def __init__(self) -> None:
        self._counters: dict[Inbox, Counters] = {}
        self._faulty: set[Inbox] = set()

    def faulty_queues(self, readings: Readings) -> list[str]:
        """Take in new readings, and return the names of those inboxes that have the fault.

        An inbox keeps the fault until it gets a `basic.ack`, or a subscription that will send one.
        """
        for inbox, reading in readings.items():
            before = self._counters.get(inbox, Counters())
            now = reading.message_stats
            self._counters[inbox] = now
            has_proper_consumer = any(each.ack_required for each in reading.consumer_details)
            if has_automatic_consumer(reading):
                self._faulty.add(inbox)
            elif has_proper_consumer or now.ack > before.ack:
                self._faulty.discard(inbox)
            elif was_read_automatically(before, now):
                self._faulty.add(inbox)
        return sorted({queue for _, queue in self._faulty.intersection(readings)})
