"""A state machine test that no input is acknowledged before all its outputs are confirmed.

The machine plays the broker, in random order. It delivers, redelivers after a channel closes,
confirms singly or in batches, nacks, returns and blocks. It keeps its own accounts (the "books")
from the written bytes alone, and checks each acknowledgement against them.
"""

from collections.abc import Iterable
from typing import Any

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule
from msgspec import structs

from router import names
from router.amqp.reader import Confirm, ReceivedMessage
from router.core.directory.clients import Client, Ordering
from router.core.publishing.outcomes import Outcome, OutputKind
from router.core.publishing.outputs import Output
from router.core.routing.decisions import Rules
from router.core.routing.delivery import (
    Delivery,
    DeliveryState,
    Role,
    UndeliverableReason,
    UndeliverableReport,
)
from router.session.flow import TURN_SECONDS
from router.session.pipeline import Pipeline
from router.session.shared import PipelineState
from tests.support import seeds
from tests.unit.router.core.making import (
    SAMU,
    SAMU2,
    SDIS,
    EasyPack,
    body,
    published_by,
    rules,
    when,
)
from tests.unit.router.session.stage import KEY, NOWHERE, SHARED_QUEUE, Publish, Stage, message

NEW = Client("fr.health.new")
"""Known by some versions of the directory."""
OPEN, STORED, RETURNED, NACKED, VOID = "open", "stored", "returned", "nacked", "void"
ENDED = "parked until it expired"
KINDS = (
    "good",
    "good",
    "good",
    "nowhere",
    "expired",
    "rubbish",
    "poison",
    "unknown",
    "late in a retry queue",
)


class Input:
    """A message in a dispatch queue, and what the books say of it in its present channel."""

    def __init__(self, name: str, kind: str, pipeline: Pipeline) -> None:
        self.name, self.kind, self.pipeline = name, kind, pipeline
        self.deliveries = 0
        self.done = False
        self.unreported: UndeliverableReport | None = None
        self.tag = 0
        self.channel = 0
        self.publishes: list[Publish] = []
        self.trials: list[tuple[Output, str]] = []

    def begin(self, content: ReceivedMessage) -> None:
        self.tag, self.channel = content.tag, content.channel
        self.deliveries += 1
        self.publishes, self.trials = [], []


class Books(RuleBasedStateMachine):
    ordering = Ordering.RELAXED

    def __init__(self) -> None:
        super().__init__()
        self.knows = False
        self.stage = Stage(
            self.in_force(),
            pending_max_bytes=20_000,
            unsettled_max_bytes=20_000,
            decision_seconds=TURN_SECONDS / 3,
        )
        self.inputs: dict[str, Input] = {}
        self.state: dict[tuple[int, int], str] = {}
        self.seen_publishes = self.seen_acks = self.seen_trials = self.seen_settlements = 0
        self.orphans: list[Output] = []
        """Trials whose pipeline lost its channels meanwhile: they go on, on a connection of their
        own."""
        self.made = 0

    def in_force(self) -> Rules:
        """By the version of the directory in force."""
        clients = (
            structs.replace(SAMU, ordering=self.ordering),
            SAMU2,
            SDIS,
            NOWHERE,
            *[NEW] * self.knows,
        )
        return rules(EasyPack(), clients=clients)

    @rule(knows=st.booleans())
    def another_version_of_the_directory_comes(self, knows: bool) -> None:
        self.knows = knows
        self.stage.replace_rules(self.in_force())
        self.look()

    @initialize()
    def open_pairs(self) -> None:
        self.stage.pipeline()
        self.stage.pipeline(SHARED_QUEUE)
        self.stage.pipeline(names.DEAD_PARKED, Role.DEAD_PARKED)

    # ---- what the broker does --------------------------------------------------------------------

    def content(self, found: Input) -> ReceivedMessage:
        again = found.deliveries > 0
        payload, key = message(found.name), KEY
        values: dict[str, Any] = {"redelivered": again}
        if found.kind == "nowhere":
            payload = message(found.name, recipient="fr.health.nowhere")
        elif found.kind == "expired":
            payload = message(found.name, dateTimeExpires=when(-1))
        elif found.kind == "rubbish":
            payload = b'{"distributionID":"x_' + found.name.encode() + b'"'
        elif found.kind == "poison":
            values = {"redelivered": True, "headers": {"x-delivery-count": 8}}
        elif found.kind == "unknown":
            payload, key = (
                body(NEW, SDIS, distributionID=f"{NEW.id}_{found.name}"),
                NEW.publish_keys[0],
            )
        elif found.kind == ENDED:
            values["headers"] = published_by(KEY)
            return self.stage.content(
                found.pipeline, payload, names.PARKED, exchange=names.DEAD_PARKED, **values
            )
        if found.kind == "late in a retry queue":
            return self.stage.from_hub(
                found.pipeline, payload, headers={"x-hub-attempt": 3}, redelivered=again
            )
        if found.pipeline is self.stage.pipelines[1]:
            # In a shared queue, what the hub gave back may be anybody's.
            values["headers"] = {**values.get("headers", {}), **published_by(key)}
            queue = found.pipeline.source.queue
            return self.stage.content(
                found.pipeline, payload, queue, exchange=names.SHARD_EXCHANGE, **values
            )
        return self.stage.content(found.pipeline, payload, key, **values)

    @rule(kinds=st.lists(st.sampled_from(KINDS), min_size=1, max_size=8), other=st.booleans())
    def deliver(self, kinds: list[str], other: bool) -> None:
        self.deliver_to(self.stage.pipelines[int(other)], kinds)

    @rule(count=st.integers(1, 4))
    def parked_messages_expire(self, count: int) -> None:
        self.deliver_to(self.stage.pipelines[2], [ENDED] * count)

    def deliver_to(self, pipeline: Pipeline, kinds: list[str]) -> None:
        if pipeline.state is not PipelineState.OPEN:
            return
        contents = []
        for kind in kinds:
            self.made += 1
            found = self.inputs[f"{self.made}"] = Input(f"{self.made}", kind, pipeline)
            contents.append(self.content(found))
            found.begin(contents[-1])
        self.stage.consumed(contents)
        self.look()

    def open_publishes(self, *states: str) -> list[Publish]:
        wanted = states or (OPEN,)
        return [
            one
            for one in self.stage.published
            if self.state.get((one.channel, one.number)) in wanted
        ]

    @precondition(lambda self: self.open_publishes())
    @rule(data=st.data(), stored=st.sampled_from((True, True, True, False)), multiple=st.booleans())
    def confirm(self, data: st.DataObject, stored: bool, multiple: bool) -> None:
        chosen = data.draw(st.sampled_from(self.open_publishes(OPEN, RETURNED)))
        if self.state[chosen.channel, chosen.number] == RETURNED:
            stored = True  # the broker acknowledges what it returned
        self.tell([(chosen, multiple, stored)])

    @precondition(lambda self: self.open_publishes())
    @rule(data=st.data())
    def return_and_confirm_in_one_batch(self, data: st.DataObject) -> None:
        chosen = data.draw(st.sampled_from(self.open_publishes()))
        self.state[chosen.channel, chosen.number] = RETURNED
        self.stage.answered([self.stage.return_of(chosen)])
        self.tell([(chosen, False, True)])

    @precondition(lambda self: self.open_publishes())
    @rule(data=st.data())
    def return_now_and_confirm_later(self, data: st.DataObject) -> None:
        chosen = data.draw(st.sampled_from(self.open_publishes()))
        self.state[chosen.channel, chosen.number] = RETURNED
        self.stage.answered([self.stage.return_of(chosen)])
        self.look()

    def tell(self, confirms: Iterable[tuple[Publish, bool, bool]]) -> None:
        events = []
        for chosen, multiple, stored in confirms:
            first = 1 if multiple else chosen.number
            for number in range(first, chosen.number + 1):
                place = (chosen.channel, number)
                if self.state[place] == OPEN:
                    self.state[place] = STORED if stored else NACKED
                elif self.state[place] == RETURNED:
                    self.state[place] = "returned and closed"
            events.append(Confirm(chosen.channel, chosen.number, multiple, stored))
        self.stage.answered(list(events))
        self.look()

    @precondition(lambda self: self.stage.again)
    @rule()
    def go_on_after_a_turn(self) -> None:
        self.stage.again = 0
        self.stage.resume()
        self.look()

    @rule(blocked=st.booleans())
    def block(self, blocked: bool) -> None:
        self.stage.block(blocked)
        self.look()

    @rule(seconds=st.sampled_from((0.1, 2.0, 40.0)))
    def wait(self, seconds: float) -> None:
        self.stage.now += seconds
        self.stage.wall += seconds / 100
        self.stage.try_held()
        self.look()

    @rule(which=st.integers(0, 2))
    def lose_the_channels_of_a_pair(self, which: int) -> None:
        self.lose(self.stage.pipelines[which])

    def lose(self, pipeline: Pipeline) -> None:
        """Close the channels, so that the broker redelivers all unsettled messages in order."""
        self.stage.abandon(pipeline)
        self.look()
        for one in self.stage.published:
            place = (one.channel, one.number)
            if one.channel == pipeline.outputs.channel and self.state[place] in (OPEN, RETURNED):
                self.state[place] = VOID
        self.stage.reopen(pipeline)
        contents = []
        for found in self.inputs.values():
            if found.pipeline is pipeline and not found.done:
                self.orphans += [output for output, state in found.trials if state == OPEN]
                contents.append(self.content(found))
                found.begin(contents[-1])
        self.stage.consumed(contents)
        self.look()

    @rule(
        queue=st.sampled_from((SDIS.inboxes[0], SAMU.inbox("info"), "fr.health.nowhere.in.message"))
    )
    def suspect(self, queue: str) -> None:
        self.stage.breaker.open.add(queue)

    @rule(is_running=st.booleans())
    def the_info_inboxes_stop_or_start(self, is_running: bool) -> None:
        """Stop or start the `info` inboxes. A running inbox nacks only when it is full."""
        self.stage.not_running = set() if is_running else {SAMU.inbox("info"), NEW.inbox("info")}

    @precondition(lambda self: self.open_trials())
    @rule(outcome=st.sampled_from(Outcome))
    def end_the_trial(self, outcome: Outcome) -> None:
        found, output = self.open_trials()[-1]
        found.trials = [
            (one, outcome.name if one is output else state) for one, state in found.trials
        ]
        self.stage.end_probe(output, outcome)
        self.look()

    @precondition(lambda self: self.orphans)
    @rule(outcome=st.sampled_from(Outcome))
    def end_an_orphaned_trial(self, outcome: Outcome) -> None:
        """End a probe whose input was requeued. Nothing may be settled or published for it."""
        output = self.orphans.pop()
        published, settled = len(self.stage.published), len(self.stage.settlements)
        self.stage.end_probe(output, outcome)
        self.look()
        assert (len(self.stage.published), len(self.stage.settlements)) == (published, settled)

    def open_trials(self) -> list[tuple[Input, Output]]:
        return [
            (found, one)
            for found in self.inputs.values()
            for one, state in found.trials
            if state == OPEN
        ]

    # ---- what the books say ----------------------------------------------------------------------

    def look(self) -> None:
        """Read the newly written frames, and check each acknowledgement against earlier ones."""
        assert self.stage.failures == [] and self.stage.bugs == []
        for one in self.stage.published[self.seen_publishes :]:
            self.state[one.channel, one.number] = OPEN
            self.input_of(
                one.body if one.kind != "report" else one.about.encode()
            ).publishes.append(one)
        for output in self.stage.probes[self.seen_trials :]:
            self.inputs[self.name_of(output.delivery)].trials.append((output, OPEN))
        self.seen_publishes, self.seen_trials = len(self.stage.published), len(self.stage.probes)
        for delivery, _ in self.stage.settlements[self.seen_settlements :]:
            self.inputs[self.name_of(delivery)].unreported = delivery.unreported
        self.seen_settlements = len(self.stage.settlements)
        for channel, tag, multiple in self.stage.acked[self.seen_acks :]:
            said = [one for one in self.inputs.values() if one.channel == channel and not one.done]
            said = [one for one in said if one.tag == tag or (multiple and one.tag < tag)]
            # A tag that is acknowledged twice costs the channel.
            assert tag in [one.tag for one in said]
            for found in said:
                self.check_settled(found)
                found.done = True
        self.seen_acks = len(self.stage.acked)
        if self.stage.broken:
            # A retry queue or a parking queue that does not take what it must: the session cuts
            # both connections.
            self.stage.broken.clear()
            for pipeline in self.stage.pipelines:
                self.lose(pipeline)

    def name_of(self, delivery: Delivery) -> str:
        here = next(each for each in self.stage.pipelines if each.inputs is delivery.ledger)
        place = (here.consume_number, delivery.tag)
        return next(
            name for name, found in self.inputs.items() if (found.channel, found.tag) == place
        )

    def input_of(self, about: bytes) -> Input:
        text = about.decode()
        if text.startswith("{"):
            text = text.partition('"distributionID":"')[2].partition('"')[0]
        return self.inputs[text.rpartition("_")[2]]

    def check_settled(self, found: Input) -> None:
        states = [(one.kind, self.state[one.channel, one.number]) for one in found.publishes]
        trials = [state for _, state in found.trials]
        story = (found.name, found.kind, states, trials)
        assert OPEN not in [state for _, state in states] + trials, story
        assert RETURNED not in [state for _, state in states], story  # its confirm has not come yet
        stored = {kind for kind, state in states if state == STORED}
        if not stored and "CONFIRMED" not in trials:
            # Only a report that nobody can get is let go, and it is recorded with what the broker
            # said.
            said = {state for kind, state in states if kind == "report"} | {
                state.lower() for state in trials
            }
            proofs = {
                UndeliverableReason.INBOX_FULL: {NACKED},
                UndeliverableReason.NO_INBOX: {"returned and closed", RETURNED},
            }
            assert found.unreported is not None and said & proofs[found.unreported.reason], story
        for at, (kind, state) in enumerate(states):
            if kind != "report" and state in ("returned and closed", NACKED):
                assert len(states) > at + 1 or trials, story  # something took its place

    @invariant()
    def numbers_are_in_step_with_what_is_written(self) -> None:
        by_channel: dict[int, list[int]] = {}
        for one in self.stage.published:
            by_channel.setdefault(one.channel, []).append(one.number)
        for numbers in by_channel.values():
            assert numbers == list(range(1, len(numbers) + 1))

    @invariant()
    def bytes_are_counted(self) -> None:
        shared, pipelines = self.stage.shared, self.stage.pipelines
        in_line = [one for pipeline in pipelines for one in waiting_in_line(pipeline)]
        undecided = [one for pipeline in pipelines for one in pipeline.inputs.pending] + in_line
        assert shared.sizes.pending_bytes == sum(len(one.body) for one in undecided)
        taken = [one for pipeline in pipelines for one in pipeline.inputs._taken]
        decided = [
            one for one in taken if one.state is not DeliveryState.SETTLED and one not in in_line
        ]
        open_outputs = [
            one for pipeline in pipelines for one in pipeline.outputs.older_than(float("inf"))
        ]
        reports = [
            one for one in open_outputs if one.kind in (OutputKind.REPORT, OutputKind.NOTICE)
        ]
        least_bytes = sum(len(one.body) for one in (*decided, *reports))
        # A report that has failed counts until its input moves on.
        assert least_bytes <= shared.sizes.unsettled_bytes <= least_bytes + 2_000 * len(decided)
        assert shared.sizes.unsettled_bytes <= 20_000 + 20 * 2_000

    @invariant()
    def what_is_overtaken_is_marked(self) -> None:
        """First forwards of one client on one channel come in the order of the queue."""
        for pipeline in self.stage.pipelines:
            newest: dict[str, int] = {}
            seen: set[int] = set()
            for one in self.stage.published:
                if one.kind != "forward" or one.channel != pipeline.outputs.channel:
                    continue
                found, client = self.input_of(one.body), one.headers[names.HEADER_CLIENT]
                if found.channel == pipeline.consume_number and found.tag not in seen:
                    seen.add(found.tag)  # what nothing takes is tried again later
                    assert found.tag > newest.get(client, 0) or one.possible_duplicate, (
                        found.name,
                        found.kind,
                    )
                    newest[client] = max(found.tag, newest.get(client, 0))

    def teardown(self) -> None:
        """When the broker answers everything, everything is settled: nothing waits for ever."""
        if not self.stage.pipelines:
            return
        self.stage.block(False)
        for _ in range(10 * self.made + 10):
            self.look()
            while self.orphans:  # no other probe can start until this one has ended
                self.end_an_orphaned_trial(Outcome.CONFIRMED)
            for found, output in self.open_trials():
                found.trials = [
                    (one, "CONFIRMED" if one is output else state) for one, state in found.trials
                ]
                self.stage.end_probe(output, Outcome.CONFIRMED)
            self.stage.now += 10.0
            self.stage.try_held()
            self.stage.resume()
            self.look()
            waiting = self.open_publishes(OPEN, RETURNED)
            if not waiting and all(found.done for found in self.inputs.values()):
                break
            if not waiting:
                continue
            self.tell([(max(waiting, key=lambda one: (one.channel, one.number)), True, True)])
        self.stage.proceed()
        self.look()
        assert [found.name for found in self.inputs.values() if not found.done] == []
        assert self.stage.shared.sizes.unsettled_bytes == self.stage.shared.sizes.pending_bytes == 0
        assert self.stage.pauses[-1:] in ([], [False])


class StrictBooks(Books):
    """Also checks that a strict-order message is published only after earlier ones are settled."""

    ordering = Ordering.STRICT

    @invariant()
    def nothing_overtakes(self) -> None:
        for pipeline in self.stage.pipelines:
            tags = []
            for one in self.stage.published:
                if one.channel != pipeline.outputs.channel or one.kind == "retry":
                    continue
                if names.HEADER_NOT_FINAL in one.headers:
                    continue  # Its message is parked, so the next one may go.
                found = self.input_of(one.body if one.kind != "report" else one.about.encode())
                if found.channel == pipeline.consume_number and found.kind not in (
                    "unknown",
                    ENDED,
                ):
                    tags.append(found.tag)
            assert tags == sorted(tags)


class ChangingBooks(Books):
    """Checks the same invariant while the client changes its ordering with messages in flight."""

    @rule(ordering=st.sampled_from(Ordering))
    def the_client_gets_an_ordering(self, ordering: Ordering) -> None:
        self.ordering = ordering
        self.stage.replace_rules(self.in_force())
        self.look()


def waiting_in_line(pipeline: Pipeline) -> list[Delivery]:
    """Return the messages that wait in a sequence: queued, held, or ready for their turn."""
    lines = pipeline.waiting.sequences.values()
    waiting = [
        one
        for line in lines
        for one in list(line.messages)[0 if line.again_at is not None else 1 :]
    ]
    return [*waiting, *pipeline.waiting.ready]


SETTINGS = settings(max_examples=seeds.examples(100), stateful_step_count=40)
TestBooks = Books.TestCase
TestBooks.settings = SETTINGS
TestStrictBooks = StrictBooks.TestCase
TestStrictBooks.settings = SETTINGS
TestChangingBooks = ChangingBooks.TestCase
TestChangingBooks.settings = SETTINGS


def test_a_refused_message_is_still_acked_if_its_channel_closed_during_its_reports_probe() -> None:
    machine = StrictBooks()
    machine.open_pairs()
    machine.suspect(SAMU.inbox("info"))
    machine.deliver(["expired"], other=False)
    machine.lose_the_channels_of_a_pair(0)
    assert machine.orphans
    machine.teardown()
