"""The figures of the operators' first page, from a router's health, the watch, and the broker's clients and queues.

They are cached for 2 s, however many pages are open. A broker that answers slowly is asked less often.
"""

import threading
import time
from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from admin.health import fetch_health
from ihm.causes import BROKER, BrokerView, Call, Cause, Passing, SenderCall, find_calls, find_causes, find_sender_calls
from router.broker.management import ManagementError, Unreachable
from router.broker.monitor import Monitor, QueueDepth
from router.core.version import Content
from router.names import CASES, DIRECTORY, PARKED, PROBE
from router.settings.config import Config
from watch.api import ClientDay, EventsError, Minute, Totals, WatchClient
from watch.presence import find_connected

KEPT_SECONDS: Final = 2.0
WATCH_TIMEOUT_SECONDS: Final = 3.0
REST_FACTOR: Final = 10
"""The broker is asked again after so many times as long as its last answer took: an open page must not load it."""
MOST_QUEUES: Final = 12
"""The longest ones: what a page can show."""
NOT_HEARING: Final = "`hubex watch` runs, and hears no router"


class ClientRow(Struct, frozen=True):
    """A client of the directory. None: not known."""

    id: str
    phone: str
    is_connected: bool | None
    day: ClientDay | None


class WaitingQueue(Struct, frozen=True):
    """A queue in which messages wait."""

    name: str
    vhost: str
    messages: int
    consumers: int


class Figures(Struct, frozen=True):
    """The answer of /api/overview. Times are epoch seconds. What is None is not known, and `causes` say why."""

    at: float
    passing: Passing
    causes: list[Cause]
    calls: list[Call] | None
    sender_calls: list[SenderCall]
    unreported: int | None
    overdue: int | None
    parked: int | None
    last_forwarded_at: float | None
    minutes: list[Minute] | None
    clients: list[ClientRow]
    totals: Totals | None
    queues: tuple[WaitingQueue, ...] | None


class Overview:
    """Collects the figures. Thread-safe. `monitor` is None if no monitoring user is configured."""

    def __init__(self, config: Config, monitor: Monitor | None) -> None:
        self._http, self._watch = config.http, WatchClient(config.watch, WATCH_TIMEOUT_SECONDS)
        self._monitor = monitor
        self._lock = threading.Lock()
        self._kept: Figures | None = None
        self._asked_at = self._broker_due_at = float("-inf")
        self._broker = BrokerView()

    def figures(self, content: Content) -> Figures:
        """Return figures that are at most two seconds old. Blocks while it asks."""
        with self._lock:
            if self._kept is None or time.monotonic() - self._asked_at >= KEPT_SECONDS:
                self._kept = self._collect(content)
                self._asked_at = time.monotonic()
            return self._kept

    def _collect(self, content: Content) -> Figures:
        if (began := time.monotonic()) >= self._broker_due_at:
            self._broker = self._ask_broker(content)
            self._broker_due_at = began + (0 if self._broker.error else REST_FACTOR * (time.monotonic() - began))
        try:
            totals, summary = self._watch.totals(), self._watch.summary()
            watch_error = "" if summary.hears else NOT_HEARING
        except EventsError as error:
            totals, summary, watch_error = None, None, str(error)
        broker = self._broker
        passing, causes = find_causes(fetch_health(self._http), broker, watch_error)
        is_known = not broker.error and all(cause.kind != BROKER for cause in causes)
        inboxes = summary.inboxes if summary and summary.hears else None
        calls = find_calls(content, broker, inboxes) if is_known else None
        acknowledging = {client.id for client in content.clients if client.acknowledges}
        days = {day.client: day for day in summary.clients} if summary else {}
        connected = {client_id for _, client_id in broker.connected}
        return Figures(
            time.time(),
            passing,
            causes,
            calls,
            find_sender_calls(content, broker, days, time.time()),
            sum(day.unreported for day in days.values()) if summary else None,
            None if inboxes is None else sum(each.overdue for each in inboxes if each.client in acknowledging),
            sum(queue.messages for queue in broker.queues if queue.name == PARKED) if is_known else None,
            summary.last_forwarded_at if summary else None,
            summary.minutes if summary else None,
            [
                ClientRow(client.id, client.phone, client.id in connected if is_known else None, days.get(client.id))
                for client in content.clients
            ],
            totals,
            waiting(broker.queues) if is_known else None,
        )

    def _ask_broker(self, content: Content) -> BrokerView:
        if self._monitor is None:
            return BrokerView(error="monitor.password is not set")
        try:
            connected = find_connected(self._monitor, content)
            queues = [queue for vhost in content.vhosts for queue in self._monitor.all_queues(vhost.name)]
        except ManagementError as error:
            return BrokerView(error=str(error), is_unreachable=isinstance(error, Unreachable))
        cut = (link.name for link in content.links if link.sends and (link.vhost, link.client) not in connected)
        return BrokerView(frozenset(connected), tuple(queues), not_sending=frozenset(cut))


def waiting(queues: Iterable[QueueDepth]) -> tuple[WaitingQueue, ...]:
    """Return the longest queues in which anything waits, longest first."""
    found = [
        WaitingQueue(queue.name, queue.vhost, queue.messages, queue.consumers)
        for queue in queues
        # Probes expire after a second, and the messages of a stream wait for nobody.
        if queue.messages and queue.name not in (PROBE, DIRECTORY, CASES)
    ]
    return tuple(sorted(found, key=lambda queue: (-queue.messages, queue.name))[:MOST_QUEUES])
