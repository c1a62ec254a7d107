"""The figures of the overview page: what became of messages, and the broker's connections and queues.

They are read again after 2 s at the earliest, however many pages are open; the broker's less often when it is slow to
give them. Messages are counted in the whole hub where `hubex watch` answers, else by this machine's workers.
"""

import threading
import time
from collections.abc import Callable, Iterable
from typing import Final

from msgspec import Struct
from prometheus_client import CollectorRegistry

from router.broker.management import ManagementError
from router.broker.monitor import Connection, Monitor, QueueDepth
from router.names import CASES, DIRECTORY, HUB_PREFIXES, PROBE
from router.observe.hub_index import EventsError, WatchClient
from router.settings.config import Config
from router.settings.directory_file import listed_content
from router.status.health import HealthReport

KEPT_SECONDS: Final = 2.0
PATIENCE_SECONDS: Final = 1.0
"""For `hubex watch`."""
REST_FACTOR: Final = 10
"""The broker is asked again after so many times as long as its last answer took: an open page must not load it."""
MOST_QUEUES: Final = 12
"""The longest ones: what a page can show."""
_COUNTED: Final = {
    "received": ("hubex_messages_received_total", ""),
    "forwarded": ("hubex_messages_forwarded_total", ""),
    "refused": ("hubex_messages_refused_total", "code"),
    "retried": ("hubex_messages_retried_total", "rung"),
    "parked": ("hubex_messages_parked_total", "reason"),
    "discarded": ("hubex_messages_discarded_total", "reason"),
}
_LATENCY: Final = "hubex_delivery_seconds_bucket"


class ConnectedClient(Struct, frozen=True):
    """A user with connections to one of the hub's vhosts."""

    id: str
    vhost: str
    connections: int


class WaitingQueue(Struct, frozen=True):
    """A queue in which messages wait. `hubs_own`: not an inbox."""

    name: str
    vhost: str
    messages: int
    consumers: int
    hubs_own: bool


class Figures(Struct, frozen=True):
    """What /overview.json shows. `at` is seconds since 1970. Counters are by label ("" without), and `latency` is the
    number of deliveries up to each bound in seconds. Both are of the whole hub since `hub_since` (seconds since 1970),
    or, when that is None, of this machine since its hub's start. `broker` says why there are no clients and queues, ""
    when they could be read."""

    at: float
    health: HealthReport
    counters: dict[str, dict[str, float]]
    latency: dict[str, float]
    clients: tuple[ConnectedClient, ...]
    queues: tuple[WaitingQueue, ...]
    broker: str
    hub_since: float | None = None
    operations: str = ""
    """The address of the test interface's page for operators; "" where there is none."""


_OfBroker = tuple[tuple[ConnectedClient, ...], tuple[WaitingQueue, ...], str]


class Overview:
    """Called by the HTTP threads. `monitor` None: no monitoring user is configured."""

    def __init__(
        self, config: Config, monitor: Monitor | None, registry: CollectorRegistry, health: Callable[[], HealthReport]
    ) -> None:
        self._watch = config.watch
        self._operations = f"{config.ihm.address}/exploitation" if config.ihm.vhosts else ""
        self._vhosts = tuple(vhost.name for vhost in listed_content(config).vhosts)
        self._own_users = (config.broker.user, config.management.user, config.watch.user)
        self._monitor, self._registry, self._health = monitor, registry, health
        self._lock = threading.Lock()
        self._kept: Figures | None = None
        self._asked_at = self._broker_due_at = float("-inf")
        self._broker: _OfBroker = (), (), ""

    def figures(self) -> Figures:
        """As they were at most two seconds ago."""
        with self._lock:
            if self._kept is None or time.monotonic() - self._asked_at >= KEPT_SECONDS:
                self._kept = self._now()
                self._asked_at = time.monotonic()
            return self._kept

    def _now(self) -> Figures:
        try:
            totals = WatchClient(self._watch, PATIENCE_SECONDS).totals()
            counters, latency, since = totals.counters, totals.latency, totals.since
        except EventsError:
            (counters, latency), since = counted(self._registry), None
        if (began := time.monotonic()) >= self._broker_due_at:
            self._broker = self._of_broker()
            self._broker_due_at = began + REST_FACTOR * (time.monotonic() - began)
        return Figures(time.time(), self._health(), counters, latency, *self._broker, since, self._operations)

    def _of_broker(self) -> _OfBroker:
        if self._monitor is None:
            return (), (), "monitor.password"
        try:
            connections = self._monitor.connections()
            queues = [queue for vhost in self._vhosts for queue in self._monitor.all_queues(vhost)]
        except ManagementError as error:
            return (), (), str(error)
        return self._clients(connections), waiting(queues), ""

    def _clients(self, connections: Iterable[Connection]) -> tuple[ConnectedClient, ...]:
        found: dict[tuple[str, str], int] = {}
        for connection in connections:
            user, vhost = connection.user, connection.vhost
            if vhost in self._vhosts and user and user not in self._own_users:
                found[user, vhost] = found.get((user, vhost), 0) + 1
        return tuple(ConnectedClient(*key, count) for key, count in sorted(found.items()))


def counted(registry: CollectorRegistry) -> tuple[dict[str, dict[str, float]], dict[str, float]]:
    """The counters by label, and the deliveries up to each bound; all vhosts together."""
    counters: dict[str, dict[str, float]] = {name: {} for name in _COUNTED}
    latency: dict[str, float] = {}
    names = {sample: (name, label) for name, (sample, label) in _COUNTED.items()}
    for family in registry.collect():
        for sample in family.samples:
            if sample.name in names:
                name, label = names[sample.name]
                key = sample.labels[label] if label else ""
                counters[name][key] = counters[name].get(key, 0.0) + sample.value
            elif sample.name == _LATENCY:
                bound = sample.labels["le"]
                latency[bound] = latency.get(bound, 0.0) + sample.value
    return counters, dict(sorted(latency.items(), key=lambda bucket: float(bucket[0])))


def waiting(queues: Iterable[QueueDepth]) -> tuple[WaitingQueue, ...]:
    """The longest queues in which anything waits, longest first."""
    found = [
        WaitingQueue(queue.name, queue.vhost, queue.messages, queue.consumers, queue.name.startswith(HUB_PREFIXES))
        for queue in queues
        # Probes expire after a second, and the messages of a stream wait for nobody.
        if queue.messages and queue.name not in (PROBE, DIRECTORY, CASES)
    ]
    return tuple(sorted(found, key=lambda queue: (-queue.messages, queue.name))[:MOST_QUEUES])
