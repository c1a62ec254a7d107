"""Poison messages among many neighbours at full prefetch."""

import json
from collections.abc import Callable
from typing import Any

import pytest

from router import names
from router.broker.management import Management
from router.core.clients import Client
from router.core.crash_marks import POISON_CRASHES
from tests.support.amqp import Amqp, Properties
from tests.support.hub import Hub
from tests.support.messages import encoded, message
from tests.support.sabotage.poisoned import POISON
from tests.support.waiting import PATIENCE_SECONDS

CLIENTS = 20
MESSAGES = 1000


def parked(api: Management, vhost: str) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = api.post(
        "queues", vhost, names.PARKED, "get", body={"count": 100, "ackmode": "ack_requeue_true", "encoding": "auto"}
    )
    return found


def log_in(hub: Hub, client: Client) -> Amqp:
    target = hub.bench.target
    return Amqp(target.address.host, target.address.port, target.address.vhost, client.id, target.clients_password)


@pytest.mark.parametrize("before, count", ((0, 3), (MESSAGES // 3, 1)))
def test_exactly_the_poison_is_parked(make_hub: Callable[[int], Hub], before: int, count: int) -> None:
    """At the head of its queue the poison kills a worker before the messages of its other queues are confirmed."""
    hub = make_hub(CLIENTS + 1)
    *neighbours, killer = hub.clients
    poisons = [message(killer.id, neighbours[0].id) for _ in range(count)]
    for poison in poisons:
        poison["descriptor"]["explicitAddress"]["explicitAddressScheme"] = POISON.decode()
    with hub.load(neighbours, count=MESSAGES, rate=2000.0, read_live=False) as load:
        if before:
            load.start()
            load.wait_confirmed(before)
        with log_in(hub, killer) as amqp:
            properties = Properties(content_type="application/json", delivery_mode=2)
            for poison in poisons:
                amqp.publish(names.ENTRANCE, killer.publish_keys[0], encoded(poison), properties)
                assert amqp.confirm()
        if not before:
            load.start()
        load.wait_sent(PATIENCE_SECONDS)
        with hub.run("poisoned"):
            verdict = load.finish(hub.idle)
            with log_in(hub, killer) as amqp:
                report = amqp.take(killer.inbox("info"), 60.0)
    assert verdict.ok, verdict.faults
    assert verdict.delivered == verdict.confirmed == MESSAGES
    assert report is not None
    error = json.loads(report.body)["content"][0]["jsonContent"]["embeddedJsonContent"]["message"]["error"]
    assert error["errorCode"]["statusCode"] == 500
    assert error["referencedDistributionID"] in [poison["distributionID"] for poison in poisons]
    assert "poison" in error["errorCause"]
    assert len(hub.events("notice", name="worker_ended", level="error")) <= count * POISON_CRASHES
    headers = [each["properties"]["headers"] for each in parked(hub.bench.api, hub.vhost)]
    # Twice, if a worker ended between the confirm of the parked copy and its acknowledgement.
    told = {(each[names.HEADER_REASON], each[names.HEADER_REFERENCE]) for each in headers}
    assert told == {(names.REASON_POISON, poison["distributionID"]) for poison in poisons}, headers
