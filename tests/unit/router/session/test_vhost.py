"""Tests of how a session carries out its flow's requests, without a real connection."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from types import SimpleNamespace
from typing import Any

import pytest
from yarl import URL

from router import names
from router.broker.statistics import Statistics
from router.core.assignment import Assignment, QueueConsumers
from router.core.limits.quota import Use
from router.core.publishing.duplicates import DuplicateWindow
from router.core.publishing.outcomes import SCOPES, BrokerFailure, CircuitBreaker, Scope
from router.core.routing.crash_markers import CrashMarkers
from router.core.routing.delivery import DeliveryState, Role
from router.core.routing.poison import DEAD_LETTERS_LATER_SECONDS
from router.errors import BrokerError
from router.session import vhost
from router.session.channels import Channels
from router.session.connections import Connections, Settings
from router.session.flow import Flow
from router.session.other_vhosts import OtherVhosts
from router.session.outbox import Alarm, Broken, ProbeRequest, ReadInputs, Resubscribe
from router.session.pipeline import Pipeline
from router.session.queues import Queues, may_hand_over
from router.session.scope import ConnectionScope
from router.session.shared import SourceQueue, sources_of
from router.session.vhost import VhostSession
from router.tasks import RestartedParts
from tests.support.virtual_time import run_in_virtual_time
from tests.unit.router.core.making import CLIENTS, SAMU, EasyPack, delivery, rules
from tests.unit.router.session.stage import QUEUE, Stage, message

NOTHING_KNOWN = Statistics(None, "v", "hubex-router", print)


class Slow:
    """A fake link that opens no channel until `due` channels have been requested.

    `subscribed` lists the queues that were subscribed to.
    """

    def __init__(self, due: int) -> None:
        self._due, self._asked, self._all = due, 0, asyncio.Event()
        self.subscribed: list[str] = []
        self.written: list[bytes] = []
        self.write = self.written.append

    async def channel(self, confirms: bool, timeout_seconds: float | None = None) -> Any:
        self._asked += 1
        if self._asked == self._due:
            self._all.set()
        await self._all.wait()
        return SimpleNamespace(
            number=self._asked,
            closing=asyncio.get_running_loop().create_future(),
            on_consumer_cancel_callbacks=set(),
            basic_qos=self._nothing,
            queue_declare=self._declare,
            basic_consume=self._subscribe,
        )

    async def close_channel(self, channel: Any) -> None: ...

    async def plain_channel(self) -> Any:
        raise BrokerError("the workers cannot be counted")

    async def _declare(self, queue: str, **_: Any) -> Any:
        return SimpleNamespace(message_count=0)

    async def _nothing(self, **_: Any) -> None: ...

    async def _subscribe(self, queue: str, *_: Any, **__: Any) -> None:
        self.subscribed.append(queue)


def run(play: Callable[[ConnectionScope], Awaitable[None]]) -> dict[BrokerFailure, int]:
    """Run one scope to its end; return what broke in it."""
    broken = dict.fromkeys(BrokerFailure, 0)

    async def live() -> None:
        scope = ConnectionScope(broken, print)
        try:
            await asyncio.wait_for(play(scope), 10.0)
        finally:
            await scope.cancel_tasks()

    run_in_virtual_time(live())
    return broken


async def soon(done: Callable[[], bool]) -> None:
    for _ in range(1000):
        if done():
            return
        await asyncio.sleep(0.005)
    raise AssertionError("not within five seconds")


def queues_of_a_lone_worker() -> Queues:
    return Queues(Assignment("me", {"me"}, (), "v"), NOTHING_KNOWN, 256)


# ---- one pair of connections ---------------------------------------------------------------------


@pytest.mark.parametrize("failure", BrokerFailure)
def test_each_broker_failure_is_counted_and_only_session_level_ones_end_the_session(
    failure: BrokerFailure,
) -> None:
    async def play(scope: ConnectionScope) -> None:
        assert scope.broke(failure, "why")
        assert scope.ended.done() is (SCOPES[failure] is Scope.SESSION)

    assert run(play) == dict.fromkeys(BrokerFailure, 0) | {failure: 1}


def test_only_the_first_failure_of_a_broker_session_is_counted() -> None:
    async def play(scope: ConnectionScope) -> None:
        scope.broke(BrokerFailure.HEARTBEAT_MISSED, "first")
        assert not scope.broke(BrokerFailure.CONNECTION_LOST, "its socket was cut")
        assert await scope.ended == "first"

    assert sum(run(play).values()) == 1


def test_an_exception_in_a_background_task_ends_the_broker_session() -> None:
    async def fail() -> None:
        raise ZeroDivisionError

    async def play(scope: ConnectionScope) -> None:
        scope.spawn(fail())
        assert await scope.ended == "ZeroDivisionError"

    run(play)


@pytest.mark.parametrize("alarm_seconds", [0.1, 0.3])
def test_the_broker_reply_timeout_restarts_after_a_resource_alarm(alarm_seconds: float) -> None:
    timeout_seconds = 0.2

    async def play(scope: ConnectionScope) -> None:
        clock = asyncio.get_running_loop().time
        waiting = asyncio.create_task(
            scope.answer(asyncio.Event().wait(), timeout_seconds, "silent")
        )
        scope.alarm(True)
        await asyncio.sleep(alarm_seconds)
        unblocked_at = clock()
        scope.alarm(False)
        with pytest.raises(BrokerError):
            await waiting
        assert clock() - unblocked_at >= timeout_seconds
        assert scope.ended.result() == "silent"

    run(play)


# ---- requests ------------------------------------------------------------------------------------


class Carrying(Connections):
    """Fake connections that only note which of their methods are called."""

    def __init__(self, stage: Stage, scope: ConnectionScope) -> None:
        self.asked: list[Any] = []
        self.scope, self.flow = scope, stage.flow
        self._alarm = lambda *facts: self.asked.append(facts)
        self._consuming = SimpleNamespace(pause_reading=self.asked.append)  # type: ignore[assignment]
        self.channels = SimpleNamespace(resubscribe=self._resubscribe)  # type: ignore[assignment]

    async def _resubscribe(self, pipeline: Any) -> None:
        self.asked.append(pipeline)


def test_the_broker_session_executes_resubscribe_pause_alarm_and_reconnect_requests() -> None:
    async def play(scope: ConnectionScope) -> None:
        stage = Stage()
        pipeline = stage.pipeline()
        made = Carrying(stage, scope)
        for request in (
            Resubscribe(QUEUE),
            ReadInputs(False),
            Alarm(True),
            Alarm(False),
        ):
            made._carry_out(request)
        assert not scope.blocked and not scope.ended.done()
        made._carry_out(Broken(BrokerFailure.SILENT, "why"))
        assert await scope.ended == "why"
        await asyncio.sleep(0)
        assert made.asked == [True, (True,), (False,), pipeline]

    assert run(play) == dict.fromkeys(BrokerFailure, 0) | {
        BrokerFailure.BLOCKED: 1,
        BrokerFailure.SILENT: 1,
    }


def test_a_half_open_probe_cancelled_before_it_starts_does_not_block_later_probes() -> None:
    """Otherwise no inbox would be probed again in this worker."""

    async def play(scope: ConnectionScope) -> None:
        stage = Stage()
        stage.breaker.open.add("x.in.message")
        assert stage.breaker.may_probe()
        made = Carrying(stage, scope)
        gone = SimpleNamespace(abort=lambda: None)
        made._consuming = made._publishing = made._probing = gone  # type: ignore[assignment]
        made._carry_out(ProbeRequest(SimpleNamespace(queue="x.in.message")))  # type: ignore[arg-type]
        await made.close(polite=False)
        assert stage.breaker.may_probe()

    run(play)


# ---- channels and queues -------------------------------------------------------------------------


def test_a_worker_subscribes_to_all_its_assigned_queues_concurrently() -> None:
    """Subscribing one by one is slow with a backlog, as each answer waits behind deliveries."""
    queues = [client.dispatch_queue for client in CLIENTS]

    async def play(scope: ConnectionScope) -> None:
        stage, consuming = Stage(rules(EasyPack())), Slow(len(queues))
        channels = Channels(scope, stage.flow, Slow(len(queues)), consuming, "me")  # type: ignore[arg-type]
        await queues_of_a_lone_worker().follow(scope, stage.flow, channels)
        assert sorted(consuming.subscribed) == sorted(source.queue for source in sources_of(queues))

    run(play)


def test_duplicate_detection_survives_a_reconnect_of_the_hub() -> None:
    """The ids must outlive the channel, as a client resends messages that it saw no confirm for."""
    queues, marked = queues_of_a_lone_worker(), []

    async def play(scope: ConnectionScope) -> None:
        stage = Stage()
        await queues.follow(scope, stage.flow, Channels(scope, stage.flow, Slow(1), Slow(1), "me"))  # type: ignore[arg-type]
        stage.deliver(stage.flow.pipelines[QUEUE], message("a"))
        marked.extend(publish.possible_duplicate for publish in stage.published)

    run(play)
    run(play)
    assert marked == [False, True]


def test_a_consumer_channel_is_not_closed_before_the_broker_answers_its_basic_consume() -> None:
    """The channel would be closed without the broker, and its consumer would hold the queue, read
    by nobody."""

    async def play(scope: ConnectionScope) -> None:
        stage, consuming, order = Stage(), Slow(1), []
        answer = asyncio.Event()

        async def subscribe(*_: Any, **__: Any) -> None:
            order.append("asked")
            await answer.wait()
            order.append("answered")

        async def close(_: Any) -> None:
            order.append("closed")

        consuming._subscribe, consuming.close_channel = subscribe, close  # type: ignore[method-assign]
        channels = Channels(scope, stage.flow, Slow(1), consuming, "me")  # type: ignore[arg-type]
        pipeline = stage.flow.pipelines[QUEUE] = Pipeline(
            SourceQueue(QUEUE, Role.DISPATCH), stage.shared, 16, DuplicateWindow(), False
        )
        scope.spawn(channels.open(pipeline))
        await soon(lambda: order == ["asked"])
        leaving = scope.spawn(channels.leave(pipeline))
        await asyncio.sleep(0.01)
        answer.set()
        await leaving
        assert order == ["asked", "answered", "closed"] and stage.flow.pipelines == {}

    run(play)


def test_a_worker_subscribes_to_the_dead_letter_queue_only_after_its_dispatch_queues() -> None:
    async def play(scope: ConnectionScope) -> None:
        stage, consuming, queues = (
            Stage(rules(EasyPack(), (SAMU,))),
            Slow(1),
            queues_of_a_lone_worker(),
        )
        queues.assignment.begin(time.monotonic())
        channels = Channels(scope, stage.flow, Slow(1), consuming, "me")  # type: ignore[arg-type]
        following = scope.spawn(queues.follow(scope, stage.flow, channels))
        await asyncio.sleep(DEAD_LETTERS_LATER_SECONDS / 2)
        assert set(consuming.subscribed).isdisjoint(names.DEAD_QUEUES)
        await following
        assert QUEUE in consuming.subscribed and set(consuming.subscribed[-3:]) == set(
            names.DEAD_QUEUES
        )

    run(play)


def test_restarting_a_consumer_reopens_both_its_channels_and_forgets_unconfirmed_publishes() -> (
    None
):
    async def play(scope: ConnectionScope) -> None:
        stage, consuming = Stage(), Slow(1)
        pipeline = stage.pipeline()
        channels = Channels(scope, stage.flow, Slow(1), consuming, "me")  # type: ignore[arg-type]
        stage.deliver(pipeline, message("a"), message("b"))
        channels.restart(pipeline, BrokerFailure.CHANNEL_CLOSED)
        await soon(lambda: bool(consuming.subscribed))
        assert not pipeline.restarting and len(pipeline.inputs) == len(pipeline.outputs) == 0

    run(play)


def test_a_configured_prefetch_of_one_is_not_mistaken_for_the_isolation_of_a_poison_message() -> (
    None
):
    """Otherwise each settled message would make the pipeline subscribe again."""
    stage = Stage()
    stage.deliver(stage.pipeline(prefetch=1))
    stage.confirm(1)
    assert stage.isolated == stage.past == []


def test_held_strict_order_messages_delay_a_queue_handover_by_up_to_a_minute() -> None:
    pipeline, held = Stage().pipeline(), delivery(b"{}")
    pipeline.inputs.arrive(held)
    assert may_hand_over(pipeline, 100.0)
    pipeline.inputs.move(held, DeliveryState.HELD)
    assert [may_hand_over(pipeline, now) for now in (100.0, 159.9, 160.0)] == [False, False, True]
    pipeline.inputs.move(held, DeliveryState.UNSETTLED)
    assert may_hand_over(pipeline, 160.0)
    pipeline.inputs.move(held, DeliveryState.HELD)
    assert not may_hand_over(pipeline, 170.0), "the minute counts from the next time"


# ---- the session ---------------------------------------------------------------------------------


def session(status: Callable[[bool, str], None], statistics: Any = NOTHING_KNOWN) -> VhostSession:
    return VhostSession(
        url=lambda role: URL("amqp://nowhere"),
        rules=rules(EasyPack()),
        assignment=Assignment("me", {"me"}, (), "v"),
        statistics=statistics,
        settings=Settings("me", 256, 30.0, 1000, 1000, 1000),
        observer=Stage(),
        marks=CrashMarkers(),
        status=status,
        tls=lambda: None,
        others=OtherVhosts(
            "v",
            lambda _, __: URL("amqp://nowhere"),
            lambda: None,
            1000,
            30.0,
            print,
            RestartedParts(print),
        ),
    )


class Brief(Connections):
    """Fake connections to a broker that is always available."""

    met_unreadable = False

    def __init__(self, settings: Settings, scope: ConnectionScope, flow: Flow, **_: Any) -> None:
        self.scope, self.flow = scope, flow
        self.channels = Channels(scope, flow, Slow(1), Slow(1), settings.worker)  # type: ignore[arg-type]

    async def open(self) -> None: ...

    async def close(self, polite: bool) -> None:
        await self.scope.cancel_tasks()

    async def probe_often(self) -> None:
        await asyncio.Event().wait()

    def proceed(self) -> None: ...


@pytest.mark.parametrize("comes", (True, False))
def test_a_session_becomes_ready_when_it_is_the_active_consumer_or_after_a_timeout(
    comes: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise the first messages after `ready` would come again from the other worker, as
    possible duplicates."""
    monkeypatch.setattr(vhost, "Connections", Brief)
    monkeypatch.setattr(vhost, "FOLLOW_SECONDS", 0.01)
    monkeypatch.setattr("router.session.queues.DEAD_LETTERS_LATER_SECONDS", 0.0)
    monkeypatch.setattr("router.core.assignment.LISTING_SECONDS_PER_QUEUE", 0.0)
    monkeypatch.setattr(vhost, "SETTLING_MAX_SECONDS", 0.1)
    readings = 0
    said: list[tuple[bool, int]] = []

    async def read() -> dict[str, QueueConsumers]:
        nonlocal readings
        readings += 1
        consumers = QueueConsumers(
            frozenset(("me", "other")), "me" if comes and readings > 3 else "other"
        )
        return dict.fromkeys(made._queues.windows, consumers)

    statistics = SimpleNamespace(consumers=read, ready_messages=NOTHING_KNOWN.ready_messages)
    made = session(lambda ready, _: said.append((ready, readings)), statistics)

    async def play() -> None:
        running = asyncio.create_task(made.run())
        await soon(lambda: bool(said))
        await made.stop(1.0)
        await running

    monkeypatch.setattr(made._queues.assignment, "owned", lambda: 1)
    owner = made._queues.assignment._wanted
    monkeypatch.setattr(
        made._queues.assignment,
        "_wanted",
        lambda now: {queue: type(each)("me", "other") for queue, each in owner(now).items()},
    )
    run_in_virtual_time(play())
    ready, after = said[0]
    assert ready and (after == 4 if comes else after > 4)


def test_a_queue_whose_prefetch_is_full_of_held_messages_counts_as_stalled() -> None:
    stage, made = Stage(), session(lambda *_: None)
    for count in (2, 1):
        pipeline = stage.pipeline(prefetch=2)
        for _ in range(count):
            pipeline.inputs.arrive(delivery(b"", "a.out.message"))
            pipeline.inputs.move(pipeline.inputs.take(), DeliveryState.HELD)
    made._connections = stage.connections
    assert (made.gauges()["held_messages"], made.gauges()["stalled_queues"]) == (3, 1)


def test_the_gauge_of_a_quota_is_set_to_zero_once_when_the_quota_is_no_longer_in_use() -> None:
    made = session(lambda *_: None)
    use = Use(SAMU.id, "", "x.in.message")
    made._measuring.used_ratios, made._measuring.floods = {use: 0.7}, {use}
    gauges = {("quota_used_ratio", use): 0.7, ("flooding", use): 1}
    assert made.sender_gauges() == gauges
    made._measuring.used_ratios, made._measuring.floods = {}, set()
    assert [made.sender_gauges(), made.sender_gauges()] == [dict.fromkeys(gauges, 0), {}]


def test_the_session_keeps_and_exports_open_circuit_breakers_without_a_connection() -> None:
    made = session(lambda *_: None)
    assert isinstance(made._breaker, CircuitBreaker)
    made._breaker.open.add("x.in.message")
    assert made.gauges()["suspect_inboxes"] == 1
