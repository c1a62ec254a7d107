"""A hub on a fast clock, whose metrics promtool can read.

The worker, its metrics and the watch's judgement are the real ones. The broker and the clients are
simulated, in steps of one scrape interval.
"""

import sqlite3
from collections import defaultdict, deque
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from enum import Enum, auto
from itertools import count, groupby
from math import inf
from types import SimpleNamespace
from typing import Any, Final, NamedTuple

import msgspec
import orjson

from router import names
from router.broker.listings import ReadyMessages
from router.core.directory.clients import Client
from router.core.directory.version import Content
from router.core.directory.vhosts import Vhost
from router.core.limits.quota import QueueMeasurement
from router.core.protocol.traffic import POSITION_PRIORITY
from router.core.routing.delivery import Role
from router.observe.catalogue import BY_NAME
from router.observe.events import Event, MessageEvent
from router.observe.metrics import Counts
from router.observe.recorder import Recorder
from tests.support.messages import Body, date_time, encoded, message
from tests.unit.router.core.making import DAY_SECONDS, rules
from tests.unit.router.session.stage import Publish, Stage
from watch.process.metrics import WatchFindings
from watch.process.tables import MIGRATIONS
from watch.status import waiting
from watch.status.client_status import ClientObservation, judge
from watch.status.outages import OutageFinder
from watch.traces.rate_limit import RateLimiter

VHOST: Final = "test"
STEP_SECONDS: Final = 15
READ_BETWEEN_MESSAGES: Final = 100
"""A client that keeps up reads its inbox each time that so many messages of a burst have passed."""


PREFETCH: Final = 10


class Failing(Enum):
    """How a client's software fails. The last three concern cases, and positions are still read."""

    ABSENT = auto()
    HUNG = auto()
    RESTARTING = auto()
    REJECTING = auto()
    NACKING = auto()
    NOT_ACKNOWLEDGING = auto()


class Stored(NamedTuple):
    publish: Publish
    expires_at: float


class Queue:
    """An inbox of RabbitMQ 4.3: positions leave last, and each priority expires at its own head."""

    def __init__(self) -> None:
        self.others: deque[Stored] = deque()
        self.positions: deque[Stored] = deque()
        self.held: deque[Stored] = deque()
        """What a consumer holds or has given back. The broker does not count it by priority."""
        self.redelivered = 0
        self.consumers = 0
        self.settled = 0

    def __len__(self) -> int:
        return len(self.others) + len(self.positions) + len(self.held)

    def store(self, *_: object, **__: object) -> None:
        """Ignore the stage, which knows only sizes."""

    @property
    def depth(self) -> QueueMeasurement:
        return QueueMeasurement(len(self), self.consumers)

    @property
    def ready(self) -> ReadyMessages:
        return ReadyMessages(normal_messages=len(self.others), positions=len(self.positions))

    def deliver(self, most: float) -> list[Stored]:
        """Remove and return the next messages, beginning with those that were given back."""
        amount = int(min(most, len(self)))
        self.redelivered += min(amount, len(self.held))
        return [(self.held or self.others or self.positions).popleft() for _ in range(amount)]

    def fill_prefetch(self) -> None:
        while len(self.held) < min(PREFETCH, len(self)):
            self.held.append((self.others or self.positions).popleft())

    def take_expired(self, now: float) -> Iterator[Publish]:
        for of_priority in (self.others, self.positions):
            while of_priority and of_priority[0].expires_at <= now:
                yield of_priority.popleft().publish


class SimulatedHub:
    """Call `send` for the messages of a step, and then `step`.

    Each client reads its `message` inbox and acknowledges cases. None reads `ack` or `info`.
    """

    def __init__(self, clients: tuple[Client, ...]) -> None:
        self.absent: set[str] = set()
        self.failing: dict[str, Failing] = {}
        """How each client, or party behind a partner hub, fails."""
        self.nacks: Callable[[bytes], bool] = lambda _: False
        """Chooses the bodies that every reader gives back."""
        self.read_per_step: dict[str, float] = defaultdict(lambda: inf)
        self.events: list[MessageEvent] = []
        """The events that the watch has not read yet."""
        self.steps = 0
        self._clients = {client.id: client for client in clients}
        self._content = Content(clients, vhosts=(Vhost(VHOST, "v3"),))
        self._counts = Counts()
        log: Any = SimpleNamespace(event=self._log, write_now=lambda: None)
        self._stage = Stage(
            rules(clients=clients, max_message_bytes=1 << 20),
            observer=Recorder(log, self._counts, 0, VHOST, clients),
        )
        self._queues: Any = defaultdict(Queue)
        self._stage.broker.queues = self._queues
        self._dispatch = {each.id: self._stage.pipeline(each.dispatch_queue) for each in clients}
        self._dead = self._stage.pipeline(names.DEAD_INBOX, Role.DEAD_INBOX)
        self._overdue = self._stage.pipeline(names.OVERDUE, Role.OVERDUE)
        self._numbers = count()
        self._owed_answers = defaultdict[str, list[Body]](list)
        """What each party behind a partner hub will acknowledge when it is back."""

        self._database = sqlite3.connect(":memory:")
        MIGRATIONS.apply(self._database)
        self._waiting = waiting.WaitingTable(self._database)
        self._limiter = RateLimiter()
        self._seen: dict[tuple[str, str], ClientObservation] = {}
        self._totals: dict[str, tuple[int, int, int]] = {}
        self._outages = OutageFinder()
        self._findings = WatchFindings()
        self._findings.listener = SimpleNamespace(is_active=True, behind_seconds=0)  # type: ignore[assignment]
        self._findings.heard_at = inf
        self._was_absent: set[str] = set()
        self._samples = defaultdict[tuple[str, ...], dict[int, float]](dict)

    def close(self) -> None:
        self._database.close()

    def _log(self, event: Event) -> None:
        if isinstance(event, MessageEvent):
            self.events.append(event)

    # ---- clients ---------------------------------------------------------------------------------

    def send(
        self, body: Body, times: int = 1, size_bytes: int = 0, life_seconds: int = DAY_SECONDS
    ) -> None:
        """Publish a message now, each time under a new id, padded with blanks to a size."""
        sender = body["senderID"]
        routes = self._stage.shared.rules.directory.routes
        client = self._clients.get(sender) or routes.partner_of(sender)
        assert client is not None
        key = names.in_out_key(client.id, names.KIND_OF_DISTRIBUTION[body["distributionKind"]])
        dates = {
            name: date_time(datetime.fromtimestamp(self._stage.wall + seconds, UTC))
            for name, seconds in (("dateTimeSent", 0), ("dateTimeExpires", life_seconds))
        }
        for number in range(1, times + 1):
            fresh = body | dates | {"distributionID": f"{sender}_{next(self._numbers)}"}
            payload = encoded(fresh).ljust(size_bytes)
            self._stage.deliver(self._dispatch[client.id], payload, key=key)
            if number % READ_BETWEEN_MESSAGES == 0:
                self._store_publishes()
                self._read(only_if_keeping_up=True)

    def _read(self, only_if_keeping_up: bool = False) -> None:
        for party in self._owed_answers.keys() - self.failing.keys():
            for answer in self._owed_answers.pop(party):
                self.send(answer)
        for client in self._clients.values():
            most = self.read_per_step[client.id]
            if self._is_absent(client) or (only_if_keeping_up and most < inf):
                continue
            inbox = self._inbox(client)
            failing = self.failing.get(client.id)
            if failing is Failing.RESTARTING:
                inbox.redelivered += len(inbox.held)
            if failing in (Failing.HUNG, Failing.RESTARTING):
                inbox.fill_prefetch()
                continue
            for stored in inbox.deliver(most):
                self._handle(client, stored)

    def _is_absent(self, client: Client) -> bool:
        failing = self.failing.get(client.id)
        is_restarting = failing is Failing.RESTARTING and self.steps % 3 == 0
        return client.id in self.absent or failing is Failing.ABSENT or is_restarting

    def _handle(self, client: Client, stored: Stored) -> None:
        inbox = self._inbox(client)
        if self.nacks(stored.publish.body):
            inbox.held.append(stored)
            return
        if b'"createCase"' not in stored.publish.body:
            inbox.settled += 1
            return
        case = orjson.loads(stored.publish.body)
        recipient = case["descriptor"]["explicitAddress"]["explicitAddressValue"]
        failing = self.failing.get(client.id) or self.failing.get(recipient)
        if failing is Failing.REJECTING:
            self._dead_letter(stored.publish, "rejected")
        elif failing is Failing.NACKING:
            inbox.held.append(stored)
        else:  # a partner hub also takes the cases of a party that is absent or hangs
            inbox.settled += 1
        answer = message(recipient, case["senderID"], "Ack", about=case["distributionID"])
        if failing is None and client.acknowledges:
            self.send(answer)
        elif failing in (Failing.ABSENT, Failing.HUNG, Failing.RESTARTING):
            self._owed_answers[recipient].append(answer)

    # ---- the broker ------------------------------------------------------------------------------

    def _inbox(self, client: Client) -> Queue:
        queue: Queue = self._queues[VHOST, client.inbox(names.MESSAGE)]
        return queue

    def _store_publishes(self) -> None:
        stage = self._stage
        stage.confirm_all()
        for publish in stage.published:
            assert publish.exchange == names.INBOX_EXCHANGE, (
                f"{publish.exchange} is not simulated: {publish.headers}"
            )
            life_seconds = int(publish.properties.expiration or 1000 * DAY_SECONDS) / 1000
            queue = self._queues[VHOST, publish.key]
            is_position = publish.properties.priority == POSITION_PRIORITY
            of_priority = queue.positions if is_position else queue.others
            of_priority.append(Stored(publish, stage.now + life_seconds))
        for noted in (stage.published, stage.writes, stage.acked, stage.measures):
            noted.clear()

    def _expire(self) -> None:
        for queue in list(self._queues.values()):
            for publish in queue.take_expired(self._stage.now):
                self._dead_letter(publish, "expired")

    def _dead_letter(self, publish: Publish, reason: str) -> None:
        headers = publish.headers | {"x-death": [{"reason": reason, "queue": publish.key}]}
        self._stage.deliver(
            self._dead, publish.body, key=publish.key, exchange=names.DEAD_INBOX, headers=headers
        )

    # ---- the watch -------------------------------------------------------------------------------

    def _watch(self) -> None:
        now = self._stage.now
        table = self._waiting
        table.take(self.events, now, lambda event: self._limiter.admit(event, str))
        self.events.clear()
        for client in self._clients.values():
            inbox = self._inbox(client)
            # The broker's figures are some seconds old, so the watch sees a return one step late.
            is_there = not (self._is_absent(client) or client.id in self._was_absent)
            # The totals lag too, and the counts by priority are taken at another moment.
            length, settled, redelivered = self._totals.get(client.id, (0, 0, 0))
            self._totals[client.id] = len(inbox), inbox.settled, inbox.redelivered
            seen = ClientObservation(
                is_there,
                is_there,
                length,
                settled,
                redelivered=redelivered,
                ready_positions=len(inbox.positions),
                ready_others=len(inbox.others),
            )
            before = self._seen.get((VHOST, client.id))
            self._seen[VHOST, client.id] = seen.after(before, STEP_SECONDS) if before else seen

        answered_at = table.acknowledged_at()
        judgement = judge(
            self._content,
            table.all(),
            self._seen,
            answered_at,
            now,
            self._stage.wall,
            table.failures.all(),
            returning_cases=self._findings.judgement.returning_cases,
        )
        self._findings.outages = self._outages.find(judgement.inboxes, now, now)
        self._findings.judgement = judgement
        table.drop(judgement.gone, now)
        for late, request in judgement.requests:
            headers = {names.HEADER_CLIENT: late.client}
            payload = msgspec.json.encode(request)
            self._stage.deliver(self._overdue, payload, exchange=names.OVERDUE, headers=headers)
            table.set_notified(late)

    # ---- time and metrics ------------------------------------------------------------------------

    def step(self) -> None:
        """Let the clients read, the broker expire, the watch judge, and Prometheus scrape."""
        for client in self._clients.values():
            self._inbox(client).consumers = int(not self._is_absent(client))
        self._store_publishes()
        self._read()
        self._expire()
        self._store_publishes()
        self._stage.advance(STEP_SECONDS)
        self._stage.wall += STEP_SECONDS
        self._watch()
        for series, value in self._scrape():
            self._samples[series][self.steps] = value
        self._was_absent = set(self.absent)
        self.steps += 1

    def _scrape(self) -> Iterator[tuple[tuple[str, ...], float]]:
        for _ in self._counts.changes():  # it also frees the latencies
            pass
        yield from ((series, cell.n) for series, cell in self._counts._cells.items() if cell.n)
        measuring = self._stage.measuring
        for use, ratio in measuring.used_ratios.items():
            yield ("hubex_quota_used_ratio", VHOST, *use), round(ratio, 2)
        for use in measuring.floods:
            yield ("hubex_flooding", VHOST, *use), 1
        for name, labels, value in self._findings._samples():
            yield (name, *labels), value
        for client in self._clients.values():
            if client.speaks_for and client.id in self.absent | self._was_absent:
                yield ("hubex_health", "link", f"{client.id} ({VHOST})"), 1

    def total(self, name: str, *labels: str) -> float:
        """Return the sum of the highest values of a metric's series that have these labels."""
        return sum(
            max(values.values())
            for series, values in self._samples.items()
            if series[0] == name and {*labels} <= {*series}
        )

    def series(self) -> dict[str, str]:
        """Return each series that was ever above 0, with its values in promtool's notation."""
        written = {}
        for (name, *labels), values in self._samples.items():
            pairs = zip(BY_NAME[name].labels, labels, strict=True)
            selector = ",".join(f'{label}="{value}"' for label, value in pairs if value)
            runs = groupby(values.get(step, "stale") for step in range(self.steps))
            written[f"{name}{{{selector}}}"] = " ".join(
                _notation(value, len(list(run))) for value, run in runs
            )
        return written


def _notation(value: float | str, samples: int) -> str:
    if value == "stale":
        return "stale" + f" _x{samples - 1}" * (samples > 1)
    return f"{value:d}x{samples - 1}" if isinstance(value, int) else f"{value}x{samples - 1}"
