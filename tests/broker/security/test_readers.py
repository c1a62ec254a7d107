"""What a client can do to the broker by the way it reads: too many consumers, and a message that it
never acknowledges (docs/concepts/broker.md, "Consumers" and "Pinned logs").
"""

import json
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest

from deploy.local import LocalCluster
from router.core.directory.clients import Client
from router.core.protocol.overdue import Deadline
from router.names import INBOX_EXCHANGE, KINDS
from router.settings.sections import GIB, MIB
from tests.support.amqp import Amqp, Arrived, Closed, Properties
from tests.support.hub import A, B, Hub, wait_until
from tests.support.needs import RABBITMQ_4_3
from tests.support.watch import Watch

LEAKS, HOLDS, SLOW, SKIPS, REJECTS = (
    f"fr.health.{name}" for name in ("leaks", "holds", "slow", "skips", "rejects")
)
INBOX_MAX_CONSUMERS, CHANNEL_MAX_CONSUMERS = 32, 48
MEGABYTE = bytes(1_000_000)
PERSISTENT = Properties(delivery_mode=2)


@contextmanager
def readers_hub(cluster: LocalCluster, folder: Path) -> Iterator[Hub]:
    clients = [Client(each) for each in (A, B, LEAKS, HOLDS, SLOW, SKIPS, REJECTS)]
    with Hub(
        cluster,
        folder,
        clients,
        vhost="readers",
        deadlines=[Deadline("RC-EDA", 600)],
        workers={"count": 1},
        topology={"inbox_max_bytes": GIB},
    ) as running:
        running.apply()
        running.start()
        yield running
        running.remove()


@pytest.fixture(scope="module")
def hub(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    with readers_hub(cluster, tmp_path_factory.mktemp("hub")) as running:
        yield running


# ---- consumers -----------------------------------------------------------------------------------


def test_an_inbox_refuses_excess_or_oversized_consumers_while_others_still_get_overdue_notices(
    hub: Hub,
) -> None:
    leaks, sender, watch = hub.party(LEAKS), hub.party(A), Watch(hub)
    with ExitStack() as stack:
        watch.spawn()
        stack.callback(watch.kill)
        keeps, asks = (stack.enter_context(leaks.another_connection()) for _ in range(2))
        with pytest.raises(Closed, match=r"406.*arguments of more than 1024 bytes"):
            asks.consume(
                leaks.inbox("ack"), arguments={f"k{number}": number for number in range(2000)}
            )
        tags = [
            keeps.consume(leaks.inbox("ack"), arguments={"x-priority": 1})
            for _ in range(INBOX_MAX_CONSUMERS)
        ]
        with pytest.raises(Closed, match=r"406.*has its 32 consumers"):
            asks.consume(leaks.inbox("ack"))
        assert asks.consume(leaks.inbox("info")), "the connection and the other inboxes work on"

        wait_until("the watch listens", lambda: not parts(hub, "watch"))
        sender.send(case := sender.message(B))
        sender.reported(500, case["distributionID"], "is not connected")

        keeps.cancel(tags[0])
        wait_until("a cancel makes room", lambda: subscribes(asks, leaks.inbox("ack")))


def test_an_exclusive_consumer_is_refused_and_its_connection_stays_usable(hub: Hub) -> None:
    party = hub.party(SLOW)
    with party.another_connection() as amqp:
        with pytest.raises(Closed, match=r"406.*no exclusive consumer"):
            amqp.consume(party.inbox("message"), exclusive=True)
        assert subscribes(amqp, party.inbox("message"))


@pytest.mark.needs(RABBITMQ_4_3)
def test_a_global_prefetch_limit_applies_to_each_consumer_separately(hub: Hub) -> None:
    party = hub.party(SLOW)
    inboxes = party.inbox("message"), party.inbox("ack")
    for inbox in inboxes:
        fill(hub, inbox, 1)
    with party.another_connection() as amqp:
        amqp.call("basic_qos", prefetch_count=1, global_qos=True)
        for inbox in inboxes:
            amqp.consume(inbox)
        arrived = [wait_until("a message comes", amqp.next) for _ in inboxes]
        for each in arrived:
            amqp.ack(each)


def test_the_broker_limits_the_consumers_of_one_channel(hub: Hub) -> None:
    party = hub.party(SLOW)
    with party.another_connection() as amqp:
        for number in range(CHANNEL_MAX_CONSUMERS):
            amqp.consume(party.inbox(KINDS[number % 3]))
        with pytest.raises(Closed, match=r"530.*consumers per channel"):
            amqp.consume(party.inbox("info"))


def test_the_consumer_limit_does_not_apply_to_queues_other_than_inboxes(hub: Hub) -> None:
    hub.admin.call("queue_declare", queue="foreign", exclusive=True)
    for _ in range(INBOX_MAX_CONSUMERS + 1):
        hub.admin.consume("foreign", arguments={"large": "x" * 2000})
    hub.disconnect()


def test_the_consumer_limit_is_restored_after_its_channel_interceptor_is_unregistered(
    hub: Hub,
) -> None:
    hub.cluster.ctl(
        "eval", 'rabbit_registry:unregister(channel_interceptor, <<"hubex_consumers">>).'
    )
    party = hub.party(LEAKS)
    with party.another_connection() as amqp:
        wait_until(
            "it refuses again",
            lambda: not subscribes(amqp, party.inbox("message"), large="x" * 2000),
        )


def subscribes(amqp: Amqp, queue: str, **arguments: str) -> bool:
    try:
        amqp.cancel(amqp.consume(queue, arguments=arguments))
    except Closed:
        return False
    return True


# ---- pinned logs ---------------------------------------------------------------------------------


@pytest.mark.needs(RABBITMQ_4_3)
def test_an_inbox_raft_log_is_compacted_although_each_segment_has_an_unacked_message(
    hub: Hub,
) -> None:
    reader, inbox = hub.party(HOLDS).amqp, hub.party(HOLDS).inbox("message")
    fill(hub, inbox, 800)
    roll_over(hub)
    wait_until("the log is in the queue's files", lambda: disk_bytes(hub, inbox) > 700 * MIB)
    for number in range(800):
        arrived = get(reader, inbox)
        if number % 50:
            reader.ack(arrived)
    wait_until("the disk is freed", lambda: disk_bytes(hub, inbox) < 550 * MIB, 90)
    # While a compaction runs, Ra leaves links to the merged segment. A local broker's data folder
    # has a relative path, so these links dangle, and a read through one would close the connection.
    wait_until(
        "the compaction has ended",
        lambda: not any(segment.is_symlink() for segment in segments(hub, inbox)),
    )
    hub.disconnect()
    assert [each.body for each in hub.admin.take_many(inbox, 16)] == [MEGABYTE] * 16


def parts(hub: Hub, kind: str) -> list[str]:
    """Return name and reason of the parts of a kind that are not UP."""
    reasons = json.loads(hub.get("/health")[1])["why"]
    return [why.removeprefix(f"{kind} ") for why in reasons if why.startswith(kind)]


def fill(hub: Hub, inbox: str, megabytes: int) -> None:
    for _ in range(megabytes):
        hub.admin.publish(INBOX_EXCHANGE, inbox, MEGABYTE, PERSISTENT)
        assert hub.admin.confirm()


def get(amqp: Amqp, inbox: str) -> Arrived:
    return amqp.get(inbox) or wait_until("a message comes", lambda: amqp.get(inbox))


def roll_over(hub: Hub) -> None:
    """Move the node's write-ahead log into the queues' files, as the broker does when it is
    full."""
    hub.cluster.ctl("eval", "ra_log_wal:force_roll_over(ra_log_wal).")


def segments(hub: Hub, inbox: str) -> list[Path]:
    configs = hub.cluster.folder.glob("node-*/data/**/quorum/*/*/config")
    (folder,) = (
        config.parent for config in configs if f'"{inbox}"'.encode() in config.read_bytes()
    )
    return list(folder.glob("*.segment"))


def disk_bytes(hub: Hub, inbox: str) -> int:
    with suppress(FileNotFoundError):
        return sum(segment.lstat().st_size for segment in segments(hub, inbox))
    return disk_bytes(hub, inbox)  # the broker has just deleted a file
