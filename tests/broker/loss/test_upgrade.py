"""A hub of release 2.0 gets a dispatch queue for each client, without loss and in order
(docs/delivery.md#upgrade-from-20). The tests give the broker the queues and the directory that 2.0
would have left.
"""

import json
from collections.abc import Callable

import msgspec
import pytest

from admin.topology import operations
from admin.topology.apply import STILL_DRAINING, TopologyRefused, version_in_force
from admin.topology.file import apply
from bench.ledger import LedgerResult
from router import names
from router.broker.monitor import Monitor
from router.broker.objects import Binding, Queue
from router.core.directory.clients import Client
from router.directory.release import releases_of_routers
from tests.support.amqp import Amqp, Properties
from tests.support.hub import FENCE, A, Hub
from tests.support.messages import encoded
from tests.support.waiting import wait_until

SHARED_QUEUES = ("dispatch.00", "dispatch.01")
CLIENTS = 6
RATE = 100.0


def make_as_release_2_0(hub: Hub) -> None:
    """Replace the clients' dispatch queues by two shared ones, and write the directory as 2.0
    did."""
    config, api, vhost = hub.bench.config, hub.bench.api, hub.vhost
    changes: list[operations.Operation] = []
    for queue in SHARED_QUEUES:
        api.put(
            "queues",
            vhost,
            queue,
            body={"durable": True, "arguments": Queue(queue, single_active=True).arguments},
        )
        changes.append(operations.Bind(vhost, Binding(names.SHARD_EXCHANGE, queue, queue)))
    for number, client in enumerate(hub.clients):
        changes.append(operations.DeleteQueue(vhost, client.dispatch_queue))
        queue = SHARED_QUEUES[number % len(SHARED_QUEUES)]
        changes += [
            operations.Bind(vhost, Binding(names.ENTRANCE, queue, key))
            for key in client.publish_keys
        ]
    for change in changes:
        change.perform(api, config)

    version = msgspec.to_builtins(version_in_force(config, api))
    del version["has_client_queues"], version["shared_queues"], version["first_number"]
    version["content"]["shards"] = len(SHARED_QUEUES)
    version["content"]["client"][0]["budget_bytes"] = 2**34
    api.delete("queues", config.hub.vhost, names.DIRECTORY_COPY)
    api.delete("queues", vhost, names.CASES_COPY)
    cluster = hub.cluster
    with Amqp(
        cluster.address,
        cluster.amqp_port,
        config.hub.vhost,
        cluster.admin_user,
        cluster.admin_password,
    ) as admin:
        admin.publish(
            "", names.DIRECTORY, json.dumps(version).encode(), Properties(delivery_mode=2)
        )
        assert admin.confirm()
    file = config.directory.file
    file.write_text(f"shards = {len(SHARED_QUEUES)}\n{file.read_text()}")


def upgrade(hub: Hub) -> list[str]:
    """Run `topology apply`, and return what it said."""
    said: list[str] = []
    apply(hub.bench.config, hub.bench.api, say=said.append)
    return said


def shared_queues(hub: Hub) -> list[str]:
    queues = (queue["name"] for queue in hub.management.get("queues", hub.vhost))
    return [queue for queue in queues if names.is_shared_dispatch_queue(queue)]


def assert_all_arrived_once_and_in_order(verdict: LedgerResult) -> None:
    assert verdict.ok, verdict.faults
    assert verdict.in_order and verdict.marked_duplicates == 0, verdict
    assert (verdict.delivered, verdict.resent) == (verdict.confirmed, 0), verdict


def test_an_upgrade_under_traffic_delivers_every_message_once_and_in_order(
    make_hub: Callable[..., Hub],
) -> None:
    hub = make_hub(CLIENTS)
    make_as_release_2_0(hub)
    hub.start()
    with hub.load(rate=RATE) as load:
        load.start()
        load.wait_more(100)
        assert STILL_DRAINING not in upgrade(hub)
        load.wait_more(100)
        verdict = load.finish(hub.idle)
    assert_all_arrived_once_and_in_order(verdict)
    assert shared_queues(hub) == []
    assert "shards" not in hub.bench.config.directory.file.read_text()
    assert upgrade(hub) == ["nothing to change"]


def test_a_command_writes_nothing_that_a_running_router_of_an_older_release_cannot_read(
    make_hub: Callable[..., Hub],
) -> None:
    hub = make_hub(CLIENTS)
    make_as_release_2_0(hub)
    config, cluster = hub.bench.config, hub.cluster
    user = config.broker.user

    def is_listed() -> bool:
        return bool(releases_of_routers(Monitor(hub.management).consumers(config.hub.vhost), user))

    with Amqp(
        cluster.address, cluster.amqp_port, config.hub.vhost, user, config.broker.secret()
    ) as old:
        old.consume(names.DIRECTORY)
        wait_until("the broker lists the old router", is_listed)
        with pytest.raises(TopologyRefused, match="a router of an older release"):
            upgrade(hub)
    assert shared_queues(hub) == list(SHARED_QUEUES)


def test_an_upgrade_keeps_shared_queues_with_messages_though_the_management_api_counts_none(
    make_hub: Callable[..., Hub], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("admin.topology.apply.undrained_queues", lambda *_: {})
    hub = make_hub((Client(A), Client(FENCE)))
    make_as_release_2_0(hub)
    sender, recipient = hub.party(A), hub.party(FENCE)
    body = sender.send(sender.message(recipient))
    upgrade(hub)
    assert shared_queues(hub) == list(SHARED_QUEUES)
    hub.start()
    assert [each.body for each in recipient.take_many("message", 1)] == [body]


def test_messages_queued_during_an_upgrade_without_routers_are_delivered_once_routers_start(
    make_hub: Callable[..., Hub], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("admin.topology.apply.DRAIN_WAIT_SECONDS", 0.0)
    hub = make_hub((Client(A), Client(FENCE)))
    make_as_release_2_0(hub)
    sender, recipient = hub.party(A), hub.party(FENCE)
    older = [sender.send(sender.message(recipient)) for _ in range(50)]
    assert STILL_DRAINING in upgrade(hub)
    newer = [sender.send(sender.message(recipient)) for _ in range(50)]

    hub.start()
    assert [each.body for each in recipient.take_many("message", 100)] == older + newer
    wait_until(
        "a later apply deletes the shared queues", lambda: upgrade(hub) and not shared_queues(hub)
    )

    retried = encoded(sender.message(recipient))
    properties = Properties("application/json", delivery_mode=2, headers={names.HEADER_CLIENT: A})
    hub.admin.publish(names.RETRY_QUEUES[0].name, SHARED_QUEUES[0], retried, properties)
    assert hub.admin.confirm()
    recipient.receives(retried, marked=True)
