"""Overdue notices behind a partner hub, and through faults under load
(docs/delivery/watch.md#overdue)."""

import json
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any, Self

import pytest

from deploy.local import LocalCluster
from deploy.local.node import Node
from router.core.directory.clients import Client, Format
from router.names import EVENTS, EVENTS_LOCK
from tests.support.amqp import Closed, Lost
from tests.support.clock import Clock
from tests.support.conversions import SAMPLES, holding
from tests.support.hub import MIB, Hub
from tests.support.local_cluster import leader_of
from tests.support.mesh import SAMU, SDIS, linked_hubs
from tests.support.messages import Body, in_seconds, inner
from tests.support.needs import RABBITMQ
from tests.support.party import KINDS, Party, error_of
from tests.support.scale import Scale
from tests.support.tls import secret_of
from tests.support.waiting import wait_until
from tests.support.watch import Watch, health_of

pytestmark = pytest.mark.needs(RABBITMQ)

HEALTH, FIRE = "overdue-15-15", "overdue-15-18"
CLIENTS = (
    Client("fr.health.samu10", vhosts=(HEALTH,)),
    Client("fr.health.samu20", vhosts=(HEALTH,)),
    Client("fr.fire.sdis50", format=Format.JSON, vhosts=(FIRE,)),
)
"""Each writes to the next one: within a vhost, to the fire service, and from it."""
UNANSWERED = 100
PATIENCE_SECONDS = 180.0
HOUR_SECONDS = 3600
OPTIONS: dict[str, Any] = {
    "vhost": HEALTH,
    "other_vhosts": ({"name": FIRE, "pack": "v3", "perimeter": "15-18"},),
    "deadlines": (),
    "topology": {"disk_budget_bytes": 4096 * MIB},
}


def test_a_disk_alarm_at_the_partner_hub_causes_overdue_notices_then_delivery_or_an_expiry_report(
    tmp_path: Path,
) -> None:
    with (
        linked_hubs(tmp_path, deadlines=(), workers={"count": 1}) as mesh,
        Watch(mesh.health) as watch,
    ):
        mesh.pass_on()
        watch.start()
        samu, sdis, node = (
            mesh.health.party(SAMU),
            mesh.fire.party(SDIS),
            mesh.fire.cluster.nodes[0],
        )
        first = samu.message(sdis)
        sdis.receives(samu.send(first))
        samu.receives(sdis.send(sdis.message(samu, "Ack", about=first["distributionID"])), "ack")

        node.tool("rabbitmqctl", "set_disk_free_limit", "900000GB")
        wait_until(
            "the alarm is on", lambda: mesh.fire.management.get("nodes")[0]["disk_free_alarm"]
        )
        lasting, expiring = samu.message(sdis), samu.message(sdis, expires_in_seconds=8)
        payload = samu.send(lasting)
        samu.send(expiring)
        notices = [
            samu.report(500, f"The link to {SDIS} is down or blocked", "may still arrive")
            for _ in range(2)
        ]
        ids = [body["distributionID"] for body in (expiring, lasting)]
        assert sorted(each["referencedDistributionID"] for each in notices) == sorted(ids)
        wait_until(
            "health names the alarm",
            lambda: "disk or memory alarm" in mesh.health.get("/health")[1],
        )

        node.tool("rabbitmqctl", "set_disk_free_limit", "256MB")
        assert sdis.take("message").body == payload
        report = samu.take("info")
        assert error_of(json.loads(report.body))["referencedDistributionID"] == ids[0]
        assert "x-hub-not-final" not in report.headers
        assert samu.amqp.get(samu.inbox("info")) is None


class Software:
    """A client that reads its inboxes, acknowledges cases, and comes back after a lost
    connection."""

    def __init__(self, party: Party, ignored: set[str]) -> None:
        self.party, self._ignored = party, ignored
        self.unconfirmed: list[Body] = []
        self.acknowledged: set[str] = set()
        self.notices: defaultdict[str, Counter[str]] = defaultdict(Counter)
        """The ids of the hub's reports, by the id that they are about."""
        self._kinds: dict[str, str] = {}

    def work(self) -> None:
        """Read what has arrived, and publish what is to be sent."""
        party = self.party
        try:
            amqp, last = party.amqp, None
            self._kinds = self._kinds or {
                amqp.consume(party.inbox(kind), 200): kind for kind in KINDS
            }
            while (arrived := amqp.next(0.0)) is not None:
                self._read(self._kinds[arrived.consumer], json.loads(arrived.body))
                last = arrived
            if last is not None:
                amqp.ack(last, multiple=True)
            for body in self.unconfirmed:
                # Whatever clock is wrong.
                party.publish(body | {"dateTimeExpires": in_seconds(4 * HOUR_SECONDS)})
            if amqp.confirm(20.0):
                self.unconfirmed.clear()
        except Closed, Lost, OSError:
            party.close()
            self._kinds = {}

    def _read(self, kind: str, body: Body) -> None:
        if kind == "info":
            self.notices[error_of(body)["referencedDistributionID"]][body["distributionID"]] += 1
        elif kind == "ack":
            self.acknowledged.add(inner(body)["reference"]["distributionID"])
        elif body["distributionID"] not in self._ignored:
            self.unconfirmed.append(
                self.party.message(body["senderID"], "Ack", about=body["distributionID"])
            )


class Traffic:
    """Cases between the clients, of which some are never acknowledged."""

    def __init__(self, hub: Hub, node: Node | None = None) -> None:
        """With `node`, the clients connect to that node, and not to the balancer."""
        self._ignored = set[str]()
        cluster = hub.cluster
        address = node.address if node else cluster.address
        self._clients = []
        for client in CLIENTS:
            login = (address, cluster.amqp_port, client.vhosts[0], secret_of(cluster, client.id))
            self._clients.append(Software(Party(client, login, hub.pack), self._ignored))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for client in self._clients:
            client.party.close()

    def play(self, total: int, faults: Mapping[int, Callable[[], object]]) -> None:
        """Send so many cases, and wait until all but `UNANSWERED` are acknowledged. A fault
        precedes its number."""
        began = time.monotonic()
        for number in range(total):
            if fault := faults.get(number):
                fault()
            self._send(number, is_ignored=number % (total // UNANSWERED) == 0)
            # At most 300 are under way, so that each is acknowledged in time.
            if number % 100 == 99:
                self._work_until(
                    "cases are acknowledged", partial(self._has_answered, number - 200)
                )
        self._work_until("all are acknowledged", partial(self._has_answered, total))
        print(
            f"{total} cases in {time.monotonic() - began:.0f} s, "
            f"{len(self._ignored)} of them left unacknowledged"
        )

    def expect_notices(self) -> list[Counter[str]]:
        """Assert that exactly the unacknowledged cases get a notice. Return how often each id came,
        for each case."""
        assert len(self._ignored) == UNANSWERED
        # The notice about a last case of each sender comes behind any false one.
        for number in range(len(self._clients)):
            self._send(number, is_ignored=True)
        self._work_until(
            "each unacknowledged case has its notice",
            lambda: self.noticed().keys() >= self._ignored,
        )
        assert self.noticed().keys() == self._ignored
        return [*self.noticed().values()]

    def noticed(self) -> dict[str, Counter[str]]:
        return {about: ids for client in self._clients for about, ids in client.notices.items()}

    def _send(self, number: int, *, is_ignored: bool) -> None:
        sender, recipient = (
            self._clients[each % len(self._clients)] for each in (number, number + 1)
        )
        is_fire = sender.party.id.startswith("fr.fire.")
        body = holding(sender.party, recipient.party, SAMPLES["RC-EDA" if is_fire else "RS-EDA"])
        self._ignored.update([body["distributionID"]] * is_ignored)
        sender.unconfirmed.append(body)

    def _has_answered(self, cases: int) -> bool:
        return (
            len(self._ignored) + sum(len(client.acknowledged) for client in self._clients) >= cases
        )

    def _work_until(self, what: str, holds: Callable[[], bool]) -> None:
        def is_done() -> bool:
            for client in self._clients:
                client.work()
            return holds()

        wait_until(what, is_done, PATIENCE_SECONDS)


def test_only_unacknowledged_cases_cause_warnings_when_delivery_watch_and_nodes_are_killed(
    three: LocalCluster, tmp_path: Path, scale: Scale
) -> None:
    three.up()
    with Hub(three, tmp_path, CLIENTS, **OPTIONS) as hub, Watch(hub) as watch:
        hub.apply()
        hub.start()
        watch.start()
        leader = leader_of(three, hub.bench.config.hub.vhost, EVENTS)
        tenth = scale(60, 1000)
        faults: dict[int, Callable[[], object]] = {
            2 * tenth: watch.kill,
            3 * tenth: watch.spawn,
            5 * tenth: leader.kill9,
            8 * tenth: watch.kill,
            9 * tenth: watch.spawn,
        }
        # A client that lost its connection for ten seconds would cause true notices.
        survivor = next(node for node in three.nodes if node is not leader)
        with Traffic(hub, survivor) as traffic:
            traffic.play(10 * tenth, faults)
            assert all(len(ids) == 1 for ids in traffic.expect_notices())
        three.up()
        hub.remove()


def test_overdue_notices_continue_when_the_node_holding_the_delivery_watch_lock_dies(
    three: LocalCluster, tmp_path: Path
) -> None:
    three.up()
    with Hub(three, tmp_path, CLIENTS, **OPTIONS) as hub, Watch(hub) as watch:
        hub.apply()
        hub.start()
        watch.start()
        wait_until("the watch has the lock", lambda: watch.is_active)
        holder = hub.management.get("queues", hub.bench.config.hub.vhost, EVENTS_LOCK)["node"]
        next(node for node in three.nodes if node.name == holder).kill9()
        with Traffic(hub) as traffic:
            traffic.play(UNANSWERED, {})
            assert all(len(ids) == 1 for ids in traffic.expect_notices())
        three.up()
        hub.remove()


@pytest.mark.parametrize("heir", ("the stand-by", "a new watch"))
def test_overdue_notices_stay_correct_through_a_delivery_watch_failover_and_clock_jumps(
    make_hub: Callable[..., Hub], tmp_path: Path, heir: str, scale: Scale
) -> None:
    """Two machines have a router and a watch each. Their clocks step an hour each way, apart and
    together, and stay wrong. A new watch has no file, and begins after the last case.
    """
    hub = make_hub(CLIENTS, workers={"count": 1}, **OPTIONS)
    clocks = [Clock(tmp_path / f"{name}.clock") for name in ("first", "second")]
    with ExitStack() as stack:
        hub.start(within=clocks[0].within)
        stack.enter_context(hub.replica("second", clocks[1].within)).wait_ready()
        active, stand_by, new = (
            stack.enter_context(Watch(hub, name, within=clocks[name != "active"].within))
            for name in ("active", "stand-by", "new")
        )
        active.start()
        wait_until("the first watch is active", lambda: active.is_active)
        stand_by.start()
        wait_until(
            "health has both",
            lambda: hub.get("/health")[1].count("stands by") and not stand_by.is_active,
        )
        traffic = stack.enter_context(Traffic(hub))
        total = scale(1000, 10_000)

        def lose_watches() -> None:
            assert not traffic.noticed()
            for watch in (active, stand_by) if heir == "a new watch" else (active,):
                watch.kill()
                watch.remove_file()

        def step(*hours: int) -> None:
            for clock, ahead in zip(clocks, hours, strict=True):
                clock.set_ahead(ahead * HOUR_SECONDS)

        steps = ((1, 1), (0, 0), (-1, -1), (1, -1), (-1, 1), (0, 0), (1, 1))
        faults = {
            (2 * index + 1) * total // (2 * len(steps)): partial(step, *hours)
            for index, hours in enumerate(steps)
        }
        traffic.play(total, {total // 10: lose_watches, **faults})
        step(0, -1)
        began = time.monotonic()
        if heir == "a new watch":
            new.spawn()
            wait_until("it has read all", lambda: new.is_active)
            print(f"the new watch was active after {time.monotonic() - began:.1f} s")
        notices = traffic.expect_notices()
        print(
            f"{len(notices)} cases have {sum(ids.total() for ids in notices)} notices, "
            f"{len(CLIENTS)} of them fences"
        )
        assert all(ids.total() == 1 for ids in notices)
        wait_until(
            "health names the wrong clock, and no watch",
            lambda: health_of(hub, "watch") == "UP" and "clock is 3" in health_of(hub, "clock"),
        )
