"""Overdue notices behind a partner hub, and through faults under load (docs/delivery.md#overdue)."""

import json
import time
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path

import pytest

from deploy.local import LocalCluster
from router.core.clients import Client, Format
from router.names import EVENTS
from tests.support.amqp import Closed, Lost
from tests.support.conversions import SAMPLES, holding
from tests.support.hub import MIB, Hub
from tests.support.mesh import SAMU, SDIS, linked_hubs
from tests.support.messages import Body, inner
from tests.support.needs import RABBITMQ
from tests.support.party import KINDS, Party, error_of
from tests.support.waiting import wait_until
from tests.support.watch import Watch

pytestmark = [
    pytest.mark.needs(RABBITMQ),
    pytest.mark.covers("watch", "router/core/overdue.py", "router/observe"),
]

HEALTH, FIRE = "overdue-15-15", "overdue-15-18"
CLIENTS = (
    Client("fr.health.samu10", vhosts=(HEALTH,)),
    Client("fr.health.samu20", vhosts=(HEALTH,)),
    Client("fr.fire.sdis50", format=Format.JSON, vhosts=(FIRE,)),
)
"""Each writes to the next one: within a vhost, to the fire service, and from it."""
ANSWERED, UNANSWERED = 10_000, 100
PATIENCE_SECONDS = 180.0


def test_behind_a_hub_with_a_disk_alarm_the_link_is_blocked(tmp_path: Path) -> None:
    with linked_hubs(tmp_path, deadlines=(), workers={"count": 1}) as mesh, Watch(mesh.health) as watch:
        mesh.pass_on()
        watch.start()
        samu, sdis, node = mesh.health.party(SAMU), mesh.fire.party(SDIS), mesh.fire.cluster.nodes[0]
        first = samu.message(sdis)
        sdis.receives(samu.send(first))
        samu.receives(sdis.send(sdis.message(samu, "Ack", about=first["distributionID"])), "ack")

        node.tool("rabbitmqctl", "set_disk_free_limit", "900000GB")
        wait_until("the alarm is on", lambda: mesh.fire.management.get("nodes")[0]["disk_free_alarm"])
        lasting, expiring = samu.message(sdis), samu.message(sdis, expires_in_seconds=8)
        payload = samu.send(lasting)
        samu.send(expiring)
        notices = [samu.report(500, f"The link to {SDIS} is down or blocked", "may still arrive") for _ in range(2)]
        ids = [body["distributionID"] for body in (expiring, lasting)]
        assert sorted(each["referencedDistributionID"] for each in notices) == sorted(ids)
        wait_until("health names the alarm", lambda: "disk or memory alarm" in mesh.health.get("/health")[1])

        node.tool("rabbitmqctl", "set_disk_free_limit", "256MB")
        assert sdis.take("message").body == payload
        report = samu.take("info")
        assert error_of(json.loads(report.body))["referencedDistributionID"] == ids[0]
        assert "x-hub-not-final" not in report.headers
        assert samu.amqp.get(samu.inbox("info")) is None


class Software:
    """A client that reads its inboxes, acknowledges cases, and comes back after a lost connection."""

    def __init__(self, party: Party, ignored: set[str]) -> None:
        self.party, self._ignored = party, ignored
        self.unconfirmed: list[Body] = []
        self.acknowledged: set[str] = set()
        self.notices: defaultdict[str, set[str]] = defaultdict(set)
        """The ids of the hub's reports, by the id that they are about."""
        self._kinds: dict[str, str] = {}

    def work(self) -> None:
        """Read what has arrived, and publish what is to be sent."""
        party = self.party
        try:
            amqp, last = party.amqp, None
            self._kinds = self._kinds or {amqp.consume(party.inbox(kind), 200): kind for kind in KINDS}
            while (arrived := amqp.next(0.0)) is not None:
                self._read(self._kinds[arrived.consumer], json.loads(arrived.body))
                last = arrived
            if last is not None:
                amqp.ack(last, multiple=True)
            for body in self.unconfirmed:
                party.publish(body)
            if amqp.confirm(20.0):
                self.unconfirmed.clear()
        except (Closed, Lost, OSError):
            party.close()
            self._kinds = {}

    def _read(self, kind: str, body: Body) -> None:
        if kind == "info":
            self.notices[error_of(body)["referencedDistributionID"]].add(body["distributionID"])
        elif kind == "ack":
            self.acknowledged.add(inner(body)["reference"]["distributionID"])
        elif body["distributionID"] not in self._ignored:
            self.unconfirmed.append(self.party.message(body["senderID"], "Ack", about=body["distributionID"]))


def test_only_unacknowledged_cases_get_a_notice_whatever_dies(three: LocalCluster, tmp_path: Path) -> None:
    three.up()
    others = ({"name": FIRE, "pack": "v3", "perimeter": "15-18"},)
    room = {"disk_budget_bytes": 4096 * MIB}
    hub = Hub(three, tmp_path, CLIENTS, vhost=HEALTH, other_vhosts=others, shards=2, deadlines=(), topology=room)
    with hub, Watch(hub) as watch:
        hub.apply()
        hub.start()
        watch.start()
        ignored, total = set[str](), ANSWERED + UNANSWERED
        clients = [Software(hub.party(client.id), ignored) for client in CLIENTS]

        def send(number: int, is_ignored: bool) -> None:
            sender, recipient = (clients[each % len(clients)] for each in (number, number + 1))
            is_fire = sender.party.id.startswith("fr.fire.")
            body = holding(sender.party, recipient.party, SAMPLES["RC-EDA" if is_fire else "RS-EDA"])
            ignored.update([body["distributionID"]] * is_ignored)
            sender.unconfirmed.append(body)

        def work_until(what: str, holds: Callable[[], bool]) -> None:
            def is_done() -> bool:
                for client in clients:
                    client.work()
                return holds()

            wait_until(what, is_done, PATIENCE_SECONDS)

        def answered() -> int:
            return len(ignored) + sum(len(client.acknowledged) for client in clients)

        def noticed() -> dict[str, set[str]]:
            return {about: ids for client in clients for about, ids in client.notices.items()}

        faults: dict[int, Callable[[], object]] = {
            2000: watch.kill,
            3000: watch.spawn,
            5000: lambda: three.leader(hub.bench.config.hub.vhost, EVENTS).kill9(),
            8000: watch.kill,
            8500: watch.spawn,
        }
        began = time.monotonic()
        for number in range(total):
            if fault := faults.get(number):
                fault()
            send(number, number % (total // UNANSWERED) == 0)
            if number % 100 == 99:  # at most 300 are under way, so that each is acknowledged in time
                work_until("cases are acknowledged", lambda: answered() >= number - 200)  # noqa: B023
        work_until("all are acknowledged", lambda: answered() == total)
        print(f"{total} cases in {time.monotonic() - began:.0f} s, {len(ignored)} of them left unacknowledged")
        # The notice about a last case of each sender comes behind any false one.
        for number in range(len(clients)):
            send(number, is_ignored=True)
        work_until("each unacknowledged case has its notice", lambda: noticed().keys() >= ignored)
        assert noticed().keys() == ignored and len(ignored) == UNANSWERED + len(clients)
        assert all(len(ids) == 1 for ids in noticed().values())
        three.up()
        hub.remove()
