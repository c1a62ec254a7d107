"""Simulates normal traffic, message by message, through the real quotas and backpressure."""

import random
from collections.abc import Callable, Iterator, Sequence
from itertools import accumulate
from typing import Final, NamedTuple

import pytest

from router.core.limits.quota import Admission, InboxAccount, Quotas
from router.core.protocol.traffic import Traffic
from router.session.measuring import Measuring
from tests.support import seeds
from tests.support.scale import Scale
from tests.unit.router.core.making import DAY_SECONDS, EasyPack, rules
from tests.unit.router.session.simulated import Broker, Inbox, Tasks
from tests.unit.router.session.stage import Stage

SENDER: Final = "fr.health.sender"
OUTAGE_MAX_SECONDS: Final = 1800
CATCH_UP_MESSAGES: Final = 100
"""What a recipient reads each second after an outage."""


class Sent(NamedTuple):
    inbox: str
    traffic: Traffic
    size_bytes: int


Seconds = Iterator[Sequence[Sent]]
"""The messages of each second."""


def large_samu(chance: random.Random) -> Seconds:
    """100 vehicles with a position every 5 s, and 3 000 cases a day, each with ten statuses and
    three answers.

    The positions all go to the fire service, which is the worst case for a quota.
    """
    positions = [Sent("fire.message", Traffic.POSITION, 1500)] * (100 // 5)
    while True:
        if chance.random() >= 3000 / DAY_SECONDS:
            yield positions
            continue
        recipient = chance.choice(("fire", "fire", "fire", "samu1", "samu2"))
        case = Sent(f"{recipient}.message", Traffic.CASE, chance.choice((4000, 8000, 60_000)))
        status = Sent(f"{recipient}.message", Traffic.STATUS, 2000)
        acknowledgement = Sent(f"{recipient}.ack", Traffic.ANSWER, 1200)
        yield [*positions, case, *[status] * 10, *[acknowledgement] * 3]


def national_partner_hub(chance: random.Random) -> Seconds:
    """30 messages a second to 100 recipients, of which the largest gets a fifth."""
    kinds = (
        ("message", Traffic.CASE, 8000),
        ("ack", Traffic.ANSWER, 1200),
        ("message", Traffic.STATUS, 2000),
        ("message", Traffic.POSITION, 1500),
    )
    choices = [
        Sent(f"samu{rank}.{kind}", traffic, size)
        for rank in range(100)
        for kind, traffic, size in kinds
    ]
    weights = list(accumulate(1 / (rank + 1) for rank in range(100) for _ in kinds))
    while True:
        yield chance.choices(choices, cum_weights=weights, k=30)


class Simulation:
    """One sender's worker, and recipients that read except during their outages."""

    def __init__(self) -> None:
        self.now = 0.0
        self.broker = Broker()
        self.observer = Stage()
        self._rules = rules(EasyPack(), max_message_bytes=1 << 20)
        self._quotas = Quotas()
        self._tasks = Tasks(lambda: self.now)
        self._measuring = Measuring(
            self._quotas,
            lambda: self._rules,
            self.broker.depth,
            self.broker.ready_messages,
            self.observer,
            self._tasks.run,
        )
        self._tasks.run(self._measuring.refresh_often())
        self._tasks.run(self._measuring.count_without_positions_often())
        self._outage_ends: dict[Inbox, float] = {}
        self._is_paused = False

        self.messages = 0
        self.outages = 0
        self.most_groups = 0
        self.highest_ratio = 0.0

    def inbox(self, name: str) -> Inbox:
        return self.broker.queues[self._rules.vhost, name]

    def begin_outage(self, name: str, seconds: float, stays_subscribed: bool) -> None:
        inbox = self.inbox(name)
        if inbox.keeps_up:
            inbox.lose_reader()
            inbox.consumers = int(stays_subscribed)
            self._outage_ends[inbox] = self.now + seconds
            self.outages += 1

    def send(self, messages: Sequence[Sent]) -> None:
        """Send these messages at one instant. Fail if one is turned away."""
        now, vhost, limits = self.now, self._rules.vhost, self._rules.limits
        for name, traffic, size_bytes in messages:
            account = self._quotas.account(SENDER, vhost, name, limits, now)
            admission = account.admit("", traffic, size_bytes, now, False)
            if admission is Admission.MEASURE:
                self._tasks.run(self._measure(account))
                assert not self._is_paused, f"held back by {name} at second {now}"
                admission = account.admit("", traffic, size_bytes, now, True)
            assert admission is Admission.PASS, f"turned away from {name} at second {now}"
            account.confirmed("", traffic, size_bytes)
            self.broker.queues[vhost, name].store(size_bytes, 1, traffic is Traffic.POSITION)
        self.messages += len(messages)

    async def _measure(self, account: InboxAccount) -> None:
        self._is_paused = True
        await self._measuring.after_batch(account, may_slow_down=True)
        self._is_paused = False
        self.most_groups = max(self.most_groups, len(account._positions._groups))
        self.highest_ratio = max(self.highest_ratio, *account.used_ratios.values(), 0)
        assert self._measuring.floods == set()

    def pass_one_second(self) -> None:
        self.now += 1
        for inbox in [inbox for inbox, ends_at in self._outage_ends.items() if ends_at <= self.now]:
            inbox.consumers = 1
            inbox.read(CATCH_UP_MESSAGES)
            if not len(inbox):
                inbox.regain_reader()
                del self._outage_ends[inbox]
        while self._tasks.next_at <= self.now:
            self._tasks.wake_next()


def simulate(sender: Callable[[random.Random], Seconds], busiest_inbox: str, seconds: int) -> None:
    """Each hour a recipient fails for up to half an hour, and twice a day the busiest one for a
    whole half hour."""
    chance, simulation = seeds.chance(53), Simulation()
    for second, messages in zip(range(seconds), sender(chance), strict=False):
        if second % (DAY_SECONDS // 2) == 600:
            simulation.begin_outage(
                busiest_inbox, OUTAGE_MAX_SECONDS, stays_subscribed=chance.random() < 0.5
            )
        elif second % 3600 == 3000:
            outage_seconds = chance.uniform(1, OUTAGE_MAX_SECONDS)
            simulation.begin_outage(
                chance.choice(messages).inbox, outage_seconds, chance.random() < 0.5
            )
        simulation.send(messages)
        simulation.pass_one_second()

    print(
        f"{sender.__name__}: {simulation.messages} messages, {simulation.outages} outages, "
        f"{simulation.broker.depth_questions} measurements, at most "
        f"{simulation.highest_ratio:.0%} of a quota and {simulation.most_groups} groups"
    )
    assert simulation.highest_ratio > 0.1, "the outages must have used some of a quota"
    assert simulation.observer.warnings == []
    assert simulation.most_groups < 150, "the memory grows with the logarithm of a backlog"


SENDERS = pytest.mark.parametrize(
    ("sender", "busiest_inbox"),
    [(large_samu, "fire.message"), (national_partner_hub, "samu0.message")],
)


@SENDERS
def test_an_hour_of_normal_traffic_with_an_outage_triggers_neither_quota_nor_backpressure(
    sender: Callable[[random.Random], Seconds], busiest_inbox: str
) -> None:
    simulate(sender, busiest_inbox, 3600)


@pytest.mark.long
@SENDERS
def test_days_of_normal_traffic_with_outages_trigger_neither_quota_nor_backpressure(
    sender: Callable[[random.Random], Seconds], busiest_inbox: str, scale: Scale
) -> None:
    """26 hours cross every daily boundary. A nightly run simulates a week."""
    simulate(sender, busiest_inbox, scale(26 * 3600, 7 * DAY_SECONDS))
