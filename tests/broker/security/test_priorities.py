"""No AMQP priority lets one client starve another in the dispatch queue that they share (hubex_pace.erl)."""

from collections.abc import Callable

import pytest

from router.core.clients import Client
from router.names import shard_queue
from tests.support.hub import A, B, Hub
from tests.support.needs import RABBITMQ_4

pytestmark = pytest.mark.needs(RABBITMQ_4)
FLOOD, STEP = 1000, 100


def test_a_high_priority_flood_does_not_starve_or_reorder_another_client(make_hub: Callable[..., Hub]) -> None:
    hub = make_hub([Client(A), Client(B)], shards=1)
    honest, flooder = hub.party(A), hub.party(B)
    sent = [b"%d" % number for number in range(FLOOD)]
    for number, payload in enumerate(sent):
        honest.publish(payload, priority=(0, None, 3)[number % 3])
    assert honest.amqp.confirm()
    for _ in range(FLOOD):
        flooder.publish(b"flood", priority=9)
    assert flooder.amqp.confirm()

    arrived = hub.admin.take_many(shard_queue(0), 2 * FLOOD)
    payloads = [each.body for each in arrived]
    assert [each for each in payloads if each != b"flood"] == sent
    # A flood is known after one step, or two if the first began long ago. A busy machine may slow one more.
    assert payloads[: payloads.index(sent[-1])].count(b"flood") <= 4 * STEP
    assert arrived[-1].properties.priority == 9, "a worker sees what the client wrote"
