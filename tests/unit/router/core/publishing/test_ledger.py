"""Tests the tracking of deliveries and confirms against simple reference implementations."""

from typing import Any

import pytest
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule
from pamqp import frame
from pamqp.commands import Basic

from router.core.publishing.ledger import TARGETS_KEPT, Inputs, Sizes, UnconfirmedOutputs
from router.core.publishing.outcomes import OutputKind
from router.core.publishing.outputs import Output
from router.core.routing.delivery import Delivery, DeliveryState
from router.errors import FrameError
from tests.unit.router.core.making import delivery


class Thing:
    """A stub with only those attributes of an output that the ledgers use."""

    def __init__(self, published_at: float = 0.0) -> None:
        self.published_at, self.returned = published_at, False
        self.exchange, self.queue, self.first, self.last, self.body = "e", "q", b"", b"", b"x"


def made(**values: Any) -> Any:
    return Thing(**values)


def publish(ledger: UnconfirmedOutputs, thing: Any) -> int:
    """Publish an output, and return its publish number."""
    ledger.publish(thing, thing.published_at, 4096, [])
    return ledger.last_number


class InputsMachine(RuleBasedStateMachine):
    """Checks that cumulative acks cover exactly the settled deliveries at the front."""

    def __init__(self) -> None:
        super().__init__()
        self.sizes = Sizes()
        self.ledger = Inputs(self.sizes)
        self.all: list[Any] = []
        self.acknowledged = 0

    @rule(gap=st.integers(1, 3))
    def arrive(self, gap: int) -> None:
        """Add a delivery. Tags increase, with gaps for deliveries that were never processed."""
        thing = delivery(b"x" * gap)
        thing.tag = (self.all[-1].tag if self.all else 0) + gap
        self.all.append(thing)
        self.ledger.arrive(thing)
        self.ledger.move(self.ledger.take(), DeliveryState.UNSETTLED)

    @precondition(lambda self: self.all)
    @rule(data=st.data())
    def settle(self, data: st.DataObject) -> None:
        self.ledger.move(data.draw(st.sampled_from(self.all)), DeliveryState.SETTLED)

    @rule()
    def acknowledge(self) -> None:
        prefix = []
        for thing in self.all:
            if thing.state is not DeliveryState.SETTLED:
                break
            prefix.append(thing.tag)
        expected = prefix[-1] if prefix and prefix[-1] > self.acknowledged else 0
        assert self.ledger.take_acks() == ([(expected, True)] if expected else [])
        self.acknowledged = expected or self.acknowledged

    @invariant()
    def what_is_open_is_counted(self) -> None:
        assert len(self.ledger) == sum(thing.tag > self.acknowledged for thing in self.all)
        unsettled_bytes = sum(
            len(thing.body) for thing in self.all if thing.state is DeliveryState.UNSETTLED
        )
        assert (self.sizes.pending_bytes, self.sizes.unsettled_bytes) == (0, unsettled_bytes)


class Outputs(RuleBasedStateMachine):
    """Compares publishes and confirms with a plain dictionary of unconfirmed numbers."""

    def __init__(self) -> None:
        super().__init__()
        self.ledger = UnconfirmedOutputs(1)
        self.open: dict[int, Any] = {}
        self.published = 0
        self.now = 0.0

    @initialize(count=st.integers(0, 5))
    def start(self, count: int) -> None:
        for _ in range(count):
            self.publish(1.0)

    @rule(step=st.sampled_from((0.0, 1.0)))
    def publish(self, step: float) -> None:
        self.now += step
        thing = made(published_at=self.now)
        self.published += 1
        assert publish(self.ledger, thing) == self.published
        self.open[self.published] = thing

    @precondition(lambda self: self.open)
    @rule(data=st.data())
    def confirm_one(self, data: st.DataObject) -> None:
        number = data.draw(st.sampled_from(sorted(self.open)))
        assert self.ledger.take(number, False) == [self.open.pop(number)]

    @precondition(lambda self: self.open)
    @rule(data=st.data())
    def confirm_up_to(self, data: st.DataObject) -> None:
        """Confirm cumulatively, which must close all publishes up to the number, in order."""
        number = data.draw(st.sampled_from(sorted(self.open)))
        closed = [self.open.pop(one) for one in sorted(self.open) if one <= number]
        assert self.ledger.take(number, True) == closed

    @precondition(lambda self: self.open)
    @rule(data=st.data())
    def come_back(self, data: st.DataObject) -> None:
        number = data.draw(st.sampled_from(sorted(self.open)))
        self.ledger.returned(number)
        assert self.open[number].returned

    @rule(data=st.data(), multiple=st.booleans())
    def confirm_what_is_not_open(self, data: st.DataObject, multiple: bool) -> None:
        """Confirm an unknown number, which must raise an error and change nothing."""
        closed = sorted(set(range(1, self.published + 1)) - set(self.open))
        oldest = min(self.open, default=self.published + 1)
        wrong = [-1, 0, self.published + 1, self.published + 2**40]
        # One that was closed out of turn may still be named by a confirm of several; it is not open
        # itself.
        wrong += [number for number in closed if number < oldest or not multiple]
        with pytest.raises(FrameError):
            self.ledger.take(data.draw(st.sampled_from(wrong)), multiple)

    @rule(data=st.data())
    def come_back_of_what_is_not_open(self, data: st.DataObject) -> None:
        closed = sorted(set(range(1, self.published + 1)) - set(self.open))
        with pytest.raises(FrameError):
            self.ledger.returned(data.draw(st.sampled_from([-1, 0, self.published + 1, *closed])))

    @rule(seconds=st.sampled_from((0.5, 30.0)))
    def stand_still(self, seconds: float) -> None:
        before = {number: thing.published_at for number, thing in self.open.items()}
        self.ledger.shift(seconds)
        self.now += seconds
        assert {
            number: thing.published_at - seconds for number, thing in self.open.items()
        } == before

    @rule()
    def lose_the_channel(self) -> None:
        assert self.ledger.drain() == [self.open[number] for number in sorted(self.open)]
        self.open.clear()

    @invariant()
    def what_is_open_is_counted_and_the_oldest_known(self) -> None:
        assert len(self.ledger) == len(self.open)
        oldest = next(iter(self.ledger.older_than(float("inf"))), None)
        assert oldest is (self.open[min(self.open)] if self.open else None)
        if oldest is not None:
            assert oldest.published_at == min(thing.published_at for thing in self.open.values())


TestInputs = InputsMachine.TestCase
TestOutputs = Outputs.TestCase


def test_the_confirm_ledger_handles_multiple_and_out_of_order_confirms() -> None:
    """The broker mixes cumulative and single confirms, and coalesces nacks too."""
    ledger = UnconfirmedOutputs(1)
    things = [made() for _ in range(10)]
    for thing in things:
        publish(ledger, thing)
    assert ledger.take(3, False) == [things[2]]
    assert ledger.take(5, False) == [things[4]]
    assert ledger.take(2, True) == things[:2]
    assert ledger.take(6, True) == [things[3], things[5]]
    assert ledger.take(10, True) == things[6:]
    assert len(ledger) == 0 and ledger.older_than(float("inf")) == []
    assert publish(ledger, made()) == 11


def test_the_confirm_ledger_lists_only_unconfirmed_publishes_older_than_a_given_time() -> None:
    ledger = UnconfirmedOutputs(1)
    things = [made(published_at=float(at)) for at in range(6)]
    for thing in things:
        publish(ledger, thing)
    ledger.take(2, False)
    assert ledger.older_than(0.0) == []
    assert ledger.older_than(3.5) == [things[0], things[2], things[3]]
    ledger.shift(10.0)
    assert ledger.older_than(10.5) == [things[0]]
    ledger.take(1, False)
    assert ledger.older_than(10.5) == []


def test_the_confirm_ledger_settles_twenty_thousand_publishes_confirmed_out_of_order() -> None:
    ledger = UnconfirmedOutputs(1)
    for _ in range(20_000):
        publish(ledger, made())
    for number in range(2, 20_001, 2):
        assert len(ledger.take(number, False)) == 1
    assert len(ledger.take(19_999, True)) == 10_000


# ---- what a channel publishes, and which nacks it believes ---------------------------------------

INPUT = delivery(b"{}")


def publish_to(
    on: UnconfirmedOutputs, queue: str, now: float = 0.0
) -> tuple[Output, Basic.Publish]:
    """Publish to a queue, and return the output and its decoded `basic.publish` method."""
    output, frames = (
        Output(OutputKind.FORWARD, INPUT, "hub.inbox", queue, b"", b"", b"x"),
        list[bytes](),
    )
    on.publish(output, now, 4096, frames)
    _, number, method = frame.unmarshal(frames[0])
    assert number == on.channel and isinstance(method, Basic.Publish)
    return output, method


def test_publishes_are_written_on_their_channel_and_numbered_from_one() -> None:
    for number in (3, 4):
        made = UnconfirmedOutputs(number)
        for at, queue in enumerate(("a.message", "b.message", "a.message"), 1):
            _, method = publish_to(made, queue)
            assert (method.exchange, method.routing_key) == ("hub.inbox", queue)
            assert made.last_number == at


def test_the_cache_of_publish_method_frames_stays_within_its_size_limit() -> None:
    made = UnconfirmedOutputs(1)
    for at in range(3 * TARGETS_KEPT):
        assert publish_to(made, f"q{at}")[1].routing_key == f"q{at}"
        assert len(made._methods) <= TARGETS_KEPT


# ---- which inputs are acknowledged ---------------------------------------------------------------

HELD, UNSETTLED, SETTLED = DeliveryState.HELD, DeliveryState.UNSETTLED, DeliveryState.SETTLED


def inputs_in(*states: DeliveryState, pending: int = 0) -> tuple[Inputs, list[Delivery]]:
    """Return a ledger with a delivery of 10 bytes in each state, and more that are pending."""
    ledger = Inputs(Sizes())
    deliveries = [delivery(bytes(10), tag=1 + at) for at in range(len(states) + pending)]
    for each in deliveries:
        ledger.arrive(each)
    for state in states:
        ledger.move(ledger.take(), state)
    return ledger, deliveries


@pytest.mark.parametrize(
    ("states", "acks"),
    [
        ((SETTLED, SETTLED), [(2, True)]),
        ((SETTLED, UNSETTLED, SETTLED), [(1, True)]),
        ((UNSETTLED, SETTLED), []),
        ((SETTLED, HELD, UNSETTLED, SETTLED), [(1, False), (4, False)]),
    ],
)
def test_no_acknowledgement_covers_an_input_that_is_unconfirmed_or_held(
    states: tuple[DeliveryState, ...], acks: list[tuple[int, bool]]
) -> None:
    ledger, _ = inputs_in(*states)
    assert (ledger.take_acks(), ledger.take_acks()) == (acks, [])


def test_acknowledgements_are_cumulative_again_once_no_input_is_held() -> None:
    ledger, (held, _, unsettled) = inputs_in(HELD, SETTLED, UNSETTLED)
    assert (ledger.take_acks(), len(ledger), ledger.unsettled()) == ([(2, False)], 1, [unsettled])
    for each in (held, unsettled):
        ledger.move(each, SETTLED)
    assert (ledger.take_acks(), len(ledger)) == ([(3, True)], 0)


def test_inputs_that_are_left_to_the_broker_are_never_acknowledged() -> None:
    ledger, (_, unsettled, _, _) = inputs_in(HELD, UNSETTLED, SETTLED, pending=1)
    ledger.leave_to_broker(HELD)
    assert (len(ledger), ledger.sizes.pending_bytes, len(ledger.pending)) == (2, 0, 0)
    ledger.move(unsettled, SETTLED)
    assert ledger.take_acks() == [(2, False), (3, False)]


def test_the_memory_of_an_input_and_its_new_bodies_is_counted_until_it_is_settled() -> None:
    ledger, (held, unsettled, _) = inputs_in(HELD, UNSETTLED, pending=1)
    sizes = ledger.sizes
    ledger.move(unsettled, UNSETTLED, more_bytes=5)
    assert (sizes.pending_bytes, sizes.held_bytes, sizes.unsettled_bytes) == (20, 10, 15)
    ledger.move(unsettled, HELD)
    ledger.move(held, HELD)
    assert (ledger.held, sizes.held_bytes, sizes.unsettled_bytes) == (2, 20, 0)
    ledger.move(held, SETTLED)
    ledger.move(unsettled, DeliveryState.BROKER)
    assert (ledger.held, sum(sizes.by_state), held.counted_bytes) == (0, 10, 0)
