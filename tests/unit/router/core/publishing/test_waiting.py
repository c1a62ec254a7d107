"""Tests that held messages keep their order, and when the worker stops holding them."""

import pytest
from msgspec.structs import replace

from router import names
from router.conversions.convert import FIRE_PERIMETER, Side
from router.core.directory.clients import Client, Ordering
from router.core.directory.vhost_view import Directory
from router.core.message.envelope import read_json
from router.core.publishing.ledger import Inputs, Sizes
from router.core.publishing.waiting import (
    AGAIN_SECONDS,
    AWAY_SECONDS,
    HELD_MAX_SECONDS,
    NOTICE_MAX_SECONDS,
    HeldMessages,
)
from router.core.routing.decisions import NO_FACTS, Convert, Facts, Retry, Wait
from router.core.routing.delivery import Delivery, DeliveryState, Fallback, FallbackAction, Role
from tests.unit.router.core.making import SAMU, SDIS, body, delivery, pack, rules_between

STRICT = Client("fr.health.strict", ordering=Ordering.STRICT, key="fr.health.key")
NEW = Client("fr.health.new")
DIRECTORY = Directory((SAMU, STRICT), "test")
NACKED, NOTICE_FAILED = names.REASON_NACKED, names.REASON_NOTICE_FAILED
PARKED_FOR_ORDER = Fallback(FallbackAction.PARK, names.REASON_STRICT_ORDER)
PREFETCH, PENDING_MAX_BYTES = 4, 1000


def to_fire_service(use_case: str, case_id: str) -> Convert:
    """Return the decision to convert a message of this type and case for the fire service."""
    rules = rules_between(Side("v3"), Side("v3", FIRE_PERIMETER), [SAMU], [SDIS])
    reading = replace(read_json(body(), pack()), use_cases=(use_case,))
    facts = Facts(case_id=case_id)
    return Convert(
        other=rules.other_vhosts["there"],
        reader=SDIS,
        reading=reading,
        queue="inbox",
        expiration_ms=None,
        client=SAMU,
        client_id=SAMU.id,
        facts=facts,
        leaves_health=True,
    )


class Channel:
    """The held messages of one channel, driven as the pipeline drives them."""

    def __init__(self) -> None:
        self.inputs = Inputs(Sizes())
        self.held = HeldMessages(self.inputs, PREFETCH, PENDING_MAX_BYTES)
        self.admitted: list[Delivery] = []
        self.tag = 0

    def take(self, client: Client, size: int = 1, role: Role = Role.DISPATCH) -> Delivery:
        self.tag += 1
        key, queue = client.publish_keys[0], client.dispatch_queue
        self.inputs.arrive(delivery(bytes(size), key, queue=queue, tag=self.tag, role=role))
        taken = self.inputs.take()
        taken.decision = Retry(NACKED, client.id, NO_FACTS)
        return taken

    def receive(self, client: Client, size: int = 1, role: Role = Role.DISPATCH) -> Delivery:
        message = self.take(client, size, role)
        if self.held.admit(message, DIRECTORY, 0.0):
            self.admitted.append(message)
        return message

    def receive_unknown(self, client: Client = NEW) -> Delivery:
        """Receive the first message of a client that is not in the directory, and hold it."""
        message = self.receive(client)
        message.decision = Wait(client.id)
        self.held.hold(message, names.REASON_UNKNOWN_KEY, 0.0)
        return message

    def convert(self, use_case: str, case_id: str = "case", now: float = 0.0) -> Delivery:
        message = self.take(SAMU)
        message.decision = to_fire_service(use_case, case_id)
        if self.held.admit_converted(message, message.decision, now):
            self.admitted.append(message)
        return message

    def ready(self) -> list[Delivery]:
        """Remove and return the messages that may be processed again."""
        return [self.held.ready.popleft() for _ in range(len(self.held.ready))]


@pytest.fixture
def channel() -> Channel:
    made = Channel()
    made.held.knows_vehicles = True
    return made


# ---- strict order --------------------------------------------------------------------------------


def test_the_messages_of_a_strict_client_are_released_one_at_a_time_whichever_key_they_have(
    channel: Channel,
) -> None:
    first, second, third = map(channel.receive, (STRICT, replace(STRICT, key=""), STRICT))
    assert channel.admitted == [first] and second.state is DeliveryState.PENDING
    for done, following in ((first, [second]), (second, [third]), (third, [])):
        channel.held.leave(done)
        assert channel.ready() == following and not done.sequence
    assert channel.receive(STRICT) in channel.admitted


def test_a_strict_sequence_holds_up_neither_other_clients_nor_dead_letters(
    channel: Channel,
) -> None:
    messages = [*map(channel.receive, (STRICT, SAMU, SAMU))]
    messages.append(channel.receive(STRICT, role=Role.DEAD_SHARD))
    assert channel.admitted == messages
    in_order = [channel.held.keeps_order(each, NACKED, DIRECTORY) for each in messages]
    assert in_order == [True, False, False, False]


def test_a_failed_strict_message_is_held_with_the_messages_behind_it_and_retried_alone(
    channel: Channel,
) -> None:
    head, early = channel.receive(STRICT), channel.receive(STRICT)
    assert channel.held.hold(head, NACKED, 10.0), "it is the first failure"
    late = channel.receive(STRICT)
    assert {each.state for each in (head, early, late)} == {DeliveryState.HELD}
    for now, ready in ((10.9, []), (10.0 + AGAIN_SECONDS, [head]), (20.0, [])):
        channel.held.wake_due(now)
        assert channel.ready() == ready
    assert not channel.held.hold(head, NACKED, 20.0)


@pytest.mark.parametrize("blocked_seconds", [0.0, 500.0])
def test_a_sequence_is_parked_in_order_after_failing_for_a_minute_not_counting_blocked_time(
    channel: Channel, blocked_seconds: float
) -> None:
    head, follower = channel.receive(STRICT), channel.receive(STRICT)
    channel.held.shift(blocked_seconds)  # before the first failure, this changes nothing
    channel.held.hold(head, NACKED, 10.0)
    channel.held.shift(blocked_seconds)
    end = 10.0 + blocked_seconds + HELD_MAX_SECONDS
    channel.held.hold(head, NACKED, end - 1)
    assert (head.fallback, channel.ready()) == (None, [])
    channel.held.hold(head, NACKED, end)
    assert (head.fallback, follower.fallback) == (PARKED_FOR_ORDER, PARKED_FOR_ORDER)
    assert channel.ready() == [head]
    channel.held.leave(head)
    assert (head.fallback, channel.ready()) == (None, [follower])


def test_the_hold_timeout_starts_again_for_the_next_message_once_the_one_before_has_succeeded(
    channel: Channel,
) -> None:
    head, follower = channel.receive(STRICT), channel.receive(STRICT)
    channel.held.hold(head, NACKED, 0.0)
    channel.held.leave(head)
    assert channel.held.hold(follower, NACKED, HELD_MAX_SECONDS) and follower.fallback is None


@pytest.mark.parametrize(("size", "fallback"), [(499, None), (500, PARKED_FOR_ORDER)])
def test_a_failing_sequence_is_parked_early_once_it_holds_more_than_half_of_the_memory(
    channel: Channel, size: int, fallback: Fallback | None
) -> None:
    head = channel.receive(STRICT)
    channel.held.hold(head, NACKED, 0.0)
    assert channel.receive(STRICT, size).fallback == head.fallback == fallback


def test_a_strict_client_may_fill_the_whole_prefetch_of_its_own_queue(channel: Channel) -> None:
    head, *_ = (channel.receive(STRICT) for _ in range(PREFETCH))
    channel.held.hold(head, NACKED, 0.0)
    assert head.fallback is None


def test_a_sequence_that_could_not_be_parked_is_held_again(channel: Channel) -> None:
    head, follower = channel.receive(STRICT), channel.receive(STRICT, PENDING_MAX_BYTES)
    channel.held.hold(head, NACKED, 0.0)
    assert channel.ready() == [head]
    assert channel.held.hold(head, NACKED, 0.0), "its time begins anew"
    assert (head.fallback, follower.fallback, channel.ready()) == (None, None, [])


def test_a_closing_channel_releases_no_waiting_message(channel: Channel) -> None:
    head, _ = channel.receive(STRICT), channel.receive(STRICT)
    channel.held.hold(head, NACKED, 0.0)
    channel.held.dissolve()
    channel.held.wake_due(100.0)
    channel.held.leave(head)
    assert channel.ready() == []


# ---- messages that are held alone ----------------------------------------------------------------


def test_a_message_that_no_queue_accepts_is_held_for_ever_and_holds_up_no_other(
    channel: Channel,
) -> None:
    message = channel.receive(SAMU, PENDING_MAX_BYTES)
    for now in (0.0, 86_400.0):
        channel.held.hold(message, NACKED, now)
    assert message.fallback is None and not channel.held.holds_notice(message)
    other = channel.receive(SAMU)
    assert other in channel.admitted and not channel.held.holds_notice(other)
    assert channel.held.hold(other, NACKED, 0.0)


def test_a_failing_notice_lets_later_messages_pass_and_is_logged_after_ten_minutes(
    channel: Channel,
) -> None:
    stored, follower = channel.receive(STRICT), channel.receive(STRICT)
    for now in (0.0, NOTICE_MAX_SECONDS - 1):
        channel.held.hold(stored, NOTICE_FAILED, now)
    assert channel.ready() == [follower] and stored.fallback is None
    channel.held.hold(stored, NOTICE_FAILED, NOTICE_MAX_SECONDS)
    assert stored.fallback == Fallback(FallbackAction.LOG_UNDELIVERABLE, NOTICE_FAILED)
    assert channel.held.holds_notice(stored) and follower.fallback is None


def test_a_failing_notice_is_logged_at_once_if_more_than_half_of_the_prefetch_is_held(
    channel: Channel,
) -> None:
    messages = [channel.receive(SAMU) for _ in range(3)]
    for message in messages:
        channel.held.hold(message, NOTICE_FAILED, 0.0)
    assert [each.fallback is not None for each in messages] == [False, False, True]


# ---- clients that are not in the directory -------------------------------------------------------


def test_the_messages_of_an_unknown_client_are_parked_after_a_minute(channel: Channel) -> None:
    head, follower = channel.receive_unknown(), channel.receive(NEW)
    channel.held.hold(head, names.REASON_UNKNOWN_KEY, HELD_MAX_SECONDS)
    parked = Fallback(FallbackAction.PARK, names.REASON_UNKNOWN_KEY)
    assert channel.admitted == [head] and head.fallback == follower.fallback == parked


@pytest.mark.parametrize(("ordering", "released"), [(Ordering.RELAXED, 3), (Ordering.STRICT, 1)])
def test_a_new_directory_releases_the_messages_of_a_client_that_was_unknown(
    channel: Channel, ordering: Ordering, released: int
) -> None:
    messages = [channel.receive_unknown(), channel.receive(NEW), channel.receive(NEW)]
    channel.held.wake_released(DIRECTORY)
    assert channel.ready() == []
    for ready in (messages[:released], []):
        channel.held.wake_released(Directory([replace(NEW, ordering=ordering)], "test"))
        assert channel.ready() == ready
    assert channel.held.hold(messages[0], NACKED, HELD_MAX_SECONDS), "its time begins anew"


def test_a_strict_clients_new_message_waits_behind_one_held_while_its_routing_key_was_unknown(
    channel: Channel,
) -> None:
    client = replace(NEW, key="fr.health.other", ordering=Ordering.STRICT)
    channel.receive_unknown(client)
    assert not channel.held.admit(channel.take(client), Directory([client], "test"), 0.0)


def test_a_change_to_relaxed_order_releases_waiting_messages_but_not_the_one_being_published(
    channel: Channel,
) -> None:
    publishing, follower = channel.receive(STRICT), channel.receive(STRICT)
    channel.held.wake_released(Directory([replace(STRICT, ordering=Ordering.RELAXED)], "test"))
    assert channel.ready() == [follower] and publishing.sequence == follower.sequence == ""


def test_a_new_directory_does_not_release_a_failed_strict_message_before_its_next_attempt(
    channel: Channel,
) -> None:
    channel.held.hold(channel.receive(STRICT), NACKED, 0.0)
    channel.held.wake_released(DIRECTORY)
    assert channel.ready() == []


# ---- the vehicles of a case ----------------------------------------------------------------------


def test_a_message_about_vehicles_holds_up_the_later_messages_of_its_case_only(
    channel: Channel,
) -> None:
    passing = [channel.convert("RS-EDA"), channel.convert("RS-EDA"), channel.convert("RS-RI")]
    update, _ = channel.convert("RS-EDA"), channel.convert("RS-SR")
    passing += [channel.convert(each, "other") for each in ("RS-EDA", "RS-EDA", "RS-SR")]
    assert channel.admitted == passing
    channel.held.leave(passing[2])
    assert channel.ready() == [update]
    assert channel.held.admit_converted(update, update.decision, 0.0)


def test_a_message_that_needs_the_vehicle_states_waits_until_the_worker_has_read_them() -> None:
    channel = Channel()
    case, status = channel.convert("RS-EDA"), channel.convert("RS-SR")
    assert channel.admitted == [case] and channel.held.for_vehicles == [status]
    assert status.state is DeliveryState.HELD


def test_a_failed_vehicle_status_keeps_its_order_unless_only_its_report_failed_or_it_is_parked(
    channel: Channel,
) -> None:
    message = channel.convert("RS-SR")
    assert channel.held.keeps_order(message, NACKED, DIRECTORY)
    assert not channel.held.keeps_order(message, names.REASON_REPORT_FAILED, DIRECTORY)
    for now in (0.0, HELD_MAX_SECONDS):
        channel.held.hold(message, NACKED, now)
    assert message.fallback == Fallback(FallbackAction.PARK, NACKED)
    assert not channel.held.keeps_order(message, NACKED, DIRECTORY)


@pytest.mark.parametrize(
    ("reason", "seconds", "is_retried"),
    [(NACKED, 0.0, True), ("timeout", AWAY_SECONDS - 1, False), ("timeout", AWAY_SECONDS, True)],
)
def test_a_held_status_goes_to_a_retry_queue_at_the_hold_limit_unless_it_timed_out_recently(
    channel: Channel, reason: str, seconds: float, is_retried: bool
) -> None:
    """After a recent timeout, a broker node may be failing over."""
    head = channel.convert("RS-SR")
    channel.held.hold(head, reason, 0.0)
    for _ in range(PREFETCH // 2):
        channel.convert("RS-SR", now=seconds)
    assert head.fallback == (Fallback(FallbackAction.RETRY, reason) if is_retried else None)
