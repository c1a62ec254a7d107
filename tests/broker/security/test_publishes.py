"""What a node does to a publish before its queue gets it
(deploy/rabbitmq/hubex/hubex_publishes.erl)."""

import time
from collections.abc import Iterator

import pytest

from deploy.local import LocalCluster
from router.broker.queues import dispatch_max_bytes
from router.core.directory.clients import Client
from router.names import DEAD_SHARD, INBOX_EXCHANGE, dispatch_queue
from tests.support.amqp import Closed, Properties
from tests.support.hub import MIB, Hub, removed_afterwards, wait_until
from tests.support.needs import RABBITMQ_4_3
from tests.support.party import Party

SMALL_EXPIRING_MAX = 512
PRECONDITION_FAILED = 406


@pytest.fixture(scope="module")
def hub(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    """A vhost without a router."""
    made = Hub(cluster, tmp_path_factory.mktemp("hub"), (), vhost="publishes")
    with removed_afterwards(made):
        yield made


@pytest.fixture
def party(hub: Hub) -> Party:
    """A client whose id no test has used, because a node counts by user, in all vhosts."""
    client = Client(f"fr.health.new{time.monotonic_ns()}")
    hub.write_clients((*hub.clients, client))
    hub.bench.apply()
    return hub.party(client.id)


def test_priorities_do_not_reorder_the_messages_of_a_client(hub: Hub, party: Party) -> None:
    priorities = [0, None, 3, 4, 5, 9, 255] * 15
    for number, priority in enumerate(priorities):
        party.publish(b"%d" % number, priority=priority)
    assert party.amqp.confirm()

    arrived = hub.admin.take_many(dispatch_queue(party.id), len(priorities))
    assert [int(each.body) for each in arrived] == list(range(len(priorities)))


@pytest.mark.parametrize(("body_bytes", "expiring"), ((10, SMALL_EXPIRING_MAX), (1_000_000, 5)))
def test_the_broker_ignores_message_expirations_beyond_the_number_allowed_for_one_client(
    hub: Hub, party: Party, body_bytes: int, expiring: int
) -> None:
    beyond = 10
    hub.admin.call("queue_purge", queue=DEAD_SHARD)
    for _ in range(expiring + beyond):
        party.publish(bytes(body_bytes), expiration="1")
    assert party.amqp.confirm()
    wait_until("the allowance has expired", lambda: hub.admin.depth(DEAD_SHARD) == expiring)

    # The queue starts again from its files, and still knows of no expiration.
    name = f'{{resource, <<"{hub.vhost}">>, queue, <<"{dispatch_queue(party.id)}">>}}'
    hub.cluster.ctl(
        "eval",
        f"{{ok, Queue}} = rabbit_amqqueue:lookup({name}), Member = amqqueue:get_pid(Queue),"
        "ra_log_wal:force_roll_over(ra_log_wal), timer:sleep(500),"
        "ok = ra:stop_server(quorum_queues, Member), ok = ra:restart_server(quorum_queues, "
        "Member).",
    )
    kept = hub.admin.take_many(dispatch_queue(party.id), beyond)
    assert [each.properties.expiration for each in kept] == ["1"] * beyond, (
        "a worker sees what the client wrote"
    )
    assert hub.admin.depth(DEAD_SHARD) == expiring


@pytest.mark.parametrize("expiration", ("soon", "-1", ""))
def test_the_broker_refuses_an_invalid_expiration_even_when_it_would_ignore_a_valid_one(
    party: Party, expiration: str
) -> None:
    for _ in range(5):
        party.publish(bytes(MIB), expiration="60000")
    assert party.amqp.confirm()
    party.publish(b"invalid", expiration=expiration)
    with pytest.raises(Closed) as refusal:
        party.amqp.confirm()
    assert refusal.value.code == PRECONDITION_FAILED


def test_the_broker_throttles_a_burst_of_publishes_to_its_byte_rate_limit_and_stores_it_all(
    hub: Hub, party: Party
) -> None:
    began = time.monotonic()
    for _ in range(41):
        party.publish(bytes(MIB))
    assert party.amqp.confirm()
    assert time.monotonic() - began > 1.2, "a busy machine can only make it take longer"
    assert hub.admin.depth(dispatch_queue(party.id)) == 41


@pytest.mark.needs(RABBITMQ_4_3)
def test_a_flood_of_large_headers_without_bodies_is_nacked_at_the_limit_of_its_queue(
    hub: Hub, party: Party
) -> None:
    """RabbitMQ 4.2 counts only bodies, so there such a flood could fill the disk."""
    padding = "x" * 100_000
    fitting = dispatch_max_bytes(hub.bench.config, vhosts=1) // len(padding)
    for _ in range(fitting // 10 + 10):
        for _ in range(10):
            party.publish(b"", headers={"padding": padding})
        if not party.amqp.confirm():
            return
    pytest.fail("the queue has taken more than its limit")


def test_a_publish_inside_a_transaction_closes_only_its_channel_and_stores_nothing(
    hub: Hub, party: Party
) -> None:
    party.amqp.begin_transactions()
    for _ in range(3):
        party.publish(b"in a transaction")
    with pytest.raises(Closed, match="use publisher confirms") as closed:
        party.amqp.call("tx_commit")
    assert closed.value.code == PRECONDITION_FAILED

    party.send(b"with a confirm")
    assert hub.admin.depth(dispatch_queue(party.id)) == 1
    log = hub.cluster.nodes[0].folder / "log" / "node.log"
    errors = wait_until(
        "the broker logs the refusal", lambda: log.read_text().count("inside a transaction")
    )
    assert errors == 1, "the publishes that were under way must not close the channel again"


def test_a_client_may_acknowledge_inside_a_transaction(hub: Hub, party: Party) -> None:
    inbox = party.inbox("message")
    hub.admin.publish(INBOX_EXCHANGE, inbox, b"a case", Properties(delivery_mode=2))
    assert hub.admin.confirm()
    party.amqp.begin_transactions()
    party.take("message")
    party.amqp.call("tx_commit")
    party.close()

    # An unacknowledged message would have come back ahead of this one.
    hub.admin.publish(INBOX_EXCHANGE, inbox, b"the next case", Properties(delivery_mode=2))
    assert hub.admin.confirm()
    assert [each.body for each in hub.admin.take_many(inbox, 1)] == [b"the next case"]
