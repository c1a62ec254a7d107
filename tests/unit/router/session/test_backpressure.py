"""Tests that a flood is slowed to its recipient's pace, but never below a minimum rate."""

import pytest
from msgspec.structs import replace

from router import names
from router.core.limits.backpressure import (
    AHEAD_BYTES,
    AHEAD_MESSAGES,
    FLOOR_BYTES,
    FLOOR_MESSAGES,
)
from router.core.limits.quota import (
    BATCH_MAX_BYTES,
    BATCH_MESSAGES,
    Admission,
    InboxAccount,
)
from router.core.protocol.traffic import Traffic
from router.core.routing.delivery import Role
from tests.unit.router.core.making import FIRE, SAMU, SDIS, EasyPack, body, rules
from tests.unit.router.session.stage import QUEUE, SHARED_QUEUE, Stage, message

INBOX = SDIS.inboxes[0]
MIB = 1 << 20
TICKS = 100
"""In a second."""


class Flood:
    """A sender that offers messages at a steady rate, through the stage's `Measuring` but without a
    pipeline."""

    def __init__(
        self, size_bytes: int = 1000, inbox: str = INBOX, traffic: Traffic = Traffic.CASE
    ) -> None:
        self.stage = Stage()
        self.inbox = self.stage.inbox(inbox)
        self.inbox.keeps_up = False
        self.account = InboxAccount(SAMU.id, "test", inbox, 1 << 40, self.stage.now)
        self.deepest = 0
        self.paused_ticks = 0
        self._size_bytes = size_bytes
        self._traffic = traffic
        self._is_paused = False

    def rate(self, seconds: int, offered: int, read: int) -> float:
        """Let time pass with so many messages offered and read each second. Return how many passed
        each second."""
        passed = 0
        for tick in range(seconds * TICKS):
            passed += sum(self._send() for _ in range(_due(offered, tick)))
            self.deepest = max(self.deepest, len(self.inbox))
            self.paused_ticks += self._is_paused
            self.inbox.read(_due(read, tick))
            self.stage.advance(1 / TICKS)
        return passed / seconds

    def _send(self) -> bool:
        if self._is_paused:
            return False
        if (
            self.account.admit("", self._traffic, self._size_bytes, self.stage.now, False)
            is Admission.MEASURE
        ):
            self.stage.tasks.run(self._measure())
            return self._send()
        self.account.confirmed("", self._traffic, self._size_bytes)
        self.inbox.store(self._size_bytes)
        return True

    async def _measure(self) -> None:
        self._is_paused = True
        await self.stage.measuring.after_batch(self.account, may_slow_down=True)
        self._is_paused = False


def _due(rate: int, tick: int) -> int:
    return rate * (tick + 1) // TICKS - rate * tick // TICKS


@pytest.mark.parametrize("read", [150, 400, 1000])
def test_a_flood_is_slowed_to_the_pace_of_its_recipient_and_leaves_a_short_backlog(
    read: int,
) -> None:
    flood = Flood()
    assert flood.rate(30, offered=3000, read=read) == pytest.approx(read, rel=0.2)
    assert flood.deepest <= AHEAD_MESSAGES + BATCH_MESSAGES


def test_a_flood_of_large_messages_is_slowed_so_that_its_backlog_stays_within_the_byte_limit() -> (
    None
):
    flood = Flood(MIB)
    assert flood.rate(30, offered=100, read=10) == pytest.approx(10, rel=0.2)
    assert flood.deepest * MIB <= AHEAD_BYTES + BATCH_MAX_BYTES


def test_a_fast_sender_is_never_paused_while_its_recipient_keeps_up() -> None:
    flood = Flood()
    assert flood.rate(5, offered=3000, read=3000) == 3000


@pytest.mark.parametrize(
    ("size_bytes", "offered"), [(1000, FLOOR_MESSAGES - 5), (MIB, FLOOR_BYTES // MIB - 1)]
)
@pytest.mark.parametrize("read", [0, 1])
def test_a_sender_below_the_minimum_backpressure_rate_is_never_paused(
    size_bytes: int, offered: int, read: int
) -> None:
    flood = Flood(size_bytes)
    flood.stage.inbox(names.DEAD_INBOX).lose_reader()
    flood.stage.inbox(names.DEAD_INBOX).store(1000, messages=10_000)
    assert flood.rate(30, offered, read) == offered
    assert flood.paused_ticks == 0


def test_a_flood_is_slowed_while_the_acknowledgements_of_its_recipient_pile_up() -> None:
    flood = Flood()
    flood.stage.inbox(SDIS.dispatch_queue).lose_reader()
    flood.stage.inbox(SDIS.dispatch_queue).store(1000, messages=AHEAD_MESSAGES)
    assert flood.rate(30, offered=3000, read=3000) == pytest.approx(FLOOR_MESSAGES, rel=0.1)


def test_a_flooding_sender_cannot_slow_the_client_that_acknowledges_its_messages() -> None:
    answers = Flood(inbox=SDIS.inbox(names.ACK))
    answers.stage.inbox(SDIS.dispatch_queue).lose_reader()
    answers.stage.inbox(SDIS.dispatch_queue).store(1000, messages=100_000)
    assert answers.rate(10, offered=1000, read=150) == 1000


def test_a_recipient_without_a_consumer_does_not_pause_its_sender() -> None:
    flood = Flood()
    flood.inbox.lose_reader()
    assert flood.rate(5, offered=1000, read=0) == 1000


def test_a_flood_to_a_very_slow_recipient_is_slowed_to_the_minimum_rate() -> None:
    assert Flood().rate(60, offered=1000, read=5) == pytest.approx(FLOOR_MESSAGES, rel=0.06)


@pytest.mark.parametrize("read", [0, 20, 140])
def test_a_flood_of_vehicle_positions_is_not_slowed_by_backpressure(read: int) -> None:
    flood = Flood(traffic=Traffic.POSITION)
    flood.stage.inbox(names.DEAD_INBOX).lose_reader()
    flood.stage.inbox(names.DEAD_INBOX).store(1000, messages=10_000)
    assert flood.rate(5, offered=3000, read=read) == 3000


def test_a_backlog_from_an_outage_shrinks_while_the_flood_goes_on() -> None:
    flood = Flood()
    flood.inbox.consumers = 0
    flood.rate(5, offered=1000, read=0)
    flood.inbox.consumers = 1
    assert flood.rate(40, offered=3000, read=500) >= FLOOR_MESSAGES
    assert len(flood.inbox) <= AHEAD_MESSAGES + BATCH_MESSAGES


@pytest.mark.parametrize(
    "queue", [names.DEAD_INBOX, SDIS.dispatch_queue], ids=("dead letters", "answers")
)
def test_a_backlog_of_acks_or_dead_letters_slows_a_flood_to_the_minimum_rate_until_drained(
    queue: str,
) -> None:
    flood = Flood()
    returned = flood.stage.inbox(queue)
    returned.lose_reader()
    returned.store(1000, messages=AHEAD_MESSAGES)
    assert flood.rate(40, offered=1000, read=1000) == pytest.approx(FLOOR_MESSAGES, rel=0.06)
    returned.read()
    assert flood.rate(5, offered=1000, read=1000) > 980


def test_no_sender_is_paused_when_the_broker_does_not_report_queue_depths() -> None:
    flood = Flood()
    flood.stage.broker.distort = lambda _: None
    assert flood.rate(5, offered=1000, read=200) == 1000


# ---- in a pipeline -------------------------------------------------------------------------------


def stage_with_dead_letters() -> Stage:
    stage = Stage()
    stage.inbox(names.DEAD_INBOX).lose_reader()
    stage.inbox(names.DEAD_INBOX).store(1000, messages=AHEAD_MESSAGES)
    return stage


def test_backpressure_pauses_the_flooders_queue_and_no_other() -> None:
    stage = stage_with_dead_letters()
    stage.deliver(stage.pipeline(), *[message("a")] * (BATCH_MESSAGES + 1))
    stage.advance(1.9)
    stage.deliver(stage.pipeline(SDIS.dispatch_queue), body(SDIS, SAMU), key=SDIS.publish_keys[0])
    assert (len(stage.published), stage.last.key) == (BATCH_MESSAGES + 1, SAMU.inboxes[0])
    stage.advance(0.2)
    assert (len(stage.published), stage.last.key) == (BATCH_MESSAGES + 2, INBOX)


def test_backpressure_applies_only_to_messages_that_arrive_after_the_worker_subscribed() -> None:
    stage = stage_with_dead_letters()
    pipeline = stage.pipeline(QUEUE)
    pipeline.backlog_messages = BATCH_MESSAGES + 10
    stage.deliver(pipeline, *[message("a")] * (2 * BATCH_MESSAGES + 1))
    assert len(stage.published) == 2 * BATCH_MESSAGES and pipeline.is_paused


@pytest.mark.parametrize(
    ("queue", "role"), [(SHARED_QUEUE, Role.DISPATCH), (names.UNKNOWN_QUEUE, Role.UNKNOWN)]
)
def test_backpressure_never_pauses_a_queue_that_clients_share(queue: str, role: Role) -> None:
    stage = stage_with_dead_letters()
    stage.deliver(stage.pipeline(queue, role), *[message("a")] * (BATCH_MESSAGES + 1))
    assert len(stage.published) == BATCH_MESSAGES + 1


def test_backpressure_never_pauses_the_queue_of_a_partner_hub() -> None:
    partner = replace(FIRE, speaks_for=("fr.fire",))
    stage = Stage(rules(EasyPack(), (partner, SAMU)))
    stage.inbox(names.DEAD_INBOX).lose_reader()
    stage.inbox(names.DEAD_INBOX).store(1000, messages=AHEAD_MESSAGES)
    cases = [body("fr.fire.sdis76", SAMU)] * (BATCH_MESSAGES + 1)
    stage.deliver(stage.pipeline(partner.dispatch_queue), *cases, key=partner.publish_keys[0])
    assert stage.kinds == ["forward"] * len(cases)
