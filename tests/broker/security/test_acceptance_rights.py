"""With certificates on both sides: what the broker refuses a client, and that nothing
comes of the attempt."""

from collections.abc import Callable

import pytest

from deploy.local import LocalCluster
from tests.support.amqp import ACCESS_REFUSED, Amqp, Closed, Lost, Properties
from tests.support.hub import A2, PARTNER, SHARED_INPUT_QUEUES, A, Hub, S
from tests.support.messages import encoded
from tests.support.party import KINDS
from tests.support.tls import secret_of

pytestmark = pytest.mark.ci

pytest_plugins = ("tests.support.acceptance",)


@pytest.fixture(scope="module")
def cluster(tls_cluster: LocalCluster) -> LocalCluster:
    return tls_cluster


PERSISTENT = Properties(content_type="application/json", delivery_mode=2)
OTHERS_KEYS = (
    A2,  # the whole key of a flat client
    f"{S}.out.message",
    f"{A}0.out.message",  # a longer id that begins with one's own
    f"{A}.out.messages",
    f"x.{A}.out.message",
    A.replace(".", "x") + ".out.message",  # dots of a right are dots
    f"{A}.in.message",
    f"{A}.out",
    A,
    "",
    "#",
    f"{A}.out.*",
)


@pytest.mark.parametrize("key", OTHERS_KEYS)
def test_the_broker_refuses_a_publish_with_another_clients_routing_key(hub: Hub, key: str) -> None:
    a, a2, s = hub.party(A), hub.party(A2), hub.party(S)
    a.publish(a.message(a2), key=key)
    with pytest.raises(Closed) as refused:
        a.amqp.confirm()
    assert refused.value.code == ACCESS_REFUSED
    hub.quiet(a, a2, s)
    assert hub.admin.depth("hub.parked") == 0


def test_the_broker_lets_a_client_configured_with_a_single_routing_key_use_no_other_key(
    hub: Hub,
) -> None:
    a, a2 = hub.party(A), hub.party(A2)
    for key in (f"{A2}.out.message", f"{A2}.message", f"{A}.out.message", f"{A2}0"):
        a2.publish(a2.message(a), key=key)
        with pytest.raises(Closed) as refused:
            a2.amqp.confirm()
        assert refused.value.code == ACCESS_REFUSED, key
    hub.quiet(a, a2)


EXCHANGES = (
    "",
    "hub.inbox",
    "hub.shard",
    "hub.retry.1s",
    "hub.dead.inbox",
    "hub.parked",
    "hub.unknown",
    "amq.topic",
)


@pytest.mark.parametrize("exchange", EXCHANGES)
def test_the_broker_refuses_a_client_publish_to_any_but_the_entry_exchange(
    hub: Hub, exchange: str
) -> None:
    a, a2 = hub.party(A), hub.party(A2)
    a.amqp.publish(exchange, a2.inbox("message"), encoded(a.message(a2)), PERSISTENT)
    with pytest.raises(Closed) as refused:
        a.amqp.confirm()
    assert refused.value.code == ACCESS_REFUSED
    hub.quiet(a, a2)


def test_the_broker_refuses_a_publish_with_another_clients_user_id(hub: Hub) -> None:
    a, a2 = hub.party(A), hub.party(A2)
    a.publish(a.message(a2), user_id=A2)
    with pytest.raises(Closed):
        a.amqp.confirm()
    a2.receives(a.send(a.message(a2), user_id=A))  # one's own is allowed, and travels no further
    hub.quiet(a, a2)


def _get(amqp: Amqp, queue: str) -> None:
    amqp.get(queue)


def _consume(amqp: Amqp, queue: str) -> None:
    amqp.consume(queue)


def _purge(amqp: Amqp, queue: str) -> None:
    amqp.call("queue_purge", queue=queue)


def _delete(amqp: Amqp, queue: str) -> None:
    amqp.call("queue_delete", queue=queue)


def _declare_again(amqp: Amqp, queue: str) -> None:
    amqp.call("queue_declare", queue=queue, durable=True, arguments={"x-queue-type": "quorum"})


def _bind(amqp: Amqp, queue: str) -> None:
    amqp.call("queue_bind", queue=queue, exchange="hubsante", routing_key="#")


def _unbind(amqp: Amqp, queue: str) -> None:
    amqp.call("queue_unbind", queue=queue, exchange="hubsante", routing_key=f"{A}.out.message")


@pytest.mark.parametrize(
    "action", [_get, _consume, _purge, _delete, _declare_again, _bind, _unbind]
)
def test_a_client_cannot_access_the_inbox_of_another_client(
    hub: Hub, action: Callable[[Amqp, str], None]
) -> None:
    a, sender, victims = (
        hub.party(A),
        hub.party("fr.health.samu001"),
        [hub.party(A2), hub.party(S), hub.party(PARTNER)],
    )
    for victim in victims:
        sent = sender.send(sender.message(victim))
        hub.wait_event("forwarded", queue=victim.inbox("message"))
        for kind in KINDS:
            with pytest.raises(Closed) as refused:
                action(a.amqp, victim.inbox(kind))
            assert refused.value.code == ACCESS_REFUSED
        assert not victim.receives(sent).redelivered
    hub.quiet(a, sender, *victims)


@pytest.mark.parametrize("action", [_purge, _delete, _declare_again, _bind, _unbind])
def test_a_client_cannot_purge_or_reconfigure_its_own_inboxes(
    hub: Hub, action: Callable[[Amqp, str], None]
) -> None:
    a, a2 = hub.party(A), hub.party(A2)
    for kind in KINDS:
        with pytest.raises(Closed) as refused:
            action(a.amqp, a.inbox(kind))
        assert refused.value.code == ACCESS_REFUSED
    a.receives(a2.send(a2.message(a)))
    hub.quiet(a, a2)


@pytest.mark.parametrize(
    "queue", [f"dispatch.{A}", f"dispatch.{A2}", *SHARED_INPUT_QUEUES, "hub.parked", "hub.probe"]
)
def test_a_client_cannot_access_the_internal_queues_of_the_hub(hub: Hub, queue: str) -> None:
    a = hub.party(A)
    for action in (_get, _consume, _purge, _delete, _declare_again, _bind, _unbind):
        with pytest.raises(Closed) as refused:
            action(a.amqp, queue)
        assert refused.value.code == ACCESS_REFUSED, action


def test_a_client_cannot_declare_or_bind_anything_on_the_broker(hub: Hub) -> None:
    a = hub.party(A)
    attempts = (
        ("queue_declare", dict(queue="mine")),
        ("queue_declare", dict(queue="", exclusive=True)),
        ("queue_declare", dict(queue=f"{A}.in.mine")),
        ("exchange_declare", dict(exchange="mine", exchange_type="topic")),
        ("exchange_declare", dict(exchange="hubsante", exchange_type="topic", durable=True)),
        ("exchange_delete", dict(exchange="hubsante")),
        (
            "exchange_bind",
            dict(destination="hubsante", source="hub.shard", routing_key=f"dispatch.{A}"),
        ),
        ("exchange_bind", dict(destination="hub.inbox", source="hubsante", routing_key="#")),
        (
            "queue_bind",
            dict(queue=a.inbox("message"), exchange="hub.inbox", routing_key=f"{A2}.message"),
        ),
        (
            "queue_bind",
            dict(queue=f"dispatch.{A}", exchange="hubsante", routing_key=f"{A2}.out.message"),
        ),
    )
    for method, arguments in attempts:
        with pytest.raises(Closed) as refused:
            a.amqp.call(method, **arguments)
        assert refused.value.code == ACCESS_REFUSED, (method, arguments)
    hub.quiet(a)


def test_the_broker_refuses_unknown_users_and_password_logins(hub: Hub) -> None:
    place = (hub.cluster.address, hub.cluster.amqp_port, hub.vhost)
    # A certificate of the right authority, and no such user.
    for stranger in ("fr.health.stranger", "guest"):
        with pytest.raises(Closed) as refused:
            Amqp(*place, stranger, secret_of(hub.cluster, stranger))
        assert refused.value.code == ACCESS_REFUSED
    # Behind a good certificate, by name and password (the name again): the broker ends the
    # conversation.
    for user in (A, "guest"):
        with pytest.raises((Closed, Lost)):
            Amqp(*place, user, secret_of(hub.cluster, A), password=user)
