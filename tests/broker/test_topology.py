"""The topology on a real broker: made once, changed by its difference, taken away without losing a
message. The rights of clients are tested in security/test_acceptance_rights.py.
"""

import asyncio
import itertools
import json
import time
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager
from datetime import timedelta
from pathlib import Path
from typing import Any
from urllib.parse import quote

import aiormq
import pytest
from aiormq.abc import AbstractChannel, DeliveredMessage
from aiormq.exceptions import ChannelAccessRefused
from msgspec.structs import replace
from pamqp.commands import Basic

from admin.directory.writer import DirectoryWriter
from admin.topology import broker_version
from admin.topology.apply import Applied, change, make_plan
from admin.topology.broker_state import read_depth
from admin.topology.command import ChangeOptions, Edit, TopologyRefused
from deploy.local import LocalCluster
from router import names
from router.broker.management import NotFound, management_of
from router.core.directory.clients import Client, Naming
from router.core.directory.version import Content
from tests.support.hub import Hub
from tests.support.tester import TESTER
from tests.support.waiting import PATIENCE_SECONDS, wait_until

A = Client("fr.health.topo.samu57")
FIRE = Client("fr.fire.topo", naming=Naming.FLAT)

_numbers = itertools.count()


class Planner:
    """Plans and applies changes to a hub's vhost inside the test's process, and looks at the
    result."""

    def __init__(self, hub: Hub) -> None:
        self.vhost, self.config, self.api = hub.vhost, hub.bench.config, hub.bench.api
        self.said: list[str] = []
        self._vhosts = hub.vhosts

    def _edit(self, clients: tuple[Client, ...]) -> Edit:
        return lambda _: Content(clients, vhosts=self._vhosts)

    def apply(self, *clients: Client, **more: Any) -> Applied:
        self.said.clear()
        return change(
            self.config, self.api, self._edit(clients), ChangeOptions(**more), self.said.append
        )

    def plan(self, *clients: Client) -> list[str]:
        return [
            str(operation)
            for operation in make_plan(self.config, self.api, self._edit(clients)).plan.operations
        ]

    def a_day_passes(self) -> None:
        """For the directory: who was removed or renamed has been so for a day."""
        with DirectoryWriter(self.config, print) as writer:
            writer.lock()
            now = writer.read()
            assert now is not None
            former = tuple(
                replace(each, until=each.until - timedelta(days=1)) for each in now.former
            )
            writer.write(replace(now, former=former))

    def queues(self) -> set[str]:
        return {queue["name"] for queue in self.api.get("queues", self.vhost)}

    def state(self) -> dict[str, Any]:
        """Everything but the numbers."""
        permissions = [
            self.api.get("vhosts", self.vhost, kind)
            for kind in ("permissions", "topic-permissions")
        ]
        bindings = [
            (b["source"], b["destination"], b["routing_key"])
            for b in self.api.get("bindings", self.vhost)
        ]
        return {
            "bindings": sorted(bindings),
            "rights": sorted(
                json.dumps(right, sort_keys=True) for rights in permissions for right in rights
            ),
            "queues": self.queues(),
        }

    def until_depth(self, queue: str, wanted: Callable[[int | None], bool]) -> None:
        """Until the API tells a depth that is wanted; it is up to 10 s old."""
        wait_until(f"the depth of {queue}", lambda: wanted(read_depth(self.api, self.vhost, queue)))

    def url(self, user: str, password: str, vhost: str = "") -> str:
        broker = self.config.broker
        where = f"{broker.host}:{broker.port}/{quote(vhost or self.vhost, safe='')}"
        return f"amqp://{quote(user, safe='')}:{quote(password, safe='')}@{where}"

    @asynccontextmanager
    async def channel(self, user: str = "") -> AsyncIterator[AbstractChannel]:
        """A confirming channel of a client (or of the administrator)."""
        password = (
            self.config.directory.clients_password() if user else self.config.management.secret()
        )
        connection = await aiormq.connect(self.url(user or self.config.management.user, password))
        try:
            yield await connection.channel(publisher_confirms=True)
        finally:
            await connection.close()

    def reading_channel(self):
        """A channel that may read every queue, as the administrator's may not."""
        api, password = management_of(self.config), self.config.directory.clients_password()
        api.put("users", TESTER, body={"password": password, "tags": ""})
        rights = {"configure": ".*", "write": "^$", "read": ".*"}
        api.put("permissions", self.vhost, TESTER, body=rights)
        return self.channel(TESTER)


@pytest.fixture
def hub(cluster: LocalCluster, tmp_path: Path) -> Iterator[Planner]:
    # The name has signs that a URL must escape.
    made = Hub(cluster, tmp_path, (A, FIRE), vhost=f"topology/é {next(_numbers)}%")
    yield Planner(made)
    made.remove()


async def publish(
    channel: AbstractChannel, exchange: str, key: str, body: bytes = b"{}", **properties: Any
) -> None:
    """Persistent, mandatory and confirmed, or it raises."""
    given = Basic.Properties(delivery_mode=2, content_type="application/json", **properties)
    await channel.basic_publish(
        body, exchange=exchange, routing_key=key, properties=given, mandatory=True
    )


async def into_inbox(hub: Planner, queue: str, *bodies: bytes) -> None:
    """As the router forwards."""
    headers = {names.HEADER_CLIENT: A.id, names.HEADER_FIRST_SEEN: int(time.time() * 1000)}
    async with hub.channel() as channel:
        for body in bodies:
            await publish(
                channel, names.INBOX_EXCHANGE, queue, body, headers={**headers, "mine": "kept"}
            )


async def taken(hub: Planner, queue: str, user: str = "") -> list[DeliveredMessage]:
    """Everything in a queue, settled."""
    async with hub.channel(user) if user else hub.reading_channel() as channel:
        messages: list[DeliveredMessage] = []
        while not isinstance((message := await channel.basic_get(queue)).delivery, Basic.GetEmpty):
            messages.append(message)
            await channel.basic_ack(message.delivery_tag or 0)
        await channel.close()
        return messages


async def consumed(hub: Planner, queue: str, at_least: int) -> list[DeliveredMessage]:
    """Wait until a queue has so many messages, and return all that it has then.

    A queue with a single active consumer refuses `basic.get`.
    """
    messages: asyncio.Queue[DeliveredMessage] = asyncio.Queue()
    found: list[DeliveredMessage] = []
    async with hub.reading_channel() as channel, asyncio.timeout(PATIENCE_SECONDS):
        depth = 0
        while depth < at_least:
            await asyncio.sleep(0.05)
            depth = (await channel.queue_declare(queue, passive=True)).message_count or 0
        await channel.basic_consume(queue, messages.put)
        while len(found) < depth:
            found.append(await messages.get())
            await channel.basic_ack(len(found))
        await channel.close()
    return found


# ---- making and changing -------------------------------------------------------------------------


def test_topology_apply_creates_the_required_queue_arguments_policies_and_exchange(
    hub: Planner,
) -> None:
    hub.apply(A)
    queue = hub.api.get("queues", hub.vhost, A.dispatch_queue)
    assert queue["durable"] and queue["arguments"] == {
        "x-queue-type": "quorum",
        "x-single-active-consumer": True,
    }
    # The policy is told with the statistics, which are late at times.
    wait_until(
        "the inbox is told with its policy",
        lambda: "policy" in hub.api.get("queues", hub.vhost, A.inboxes[0]),
    )
    rules = hub.api.get("queues", hub.vhost, A.inboxes[0])
    assert rules["policy"] == "hub-inbox"
    assert rules["effective_policy_definition"]["overflow"] == "reject-publish"
    assert rules["effective_policy_definition"]["dead-letter-strategy"] == "at-least-once"
    entrance = hub.api.get("exchanges", hub.vhost, names.ENTRANCE)
    assert entrance["type"] == "topic" and entrance["policy"] == "hub-entrance"


def test_a_retry_queue_brings_a_message_back_to_the_queue_it_came_from(hub: Planner) -> None:
    hub.apply(A)

    async def play() -> None:
        queues = (A.dispatch_queue, names.UNKNOWN_QUEUE, names.DEAD_INBOX)
        async with hub.channel() as channel:
            for queue in queues:
                await publish(channel, names.RETRY_QUEUES[0].name, queue)
        for queue in queues:
            (message,) = await consumed(hub, queue, 1)
            assert message.exchange == names.SHARD_EXCHANGE

    asyncio.run(play())


def test_topology_apply_refuses_queue_limits_above_the_disk_budget(hub: Planner) -> None:
    hub.config = replace(hub.config, topology=replace(hub.config.topology, inbox_max_bytes=1 << 50))
    with pytest.raises(TopologyRefused, match="does not fit in"):
        hub.apply(A)
    for vhost in (hub.vhost, hub.config.hub.vhost):
        with pytest.raises(NotFound):
            hub.api.get("vhosts", vhost)


# ---- logins --------------------------------------------------------------------------------------


def test_a_client_created_without_a_password_cannot_log_in_by_password(hub: Planner) -> None:
    hub.config = replace(
        hub.config, directory=replace(hub.config.directory, clients_password_file="")
    )
    hub.apply(A)

    async def login(password: str) -> None:
        await (await aiormq.connect(hub.url(A.id, password))).close()

    for password in ("", "guest", A.id):
        with pytest.raises(aiormq.exceptions.AMQPConnectionError):
            asyncio.run(login(password))


def test_topology_apply_keeps_the_password_of_an_existing_user(hub: Planner) -> None:
    hub.api.put("users", A.id, body={"password": "its-own", "tags": ""})
    hub.apply(A)

    async def login(password: str) -> None:
        await (await aiormq.connect(hub.url(A.id, password))).close()

    asyncio.run(login("its-own"))


# ---- taking away ---------------------------------------------------------------------------------


def test_a_removed_client_loses_its_user_at_once_and_its_queues_after_a_day(hub: Planner) -> None:
    hub.apply(A)
    alone = hub.state()
    hub.apply(A, FIRE)
    done = hub.apply(A)
    assert done.kept == () and [former.client.id for former in done.version.former] == [FIRE.id]
    with pytest.raises(NotFound):
        hub.api.get("users", FIRE.id)
    now = hub.state()
    assert now["rights"] == alone["rights"] and now["queues"] - alone["queues"] == {
        *FIRE.inboxes,
        FIRE.dispatch_queue,
    }
    left = [
        binding for binding in now["bindings"] if binding not in alone["bindings"] and binding[0]
    ]
    reports = (names.INBOX_EXCHANGE, FIRE.inbox(names.INFO), FIRE.inbox(names.INFO))
    retries = (names.SHARD_EXCHANGE, FIRE.dispatch_queue, FIRE.dispatch_queue)
    assert left == [reports, retries], "reports and retries go on"
    assert hub.plan(A) == []
    hub.a_day_passes()
    assert hub.apply(A).version.former == ()
    assert hub.state() == alone and hub.plan(A) == []


def test_a_client_removed_and_added_again_keeps_its_queued_messages(hub: Planner) -> None:
    hub.apply(A, FIRE)
    before = hub.state()
    hub.apply(A)
    asyncio.run(into_inbox(hub, FIRE.inbox(names.INFO), b"a report meanwhile"))
    hub.apply(A, FIRE)
    assert hub.state() == before
    assert [m.body for m in asyncio.run(taken(hub, FIRE.inbox(names.INFO), FIRE.id))] == [
        b"a report meanwhile"
    ]


def test_a_client_with_queued_messages_is_not_removed_and_keeps_working(hub: Planner) -> None:
    hub.apply(A, FIRE)
    before = hub.state()
    asyncio.run(into_inbox(hub, FIRE.inboxes[1], b"1", b"2"))
    (kept,) = hub.apply(A).kept
    assert kept.reason == f"{FIRE.inboxes[1]} holds 2 messages" and hub.state() == before

    async def play() -> None:
        async with hub.channel(FIRE.id) as channel:
            await publish(channel, names.ENTRANCE, FIRE.id)
        await into_inbox(hub, FIRE.inboxes[1], b"3")
        assert [message.body for message in await taken(hub, FIRE.inboxes[1], FIRE.id)] == [
            b"1",
            b"2",
            b"3",
        ]

    asyncio.run(play())


def test_an_unacked_delivery_prevents_the_removal_of_its_client(hub: Planner) -> None:
    hub.apply(A, FIRE)

    async def play() -> Applied:
        await into_inbox(hub, FIRE.inboxes[0], b"1")
        async with hub.channel(FIRE.id) as channel:
            assert (await channel.basic_get(FIRE.inboxes[0])).body == b"1"
            await asyncio.to_thread(hub.until_depth, FIRE.inboxes[0], lambda depth: depth == 1)
            return await asyncio.to_thread(hub.apply, A)

    assert [kept.reason for kept in asyncio.run(play()).kept] == [
        f"{FIRE.inboxes[0]} holds 1 messages"
    ]


def test_a_forced_client_removal_dead_letters_its_queued_messages_but_leaves_its_error_reports(
    hub: Planner,
) -> None:
    """By the way of all dead letters, from where the router reports them."""
    hub.apply(A, FIRE)
    bodies = [b"%d" % n for n in range(250)]
    asyncio.run(into_inbox(hub, FIRE.inboxes[0], *bodies))
    asyncio.run(into_inbox(hub, FIRE.inboxes[2], b"a report that nobody may be told about"))
    assert hub.apply(A, force=True).kept == ()
    dead = asyncio.run(consumed(hub, names.DEAD_INBOX, len(bodies)))
    assert [message.body for message in dead] == bodies
    for message in dead:
        headers: Any = message.header.properties.headers
        assert (
            headers[names.HEADER_CLIENT] == A.id and headers["x-death"][0]["reason"] == "rejected"
        )
    assert [m.body for m in asyncio.run(taken(hub, FIRE.inboxes[2]))] == [
        b"a report that nobody may be told about"
    ]


def test_a_client_removed_while_it_publishes_loses_no_confirmed_message(hub: Planner) -> None:
    hub.apply(A, FIRE)
    confirmed: list[bytes] = []
    many = asyncio.Event()

    async def send() -> None:
        """Whatever becomes of its connection and its rights."""
        for n in itertools.count():
            try:
                async with hub.channel(FIRE.id) as channel:
                    while True:
                        body = b"%d.%d" % (n, len(confirmed))
                        await publish(channel, names.ENTRANCE, FIRE.id, body)
                        confirmed.append(body)
                        if len(confirmed) == 100:
                            many.set()
                        await asyncio.sleep(0.005)
            except aiormq.exceptions.AMQPError, OSError, RuntimeError:
                await asyncio.sleep(0.05)

    async def play() -> Applied:
        sending = asyncio.create_task(send())
        await asyncio.wait_for(many.wait(), PATIENCE_SECONDS)
        done = await asyncio.to_thread(hub.apply, A)
        sending.cancel()
        await asyncio.wait({sending})
        return done

    assert asyncio.run(play()).kept == ()
    assert len(confirmed) >= 100 and set(confirmed) <= {
        m.body for m in asyncio.run(consumed(hub, FIRE.dispatch_queue, len(confirmed)))
    }


def test_a_client_whose_queue_names_change_keeps_its_old_inboxes_until_they_are_empty(
    hub: Planner,
) -> None:
    hub.apply(A, FIRE)
    renamed = replace(FIRE, naming=Naming.IN_OUT)
    asyncio.run(into_inbox(hub, FIRE.inboxes[0], b"0"))
    assert hub.apply(A, renamed).kept == () and hub.plan(A, renamed) == []

    async def play() -> None:
        async with hub.channel(renamed.id) as channel:
            for key in (renamed.publish_keys[0], FIRE.id):
                await publish(channel, names.ENTRANCE, key)
        await into_inbox(hub, renamed.inboxes[0], b"1")
        assert len(await taken(hub, renamed.inboxes[0], renamed.id)) == 1

    asyncio.run(play())
    assert len(asyncio.run(consumed(hub, FIRE.dispatch_queue, 2))) == 2, (
        "both keys go to its dispatch queue"
    )
    hub.a_day_passes()
    hub.until_depth(FIRE.inboxes[0], lambda depth: depth == 1)
    hub.apply(A, renamed)
    assert set(FIRE.inboxes) <= hub.queues(), "one of them holds a message"
    assert [m.body for m in asyncio.run(taken(hub, FIRE.inboxes[0], renamed.id))] == [b"0"]
    hub.until_depth(FIRE.inboxes[0], lambda depth: depth == 0)
    hub.apply(A, renamed)
    assert not set(FIRE.inboxes) & hub.queues()

    async def refused() -> None:
        async with hub.channel(renamed.id) as channel:
            with pytest.raises(ChannelAccessRefused):
                await publish(channel, names.ENTRANCE, FIRE.id)

    asyncio.run(refused())


def test_an_unsupported_rabbitmq_version_allows_only_urgent_changes(
    hub: Planner, monkeypatch: pytest.MonkeyPatch
) -> None:
    hub.apply(A)
    monkeypatch.setattr(broker_version, "OLDEST", (99,))
    for command in (hub.plan, hub.apply):
        with pytest.raises(TopologyRefused, match=r"RabbitMQ \d+\.\d+\.\d+.*CC and BCC"):
            command(A, FIRE)
    assert not set(FIRE.inboxes) & hub.queues()
    hub.apply(A, urgent=True)
