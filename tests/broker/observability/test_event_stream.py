"""The event stream on a real broker: what a listener sees, who may listen, and that no message ever waits for it."""

import json
from collections.abc import Iterator
from typing import Any

import pytest
from pamqp import commands

from deploy.local import LocalCluster
from router.core.clients import Client, Format
from router.observe.events import decode_events
from router.observe.stream import CONTENT_TYPE
from tests.support.amqp import Amqp, Arrived, Closed
from tests.support.hub import FENCE, A, Hub, S, wait_until

VHOST = "events"
CLIENTS = (Client(A), Client(S, format=Format.JSON), Client(FENCE))
SMALL = {"x-max-length": 1, "x-overflow": "reject-publish"}


@pytest.fixture(scope="module")
def hub(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    with Hub(cluster, tmp_path_factory.mktemp("hub"), CLIENTS, vhost=VHOST) as running:
        running.apply()
        running.start()
        yield running
        running.remove()


@pytest.fixture
def listener(hub: Hub) -> Iterator[Amqp]:
    """A connection of the user that may listen."""
    with hub.watcher() as amqp:
        yield amqp
    hub.wait_metric("hubex_events_listened", 0)


def listen(hub: Hub, amqp: Amqp, queue: str, keys: tuple[str, ...] = ("#",), **arguments: Any) -> None:
    """An exclusive queue of these keys, once the workers have noticed it."""
    amqp.call(commands.Queue.Declare(queue=queue, exclusive=True, arguments=arguments))
    for key in keys:
        amqp.call(commands.Queue.Bind(queue=queue, exchange="hub.events", routing_key=key))
    hub.wait_metric("hubex_events_listened", 2)


def take(amqp: Amqp, wanted: int) -> tuple[list[Arrived], list[Any]]:
    """Publishes with so many events, and the events; questions are passed over."""
    arrived: list[Arrived] = []
    events: list[Any] = []
    while len(events) < wanted:
        found = amqp.next()
        assert found is not None, f"{len(events)} of {wanted} events"
        amqp.ack(found)
        if found.body:
            arrived.append(found)
            events += decode_events(found.body)
    return arrived, events


def test_a_listener_sees_each_stage_of_each_message(hub: Hub, listener: Amqp) -> None:
    listen(hub, listener, "hub.events.test")
    a, s = hub.party(A), hub.party(S)
    payload = a.send(a.message(s))
    s.receives(payload)
    refused = a.send(a.message(s, expires_in_seconds=-60))
    assert a.take("info") is not None
    ack = s.message(a, kind="Ack", about=json.loads(payload)["distributionID"])
    a.receives(s.send(ack), "ack")
    listener.consume("hub.events.test", prefetch=10)
    arrived, events = take(listener, 6)
    assert {found.properties.content_type for found in arrived} == {CONTENT_TYPE}
    assert {found.properties.delivery_mode for found in arrived} == {1}
    assert all(found.key == event.action for found in arrived for event in decode_events(found.body))
    sent, wrong = json.loads(payload), json.loads(refused)
    by_id = {(event.action, event.distribution_id): event for event in events}
    assert len(by_id) == 6 and all(event.vhost == VHOST for event in events)
    forwarded = by_id["forwarded", sent["distributionID"]]
    assert (forwarded.sender, forwarded.recipient, forwarded.kind) == (A, S, "Report")
    assert forwarded.queue == s.inbox("message") and forwarded.use_case and forwarded.duration_ns > 0
    assert ("received", sent["distributionID"]) in by_id
    assert by_id["refused", wrong["distributionID"]].status_code == 400
    assert by_id["forwarded", ack["distributionID"]].references == sent["distributionID"]


def test_nobody_listens_and_nothing_is_published(hub: Hub) -> None:
    hub.wait_metric("hubex_events_listened", 0)
    before = hub.metric("hubex_events_published_total")
    a, s = hub.party(A), hub.party(S)
    s.receives(a.send(a.message(s)))
    hub.quiet(a, s)
    assert hub.metric("hubex_events_published_total") == before
    assert hub.metric("hubex_events_dropped_total") == 0


def test_a_listener_that_does_not_read_costs_events_never_a_message(hub: Hub, listener: Amqp) -> None:
    listen(hub, listener, "hub.events.full", ("listening", "forwarded"), **SMALL)
    wait_until("a question fills the queue", lambda: listener.depth("hub.events.full"))
    a, s = hub.party(A), hub.party(S)
    for _ in range(20):
        s.receives(a.send(a.message(s)))
    wait_until("events are dropped", lambda: hub.metric("hubex_events_dropped_total", vhost=VHOST) > 0)
    assert hub.metric("hubex_messages_forwarded_total", vhost=VHOST) >= 20


def test_the_listener_may_listen_and_nothing_else(hub: Hub, listener: Amqp) -> None:
    s = hub.party(S)
    for method in (
        commands.Queue.Declare(queue="hub.other", exclusive=True),
        commands.Queue.Declare(queue=s.inbox("message"), passive=False, durable=True),
        commands.Exchange.Declare(exchange="hub.mine"),
        commands.Queue.Bind(queue=s.inbox("message"), exchange="hub.events", routing_key="#"),
        commands.Basic.Get(queue=s.inbox("message")),
        commands.Basic.Get(queue="hub.parked"),
    ):
        with pytest.raises(Closed, match="ACCESS_REFUSED"):
            listener.call(method)


def test_a_client_neither_hears_nor_speaks_in_the_stream(hub: Hub) -> None:
    with hub.party(A).another_connection() as amqp:
        for method in (
            commands.Queue.Declare(queue="hub.events.mine", exclusive=True),
            commands.Queue.Bind(queue=hub.party(A).inbox("message"), exchange="hub.events", routing_key="#"),
        ):
            with pytest.raises(Closed, match="ACCESS_REFUSED"):
                amqp.call(method)
        amqp.publish("hub.events", "forwarded", b"{}", commands.Basic.Properties(content_type=CONTENT_TYPE))
        with pytest.raises(Closed, match="ACCESS_REFUSED"):
            amqp.confirm()


def test_applying_the_topology_leaves_listeners_alone(hub: Hub, listener: Amqp) -> None:
    listen(hub, listener, "hub.events.stays")
    said = hub.apply()
    assert "nothing to change" in said and "hub.events.stays" not in said


def test_without_its_exchange_messages_pass_and_the_stream_comes_back(hub: Hub) -> None:
    """As on a broker whose topology was applied by an older hub."""
    hub.management.delete("exchanges", VHOST, "hub.events")
    a, s = hub.party(A), hub.party(S)
    for _ in range(5):
        s.receives(a.send(a.message(s)))
    hub.quiet(a, s)
    assert "hub.events" in hub.apply()
    with hub.watcher() as amqp:
        listen(hub, amqp, "hub.events.again")
        identifier = json.loads(a.send(a.message(s)))["distributionID"]
        amqp.consume("hub.events.again", prefetch=10)
        assert {event.distribution_id for event in take(amqp, 2)[1]} == {identifier}
    assert s.take("message").body
