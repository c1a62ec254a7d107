"""A state machine test that no message gets stuck, is acked too early, or is retried at once.

`test_settlement` checks the bytes written in one vhost. This machine checks the outputs instead, so
it also covers relays, vehicle state, quotas, dead letters, overdue requests and hand-overs.
"""

from collections import Counter
from math import inf

import msgspec
from hypothesis import Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule
from msgspec.structs import replace

from router import names
from router.amqp.reader import Confirm, ReceivedMessage
from router.core.directory.clients import Ordering
from router.core.limits.quota import QueueLimits
from router.core.protocol.overdue import Overdue, Reason
from router.core.publishing.outcomes import Outcome, OutputKind
from router.core.publishing.outputs import Output
from router.core.routing.decisions import Convert
from router.core.routing.delivery import Delivery, DeliveryState, Role, UndeliverableReason
from router.session.pipeline import Pipeline
from tests.support import seeds
from tests.unit.router.core.making import FIRE, SAMU, SAMU2, published_by
from tests.unit.router.session.stage import KEY, Stage
from tests.unit.router.session.two_vhosts import (
    AMBULANCE,
    HERE,
    THERE,
    a_case,
    changed,
    listed,
    rules_between,
    vehicle,
)

VEHICLE, INFO, PREFETCH = vehicle("a", "DEPART"), SAMU.inbox("info"), 8
REQUEST = msgspec.json.encode(Overdue(f"{SAMU.id}_1", SAMU.id, FIRE.id, Reason.NOT_ACKNOWLEDGING))
SENT = (
    listed("1", VEHICLE),
    listed("2", VEHICLE, AMBULANCE),
    listed("3", AMBULANCE),
    changed("4", VEHICLE, "ARRIVEE", 1),
    a_case("5"),
    b"rubbish",
)
OTHER_QUEUES = {
    names.DEAD_INBOX: (Role.DEAD_INBOX, FIRE.inboxes[0], a_case()),
    names.DEAD_SHARD: (Role.DEAD_SHARD, KEY, a_case()),
    names.DEAD_PARKED: (Role.DEAD_PARKED, names.PARKED, a_case()),
    names.OVERDUE: (Role.OVERDUE, "", REQUEST),
}
SMALL_LIMITS = QueueLimits(inbox_bytes=40_000, retry_bytes=40_000, parked_bytes=40_000)
"""A few messages use up each quota."""
ANSWERS = (
    Outcome.CONFIRMED,
    Outcome.CONFIRMED,
    Outcome.NACKED,
    Outcome.NACKED,
    Outcome.FAILED,
    Outcome.RETURNED,
)
Place = tuple[int, int]
"""The channel and the tag of a delivery."""


class Witness(Stage):
    """Checks each settlement against the outputs of its input."""

    def __init__(self) -> None:
        super().__init__(rules_between(HERE, THERE), pending_max_bytes=40_000)
        self.stored: set[Delivery] = set()
        self.settled_places: set[Place] = set()

    def open_outputs(self) -> list[Output]:
        here = [
            output for pipeline in self.pipelines for output in pipeline.outputs.older_than(inf)
        ]
        return [*here, *self.relayed, *self.probes]

    def settled(self, delivery: Delivery, latency_seconds: float) -> None:
        assert delivery.state is DeliveryState.UNSETTLED
        assert delivery in self.stored or delivery.unreported is not None
        assert all(output.delivery is not delivery for output in self.open_outputs())
        assert (
            delivery.unreported != (SAMU.id, UndeliverableReason.INBOX_FULL)
            or INFO not in self.not_running
        )
        self.settled_places.add((self.flow.pipelines[delivery.queue].consume_number, delivery.tag))
        super().settled(delivery, latency_seconds)


class EveryRole(RuleBasedStateMachine):
    def __init__(self) -> None:
        super().__init__()
        self.stage = stage = Witness()
        stage.pipeline(prefetch=PREFETCH)
        for queue, (role, _, _) in OTHER_QUEUES.items():
            stage.pipeline(queue, role, PREFETCH)
        self.unacknowledged: dict[Place, ReceivedMessage] = {}
        self.left_to_broker: set[Place] = set()
        """The deliveries that were pending at a hand-over. The worker forgets them at once, and
        they stay unacknowledged until their channel closes."""

    # ---- what comes ------------------------------------------------------------------------------

    @rule(payloads=st.lists(st.sampled_from(SENT), min_size=1, max_size=6))
    def the_client_publishes(self, payloads: list[bytes]) -> None:
        self.deliver([self.stage.content(self.stage.pipelines[0], payload) for payload in payloads])

    @rule(queue=st.sampled_from(tuple(OTHER_QUEUES)), count=st.integers(1, 5))
    def another_queue_delivers(self, queue: str, count: int) -> None:
        pipeline, (_, key, payload) = self.stage.flow.pipelines[queue], OTHER_QUEUES[queue]
        content = self.stage.content
        self.deliver(
            [
                content(pipeline, payload, key, exchange=queue, headers=published_by())
                for _ in range(count)
            ]
        )

    def deliver(self, contents: list[ReceivedMessage]) -> None:
        self.unacknowledged |= {(content.channel, content.tag): content for content in contents}
        self.stage.consumed(list(contents))

    @initialize(
        ordering=st.sampled_from(Ordering), limits=st.sampled_from((QueueLimits(), SMALL_LIMITS))
    )
    def the_client_has_an_ordering(self, ordering: Ordering, limits: QueueLimits) -> None:
        self.ordering, self.limits = ordering, limits
        self.the_directory_changes(reports=True)

    @rule(reports=st.sampled_from((True, True, False)))
    def the_directory_changes(self, reports: bool) -> None:
        client = replace(SAMU, ordering=self.ordering, reports=reports)
        self.stage.replace_rules(
            replace(rules_between(HERE, THERE, client, SAMU2), limits=self.limits)
        )

    @rule(is_read=st.booleans(), answer_seconds=st.sampled_from((0.0, 0.5, 2.0)))
    def the_recipients_inbox_changes(self, is_read: bool, answer_seconds: float) -> None:
        inbox = self.stage.inbox(FIRE.inboxes[0], "there")
        if is_read:
            inbox.regain_reader()
        else:
            inbox.lose_reader()
        self.stage.broker.answer_seconds = answer_seconds

    @rule(seconds=st.sampled_from((1.0, 11.0, 61.0, 601.0)))
    def time_passes(self, seconds: float) -> None:
        self.stage.advance(seconds)
        self.stage.try_held()

    @rule(is_running=st.booleans(), is_suspect=st.booleans())
    def the_info_inbox_changes(self, is_running: bool, is_suspect: bool) -> None:
        self.stage.not_running = set() if is_running else {INFO}
        self.stage.breaker.open = {INFO} if is_suspect else set()

    @precondition(lambda self: self.stage.behind)
    @rule(done=st.sampled_from((True, True, False)))
    def the_records_are_read(self, done: bool) -> None:
        self.stage.catch_up(done)

    # ---- the broker's answers --------------------------------------------------------------------

    @precondition(lambda self: self.stage.open_outputs())
    @rule(
        at=st.integers(0, 30), outcomes=st.lists(st.sampled_from(ANSWERS), min_size=1, max_size=4)
    )
    def the_broker_answers(self, at: int, outcomes: list[Outcome]) -> None:
        for outcome in outcomes:
            if outputs := self.stage.open_outputs():
                self.answer(outputs[at % len(outputs)], outcome)

    @rule(failing=st.sets(st.sampled_from(OutputKind)))
    def the_broker_answers_everything_while_the_clock_stands(
        self, failing: set[OutputKind]
    ) -> None:
        for _ in range(20 * len(self.unacknowledged) + 20):
            self.stage.catch_up()
            if not (outputs := self.stage.open_outputs()):
                return
            self.answer(
                outputs[0], Outcome.NACKED if outputs[0].kind in failing else Outcome.CONFIRMED
            )
        raise AssertionError("a loop without a pause")

    def answer(self, output: Output, outcome: Outcome) -> None:
        stage = self.stage
        if outcome is Outcome.CONFIRMED and output.kind is not OutputKind.RECORD:
            stage.stored.add(output.delivery)
        if output in stage.probes:
            stage.probes.remove(output)
            stage.end_probe(output, outcome)
        elif output in stage.relayed:
            self.vehicles_keep_their_order()
            stage.relayed.remove(output)
            stage.answer(output, outcome)
        else:
            ledger = stage.flow.pipelines[output.delivery.queue].outputs
            number = next(number for number, each in ledger._open.items() if each is output)
            output.returned = (
                outcome is Outcome.RETURNED and output.exchange == names.INBOX_EXCHANGE
            )
            is_stored = output.returned or outcome is Outcome.CONFIRMED
            stage.answered([Confirm(ledger.channel, number, False, is_stored)])

    # ---- the end of a channel --------------------------------------------------------------------

    @rule(which=st.integers(0, len(OTHER_QUEUES)), failing=st.sets(st.sampled_from(OutputKind)))
    def a_queue_is_handed_over(self, which: int, failing: set[OutputKind]) -> None:
        """Check that the queue drains without time passing, whatever the broker answers."""
        pipeline = self.stage.pipelines[which]
        self.left_to_broker = {
            (pipeline.consume_number, each.tag) for each in pipeline.inputs.pending
        }
        self.stage.leave(pipeline)
        self.the_broker_answers_everything_while_the_clock_stands(failing)
        assert len(pipeline.inputs) == 0
        self.reopen(pipeline)

    @rule(which=st.integers(0, len(OTHER_QUEUES)))
    def a_pipeline_fails(self, which: int) -> None:
        self.reopen(self.stage.pipelines[which])

    def reopen(self, pipeline: Pipeline) -> None:
        self.acknowledgements_are_right()
        places = [place for place in self.unacknowledged if place[0] == pipeline.consume_number]
        self.stage.abandon(pipeline)
        self.stage.reopen(pipeline)
        self.left_to_broker = set()
        contents, channel = (
            [self.unacknowledged.pop(place) for place in places],
            pipeline.consume_number,
        )
        self.deliver(
            [
                replace(each, channel=channel, tag=self.stage.content(pipeline).tag)
                for each in contents
            ]
        )

    # ---- the laws --------------------------------------------------------------------------------

    @invariant()
    def acknowledgements_are_right(self) -> None:
        stage = self.stage
        assert (stage.bugs, stage.broken, stage.failures) == ([], [], [])
        for channel, tag, multiple in stage.acked:
            earlier = [
                place
                for place in self.unacknowledged
                if multiple and place[0] == channel and place[1] < tag
            ]
            for place in (*earlier, (channel, tag)):
                assert place in stage.settled_places, "only what is settled is acknowledged"
                del self.unacknowledged[place]  # a second acknowledgement would cost the channel
        stage.acked.clear()
        in_worker = {
            (pipeline.consume_number, each.tag)
            for pipeline in stage.pipelines
            for each in in_hand(pipeline)
        }
        assert in_worker | self.left_to_broker == self.unacknowledged.keys(), "none is forgotten"

    @invariant()
    def bytes_and_held_messages_are_counted(self) -> None:
        by_state: Counter[DeliveryState] = Counter()
        for pipeline in self.stage.pipelines:
            deliveries = in_hand(pipeline)
            assert pipeline.inputs.held == sum(
                each.state is DeliveryState.HELD for each in deliveries
            )
            for each in deliveries:
                assert each.counted_bytes == len(each.body) or each.state is DeliveryState.UNSETTLED
                by_state[each.state] += each.counted_bytes
        assert self.stage.shared.sizes.by_state == [by_state[place] for place in DeliveryState]

    @invariant()
    def what_is_unsettled_waits_for_an_answer(self) -> None:
        awaited = {output.delivery for output in self.stage.open_outputs()}
        for pipeline in self.stage.pipelines:
            assert {
                each for each in in_hand(pipeline) if each.state is DeliveryState.UNSETTLED
            } <= awaited

    @invariant()
    def vehicles_keep_their_order(self) -> None:
        """No message about the case goes out while an earlier one waits to be converted or
        stored."""
        pipeline = self.stage.pipelines[0]
        for output in self.stage.relayed:
            delivery = output.delivery
            if delivery.ledger is pipeline.inputs and delivery.body in SENT[:4]:
                earlier = [
                    each
                    for each in in_hand(pipeline)
                    if each.tag < delivery.tag and each.body in SENT[:4]
                ]
                assert not [each for each in earlier if isinstance(each.decision, Convert)]

    def teardown(self) -> None:
        """When the broker stores again, everything is acknowledged."""
        self.the_info_inbox_changes(is_running=True, is_suspect=False)
        self.the_recipients_inbox_changes(is_read=True, answer_seconds=0.0)
        for _ in range(3):
            self.the_broker_answers_everything_while_the_clock_stands(set())
            self.time_passes(1.0)
        self.acknowledgements_are_right()
        assert self.unacknowledged == {} and not any(self.stage.shared.sizes.by_state)
        assert not any(pipeline.waiting.sequences for pipeline in self.stage.pipelines)


def in_hand(pipeline: Pipeline) -> list[Delivery]:
    return [*pipeline.inputs._taken, *pipeline.inputs.pending]


TestEveryRole = EveryRole.TestCase
# Shrinking takes minutes.
TestEveryRole.settings = settings(
    max_examples=seeds.examples(100), stateful_step_count=30, phases=(Phase.generate,)
)


def test_a_paused_queue_is_handed_over_without_acknowledging_its_pending_deliveries() -> None:
    machine = EveryRole()
    machine.the_client_has_an_ordering(Ordering.RELAXED, SMALL_LIMITS)
    machine.the_recipients_inbox_changes(is_read=True, answer_seconds=2.0)
    machine.the_client_publishes([a_case("5")] * 4)
    pipeline = machine.stage.pipelines[0]
    assert pipeline.is_paused and pipeline.inputs.pending

    machine.a_queue_is_handed_over(0, failing=set())

    assert machine.unacknowledged, "the broker delivers them again"
    machine.teardown()
