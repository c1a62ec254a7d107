"""The events of a message say how long it has waited, and whether it was replayed.

See docs/concepts/broker.md#waits.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import psutil
import pytest

from router import names
from router.core.directory.clients import Client
from router.core.routing.waits import TIMES, TOKEN_BYTES
from tests.support.amqp import Properties
from tests.support.clock import Clock
from tests.support.hub import A2, A, Hub, wait_until
from tests.support.modules import evaluate, why_broken
from tests.support.policies import Policies

WAIT_SECONDS = 2.0
HOUR_MS = 3_600_000
FORGED: dict[str, Any] = {
    "timestamp": 1_000_000_000,
    "cluster_id": (TIMES.pack(1 << 24, 0) + b"0" * TOKEN_BYTES).decode(),
    "headers": {
        "timestamp_in_ms": 1,
        names.HEADER_FIRST_SEEN: 1,
        names.HEADER_WAITED: HOUR_MS,
        names.HEADER_PARKED_MS: HOUR_MS,
        names.HEADER_ORIGIN: names.ORIGIN_REPLAY,
    },
}
"""Whatever a sender, or the broker of a partner hub, could put on a message."""


@pytest.fixture
def hub(make_hub: Callable[..., Hub]) -> Hub:
    return make_hub((Client(A), Client(A2)), workers={"count": 1})


def send(hub: Hub, **properties: Any) -> float:
    """Send a case, and return a monotonic time before the broker has accepted it."""
    sender = hub.party(A)
    assert sender.amqp  # connect first
    began = time.monotonic()
    sender.send(sender.message(A2), **properties)
    return began


def assert_time_to_inbox(hub: Hub, least_seconds: float, began: float) -> dict[str, Any]:
    """Check the time in the `forwarded` event against the test's own clock. Return the event."""
    event = hub.wait_event("forwarded")
    seconds = (event.get("waited_ns", 0) + event["duration_ns"]) / 1e9
    assert least_seconds - 0.1 <= seconds <= time.monotonic() - began + 0.1
    return event


@contextmanager
def refusing_inbox(hub: Hub) -> Iterator[None]:
    """Make the recipient's inbox nack each publish, and the three retries take 0.7 s in all."""
    inbox = hub.party(A2).inbox("message")

    def is_taken() -> bool:
        hub.admin.publish(names.INBOX_EXCHANGE, inbox, b"filling", Properties(delivery_mode=2))
        return hub.admin.confirm()

    with Policies(hub) as policies:
        policies.shorten_the_delays()
        policies.change(inbox, "hub-inbox", **{"max-length": 1})
        wait_until("the inbox is full", lambda: not is_taken())
        yield
    hub.admin.call("queue_purge", queue=inbox)
    wait_until("the inbox has room", is_taken)


def replay(hub: Hub) -> None:
    done = hub.hubex("parked", "replay", "--all", "--config", str(hub.config))
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("ahead_seconds", (0, 600, -600))
def test_the_wait_for_a_router_counts_whatever_the_clocks_of_sender_and_router_say(
    hub: Hub, tmp_path: Path, ahead_seconds: int
) -> None:
    clock = Clock(tmp_path / "clock")
    clock.set_ahead(ahead_seconds)
    began = send(hub, **FORGED)
    time.sleep(WAIT_SECONDS)
    hub.start(within=clock.within)

    assert "replayed" not in assert_time_to_inbox(hub, WAIT_SECONDS, began)
    arrived = hub.party(A2).take("message")
    assert set(arrived.headers) - {"x-delivery-count", "x-acquired-count"} == {
        names.HEADER_CLIENT,
        names.HEADER_FIRST_SEEN,
        names.HEADER_PUBLISH,
    }
    assert not arrived.properties.cluster_id and arrived.properties.timestamp is None
    assert why_broken(hub.cluster.nodes[0], "hubex_waits") is None


def test_the_wait_in_the_socket_of_a_frozen_router_counts(hub: Hub) -> None:
    hub.start()
    wait_until("a worker reads the queue", lambda: names.dispatch_queue(A) in hub.consumers())
    workers = psutil.Process(hub.running_pid).children()
    for worker in workers:
        worker.suspend()
    try:
        began = send(hub)
        time.sleep(WAIT_SECONDS)
    finally:
        for worker in workers:
            worker.resume()
    assert_time_to_inbox(hub, WAIT_SECONDS, began)


def test_a_sender_cannot_forge_a_wait_on_a_node_that_does_not_stamp(hub: Hub) -> None:
    node = hub.cluster.nodes[0]
    evaluate(node, "rabbit_msg_interceptor:remove([{hubex_waits, #{}}])")
    try:
        send(hub, **FORGED)
        hub.start()
        assert "waited_ns" not in hub.wait_event("forwarded")
    finally:
        evaluate(node, "hubex_waits:start()")


def test_a_worker_that_subscribes_as_the_broker_starts_learns_the_wait(hub: Hub) -> None:
    began = send(hub)
    hub.disconnect()
    node = hub.cluster.nodes[0]
    node.stop()
    hub.start(ready=False)
    time.sleep(WAIT_SECONDS)
    node.start()
    hub.wait_ready()
    assert_time_to_inbox(hub, WAIT_SECONDS, began)


def test_a_replayed_message_keeps_its_start_and_says_so_in_every_later_event(hub: Hub) -> None:
    hub.start()
    with refusing_inbox(hub):
        began = send(hub, **FORGED)
        hub.wait_event("parked")
        time.sleep(WAIT_SECONDS)
        replay(hub)
        wait_until("it is parked again", lambda: len(hub.events("parked")) == 2)
    least_seconds = time.monotonic() - began
    replay(hub)

    # Only the broker's time to accept each copy is not counted.
    assert assert_time_to_inbox(hub, least_seconds - 0.3, began)["replayed"]
    outcomes = [
        (event["event"], event.get("replayed", False))
        for event in hub.events()
        if event["event"] in ("retried", "parked")
    ]
    attempts = ["retried", "retried", "retried", "parked"]
    assert outcomes == [(action, flag) for flag in (False, True) for action in attempts]


def test_a_replayed_message_that_is_refused_says_so(hub: Hub) -> None:
    hub.start()
    with refusing_inbox(hub):
        send(hub)
        hub.wait_event("parked")
    hub.management.delete("queues", hub.vhost, hub.party(A2).inbox("message"))
    replay(hub)
    assert hub.wait_event("refused")["replayed"]
