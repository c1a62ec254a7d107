"""Poison messages among many neighbours at full prefetch, and beside dead letters."""

import json
from collections.abc import Callable
from typing import Any

import pytest

from router import names
from router.broker.management import Management
from router.broker.queues import DELIVERY_LIMIT
from router.core.directory.clients import Client
from router.core.routing.crash_markers import POISON_CRASHES
from tests.support.amqp import Amqp, Properties
from tests.support.bench_load import wait_confirmed
from tests.support.hub import A, B, Hub
from tests.support.messages import Body, encoded, inner, message
from tests.support.sabotage import POISON
from tests.support.waiting import PATIENCE_SECONDS, wait_until

CLIENTS = 20
MESSAGES = 1000
CRASHES = DELIVERY_LIMIT + 2
"""More than a message may cause in an inbox or a dispatch queue."""


def parked(api: Management, vhost: str) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = api.post(
        "queues",
        vhost,
        names.PARKED,
        "get",
        body={"count": 100, "ackmode": "ack_requeue_true", "encoding": "auto"},
    )
    return found


def log_in(hub: Hub, client: Client) -> Amqp:
    target = hub.bench.target
    return Amqp(
        target.address.host,
        target.address.port,
        target.address.vhost,
        client.id,
        target.clients_password,
    )


def poisoned(body: Body) -> Body:
    body["descriptor"]["explicitAddress"]["explicitAddressScheme"] = POISON.decode()
    return body


@pytest.mark.parametrize("before, count", ((0, 3), (MESSAGES // 3, 1)))
def test_only_the_poison_messages_among_heavy_traffic_are_parked(
    make_hub: Callable[[int], Hub], before: int, count: int
) -> None:
    """At the head of its queue the poison kills a worker before the messages of its other queues
    are confirmed."""
    hub = make_hub(CLIENTS + 1)
    *neighbours, killer = hub.clients
    poisons = [poisoned(message(killer.id, neighbours[0].id)) for _ in range(count)]
    with hub.load(neighbours, count=MESSAGES, rate=2000.0, read_live=False) as load:
        if before:
            load.start()
            wait_confirmed(load, before)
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
    error = json.loads(report.body)["content"][0]["jsonContent"]["embeddedJsonContent"]["message"][
        "error"
    ]
    assert error["errorCode"]["statusCode"] == 500
    assert error["referencedDistributionID"] in [poison["distributionID"] for poison in poisons]
    assert "poison" in error["errorCause"]
    assert len(hub.events("notice", name="worker_ended", level="error")) <= count * POISON_CRASHES
    headers = [each["properties"]["headers"] for each in parked(hub.bench.api, hub.vhost)]
    # Twice, if a worker ended between the confirm of the parked copy and its acknowledgement.
    told = {(each[names.HEADER_REASON], each[names.HEADER_REFERENCE]) for each in headers}
    assert told == {(names.REASON_POISON, poison["distributionID"]) for poison in poisons}, headers


@pytest.mark.parametrize("killers", ("inputs", "dead letters"))
def test_dead_letters_are_still_reported_after_poison_messages_crash_the_worker_many_times(
    make_hub: Callable[..., Hub], killers: str
) -> None:
    """Each start of the only worker finds harmless dead letters, and poison before them or in
    another queue."""
    hub = make_hub([Client(A), Client(B)], workers={"count": 1})
    sender, reader = hub.party(A), hub.party(B)
    poisons = [poisoned(sender.message(reader)) for _ in range(CRASHES // POISON_CRASHES)]
    unsent = poisons if killers == "inputs" else []
    letters = [*([] if unsent else poisons), *(sender.message(reader) for _ in range(10))]
    words = {each["distributionID"]: "poison" for each in unsent}
    words |= {each["distributionID"]: "rejected in the queue" for each in letters}
    hub.start()
    for letter in letters:
        sender.send(letter)
    wait_until(
        "the letters are delivered",
        lambda: hub.admin.depth(reader.inbox("message")) == len(letters),
    )
    assert hub.stop() == 0
    for _ in letters:
        reader.take("message", settle="reject")
    causes: dict[str, str] = {}

    def count_crashes() -> int:
        return len(hub.events("notice", name="worker_ended", level="error"))

    def is_over() -> bool:
        # A few at a time: the dispatch queue's own delivery limit would end the run early.
        while (
            unsent
            and len(words) - len(letters) - len(unsent) < count_crashes() // POISON_CRASHES + 3
        ):
            sender.send(unsent.pop())
        while (report := sender.amqp.take(sender.inbox("info"), 0.2)) is not None:
            error = inner(json.loads(report.body))["error"]
            causes[error["referencedDistributionID"]] = error["errorCause"]
        return causes.keys() == words.keys() or hub.admin.depth(names.UNREADABLE) > 0

    is_over()
    hub.start(ready=False, sabotage="poisoned")
    wait_until("each message is reported", is_over, 4 * PATIENCE_SECONDS)
    assert hub.admin.depth(names.UNREADABLE) == 0
    assert count_crashes() >= CRASHES
    assert all(words[identifier] in cause for identifier, cause in causes.items()), causes
