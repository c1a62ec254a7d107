"""A test harness (the "stage") that runs a real flow without an event loop or sockets.

The test plays the broker: it delivers, confirms and returns messages, and reads what was published.
"""

from collections.abc import Callable, Iterable
from typing import Any

import orjson
from pamqp import frame
from pamqp.body import ContentBody
from pamqp.commands import Basic
from pamqp.header import ContentHeader

from router import names
from router.amqp.reader import Blocked, Confirm, ReceivedMessage
from router.core.directory.clients import Client
from router.core.limits.quota import Quotas, Use
from router.core.protocol.traffic import POSITION_PRIORITY
from router.core.publishing.duplicates import DuplicateWindow
from router.core.publishing.outcomes import BrokerFailure, CircuitBreaker, Outcome, OutputKind
from router.core.publishing.outputs import Output
from router.core.routing.crash_markers import CrashMarkers
from router.core.routing.decisions import Rules
from router.core.routing.delivery import Delivery, Role, UndeliverableReport
from router.session.connections import Connections
from router.session.flow import Flow
from router.session.measuring import Measuring
from router.session.outbox import (
    Alarm,
    AskInboxes,
    Broken,
    CatchUp,
    Measure,
    ProbeRequest,
    ReadInputs,
    Request,
    Rest,
    Resubscribe,
)
from router.session.pipeline import Pipeline
from router.session.shared import Observer, SessionState, SourceQueue
from tests.unit.router.core.making import (
    CLIENTS,
    NOW,
    SAMU,
    SDIS,
    EasyPack,
    body,
    published_by,
    raw_properties,
    rules,
)
from tests.unit.router.session.simulated import Broker, Inbox, Tasks

KEY = SAMU.publish_keys[0]
QUEUE = SAMU.dispatch_queue
SHARED_QUEUE = "dispatch.00"
"""A dispatch queue that belongs to no client, so that several clients' messages mix in it."""
RETRY_QUEUES = tuple(delay.name for delay in names.RETRY_QUEUES)

NOWHERE = Client("fr.health.nowhere")
"""In the directory, but the broker has lost its inboxes."""


class Channel:
    """A stand-in for an aiormq channel, with only what a pipeline uses."""

    def __init__(self, number: int) -> None:
        self.number = number


class Publish:
    """One publish as the broker reads it."""

    def __init__(
        self, channel: int, method: Basic.Publish, properties: Basic.Properties, payload: bytes
    ) -> None:
        self.channel, self.exchange, self.key = channel, method.exchange, method.routing_key
        self.mandatory = method.mandatory
        self.properties, self.body = properties, payload
        self.headers: dict[str, Any] = dict(properties.headers or {})
        self.number: int = self.headers["x-hub-publish"]
        self.raw = ContentHeader(0, 0, properties).marshal()[12:]

    @property
    def kind(self) -> str:
        """The kind of this publish: "forward", "retry", "park" or "report"."""
        if self.exchange == names.PARKED:
            return "park"
        if self.exchange in RETRY_QUEUES:
            return "retry"
        own = self.headers.get(names.HEADER_CLIENT) is None
        return "report" if own else "forward"

    @property
    def possible_duplicate(self) -> bool:
        return self.headers.get(names.HEADER_POSSIBLE_DUPLICATE) is True

    @property
    def error(self) -> dict[str, Any]:
        """The content of the error report that this publish carries."""
        message = orjson.loads(self.body)["content"][0]["jsonContent"]["embeddedJsonContent"][
            "message"
        ]
        found: dict[str, Any] = message["error"]
        return found

    @property
    def code(self) -> int:
        code: int = self.error["errorCode"]["statusCode"]
        return code

    @property
    def about(self) -> str:
        """The distributionID of the input that caused this publish."""
        if self.kind == "report":
            reference: str = self.error["referencedDistributionID"]
            return reference
        identifier: str = orjson.loads(self.body)["distributionID"]
        return identifier

    def __repr__(self) -> str:
        return f"<{self.kind} {self.number} to {self.exchange}/{self.key}>"


def publishes(data: bytes) -> list[Publish]:
    """Parse the written frames, and return the publishes in them."""
    found: list[Publish] = []
    while data:
        length, channel, method = frame.unmarshal(data)
        data = data[length:]
        assert isinstance(method, Basic.Publish), method
        length, header_channel, head = frame.unmarshal(data)
        data = data[length:]
        assert isinstance(head, ContentHeader) and header_channel == channel
        payload = b""
        while len(payload) < head.body_size:
            length, body_channel, piece = frame.unmarshal(data)
            data = data[length:]
            assert isinstance(piece, ContentBody) and body_channel == channel
            payload += piece.value
        found.append(Publish(channel, method, head.properties, payload))
    return found


class Wire:
    """A fake connection that passes everything written on it to a function."""

    def __init__(self, write: Callable[[bytes], None]) -> None:
        self.write = write


class Unplugged(Connections):
    """The real `Connections` logic for a flow and its outbox, without sockets."""

    def __init__(self, stage: Stage) -> None:
        self.flow, self.scope, self._loop, self._resumes = stage.flow, stage, stage, False  # type: ignore[assignment]
        self._publishing, self._consuming = Wire(stage.write_publishes), Wire(stage.write_acks)  # type: ignore[assignment]
        self._measuring = stage.measuring
        self._carry_out = stage.carry_out  # type: ignore[method-assign]


class Stage:
    """A flow with its connections unplugged; requests and observations are only noted. Pipelines
    have the channels 1, 2, … for both ways. Inboxes are measured at once, and their recipients keep
    up unless a test says otherwise.
    """

    def __init__(
        self,
        rules_in_use: Rules | None = None,
        *,
        pending_max_bytes: int = 64 * 1024 * 1024,
        unsettled_max_bytes: int = 64 * 1024 * 1024,
        decision_seconds: float = 0.0,
        without_processor: bool = False,
        observer: Observer | None = None,
    ) -> None:
        """With `without_processor`, the time that decisions take is not counted as CPU time."""
        self.now, self.wall = 1000.0, NOW
        self.breaker = CircuitBreaker()
        self.writes: list[tuple[str, int]] = []
        self.published: list[Publish] = []
        self.acked: list[tuple[int, int, bool]] = []
        self.again = 0
        self.isolated: list[Pipeline] = []
        self.past: list[Pipeline] = []
        self.probes: list[Output] = []
        self.relayed: list[Output] = []
        """Publishes in other vhosts."""
        self.behind: list[Pipeline] = []
        """Those that want to know what others told of vehicles."""
        self.broken: list[BrokerFailure] = []
        self.blocks: list[bool] = []
        self.pauses: list[bool] = []
        self.failures: list[str] = []
        self.received_from: list[Delivery] = []
        self.settlements: list[tuple[Delivery, float]] = []
        self.unreported: list[UndeliverableReport] = []
        self.without_parking: list[Delivery] = []
        self.not_running: set[str] = set()
        """The `info` inboxes that nack although they are not full."""
        self.outcomes: list[tuple[OutputKind, Outcome, float]] = []
        self.bugs: list[BaseException] = []
        self.held_up: list[tuple[Delivery, str]] = []
        self.warnings: list[tuple[Use, float]] = []
        """The sender and queue, and the used ratio, of each warning about a quota."""
        self.awaits_confirms = False
        """Whether a measurement first waits for the confirms of its inbox, as it does in a real
        session."""
        self.measures: list[Measure] = []
        self.rests: list[Rest] = []
        self.shared = SessionState(
            rules=rules_in_use or rules(EasyPack(), (*CLIENTS, NOWHERE)),
            breaker=self.breaker,
            quotas=Quotas(),
            observer=observer or self,
            marks=CrashMarkers(),
            pending_max_bytes=pending_max_bytes,
            clock=lambda: self.now + decision_seconds * len(self.received_from),
            wall=lambda: self.wall,
            processor=lambda: 0.0 if without_processor else self.shared.clock(),
            relay=lambda outputs: self.relayed.extend(outputs),
        )
        self.flow = Flow(self.shared, unsettled_max_bytes)
        self.broker, self.tasks = Broker(), Tasks(self.shared.clock)
        self.measuring = Measuring(
            self.shared.quotas,
            lambda: self.shared.rules,
            self.broker.depth,
            self.broker.ready_messages,
            observer or self,
            self.tasks.run,
        )
        self.tasks.run(self.measuring.refresh_often())
        self.tasks.run(self.measuring.count_without_positions_often())
        self._unconfirmed: dict[tuple[int, int], Publish] = {}
        """By channel and number."""
        self.connections = Unplugged(self)
        self.consumed, self.answered = self.connections.consumed, self.connections.published
        self.proceed, self.resume = self.connections.proceed, self.connections._resume
        self.pipelines: list[Pipeline] = []
        self._tags: dict[int, int] = {}
        self._last_channel = 0

    # ---- what the connections do -----------------------------------------------------------------

    def write_publishes(self, data: bytes) -> None:
        self.writes.append(("publish", len(data)))
        written = publishes(data)
        self.published += written
        self._unconfirmed |= {(publish.channel, publish.number): publish for publish in written}

    def write_acks(self, data: bytes) -> None:
        self.writes.append(("ack", len(data)))
        while data:
            length, channel, method = frame.unmarshal(data)
            data = data[length:]
            assert isinstance(method, Basic.Ack)
            self.acked.append((channel, method.delivery_tag, method.multiple))

    def call_soon(self, _: Callable[[], None]) -> None:
        self.again += 1

    def end(self, why: str) -> None:
        self.failures.append(why)

    def carry_out(self, request: Request) -> None:
        match request:
            case ProbeRequest(output):
                self.probes.append(output)
            case AskInboxes(nacked):
                for output in nacked:
                    self.finish(
                        output,
                        Outcome.FAILED if output.queue in self.not_running else Outcome.NACKED,
                    )
            case CatchUp(queue):
                self.behind.append(self.flow.pipelines[queue])
            case Measure():
                self.measures.append(request)
                measure = (
                    self.connections._measure if self.awaits_confirms else self._measure_at_once
                )
                self.tasks.run(measure(request))
            case Rest():
                self.rests.append(request)
                self.tasks.run(self.connections._rest(request))
            case Resubscribe(queue):
                pipeline = self.flow.pipelines[queue]
                (self.isolated if pipeline.prefetch == 1 else self.past).append(pipeline)
            case Broken(failure):
                self.broken.append(failure)
            case Alarm(blocked):
                self.blocks.append(blocked)
            case ReadInputs(reading):
                self.pauses.append(not reading)

    async def _measure_at_once(self, request: Measure) -> None:
        await self.measuring.after_batch(request.account, request.may_slow_down)
        self.flow.resume(request.queue)
        self.proceed()

    # ---- what the session does -------------------------------------------------------------------

    def advance(self, seconds: float) -> None:
        """Let time pass: pauses end, and the quotas are refreshed."""
        until = self.shared.clock() + seconds
        while self.tasks.next_at <= until:
            self.now += max(0.0, self.tasks.next_at - self.shared.clock())
            self.tasks.wake_next()
        self.now += max(0.0, until - self.shared.clock())

    def finish(self, output: Output, outcome: Outcome) -> None:
        """Give an output its outcome, as after a confirm timeout or a check of an `info` inbox."""
        self.flow.finish(output, outcome, self.now)
        self.proceed()

    def end_probe(self, output: Output, outcome: Outcome) -> None:
        """End a half-open probe with this outcome."""
        self.answer(output, self.breaker.probed(output.queue, outcome, 0.0))

    def answer(self, output: Output, outcome: Outcome) -> None:
        """Give a publish in another vhost its outcome."""
        if outcome is Outcome.CONFIRMED:
            self.inbox(output.queue, output.vhost).store(len(output.body))
        self.flow.answered(output, outcome, self.now)
        self.proceed()

    def catch_up(self, done: bool = True) -> None:
        """End the wait for the vehicle state, with success or with a timeout."""
        while self.behind:
            self.flow.catch_up(self.behind.pop(), done)
        self.proceed()

    def late(self, seconds: float = 30.0) -> list[Output]:
        """Return the outputs that have been unconfirmed for the given time."""
        return self.flow.silent_outputs(self.now - seconds)

    def try_held(self) -> None:
        self.flow.try_held()
        self.proceed()

    def replace_rules(self, changed: Rules) -> None:
        self.flow.replace_rules(changed)
        self.proceed()

    def stop(self) -> None:
        self.flow.stop()
        self.proceed()

    def leave(self, pipeline: Pipeline) -> None:
        """Make a pipeline stop deciding."""
        pipeline.stop()
        self.proceed()

    def abandon(self, pipeline: Pipeline) -> None:
        self.flow.abandon(pipeline)
        self.proceed()

    # ---- observer --------------------------------------------------------------------------------

    def received(self, delivery: Delivery, wall: float) -> None:
        self.received_from.append(delivery)

    def settled(self, delivery: Delivery, latency_seconds: float) -> None:
        self.settlements.append((delivery, latency_seconds))
        self.unreported += [delivery.unreported] if delivery.unreported else []

    def write_records(self) -> None: ...

    def parking_full(self, delivery: Delivery) -> None:
        self.without_parking.append(delivery)

    def outcome(self, kind: OutputKind, outcome: Outcome, latency_seconds: float) -> None:
        self.outcomes.append((kind, outcome, latency_seconds))

    def held(self, delivery: Delivery, reason: str) -> None:
        self.held_up.append((delivery, reason))

    def quota_warning(self, use: Use, used_ratio: float) -> None:
        self.warnings.append((use, used_ratio))

    def task_failed(self, error: BaseException) -> None:
        self.bugs.append(error)

    def bug(self, delivery: Delivery, error: BaseException) -> None:
        self.bugs.append(error)

    # ---- the broker's part -----------------------------------------------------------------------

    def inbox(self, queue: str, vhost: str = "") -> Inbox:
        """The model of a queue, by default in the stage's own vhost."""
        return self.broker.queues[vhost or self.shared.rules.vhost, queue]

    def pipeline(
        self,
        queue: str = QUEUE,
        role: Role = Role.DISPATCH,
        prefetch: int = 256,
        alone: bool = False,
    ) -> Pipeline:
        """An open pipeline on a fresh channel of each connection."""
        made = Pipeline(SourceQueue(queue, role), self.shared, prefetch, DuplicateWindow(), alone)
        self.pipelines.append(made)
        key = made.source.queue
        self.flow.pipelines[
            key if key not in self.flow.pipelines else f"{key} {len(self.pipelines)}"
        ] = made
        return self.reopen(made)

    def reopen(self, pipeline: Pipeline) -> Pipeline:
        """Replace both channels of a pipeline, as the session does after a failure."""
        self._last_channel += 1
        channel = Channel(self._last_channel)
        pipeline.publish_on(channel)  # type: ignore[arg-type]
        pipeline.consume_on(channel)  # type: ignore[arg-type]
        pipeline.restarting = False
        self.flow.by_publish[channel.number] = self.flow.by_consume[channel.number] = pipeline
        return pipeline

    def content(
        self,
        pipeline: Pipeline,
        payload: bytes | None = None,
        key: str = KEY,
        *,
        exchange: str = names.ENTRANCE,
        redelivered: bool = False,
        **values: Any,
    ) -> ReceivedMessage:
        """Build a delivery for a pipeline, with the next delivery tag."""
        channel = pipeline.consume_number
        tag = self._tags[channel] = self._tags.get(channel, 0) + 1
        raw = raw_properties(**values)
        return ReceivedMessage(
            channel=channel,
            tag=tag,
            redelivered=redelivered,
            reply_code=0,
            exchange=exchange,
            routing_key=key,
            raw_properties=raw,
            body=body() if payload is None else payload,
        )

    def from_hub(
        self, pipeline: Pipeline, payload: bytes | None = None, **values: Any
    ) -> ReceivedMessage:
        """Like `content`, but for a message that the hub itself published back to the queue."""
        headers = {**published_by(KEY), **values.pop("headers", {})}
        queue = pipeline.source.queue
        return self.content(
            pipeline, payload, queue, exchange=names.SHARD_EXCHANGE, headers=headers, **values
        )

    def deliver(self, pipeline: Pipeline, *payloads: bytes, **values: Any) -> None:
        """Deliver a batch of messages to the flow."""
        self.consumed(
            [self.content(pipeline, payload, **values) for payload in payloads or (body(),)]
        )

    def confirm(
        self,
        number: int,
        *,
        pipeline: Pipeline | None = None,
        multiple: bool = False,
        stored: bool = True,
    ) -> None:
        channel = (pipeline or self.pipelines[0]).outputs.channel
        covered = (
            [key for key in self._unconfirmed if key[0] == channel and key[1] <= number]
            if multiple
            else []
        )
        for key in covered or [(channel, number)]:
            publish = self._unconfirmed.pop(key, None)
            if stored and publish is not None:
                is_for_inbox = publish.exchange == names.INBOX_EXCHANGE
                self.inbox(publish.key if is_for_inbox else publish.exchange).store(
                    len(publish.body), is_position=publish.properties.priority == POSITION_PRIORITY
                )
        self.answered([Confirm(channel, number, multiple, stored)])

    def give_back(self, publish: Publish) -> None:
        """Return a publish as unroutable. The `basic.return` comes before the confirm."""
        self.answered(
            [self.return_of(publish), Confirm(publish.channel, publish.number, False, True)]
        )

    def return_of(self, publish: Publish) -> ReceivedMessage:
        return ReceivedMessage(
            channel=publish.channel,
            tag=0,
            redelivered=False,
            reply_code=312,
            exchange=publish.exchange,
            routing_key=publish.key,
            raw_properties=publish.raw,
            body=publish.body,
        )

    def block(self, blocked: bool = True) -> None:
        self.answered([Blocked(blocked)])

    def confirm_all(self, seen: int = 0) -> None:
        """Confirm every outstanding publish, and those that follow, until none is left."""
        while any(len(each.outputs) for each in self.pipelines):
            for each in self.pipelines:
                if len(each.outputs):
                    self.confirm(each.outputs.last_number, pipeline=each, multiple=True)

    # ---- what was seen ---------------------------------------------------------------------------

    @property
    def kinds(self) -> list[str]:
        return [publish.kind for publish in self.published]

    @property
    def last(self) -> Publish:
        return self.published[-1]

    def acked_tags(self, pipeline: Pipeline | None = None) -> list[int]:
        channel = (pipeline or self.pipelines[0]).consume_number
        return [tag for number, tag, _ in self.acked if number == channel]


def message(name: str, **changes: Any) -> bytes:
    """A message of SAMU to SDIS with an id of its own."""
    return body(SAMU, changes.pop("recipient", SDIS), distributionID=f"{SAMU.id}_{name}", **changes)


def identifiers(found: Iterable[Publish]) -> list[str]:
    """Return the names that `message` gave to the messages."""
    return [publish.about.rpartition("_")[2] for publish in found]
