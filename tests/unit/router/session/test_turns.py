"""Tests of scheduling: quiet queues are not delayed, and a flood is written in large batches."""

import pytest

from router import names
from router.core.routing.delivery import Delivery, Role
from router.session.flow import REST_FROM_SECONDS, SLICE_DELIVERIES
from tests.unit.router.core.making import SAMU, SDIS, body
from tests.unit.router.session.stage import QUEUE, SHARED_QUEUE, Stage, identifiers, message


def test_a_flooded_queue_delays_another_queue_by_at_most_one_batch(stage: Stage) -> None:
    flood, calm = stage.pipelines[0], stage.pipeline(SDIS.dispatch_queue)
    stage.block()
    stage.deliver(flood, *(message(str(at)) for at in range(200)))
    stage.deliver(calm, body(SDIS, SAMU, distributionID="x_calm"), key=SDIS.publish_keys[0])
    stage.block(False)
    order = identifiers(stage.published)
    assert order.index("calm") == SLICE_DELIVERIES
    assert [name for name in order if name != "calm"] == [str(at) for at in range(200)]


def test_busy_queues_are_served_round_robin_in_batches_of_16_messages(stage: Stage) -> None:
    flood, other = stage.pipelines[0], stage.pipeline(SDIS.dispatch_queue)
    stage.block()
    stage.deliver(flood, *(message(f"a{at}") for at in range(40)))
    payloads = [body(SDIS, SAMU, distributionID=f"x_b{at}") for at in range(40)]
    stage.deliver(other, *payloads, key=SDIS.publish_keys[0])
    stage.block(False)
    runs = "".join(name[0] for name in identifiers(stage.published))
    assert runs == ("a" * 16 + "b" * 16) * 2 + "a" * 8 + "b" * 8


def test_routing_yields_after_its_time_slice_and_resumes_with_the_next_queue() -> None:
    stage = Stage(decision_seconds=0.015)
    flood, calm = stage.pipeline(), stage.pipeline(SDIS.dispatch_queue)
    stage.block()
    stage.deliver(flood, *(message(f"a{at}") for at in range(40)))
    stage.deliver(calm, body(SDIS, SAMU, distributionID="x_calm"), key=SDIS.publish_keys[0])
    stage.flow.blocked_since = None
    stage.proceed()
    # Sixteen that cost a second each would be a worker that hangs.
    assert (len(stage.published), stage.again) == (1, 1)
    assert stage.writes[-1][0] == "publish"  # what was decided is written, not held back
    stage.resume()
    assert identifiers(stage.published)[1] == "calm"


def test_deliveries_read_between_two_time_slices_are_routed_only_when_routing_resumes() -> None:
    """With a turn for each read, a flood would keep other deliveries waiting in the socket."""
    stage = Stage(decision_seconds=0.015)
    flood, calm = stage.pipeline(), stage.pipeline(SDIS.dispatch_queue)
    stage.block()
    stage.deliver(flood, *(message(f"a{at}") for at in range(40)))
    stage.block(False)
    for at in range(40, 60):
        stage.deliver(flood, message(f"a{at}"))
    stage.deliver(calm, body(SDIS, SAMU, distributionID="x_calm"), key=SDIS.publish_keys[0])
    assert (len(stage.published), stage.again) == (1, 1)
    stage.confirm(1)
    assert stage.acked_tags() == [1]  # what is settled is acknowledged meanwhile
    for turn in range(1, 3):
        stage.resume()
        assert (len(stage.published), stage.again) == (turn + 1, turn + 1)
    assert "calm" in identifiers(stage.published)


def test_a_slow_message_ends_the_time_slice_and_quiet_queues_go_before_busy_ones() -> None:
    stage = Stage(decision_seconds=21 / 8192)  # exact as a float, so that equal times are equal
    flood, other, calm = stage.pipeline(), stage.pipeline(), stage.pipeline(SDIS.dispatch_queue)
    stage.deliver(flood, *(message(f"a{at}") for at in range(40)))
    assert (len(stage.published), stage.again) == (1, 1)
    stage.deliver(other, *(message(f"b{at}") for at in range(40)))
    stage.resume()
    stage.resume()
    stage.deliver(calm, body(SDIS, SAMU, distributionID="x_calm"), key=SDIS.publish_keys[0])
    stage.resume()
    assert identifiers(stage.published) == ["a0", "b0", "a1", "calm"]
    for _ in range(4):
        stage.resume()
    assert identifiers(stage.published) == ["a0", "b0", "a1", "calm", "b1", "a2", "b2", "a3"]


def test_waiting_for_a_cpu_does_not_make_a_message_count_as_slow_for_scheduling() -> None:
    stage = Stage(decision_seconds=0.0025, without_processor=True)
    stage.deliver(stage.pipeline(), *(message(f"a{at}") for at in range(40)))
    assert (len(stage.published), stage.again) == (4, 1)  # the turn's 10 ms ended it


@pytest.fixture
def costly() -> Stage:
    """Set up 40 messages of 2.5 ms each: one is published, two wait for the end of the turn."""
    stage = Stage(decision_seconds=0.0025)
    stage.deliver(stage.pipeline(), *(message(f"a{at}") for at in range(40)))
    for _ in range(2):
        stage.resume()
    assert (len(stage.received_from), identifiers(stage.published)) == (3, ["a0"])
    return stage


def test_publishes_of_a_flooded_queue_are_written_to_the_socket_once_per_time_slice(
    costly: Stage,
) -> None:
    costly.confirm(1)
    assert costly.acked_tags() == [1]  # acknowledgements wait for nothing
    written = len(costly.writes)
    for _ in range(2):
        costly.resume()
    assert [kind for kind, *_ in costly.writes[written:]] == ["publish"]
    assert identifiers(costly.published) == [f"a{at}" for at in range(5)]


def test_buffered_publishes_are_flushed_when_the_worker_stops_routing(costly: Stage) -> None:
    costly.stop()
    costly.resume()
    assert identifiers(costly.published) == ["a0", "a1", "a2"]


def test_buffered_publishes_are_flushed_before_their_channel_is_closed(costly: Stage) -> None:
    """A publish on a closed channel would end the connection."""
    costly.leave(costly.pipelines[0])
    assert identifiers(costly.published) == ["a0", "a1", "a2"]


@pytest.fixture
def backlog() -> Stage:
    """Set up 250 messages of 3 ms each. One turn's publishes are written, the next buffered."""
    stage = Stage(decision_seconds=0.003, without_processor=True)
    stage.deliver(stage.pipeline(), *(message(f"a{at}") for at in range(250)))
    stage.resume()
    assert (len(stage.received_from), len(stage.published)) == (8, 4)
    return stage


def test_publishes_of_a_large_backlog_are_flushed_every_50_ms_and_more_often_near_its_end(
    backlog: Stage,
) -> None:
    batches = []
    while backlog.flow.must_read:
        before = len(backlog.published)
        backlog.resume()
        batches.append(len(backlog.published) - before)
    assert batches[:9] == [0, 0, 0, 20, 0, 0, 0, 0, 20]
    assert batches[-15:] == [4] * 14 + [2]
    assert identifiers(backlog.published) == [f"a{at}" for at in range(250)]


def test_a_quiet_queue_is_not_delayed_by_the_write_batching_of_a_backlog(backlog: Stage) -> None:
    calm = backlog.pipeline(SDIS.dispatch_queue)
    for name in ("first", "second"):  # the second comes while its pipeline still counts as busy
        backlog.deliver(
            calm, body(SDIS, SAMU, distributionID=f"x_{name}"), key=SDIS.publish_keys[0]
        )
        backlog.resume()
        assert name in identifiers(backlog.published)


def test_a_queue_with_steady_light_traffic_does_not_starve_a_queue_with_a_backlog() -> None:
    stage = Stage(decision_seconds=0.0025)
    flood, steady = stage.pipeline(), stage.pipeline()
    stage.deliver(flood, *(message(f"a{at}") for at in range(40)))
    for at in range(10):
        stage.deliver(steady, message(f"b{at}"))
        stage.resume()
    assert [name[0] for name in identifiers(stage.published)].count("a") >= 5


class Priced(Stage):
    """A stage on which a decision takes a time that depends on its queue."""

    def __init__(self, seconds_by_queue: dict[str, float]) -> None:
        super().__init__()
        self._seconds_by_queue = seconds_by_queue

    def received(self, delivery: Delivery, wall: float) -> None:
        super().received(delivery, wall)
        self.now += self._seconds_by_queue[delivery.queue]

    def decided(self, queue: str) -> int:
        return sum(delivery.queue == queue for delivery in self.received_from)


def test_a_queue_of_costly_messages_gets_no_more_time_than_a_queue_of_cheap_ones() -> None:
    stage = Priced({QUEUE: 0.008, SDIS.dispatch_queue: 0.0001})
    stage.block()
    stage.deliver(stage.pipeline(), *[message("costly")] * 100)
    stage.deliver(
        stage.pipeline(SDIS.dispatch_queue), *[body(SDIS, SAMU)] * 240, key=SDIS.publish_keys[0]
    )
    stage.block(False)
    while stage.decided(SDIS.dispatch_queue) < 240:
        stage.resume()
    assert stage.decided(QUEUE) in (3, 4)  # the cheap ones took 24 ms in all


def test_an_idle_queue_does_not_accumulate_scheduling_credit() -> None:
    stage = Priced({QUEUE: 0.002, SDIS.dispatch_queue: 0.002})
    late = stage.pipeline(SDIS.dispatch_queue)
    stage.deliver(stage.pipeline(), *[message("a")] * 200)
    while stage.decided(QUEUE) < 100:
        stage.resume()
    stage.deliver(late, *[body(SDIS, SAMU)] * 100, key=SDIS.publish_keys[0])
    for _ in range(20):
        stage.resume()
    assert 9 <= stage.decided(SDIS.dispatch_queue) <= 11


def test_a_queue_is_paused_for_as_long_as_its_slow_message_took_while_others_are_served() -> None:
    stage = Priced({QUEUE: 0.5, SDIS.dispatch_queue: 0.0})
    stage.deliver(stage.pipeline(), message("a"), message("b"))
    stage.resume()
    stage.deliver(
        stage.pipeline(SDIS.dispatch_queue),
        body(SDIS, SAMU, distributionID="x_calm"),
        key=SDIS.publish_keys[0],
    )
    stage.advance(0.49)
    assert identifiers(stage.published) == ["a", "calm"]
    stage.advance(0.02)
    stage.resume()
    assert identifiers(stage.published) == ["a", "calm", "b"]


def test_a_queue_paused_after_a_slow_message_still_sends_acks_and_can_be_drained() -> None:
    stage = Priced({QUEUE: 0.5})
    stage.deliver(stage.pipeline(), message("a"), message("b"))
    stage.resume()
    stage.stop()
    stage.confirm(1)
    assert stage.acked_tags() == [1] and len(stage.pipelines[0].inputs) == 0
    stage.advance(1.0)
    assert identifiers(stage.published) == ["a"]


@pytest.mark.parametrize(
    ("queue", "role", "seconds", "without_processor"),
    [
        (QUEUE, Role.DISPATCH, 0.9 * REST_FROM_SECONDS, False),
        (QUEUE, Role.DISPATCH, 0.5, True),
        (SHARED_QUEUE, Role.DISPATCH, 0.5, False),
        (names.UNKNOWN_QUEUE, Role.UNKNOWN, 0.5, False),
    ],
    ids=("not so costly", "waiting for a processor", "shared queue", "unknown keys"),
)
def test_a_slow_message_does_not_pause_its_queue_if_it_used_little_cpu_or_the_queue_is_shared(
    queue: str, role: Role, seconds: float, without_processor: bool
) -> None:
    stage = Stage(decision_seconds=seconds, without_processor=without_processor)
    stage.deliver(stage.pipeline(queue, role), message("a"), message("b"))
    stage.resume()
    assert (len(stage.received_from), stage.rests) == (2, [])
