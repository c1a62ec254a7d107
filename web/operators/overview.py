"""Collects the figures of the operators' overview page.

The figures come from a router's health report, the watch, and the broker's queues. They are cached
for 2 s, however many pages are open. A broker that answers slowly is queried less often.
"""

import threading
import time
from collections import defaultdict
from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from admin.health import fetch_health
from router.broker.listings import QueueDepth
from router.broker.management import ManagementError, Unreachable
from router.broker.monitor import Monitor
from router.core.directory.version import Content
from router.core.protocol.overdue import Reason
from router.http_client import reused_connections
from router.names import CASES, CASES_COPY, DIRECTORY, DIRECTORY_COPY, PARKED, PROBE, SANDBOX
from router.phrases import NOTHING, phrase_of
from router.settings.config import Config
from router.status.health import HealthReport
from router.status.reasons import Why
from watch.api import ClientDay, ClientStatus, EventsError, Minute, WatchClient
from web.operators.diagnosis import Call, HubFacts, Rooms, diagnose
from web.shared.causes import BrokerView, Passing, RootCause, SenderCall, is_router_down

KEPT_SECONDS: Final = 2.0
WATCH_TIMEOUT_SECONDS: Final = 3.0
REST_FACTOR: Final = 10
"""The pause between two queries to the broker, as a multiple of the last query's duration.

The pause keeps an open page from loading the broker.
"""
PROOF_SECONDS: Final = 60.0
"""How long a forwarded message counts as proof that a router on another machine works."""
UNOBSERVED_SECONDS: Final = 10.0
"""The longest gap between two collections in which this machine's router is assumed to stay down.

During a longer gap, the router may have worked and gone down again.
"""
MOST_QUEUES: Final = 12
"""How many queues the page lists. The longest queues are chosen."""


class OverviewRow(Struct, frozen=True):
    """One client on the overview page.

    `verdicts` are the client's statuses from the watch, and `day` its counts of the last day. They
    are empty and None when they are not known.
    """

    id: str
    phone: str
    verdicts: list[ClientStatus]
    day: ClientDay | None


class WaitingQueue(Struct, frozen=True):
    """A queue in which messages wait."""

    name: str
    vhost: str
    messages: int
    consumers: int


class Figures(Struct, frozen=True):
    """The answer of /api/overview. Times are epoch seconds.

    A field is None if its value is not known, and `causes` then give the reason. The fields from
    `passing` to `overdue` come from one `Diagnosis`. `calls` has every client that is not served.
    `parked` is the length of the parking queues.
    """

    at: float
    passing: Passing
    causes: list[RootCause]
    rooms: Rooms
    calls: list[ClientStatus] | None
    recipient_calls: list[Call]
    idle: list[str]
    cut_off: list[str]
    over_quota: list[SenderCall]
    sender_calls: list[SenderCall]
    overdue: int | None
    parked: int | None
    last_forwarded_at: float | None
    minutes: list[Minute] | None
    clients: list[OverviewRow]
    latency: list[tuple[str, int]] | None
    queues: tuple[WaitingQueue, ...] | None


class Overview:
    """Collects the figures. Thread-safe. `monitor` is None if no monitoring user is configured."""

    def __init__(self, config: Config, monitor: Monitor | None) -> None:
        self._http = config.http
        self._watch = WatchClient(config.watch, WATCH_TIMEOUT_SECONDS)
        self._monitor = monitor
        self._lock = threading.Lock()
        self._kept: Figures | None = None
        self._asked_at = self._broker_due_at = float("-inf")
        self._broker = BrokerView()
        self._router_down_at: float | None = None

    def figures(self, content: Content) -> Figures:
        """Return the figures, and collect new ones if they are two seconds old. Blocks meanwhile.

        The broker's figures may be older, because a slow broker is queried less often.
        """
        with self._lock:
            if self._kept is None or time.monotonic() - self._asked_at >= KEPT_SECONDS:
                self._kept = self._collect(content)
                self._asked_at = time.monotonic()
            return self._kept

    def _collect(self, content: Content) -> Figures:
        began = time.monotonic()
        if began - self._asked_at > UNOBSERVED_SECONDS:
            self._router_down_at = None
        if began >= self._broker_due_at:
            self._broker = self._ask_broker(content)
            self._broker_due_at = began + (
                0 if self._broker.error else REST_FACTOR * (time.monotonic() - began)
            )

        try:
            summary = self._watch.summary()
            watch_error = NOTHING
        except EventsError as error:
            summary = None
            watch_error = phrase_of(error)
        report = fetch_health(self._http)
        last_forwarded_at = summary.last_forwarded_at if summary else None
        others_forward = self._others_forward(report, last_forwarded_at)
        broker = self._broker
        facts = HubFacts(time.time(), content, report, broker, summary, watch_error, others_forward)
        diagnosis = diagnose(facts)

        of_client = defaultdict[str, list[ClientStatus]](list)
        for status in diagnosis.statuses:
            of_client[status.client].append(status)
        days = {day.client: day for day in summary.clients} if summary else {}
        knows_queues = not broker.error and diagnosis.rooms is not Rooms.BROKER_DOWN
        parked = sum(queue.messages for queue in broker.queues if queue.name == PARKED)
        unserved = [each for each in diagnosis.statuses if each.reason is not Reason.SERVED]
        return Figures(
            at=facts.at,
            passing=diagnosis.passing,
            causes=diagnosis.causes,
            rooms=diagnosis.rooms,
            calls=None if diagnosis.overdue is None else unserved,
            recipient_calls=diagnosis.calls,
            idle=diagnosis.idle,
            cut_off=diagnosis.cut_off,
            over_quota=diagnosis.over_quota,
            sender_calls=diagnosis.sender_calls,
            overdue=diagnosis.overdue,
            parked=parked if knows_queues else None,
            last_forwarded_at=last_forwarded_at,
            minutes=summary.minutes if summary else None,
            clients=[
                OverviewRow(client.id, client.phone, of_client[client.id], days.get(client.id))
                for client in content.clients
            ],
            latency=summary.latency if summary else None,
            queues=waiting(broker.queues) if knows_queues else None,
        )

    def _others_forward(self, report: HealthReport, last_forwarded_at: float | None) -> bool:
        """Return whether another machine's router forwards while this machine's router is down.

        The proof is a recent message, forwarded after the local router was first seen down. This
        method also keeps track of that time.
        """
        if not is_router_down(report):
            self._router_down_at = None
            return False
        now = time.time()
        self._router_down_at = self._router_down_at or now
        return (last_forwarded_at or 0.0) > max(self._router_down_at, now - PROOF_SECONDS)

    @reused_connections()
    def _ask_broker(self, content: Content) -> BrokerView:
        if self._monitor is None:
            return BrokerView(error=Why.NO_MONITOR())
        try:
            queues = [
                queue for vhost in content.vhosts for queue in self._monitor.all_queues(vhost.name)
            ]
        except ManagementError as error:
            return BrokerView(error=phrase_of(error), is_unreachable=isinstance(error, Unreachable))
        return BrokerView(queues=tuple(queues))


def waiting(queues: Iterable[QueueDepth]) -> tuple[WaitingQueue, ...]:
    """Return up to `MOST_QUEUES` queues in which messages wait, longest first.

    The hub's own probes, streams and copies are left out.
    """
    non_empty = [
        WaitingQueue(queue.name, queue.vhost, queue.messages, queue.consumers)
        for queue in queues
        # Leave out the hub's internal probes, streams and copies, where nothing awaits delivery.
        if queue.messages
        and queue.name not in (PROBE, DIRECTORY, DIRECTORY_COPY, CASES, CASES_COPY, SANDBOX)
    ]
    return tuple(sorted(non_empty, key=lambda queue: (-queue.messages, queue.name))[:MOST_QUEUES])
