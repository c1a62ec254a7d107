"""The guard in each node (hubex_guard.erl), and what health makes of its
facts."""

import json
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress

import pytest
from pika import frame, spec

from deploy.local import LocalCluster
from router.broker.monitor import Monitor
from router.core.directory.clients import Client
from router.directory.release import own_release
from router.names import INBOX_EXCHANGE, dispatch_queue
from router.status.nodes import APPROVED_TAG
from router.status.reasons import Why
from tests.support.amqp import Closed, Lost, Properties
from tests.support.hub import MIB, A, B, Hub, wait_until
from tests.support.party import Party
from tests.support.unconfirmed import storing_nothing

MEGABYTE = bytes(1_000_000)
PERSISTENT = Properties(delivery_mode=2)


@pytest.fixture(scope="module")
def hub(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    clients = (Client(A), Client(B))
    with Hub(
        cluster, tmp_path_factory.mktemp("hub"), clients, vhost="guard", workers={"count": 1}
    ) as running:
        running.apply()
        running.start()
        wait_until("the hub is UP", lambda: not faults(running))
        yield running
        running.remove()


def faults(hub: Hub) -> str:
    return "\n".join(json.loads(hub.get("/health")[1])["why"])


def facts(hub: Hub) -> str:
    return "\n".join(part["why"] for part in json.loads(hub.get("/health")[1])["parts"])


def test_a_client_that_does_not_read_its_socket_is_disconnected_only_near_the_memory_alarm(
    hub: Hub,
) -> None:
    inbox = hub.party(B).inbox("message")
    count = 0

    def evaluate(expression: str) -> None:
        hub.cluster.ctl("eval", f"vm_memory_monitor:{expression}.")

    def fill(messages: int) -> None:
        nonlocal count
        count += messages
        for _ in range(messages):
            hub.admin.publish(INBOX_EXCHANGE, inbox, MEGABYTE, PERSISTENT)
            assert hub.admin.confirm()

    def is_disconnected_near_the_alarm() -> bool:
        # The node may still be freeing memory, which moves it away from a watermark set earlier.
        evaluate(
            "set_vm_memory_high_watermark({absolute, "
            "vm_memory_monitor:get_process_memory() + 120000000})"
        )
        fill(3)
        return B in disconnected(hub)

    limit_bytes = hub.management.get("nodes")[0]["mem_limit"]
    with closing(hub.another_party(B)) as slow:
        slow.amqp.consume(inbox, prefetch=1000)
        fill(55)
        assert hub.admin.depth(inbox) == 0 and B not in facts(hub), "there is room for them"
        try:
            wait_until("the guard acts", is_disconnected_near_the_alarm)
            wait_until("health names the client", lambda: f"it has disconnected {B}," in facts(hub))
        finally:
            evaluate(f"set_vm_memory_high_watermark({{absolute, {limit_bytes}}})")
    wait_until("all are back in the inbox", lambda: hub.admin.depth(inbox) == count)
    assert hub.metric("hubex_broker_failures_total", failure="blocked") == 0
    assert hub.metric("hubex_guard_closed_seconds", client=B) > 0
    assert hub.metric("hubex_health", kind="broker node") == 0, "no client can page the team by it"


def make_the_guard_measure(hub: Hub) -> None:
    """Send the node 20 MB, because the guard measures the channels after each 16 MiB of input."""
    for _ in range(20):
        hub.admin.publish(INBOX_EXCHANGE, "no such inbox", MEGABYTE, PERSISTENT)
    hub.admin.confirm()


def disconnected(hub: Hub) -> set[str]:
    guard = Monitor(hub.management).nodes()[0].guard()
    return set(guard.closed) if guard else set()


def test_a_client_with_many_unstored_publishes_on_many_channels_is_disconnected(
    make_hub: Callable[..., Hub],
) -> None:
    flooder = "fr.health.unstored.flooder"
    hub = make_hub([Client(flooder)])
    quiet = hub.party(flooder)
    quiet.publish(b"first")
    assert quiet.amqp.confirm()
    with ExitStack() as stack, storing_nothing(hub, dispatch_queue(flooder)):
        parties = [stack.enter_context(closing(hub.another_party(flooder))) for _ in range(5)]
        with suppress(Closed, Lost, ConnectionError):
            for party in parties * 60:  # no channel is large by itself
                party.publish(MEGABYTE)
        with pytest.raises(Closed, match="wait for confirms"):
            quiet.amqp.next()
    wait_until("the guard names the client", lambda: flooder in disconnected(hub))
    quiet.close()

    def may_use_all_its_connections() -> bool:
        with ExitStack() as stack, suppress(Closed, Lost):
            for _ in range(hub.bench.config.topology.client_max_connections):
                stack.enter_context(closing(hub.another_party(flooder))).send(b"again")
            return True
        return False

    wait_until("no closed connection counts against the client", may_use_all_its_connections)


def publish_on_new_channel(party: Party, number: int, body: bytes, announced_bytes: int) -> None:
    """Open a channel and publish on it, without waiting for any answer of the broker."""
    frames = [
        frame.Method(number, spec.Channel.Open()),
        frame.Method(number, spec.Basic.Publish(0, "hubsante", party.key("message"))),
        frame.Header(number, announced_bytes, PERSISTENT),
        *(frame.Body(number, body[at : at + 100_000]) for at in range(0, len(body), 100_000)),
    ]
    party.amqp.send_bytes(b"".join(each.marshal() for each in frames))


def test_a_client_that_withholds_the_end_of_a_body_on_many_channels_is_disconnected(
    make_hub: Callable[..., Hub],
) -> None:
    hoarder = "fr.health.unstored.hoarder"
    hub = make_hub([Client(hoarder)])
    party = hub.party(hoarder)
    with suppress(Closed, Lost, ConnectionError):
        for number in range(10, 210):
            publish_on_new_channel(party, number, MEGABYTE, len(MEGABYTE) + 1)
    wait_until("the guard names the client", lambda: hoarder in disconnected(hub))
    party.close()


@pytest.mark.parametrize("channels", [1, 8])
def test_a_client_that_piles_up_methods_in_busy_channels_and_never_publishes_is_disconnected(
    make_hub: Callable[..., Hub], channels: int
) -> None:
    asker = f"fr.health.unstored.asker{channels}"
    hub = make_hub([Client(asker)])
    party = hub.party(asker)
    inbox, numbers = party.inbox("message"), range(10, 10 + channels)
    # Each of these keeps its channel waiting for the depth of an inbox that does not answer.
    question = spec.Queue.Declare(0, inbox, passive=True, arguments={"padding": "a" * 100_000})
    questions = b"".join(frame.Method(number, question).marshal() for number in numbers)
    with storing_nothing(hub, inbox), suppress(Closed, Lost, ConnectionError):
        for number in numbers:
            party.amqp.send_bytes(frame.Method(number, spec.Channel.Open()).marshal())
        for _ in range(800 * MIB // len(questions)):
            party.amqp.send_bytes(questions)
    wait_until("the guard names the client", lambda: asker in disconnected(hub))
    party.close()


def test_a_client_whose_small_waiting_methods_keep_large_read_buffers_alive_is_disconnected(
    make_hub: Callable[..., Hub],
) -> None:
    pinner = "fr.health.unstored.pinner"
    hub = make_hub([Client(pinner)])
    party = hub.party(pinner)
    inbox, numbers = party.inbox("message"), range(10, 18)
    small = spec.Queue.Declare(0, inbox, passive=True, arguments={"slice": "a" * 100})
    # The first channel handles this at once, but it shares a read buffer with a method that waits.
    large = spec.Exchange.Declare(
        0, "hubsante", passive=True, nowait=True, arguments={"padding": "a" * 60_000}
    )
    padding = frame.Method(1, large).marshal()
    questions = b"".join(frame.Method(number, small).marshal() + padding for number in numbers)
    with storing_nothing(hub, inbox), suppress(Closed, Lost, ConnectionError):
        for number in numbers:
            party.amqp.send_bytes(frame.Method(number, spec.Channel.Open()).marshal())
        for _ in range(40):
            party.amqp.send_bytes(questions * 16)
            party.amqp.depth(party.inbox("ack"))  # the padding itself must not pile up
    wait_until("the guard names the client", lambda: pinner in disconnected(hub))
    party.close()


def test_a_client_with_one_unstored_message_on_each_of_2000_channels_stays_connected(
    make_hub: Callable[..., Hub],
) -> None:
    spring = "fr.health.unstored.spring"
    hub = make_hub([Client(spring)])
    party, body = hub.party(spring), bytes(30_000)
    party.send(body)
    with storing_nothing(hub, dispatch_queue(spring)):
        for number in range(10, 2010):
            publish_on_new_channel(party, number, body, len(body))
        wait_until(
            "the channels are open",
            lambda: int(hub.cluster.ctl("eval", "length(rabbit_channel:list_local()).")) > 2000,
        )
        make_the_guard_measure(hub)
    party.send(b"the connection is still open")
    assert spring not in disconnected(hub)


def test_a_client_with_a_burst_on_one_channel_and_a_shovel_on_another_stays_connected(
    make_hub: Callable[..., Hub],
) -> None:
    honest = "fr.health.unstored.honest"
    hub = make_hub([Client(honest)])
    with closing(hub.another_party(honest)) as burst, closing(hub.another_party(honest)) as shovel:
        with storing_nothing(hub, dispatch_queue(honest)):
            for party in [burst] * 200 + [shovel] * 100:
                party.publish(bytes(MIB))
        # Each is answered. The queue may be too small for all of them.
        burst.amqp.confirm()
        shovel.amqp.confirm()
    assert honest not in disconnected(hub)


def test_a_client_that_fills_one_channel_with_the_largest_messages_stays_connected(
    make_hub: Callable[..., Hub],
) -> None:
    honest = "fr.health.unstored.large"
    hub = make_hub([Client(honest)])
    party = hub.party(honest)
    party.send(b"first")
    with ThreadPoolExecutor(1) as sender, storing_nothing(hub, dispatch_queue(honest)):
        # More than the broker reads of one channel, so the sender blocks until the queue resumes.
        sent = sender.submit(lambda: [party.publish(bytes(MIB)) for _ in range(600)])
        wait_until("the broker stops reading", lambda: len(party.amqp.unconfirmed) >= 400)
        make_the_guard_measure(hub)
    sent.result()
    party.amqp.confirm()
    assert honest not in disconnected(hub)


def test_the_health_check_names_a_node_whose_modules_are_of_another_release(hub: Hub) -> None:
    def tell(digest: str) -> None:
        hub.cluster.ctl("eval", f'hubex_node:tell(modules, <<"{digest}">>).')

    assert Why.OTHER_RELEASE() not in faults(hub)
    tell("another")
    try:
        wait_until("health says it", lambda: Why.OTHER_RELEASE() in faults(hub))
    finally:
        tell(own_release().modules)
    wait_until("all is well again", lambda: Why.OTHER_RELEASE() not in faults(hub))


def test_the_health_check_flags_a_node_that_accepts_amqp_1_0(hub: Hub) -> None:
    assert Why.ACCEPTS_AMQP10() not in faults(hub)
    hub.cluster.ctl("eval", "application:set_env(rabbit, session_max_per_connection, 64).")
    try:
        wait_until("health says so", lambda: Why.ACCEPTS_AMQP10() in faults(hub))
    finally:
        hub.cluster.ctl("eval", "application:set_env(rabbit, session_max_per_connection, 0).")
    wait_until("it is over", lambda: Why.ACCEPTS_AMQP10() not in faults(hub))


def test_the_health_check_names_unknown_broker_administrators_until_deleted_or_approved(
    hub: Hub,
) -> None:
    def tag(user: str, tags: str) -> None:
        hub.management.put("users", user, body={"password": user, "tags": tags})

    try:
        tag("guest", "administrator")
        tag("rené", "administrator")
        wait_until("health names both", lambda: faults(hub).count(Why.FOREIGN()) == 2)
        assert f"administrator rené: {Why.FOREIGN()}" in faults(hub)
        tag("rené", f"administrator,{APPROVED_TAG}")
        wait_until(
            "only guest is a fault", lambda: faults(hub) == f"administrator guest: {Why.FOREIGN()}"
        )
    finally:
        hub.management.delete("users", "guest")
        hub.management.delete("users", "rené")
    wait_until("it is over", lambda: not faults(hub))


def test_the_health_check_flags_a_node_whose_module_against_abusive_clients_is_stopped(
    hub: Hub,
) -> None:
    assert Why.NO_GUARD() not in faults(hub)
    hub.cluster.ctl("eval", "application:stop(hubex_guard).")
    try:
        wait_until("health says so", lambda: Why.NO_GUARD() in faults(hub))
    finally:
        hub.cluster.ctl("eval", "application:start(hubex_guard).")
    wait_until("it is over", lambda: Why.NO_GUARD() not in faults(hub))
