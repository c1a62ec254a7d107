"""A link that only fetches, from a broker that is no hub
(docs/how-to/link-hubs.md#one-way-and-other-names).

Another vhost of the same broker, reached over TLS, is the partner's side.
"""

import json
from collections.abc import Iterator
from typing import NamedTuple

import pytest

from deploy.local import LocalCluster
from router.broker.monitor import Monitor
from router.core.directory.clients import Client, Format, Naming
from router.core.directory.version import Content
from router.status.health import report
from router.status.links import link_states
from tests.support.amqp import Amqp, Properties
from tests.support.hub import Hub, removed_afterwards
from tests.support.messages import encoded, message
from tests.support.tls import secret_of
from tests.support.waiting import wait_until
from watch.status.client_status import ClientObservation
from watch.status.readings import observe_clients
from web.public.health import HealthSnapshot, national_health
from web.public.serving import ask_broker

VHOST, FAR_VHOST, FAR_QUEUE, FAR_USER = "fetching", "fire/far", "sga.to-health", "health-at-fire"
LOGIN, SDIS = "nexsis.example.org", "fr.fire.sdis50"
SAMU = Client("fr.health.samu50", vhosts=(VHOST,))
NEXSIS = Client(
    "fr.health.fire",
    naming=Naming.FLAT,
    format=Format.JSON,
    vhosts=(VHOST,),
    speaks_for=("fr.fire",),
    logins=(LOGIN,),
    key="fr.fire.sga",
    force="fr.fire",
    reports=False,
)
INBOX = "fr.health.fire.message"


class Site(NamedTuple):
    hub: Hub
    far: Amqp
    """The partner's own connection to its broker."""

    @property
    def content(self) -> Content:
        return Content(self.hub.clients, vhosts=self.hub.vhosts, links=self.hub.links)

    @property
    def seen(self) -> ClientObservation:
        """What a watch would find of the partner."""
        return observe_clients(Monitor(self.hub.management), self.content)[VHOST, NEXSIS.id]

    def wait_for_link(self, *, is_up: bool) -> None:
        def is_so() -> bool:
            (state,) = link_states(self.content.shovels, Monitor(self.hub.management))
            return (not state.why) is is_up

        wait_until(f"the link is {'up' if is_up else 'down'}", is_so)

    def link_health(self) -> list[str]:
        return [
            part["health"]
            for part in json.loads(self.hub.get("/health")[1])["parts"]
            if part["kind"] == "link"
        ]

    def allow(self, configure: str) -> None:
        rights = {"configure": configure, "write": "^$", "read": f"^{FAR_QUEUE}$"}
        self.hub.management.put("permissions", FAR_VHOST, FAR_USER, body=rights)

    def make_queue(self) -> None:
        self.far.call(
            "queue_declare", queue=FAR_QUEUE, durable=True, arguments={"x-queue-type": "quorum"}
        )

    def write(self, kind: str, user_id: str | None = None) -> bytes:
        payload = encoded(message(SDIS, SAMU.id, kind))
        self.far.publish(
            "", FAR_QUEUE, payload, Properties(content_type="application/json", user_id=user_id)
        )
        assert self.far.confirm()
        return payload

    def log_in_as_nexsis(self) -> Amqp:
        cluster = self.hub.cluster
        return Amqp(cluster.address, cluster.amqp_port, VHOST, LOGIN, secret_of(cluster, LOGIN))


@pytest.fixture(scope="module")
def site(tls_cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    certificates, admin = tls_cluster.certificates, tls_cluster.admin_user
    assert certificates is not None
    link = {
        "client": NEXSIS.id,
        "host": "localhost",
        "port": tls_cluster.amqp_port,
        "vhost": VHOST,
        "ca_file": certificates.authority.bundle,
        "certificate_file": certificates.client(FAR_USER),
        "way": "fetch",
        "far_vhost": FAR_VHOST,
        "far_queues": [FAR_QUEUE],
    }
    hub = Hub(
        tls_cluster,
        tmp_path_factory.mktemp("one-way"),
        (SAMU, NEXSIS),
        vhost=VHOST,
        links=[link],
        workers={"count": 1},
    )
    api = hub.management
    api.put("vhosts", FAR_VHOST, body={})
    api.put(
        "permissions", FAR_VHOST, admin, body=dict.fromkeys(("configure", "write", "read"), ".*")
    )
    api.put("users", FAR_USER, body={"password_hash": "", "tags": ""})
    far = Amqp(
        tls_cluster.address, tls_cluster.amqp_port, FAR_VHOST, admin, secret_of(tls_cluster, admin)
    )
    with removed_afterwards(hub), far:
        made = Site(hub, far)
        made.allow(configure="^$")
        made.make_queue()
        hub.apply()
        hub.start()
        made.wait_for_link(is_up=True)
        yield made
    api.delete("vhosts", FAR_VHOST)
    api.delete("users", FAR_USER)


def test_a_one_way_link_fetches_cases_and_acknowledgements_from_one_queue_with_only_read_rights(
    site: Site,
) -> None:
    samu = site.hub.party(SAMU.id)
    for kind, inbox in (("Report", "message"), ("Ack", "ack")):
        assert samu.receives(site.write(kind), inbox).headers["x-hub-client"] == NEXSIS.id
    assert len(site.hub.management.get("parameters", "shovel", VHOST)) == 1
    assert "nothing to change" in site.hub.apply()
    wait_until("health has the link", lambda: site.link_health() == ["UP"])
    seen = HealthSnapshot(
        site.content, report(()), *ask_broker(Monitor(site.hub.management), site.content)
    )
    ways = national_health(seen)["perimeters"]["15-18"]["fire_connections"]
    assert ways == {"fire_to_health": {"status": "UP"}, "health_to_fire": {"status": "DOWN"}}


def test_a_remote_message_with_a_user_id_property_does_not_stop_the_shovel(site: Site) -> None:
    """The broker refuses a `user_id` other than the login of who publishes."""
    site.hub.party(SAMU.id).receives(site.write("Report", user_id=site.hub.cluster.admin_user))


def test_the_shovel_of_a_one_way_link_is_not_mistaken_for_the_partner_reading_its_inbox(
    site: Site,
) -> None:
    samu, api = site.hub.party(SAMU.id), site.hub.management
    sent = samu.send(samu.message(SDIS))
    wait_until("it waits in the inbox", lambda: site.hub.admin.depth(INBOX) == 1)
    wait_until(
        "the shovel is logged in",
        lambda: any(each.get("user") == LOGIN for each in api.get("connections")),
    )
    assert not (site.seen.is_connected or site.seen.has_consumer)
    with site.log_in_as_nexsis() as nexsis:
        assert (arrived := nexsis.take(INBOX)) is not None and arrived.body == sent


def test_a_one_way_link_does_not_declare_a_missing_remote_queue_and_degrades_health(
    site: Site,
) -> None:
    api = site.hub.management
    site.allow(configure=".*")
    site.far.call("queue_delete", queue=FAR_QUEUE)
    site.wait_for_link(is_up=False)
    with site.log_in_as_nexsis() as nexsis:
        nexsis.consume(INBOX)
        wait_until(
            "it counts as connected and reading",
            lambda: site.seen.is_connected and site.seen.has_consumer,
        )
    wait_until("health says so", lambda: site.link_health() == ["DEGRADED"])
    assert api.get("queues", FAR_VHOST) == []
    site.make_queue()
    site.hub.party(SAMU.id).receives(site.write("Report"))
