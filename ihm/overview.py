"""The figures of the operators' overview: a router's health, the watch's counts, the broker's clients and queues.

They are cached for 2 s, however many pages are open. A broker that answers slowly is asked less often.
"""

import threading
import time
from collections.abc import Collection, Iterable
from typing import Final

from msgspec import Struct

from admin.health import fetch_health
from admin.watch.api import EventsError, Totals, WatchClient
from router.broker.management import ManagementError
from router.broker.monitor import Connection, Monitor, QueueDepth
from router.names import CASES, DIRECTORY, PROBE
from router.settings.config import Config
from router.status.health import HealthReport

KEPT_SECONDS: Final = 2.0
WATCH_TIMEOUT_SECONDS: Final = 2.0
REST_FACTOR: Final = 10
"""The broker is asked again after so many times as long as its last answer took: an open page must not load it."""
MOST_QUEUES: Final = 12
"""The longest ones: what a page can show."""


class ConnectedClient(Struct, frozen=True):
    """A user with connections to one of the hub's vhosts."""

    id: str
    vhost: str
    connections: int


class WaitingQueue(Struct, frozen=True):
    """A queue in which messages wait."""

    name: str
    vhost: str
    messages: int
    consumers: int


class Figures(Struct, frozen=True):
    """The answer of /api/overview. `at` is epoch seconds. `watch` says why there are no `totals`, and `broker` why
    there are no clients and queues; each is "" if it answered."""

    at: float
    health: HealthReport
    totals: Totals | None
    watch: str
    clients: tuple[ConnectedClient, ...]
    queues: tuple[WaitingQueue, ...]
    broker: str


_OfBroker = tuple[tuple[ConnectedClient, ...], tuple[WaitingQueue, ...], str]


class Overview:
    """Collects the figures. Thread-safe. `monitor` is None if no monitoring user is configured."""

    def __init__(self, config: Config, monitor: Monitor | None) -> None:
        self._http, self._watch = config.http, WatchClient(config.watch, WATCH_TIMEOUT_SECONDS)
        self._own_users = (config.broker.user, config.management.user, config.watch.user)
        self._monitor = monitor
        self._lock = threading.Lock()
        self._kept: Figures | None = None
        self._asked_at = self._broker_due_at = float("-inf")
        self._broker: _OfBroker = (), (), ""

    def figures(self, vhosts: Collection[str]) -> Figures:
        """Return figures that are at most two seconds old. Blocks while it asks."""
        with self._lock:
            if self._kept is None or time.monotonic() - self._asked_at >= KEPT_SECONDS:
                self._kept = self._now(vhosts)
                self._asked_at = time.monotonic()
            return self._kept

    def _now(self, vhosts: Collection[str]) -> Figures:
        try:
            totals, watch = self._watch.totals(), ""
        except EventsError as error:
            totals, watch = None, str(error)
        if (began := time.monotonic()) >= self._broker_due_at:
            self._broker = self._of_broker(vhosts)
            self._broker_due_at = began + REST_FACTOR * (time.monotonic() - began)
        return Figures(time.time(), fetch_health(self._http), totals, watch, *self._broker)

    def _of_broker(self, vhosts: Collection[str]) -> _OfBroker:
        if self._monitor is None:
            return (), (), "monitor.password is not set"
        try:
            connections = self._monitor.connections()
            queues = [queue for vhost in vhosts for queue in self._monitor.all_queues(vhost)]
        except ManagementError as error:
            return (), (), str(error)
        return self._clients(connections, vhosts), waiting(queues), ""

    def _clients(self, connections: Iterable[Connection], vhosts: Collection[str]) -> tuple[ConnectedClient, ...]:
        found: dict[tuple[str, str], int] = {}
        for connection in connections:
            user, vhost = connection.user, connection.vhost
            if vhost in vhosts and user and user not in self._own_users:
                found[user, vhost] = found.get((user, vhost), 0) + 1
        return tuple(ConnectedClient(*key, count) for key, count in sorted(found.items()))


def waiting(queues: Iterable[QueueDepth]) -> tuple[WaitingQueue, ...]:
    """Return the longest queues in which anything waits, longest first."""
    found = [
        WaitingQueue(queue.name, queue.vhost, queue.messages, queue.consumers)
        for queue in queues
        # Probes expire after a second, and the messages of a stream wait for nobody.
        if queue.messages and queue.name not in (PROBE, DIRECTORY, CASES)
    ]
    return tuple(sorted(found, key=lambda queue: (-queue.messages, queue.name))[:MOST_QUEUES])
