"""Who can take messages out of which queue unreported (docs/concepts/broker.md#lost-reads)."""

import shlex
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest
from msgspec.structs import replace
from pika.spec import Basic, Queue

from router.broker.management import ManagementError, Unauthorized
from router.core.directory.clients import Client, Naming
from router.names import BENCH_PREFIX, KINDS, PARKED, dispatch_queue
from tests.deployed.documents import commands
from tests.support.amqp import Amqp, Closed, Lost, Properties
from tests.support.hub import A2, PARTNER, A, Hub
from tests.support.waiting import wait_until

pytest_plugins = ("tests.support.acceptance",)

REFUSAL = r"403.*pas de purge.* / no purge"
NO_AUTOMATIC = r"406.*pas d.acquittement automatique.* / no automatic acknowledgement"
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


@pytest.mark.ci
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


def by_consume(amqp: Amqp, queue: str) -> None:
    amqp.consume(queue, auto_ack=True)


def by_get(amqp: Amqp, queue: str) -> None:
    amqp.send_methods(Basic.Get(queue=queue, no_ack=True))
    amqp.depth(queue)


def reads_automatically(amqp: Amqp, queue: str) -> bool:
    by_consume(amqp, queue)
    return [wait_until("a message comes", amqp.next).body for _ in BODIES] == BODIES


def is_whole(hub: Hub, queue: str) -> bool:
    return [each.body for each in hub.admin.take_many(queue, len(BODIES))] == BODIES


@pytest.mark.ci
@pytest.mark.parametrize("read", [by_consume, by_get])
@pytest.mark.parametrize("client", [A, A2, PARTNER], ids=["usual names", "flat names", "partner"])
def test_automatic_acknowledgement_is_refused_on_each_inbox_of_a_real_client(
    hub: Hub, client: str, read: Callable[[Amqp, str], None]
) -> None:
    party = hub.party(client)
    for inbox in map(party.inbox, KINDS):
        fill(hub.admin, inbox)
        with pytest.raises(Closed, match=NO_AUTOMATIC):
            read(party.amqp, inbox)
        assert [each.body for each in party.amqp.take_many(inbox, len(BODIES))] == BODIES


def test_the_bench_and_a_test_client_may_acknowledge_automatically_until_it_goes_live(
    make_hub: Callable[..., Hub],
) -> None:
    vendor, bench = Client("fr.health.vendor", test=True), Client(f"{BENCH_PREFIX}1", test=True)
    hub = make_hub([vendor, bench])
    for client in (vendor, bench):
        with hub.party(client.id).another_connection() as amqp:
            fill(hub.admin, client.inbox("message"))
            assert reads_automatically(amqp, client.inbox("message"))

    staying = hub.party(vendor.id).another_connection()
    by_consume(staying, vendor.inbox("ack"))
    hub.write_clients([replace(vendor, test=False), bench])
    hub.apply(HUBEX_IHM__VHOSTS="[]")  # without a sandbox, no guest has its key
    with pytest.raises((Closed, Lost)):
        staying.depth(vendor.inbox("ack"))
    with hub.party(vendor.id).another_connection() as amqp:
        with pytest.raises(Closed, match=NO_AUTOMATIC):
            by_consume(amqp, vendor.inbox("ack"))


def test_the_guides_command_lists_the_readers_that_acknowledge_automatically(
    make_hub: Callable[..., Hub],
) -> None:
    careless, careful = Client("fr.health.careless", test=True), Client("fr.health.careful")
    hub = make_hub([careless, careful])
    by_consume(hub.party(careless.id).amqp, careless.inbox("message"))
    hub.party(careful.id).amqp.consume(careful.inbox("message"))
    node = hub.cluster.nodes[0]
    ctl = f'rabbitmqctl() {{ {shlex.join(node._command("rabbitmqctl"))} "$@"; }}\n'
    script = ["sh", "-c", ctl + commands("ack_required")]
    listed = subprocess.check_output(script, env=node._environment, text=True).splitlines()
    own = [line for line in listed if line.startswith(f"{hub.vhost} ")]
    assert own == [f"{hub.vhost} {careless.inbox('message')}"]


def press_get(hub: Hub, queue: str, mode: str) -> None:
    body = {"count": 1, "ackmode": mode, "encoding": "auto"}
    hub.management.post("queues", hub.vhost, queue, "get", body=body)


def press_purge(hub: Hub, queue: str) -> None:
    hub.management.delete("queues", hub.vhost, queue, "contents")


@contextmanager
def moving(hub: Hub, queue: str) -> Iterator[None]:
    """Make the shovel of the button "Move messages"."""
    uri = f"amqp:///{hub.vhost}"
    value = {"src-uri": uri, "src-queue": queue, "src-delete-after": "queue-length"}
    value |= {"dest-uri": uri, "dest-queue": "moved", "dest-add-forward-headers": False}
    hub.management.put("parameters", "shovel", hub.vhost, "Move", body={"value": value})
    try:
        yield
    finally:
        hub.management.delete_if_there("parameters", "shovel", hub.vhost, "Move")
        hub.management.delete_if_there("queues", hub.vhost, "moved")


@pytest.mark.parametrize("queue", [f"{A}.in.message", f"{A2}.info", dispatch_queue(A)])
def test_the_management_pages_take_nothing_from_an_inbox_or_a_dispatch_queue(
    make_hub: Callable[..., Hub], queue: str
) -> None:
    hub = make_hub([Client(A), Client(A2, naming=Naming.FLAT)])
    fill(hub.admin, queue)
    for mode in ("ack_requeue_true", "ack_requeue_false", "reject_requeue_false"):
        with pytest.raises(ManagementError, match="(?i)refused|automatic"):
            press_get(hub, queue, mode)
    with pytest.raises(Unauthorized):
        press_purge(hub, queue)
    assert is_whole(hub, queue)


@pytest.mark.parametrize("queue", [f"{A}.in.message", PARKED])
def test_the_button_that_moves_messages_takes_nothing_from_the_hubs_queues(
    hub: Hub, queue: str
) -> None:
    def refusals() -> int:
        logs = hub.cluster.nodes[0].folder.rglob("*.log")
        return sum(log.read_bytes().count(b"no shovel without a login") for log in logs)

    fill(hub.admin, queue)
    before = refusals()
    with moving(hub, queue):
        wait_until("the shovel is refused", lambda: refusals() > before)
    assert is_whole(hub, queue)


def test_another_applications_queue_is_read_and_moved_in_every_way(hub: Hub) -> None:
    hub.admin.call("queue_declare", queue="other", durable=True)
    fill(hub.admin, "other")
    with other_user(hub, "^$", "^$", "^other$") as amqp:
        assert reads_automatically(amqp, "other")
    fill(hub.admin, "other")
    press_get(hub, "other", "ack_requeue_false")
    press_purge(hub, "other")
    fill(hub.admin, "other")
    with moving(hub, "other"):
        wait_until("the messages are moved", lambda: hub.admin.depth("other") == 0)
    hub.management.delete("queues", hub.vhost, "other")


def test_the_right_to_read_an_inbox_ends_with_its_command_or_with_the_next_apply(
    make_hub: Callable[..., Hub],
) -> None:
    hub = make_hub([Client(A)])
    inbox = Client(A).inbox("message")
    fill(hub.admin, inbox)
    arguments = "clients", "reject", A, "unknown", "--config", str(hub.config)
    assert "was not found" in hub.hubex(*arguments).stderr
    with pytest.raises(Unauthorized):
        press_purge(hub, inbox)

    killed = (
        "import os, admin.clients.reject as reject; reject.summary = lambda _: os._exit(9); "
        "from cli.app import main; main()"
    )
    assert subprocess.run([sys.executable, "-c", killed, *arguments]).returncode == 9
    assert hub.cluster.admin_user in hub.apply()
    with pytest.raises(Unauthorized):
        press_purge(hub, inbox)
    wait_until("all messages wait again", lambda: hub.admin.depth(inbox) == len(BODIES))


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
