"""What the hub relies on in RabbitMQ, tried without the hub. A failure here means that this version
of the broker differs: read the section of the delivery rules that the test names before you change
anything. The rules begin in docs/delivery.md.
"""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any

import pytest

from deploy.local import LocalCluster
from router.broker.management import Management
from tests.support.amqp import Amqp, Arrived, Properties
from tests.support.waiting import wait_until

VHOST = "broker-facts"

Connect = Callable[[], Amqp]


@pytest.fixture(scope="module")
def api(cluster: LocalCluster) -> Iterator[Management]:
    api = Management(cluster.management_url, cluster.admin_user, cluster.admin_password)
    api.put("vhosts", VHOST, body={})
    api.put(
        "permissions",
        VHOST,
        cluster.admin_user,
        body={"configure": ".*", "write": ".*", "read": ".*"},
    )
    yield api
    api.delete("vhosts", VHOST)


@pytest.fixture
def connect(cluster: LocalCluster, api: Management) -> Iterator[Connect]:
    login = (cluster.address, cluster.amqp_port, VHOST, cluster.admin_user, cluster.admin_password)
    with ExitStack() as connections:
        yield lambda: connections.enter_context(Amqp(*login))


def declare(amqp: Amqp, queue: str, **arguments: Any) -> None:
    """Declare a quorum queue, unless `queue_type` says otherwise. `delivery_limit` stands for
    `x-delivery-limit`."""
    table = {
        f"x-{name.replace('_', '-')}": value
        for name, value in {"queue_type": "quorum", **arguments}.items()
    }
    amqp.call("queue_declare", queue=queue, durable=True, arguments=table)


def store(amqp: Amqp, queue: str, *bodies: bytes, **properties: Any) -> None:
    for body in bodies:
        amqp.publish("", queue, body, Properties(delivery_mode=2, **properties))
    assert amqp.confirm()


def delivered(amqp: Amqp, count: int) -> list[Arrived]:
    return [wait_until("a delivery", amqp.next) for _ in range(count)]


def bodies(messages: list[Arrived]) -> bytes:
    return b"".join(message.body for message in messages)


def test_rabbitmq_returns_and_then_confirms_an_unroutable_mandatory_message(
    connect: Connect,
) -> None:
    """docs/delivery.md#settlement"""
    amqp = connect()
    amqp.publish("", "nowhere", b"a", Properties(), mandatory=True)
    assert amqp.confirm()
    assert amqp.returned == [b"a"]


def test_rabbitmq_expires_a_message_only_at_the_queue_head_and_never_delivers_it_late(
    connect: Connect,
) -> None:
    """docs/delivery/failures.md#retries"""
    amqp = connect()
    declare(amqp, "expired")
    for queue in ("clock", "expiring"):
        declare(amqp, queue, dead_letter_exchange="", dead_letter_routing_key="expired")
    store(amqp, "expiring", b"a")
    store(amqp, "expiring", b"b", expiration="1")
    store(amqp, "expiring", b"c")
    store(amqp, "clock", b"t", expiration="200")
    assert bodies(amqp.take_many("expired", 1)) == b"t"
    assert amqp.depth("expiring") == 3
    assert bodies(amqp.take_many("expiring", 2)) == b"ac"
    assert bodies(amqp.take_many("expired", 1)) == b"b"


def test_rabbitmq_restarts_the_x_death_count_when_a_dead_letter_is_republished(
    connect: Connect,
) -> None:
    """docs/delivery/failures.md#retries"""
    amqp = connect()
    declare(amqp, "dead")
    declare(amqp, "dying", dead_letter_exchange="", dead_letter_routing_key="dead")
    headers: dict[str, Any] = {}
    for _ in range(2):
        store(amqp, "dying", b"a", headers=headers)
        amqp.take("dying", settle="reject")
        headers = {"x-death": amqp.take_many("dead", 1)[0].headers["x-death"]}
        assert [death["count"] for death in headers["x-death"]] == [1]


def test_rabbitmq_keeps_an_unroutable_dead_letter_only_with_overflow_reject_publish(
    cluster: LocalCluster, connect: Connect
) -> None:
    """docs/delivery/limits.md#queue-limits"""
    amqp = connect()
    queues = ("reject-publish", "drop-head")
    for queue in queues:
        declare(
            amqp,
            queue,
            overflow=queue,
            dead_letter_exchange="missing",
            dead_letter_strategy="at-least-once",
        )
        store(amqp, queue, b"a")
    wait_until(
        "the statistics show both",
        lambda: all(cluster.depths(VHOST).get(queue) == 1 for queue in queues),
    )
    for queue in queues:
        assert amqp.take(queue, settle="reject")
    depths = wait_until(
        "drop-head loses it",
        lambda: now if (now := cluster.depths(VHOST))["drop-head"] == 0 else None,
    )
    assert depths["reject-publish"] == 1


def test_rabbitmq_requeues_a_message_at_its_old_position_when_a_delivery_limit_is_set(
    connect: Connect,
) -> None:
    """docs/delivery/limits.md#queue-limits"""
    amqp = connect()
    declare(amqp, "requeued", delivery_limit=20)
    store(amqp, "requeued", b"a", b"b", b"c")
    assert amqp.take("requeued", settle="requeue")
    wait_until("it is back", lambda: amqp.depth("requeued") == 3)
    assert bodies(amqp.take_many("requeued", 3)) == b"abc"


@pytest.mark.parametrize(("cancel", "order"), [(False, b"abcd"), (True, b"cdab")])
def test_a_single_active_consumer_handover_keeps_order_only_without_basic_cancel(
    connect: Connect, cancel: bool, order: bytes
) -> None:
    """docs/delivery/order.md#order"""
    active, stand_by, queue = connect(), connect(), f"handed-over-{cancel}"
    declare(active, queue, single_active_consumer=True, delivery_limit=20)
    consumer = active.consume(queue, prefetch=2)
    stand_by.consume(queue, prefetch=4)
    store(active, queue, b"a", b"b", b"c", b"d")
    assert bodies(delivered(active, 2)) == b"ab"
    if cancel:
        active.cancel(consumer)
    active.close_channel()
    assert bodies(delivered(stand_by, 4)) == order


@pytest.mark.parametrize(
    ("key", "applies"), [("delivery-limit", False), ("consumer-timeout", True)]
)
def test_rabbitmq_applies_a_policy_to_a_stream_with_consumer_timeout_but_not_with_delivery_limit(
    cluster: LocalCluster, api: Management, connect: Connect, key: str, applies: bool
) -> None:
    """router/broker/foreign_policies.py lists them."""
    declare(connect(), "stream", queue_type="stream")
    definition = {"max-age": "1D", key: 300_000}
    api.put(
        "policies",
        VHOST,
        "foreign",
        body={"pattern": "^stream$", "apply-to": "queues", "definition": definition},
    )
    stream = cluster.nodes[0].api(f"queues/{VHOST}/stream?disable_stats=true")
    assert (stream.get("policy") == "foreign") is applies
