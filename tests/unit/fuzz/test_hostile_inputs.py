"""Hostile inputs through the frame reader, the decision and its outputs, in process: 20 000, by
night a million.

Each gets exactly one decision, and outputs that a broker would take and a recipient can read;
nothing is raised, nothing forged gets through, none stalls. An input is told by its seed:
`hostile(Random(seed), …)`.
"""

import time
from random import Random

import pytest

from router import names
from router.core.routing.delivery import Delivery, Role
from tests.support.fuzzing import (
    delivered,
    holds,
    judged,
    read_back,
)
from tests.support.hostile import hostile
from tests.support.scale import Scale
from tests.support.waiting import no_stall
from tests.unit.router.core.making import CLIENTS, pack

pytestmark = pytest.mark.ci

PARTS = 10
"""So that a million takes no test as long as pytest waits before it tells where it hangs (5
minutes; telling that of a test that runs has crashed the interpreter).
"""


def through(seed: int) -> str:
    """Pass one input through, and return the kind of its decision."""
    rnd = Random(seed)
    sender, recipient = rnd.choice(CLIENTS), rnd.choice(CLIENTS)
    given = hostile(rnd, sender, recipient, pack())
    roles = [role for role in Role if role is not Role.OVERDUE]  # only the watch writes there
    role = rnd.choice(roles) if rnd.randrange(4) == 0 else Role.DISPATCH
    exchange = (
        names.ENTRANCE
        if rnd.randrange(5)
        else rnd.choice((names.SHARD_EXCHANGE, *names.DEAD_QUEUES))
    )
    key = (
        rnd.choice(sender.publish_keys)
        if rnd.randrange(10)
        else rnd.choice(("", "x", "fr.health.x.out.message"))
    )
    redelivered, now = rnd.randrange(8) == 0, time.time()
    data = delivered(given, key, exchange, redelivered)
    with no_stall():
        event = read_back(data, rnd)
        one = Delivery(
            queue="dispatch.00",
            role=role,
            tag=1,
            redelivered=event.redelivered,
            exchange=event.exchange,
            routing_key=event.routing_key,
            raw_properties=event.raw_properties,
            body=event.body,
            received_at=100.0,
        )
        decision, made = judged(one, now)
    holds(one, decision, made, rnd)
    return type(decision).__name__


@pytest.mark.parametrize("part", range(PARTS))
def test_each_fuzzed_delivery_gets_one_decision_with_valid_outputs_and_does_not_stall(
    part: int, scale: Scale
) -> None:
    short, long = 20_000 // PARTS, 1_000_000 // PARTS
    count = scale(short, long)
    # Others each night.
    first = part * short if count == short else int(time.time()) * 1_000_000 + part * long
    became: dict[str, int] = {}
    for seed in range(first, first + count):
        try:
            what = through(seed)
        except Exception as error:
            raise AssertionError(f"seed {seed}") from error
        became[what] = became.get(what, 0) + 1
    assert sum(became.values()) == count
    assert set(became) == {"Forward", "Refuse", "Park", "Wait", "Discard"}
