"""A client of AMQP 1.0 hurts nobody: the shipped broker refuses it, and on another broker the
others flow."""

from collections.abc import Callable, Iterator

import pytest

from deploy.local import LocalCluster
from router import names
from router.core.directory.clients import Client, Format
from tests.support import amqp10
from tests.support.hub import A2, A, Hub, S
from tests.support.messages import Body, encoded
from tests.support.party import Party, is_marked
from tests.support.tls import secret_of
from tests.support.waiting import wait_until


def publish(hub: Hub, sender: Party, body: Body, trace: bytes = amqp10.NULL) -> None:
    address, password = (
        (hub.cluster.address, hub.cluster.amqp_port),
        secret_of(hub.cluster, sender.id),
    )
    assert isinstance(password, str)
    amqp10.publish(
        address, hub.vhost, sender.id, password, sender.key("message"), encoded(body), trace
    )


@pytest.fixture
def accepting(cluster: LocalCluster) -> Iterator[None]:
    """Make the shared broker take AMQP 1.0, as RabbitMQ does by default."""

    def allow(sessions: int) -> None:
        cluster.nodes[0].tool(
            "rabbitmqctl",
            "eval",
            f"application:set_env(rabbit, session_max_per_connection, {sessions}).",
        )

    allow(64)
    yield
    allow(0)


def test_the_shipped_broker_configuration_refuses_amqp_1_0_publishes(
    make_hub: Callable[..., Hub],
) -> None:
    hub = make_hub([Client(A)])
    a = hub.party(A)
    with pytest.raises((amqp10.Refused, ConnectionResetError)):
        publish(hub, a, a.message(A2))
    assert hub.waiting() == {}


@pytest.mark.usefixtures("accepting")
def test_an_unreadable_amqp_1_0_message_is_quarantined_while_other_messages_flow(
    make_hub: Callable[..., Hub],
) -> None:
    hub = make_hub([Client(A), Client(A2), Client(S, format=Format.JSON)])
    a, s, b = (hub.party(client) for client in (A, S, A2))
    # Before and behind it in its own dispatch queue, and in another one: all are prefetched
    # together.
    sent = [sender.send(sender.message(b)) for sender in (a, s)]
    publish(hub, a, a.message(b), amqp10.UUID)
    sent += [sender.send(sender.message(b)) for sender in (a, s) for _ in range(5)]
    large = a.message(b)
    publish(hub, a, large, amqp10.text("x" * 250_000))
    hub.start()

    wait_until("it is set aside", lambda: hub.admin.depth(names.UNREADABLE) == 1)
    assert large["distributionID"].encode() in a.take("info").body
    assert hub.wait_event("refused", distribution_id=large["distributionID"])["status_code"] == 300
    first_copies: list[bytes] = []
    while len(first_copies) < len(sent):
        arrived = b.take("message")
        assert arrived.body not in first_copies or is_marked(arrived)
        first_copies += [arrived.body] * (arrived.body not in first_copies)
    for sender in (a, s):
        own = sender.id.encode() + b"_"
        assert [body for body in first_copies if own in body] == [
            body for body in sent if own in body
        ]
    assert hub.admin.depth(names.PARKED) == 0, "no neighbour was taken for poison"
    hub.wait_ready()
    assert hub.stop() == 0 and hub.waiting() == {}
