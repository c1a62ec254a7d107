"""Who can purge which queue (docs/concepts/broker.md#purges)."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest
from pika.spec import Queue

from router.names import KINDS
from tests.support.amqp import Amqp, Closed, Properties
from tests.support.hub import A2, PARTNER, A, Hub
from tests.support.waiting import wait_until

pytest_plugins = ("tests.support.acceptance",)

REFUSAL = r"403.*pas de purge.* / no purge"
BODIES = [b"1", b"2", b"3"]


def fill(amqp: Amqp, queue: str) -> None:
    for body in BODIES:
        amqp.publish("", queue, body, Properties(delivery_mode=2))
    assert amqp.confirm()


def by_name(amqp: Amqp, queue: str) -> None:
    amqp.call("queue_purge", queue=queue)


def without_name(amqp: Amqp, queue: str) -> None:
    """An empty name stands for the queue that the channel has declared last."""
    amqp.depth(queue)
    amqp.call("queue_purge", queue="")


def without_waiting(amqp: Amqp, queue: str) -> None:
    """The later purges reach a channel that is closing."""
    amqp.send_methods(*[Queue.Purge(queue=queue, nowait=True)] * 3)
    amqp.depth(queue)


@contextmanager
def other_user(hub: Hub, configure: str, write: str, read: str) -> Iterator[Amqp]:
    """Connect as a user that the hub has not made."""
    hub.management.put("users", "other", body={"password": "secret", "tags": ""})
    try:
        rights = {"configure": configure, "write": write, "read": read}
        hub.management.put("permissions", hub.vhost, "other", body=rights)
        with Amqp(hub.cluster.address, hub.cluster.amqp_port, hub.vhost, "other", "secret") as amqp:
            yield amqp
    finally:
        hub.management.delete("users", "other")


@pytest.mark.parametrize("purge", [by_name, without_name, without_waiting])
@pytest.mark.parametrize("client", [A, A2, PARTNER], ids=["usual names", "flat names", "partner"])
def test_a_purge_by_a_client_closes_only_its_channel_and_leaves_each_inbox_whole(
    hub: Hub, client: str, purge: Callable[[Amqp, str], None]
) -> None:
    party = hub.party(client)
    for inbox in map(party.inbox, KINDS):
        fill(hub.admin, inbox)
        with pytest.raises(Closed, match=REFUSAL):
            purge(party.amqp, inbox)
        assert [each.body for each in party.amqp.take_many(inbox, len(BODIES))] == BODIES


@pytest.mark.parametrize("ending", ["\n", "\r\n"])
def test_a_client_cannot_purge_by_a_name_that_the_broker_trims_when_it_declares(
    hub: Hub, ending: str
) -> None:
    party = hub.party(A)
    inbox = party.inbox("message")
    fill(hub.admin, inbox)
    with pytest.raises(Closed, match=r"403|404"):
        by_name(party.amqp, inbox + ending)
    assert [each.body for each in party.amqp.take_many(inbox, len(BODIES))] == BODIES


def test_a_client_may_read_with_automatic_acknowledgement(hub: Hub) -> None:
    party = hub.party(A)
    fill(hub.admin, party.inbox("message"))
    with party.another_connection() as amqp:
        amqp.consume(party.inbox("message"), auto_ack=True)
        assert [wait_until("a message comes", amqp.next).body for _ in BODIES] == BODIES


def test_the_administrator_can_purge_an_inbox_by_amqp_by_http_and_by_rabbitmqctl(hub: Hub) -> None:
    inbox = hub.party(A).inbox("message")
    for purge in (
        lambda: by_name(hub.admin, inbox),
        lambda: hub.management.delete("queues", hub.vhost, inbox, "contents"),
        lambda: hub.cluster.ctl("purge_queue", "-p", hub.vhost, inbox),
    ):
        fill(hub.admin, inbox)
        purge()
        assert hub.admin.depth(inbox) == 0


@pytest.mark.parametrize(("configure", "write"), [(".*", ".*"), ("^$", "^$")])
def test_an_operators_own_user_can_purge_an_inbox(hub: Hub, configure: str, write: str) -> None:
    inbox = hub.party(A).inbox("message")
    fill(hub.admin, inbox)
    with other_user(hub, configure, write, ".*") as amqp:
        assert amqp.call("queue_purge", queue=inbox).message_count == len(BODIES)


def test_another_application_can_purge_its_queue_although_it_may_publish_to_any_exchange(
    hub: Hub,
) -> None:
    with other_user(hub, "^other$", ".*", "^other$") as amqp:
        amqp.call("queue_declare", queue="other", exclusive=True)
        fill(amqp, "other")
        assert amqp.call("queue_purge", queue="other").message_count == len(BODIES)
