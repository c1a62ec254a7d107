"""Tests that /health follows the national rules, and never reports an unknown status as UP."""

from collections.abc import Collection
from typing import Any

import pytest
from msgspec.structs import replace

from router.broker.listings import QueueDepth
from router.broker.node_report import ListedNode
from router.core.directory.clients import Client, Naming
from router.core.directory.version import Content
from router.core.directory.vhosts import PartnerLink, Vhost
from router.phrases import phrase_of
from router.status.health import Health, Part, PartKind, report
from router.status.nodes import Nodes
from web.public.health import HealthSnapshot, national_health
from web.shared.causes import BrokerView

NEXSIS = Client(
    "fr.health.fire",
    naming=Naming.FLAT,
    force="fr.fire",
    speaks_for=("fr.cisu",),
    vhosts=("fire",),
    logins=("cn",),
)
VHOSTS = (
    Vhost("v1", "v1", "15-15"),
    Vhost("v3", "v3", "15-15"),
    Vhost("fire", "v3", "15-18"),
    Vhost("s", "v3", "x"),
)
SAMU = Client("fr.health.samu050", vhosts=("v1", "v3", "fire"))
CONTENT = Content((NEXSIS, SAMU, Client("fr.health.trial", test=True)), vhosts=VHOSTS)
LINK = PartnerLink(
    NEXSIS.id, "far", "fire", "/ca", "/own", way="fetch", far_queues=("cases", "acks")
)
READ = {(vhost, client.dispatch_queue) for client in (NEXSIS, SAMU) for vhost in client.vhosts}
READ |= {(vhost.name, "dispatch.unknown") for vhost in VHOSTS}
INBOXES = {("fire", "fr.health.fire.message"), ("fire", "fr.health.fire.ack")}
AWAY = BrokerView(error=phrase_of("secret"), is_unreachable=True)
NO_ROUTER = Part(PartKind.HUB, "hubex", Health.DOWN, "secret")
NO_PORT = Part(PartKind.BALANCER, "secret", Health.DOWN, "secret")


def view(*unread: Collection[tuple[str, str]], connected: bool = True) -> BrokerView:
    lacking = {place for each in unread for place in each}
    queues = (
        QueueDepth(name, vhost, consumers=int((vhost, name) not in lacking))
        for vhost, name in READ | INBOXES
    )
    return BrokerView(frozenset({("fire", "cn")} if connected else {("v3", "cn")}), tuple(queues))


def of(*vhosts: str) -> set[tuple[str, str]]:
    return {place for place in READ if place[0] in vhosts}


def degraded(kind: PartKind, name: str = "secret") -> Part:
    return Part(kind, name, Health.DEGRADED, "secret")


def health(
    *parts: Part, broker: BrokerView | None = None, content: Content = CONTENT, **more: Any
) -> dict[str, Any]:
    found = national_health(HealthSnapshot(content, report(parts), broker or view(), **more))
    assert "secret" not in str(found)
    return found


def words(found: dict[str, Any]) -> str:
    """Return the statuses of the hub, of perimeters 15-15 and 15-18, the broker and the routers."""
    perimeters, technical = found["perimeters"], found["technical"]
    leaves = (
        found,
        perimeters["15-15"],
        perimeters["15-18"]["routing"],
        technical["rabbitmq"],
        technical["dispatcher"],
    )
    return " ".join(leaf["status"] for leaf in leaves)


def ways(found: dict[str, Any]) -> str:
    connections = found["perimeters"]["15-18"]["fire_connections"]
    return " ".join(connections[way]["status"] for way in ("fire_to_health", "health_to_fire"))


def test_public_health_has_the_same_json_keys_as_the_national_hub() -> None:
    up = {"status": "UP"}
    components = ["rabbitmq_server", "dispatchers", "converter", "mongodb", "fire-consumers"]
    components += [f"dispatcher-{vhost.name}" for vhost in VHOSTS] + [
        f"fire-{name}-consumers" for _, name in INBOXES
    ]
    assert health() == {
        "status": "UP",
        "components": dict.fromkeys(components, up),
        "perimeters": {
            "15-15": up,
            "15-18": {
                "routing": up,
                "fire_connections": {"fire_to_health": up, "health_to_fire": up},
            },
        },
        "technical": dict.fromkeys(("rabbitmq", "dispatcher", "converter", "persistence"), up),
    }


ALARM = Nodes().parts([ListedNode("secret", running=True, disk_free_alarm=True)], 0.0)
CASES: dict[str, tuple[list[Part], BrokerView, str]] = {
    "one version of 15-15 is not read": (
        [],
        view(of("v1")),
        "DEGRADED DEGRADED DEGRADED UP DEGRADED",
    ),
    "one dispatch queue is not read": (
        [],
        view({("fire", SAMU.dispatch_queue)}),
        "DEGRADED UP DEGRADED UP DEGRADED",
    ),
    "15-15 is not read": ([], view(of("v1", "v3")), "DEGRADED DOWN DEGRADED UP DEGRADED"),
    "15-18 is not read": ([], view(of("fire")), "DEGRADED UP DOWN UP DEGRADED"),
    "both are not read": ([], view(of("v1", "v3", "fire")), "DOWN DOWN DOWN UP DEGRADED"),
    "another perimeter is not read": ([], view(of("s")), "DEGRADED UP UP UP DEGRADED"),
    "a queue stands still": (
        [degraded(PartKind.QUEUES, "fire")],
        view(),
        "DEGRADED UP DEGRADED UP DEGRADED",
    ),
    "a replica is lost": ([degraded(PartKind.REPLICA)], view(), "DEGRADED UP UP UP DEGRADED"),
    "a node is lost": ([degraded(PartKind.NODE)], view(), "DEGRADED UP UP DEGRADED UP"),
    "a clock is wrong": (
        [degraded(PartKind.CLOCK), degraded(PartKind.WATCH)],
        view(),
        "UP UP UP UP UP",
    ),
    "the log is late": (
        [degraded(PartKind.LOG), degraded(PartKind.LINK)],
        view(),
        "UP UP UP UP UP",
    ),
    "the router is silent, and queues are read": (
        [NO_ROUTER],
        view(),
        "DEGRADED DEGRADED DEGRADED UP DEGRADED",
    ),
    "no router runs": ([NO_ROUTER], view(READ), "DOWN DOWN DOWN UP DOWN"),
    "the broker is down": ([NO_PORT], AWAY, "DOWN DOWN DOWN DOWN DOWN"),
    "nothing runs": ([NO_ROUTER], AWAY, "DOWN DOWN DOWN DOWN DOWN"),
    "the broker takes no message": (ALARM, view(), "DOWN DOWN DOWN DOWN DOWN"),
    "only the management API is away": ([], AWAY, "DEGRADED UNKNOWN UNKNOWN DEGRADED UNKNOWN"),
    "no router and no monitoring user": (
        [NO_ROUTER],
        BrokerView(error=phrase_of("secret")),
        "DOWN DOWN DOWN DEGRADED DOWN",
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_public_health_maps_each_fault_to_the_status_that_the_national_hub_would_show(
    case: str,
) -> None:
    parts, broker, expected = CASES[case]
    assert words(health(*parts, broker=broker)) == expected


def test_public_health_shows_a_perimeter_without_a_vhost_as_unknown_but_hides_no_outage() -> None:
    content = Content(vhosts=VHOSTS[:2])
    assert words(health(content=content)) == "UP UP UNKNOWN UP UP"
    assert (
        words(health(NO_ROUTER, broker=view(READ), content=content)) == "DOWN DOWN UNKNOWN UP DOWN"
    )
    assert (
        words(health(NO_ROUTER, broker=BrokerView(), content=Content()))
        == "DOWN UNKNOWN UNKNOWN UP DOWN"
    )


def test_a_disconnected_fire_service_hub_changes_only_the_fire_entries_of_public_health() -> None:
    assert ways(health(broker=view({("fire", "fr.health.fire.ack")}))) == "UP DEGRADED"
    gone = health(broker=view(INBOXES, connected=False))
    assert (ways(gone), words(gone)) == ("DOWN DOWN", "UP UP UP UP UP")
    assert ways(health(broker=AWAY)) == "UNKNOWN UNKNOWN"
    assert ways(health(NO_PORT, broker=AWAY)) == "DOWN DOWN"


def test_public_health_judges_an_inbound_link_by_its_shovels_even_with_the_partner_connected() -> (
    None
):
    content = replace(CONTENT, links=(LINK,))
    shovels = [("fire", name) for name in content.shovels[0].fetching]
    none, one, both = (
        health(content=content, shovels=frozenset(shovels[:count])) for count in range(3)
    )
    assert [ways(none), ways(one), ways(both)] == ["DOWN UP", "DEGRADED UP", "UP UP"]
    assert [
        one["components"][f"fire-{name}"]["status"] for name in ("cases", "acks", "shovels")
    ] == [
        "UP",
        "DOWN",
        "DEGRADED",
    ]
    only_sends = replace(CONTENT, links=(replace(LINK, way="send", far_queues=()),))
    assert ways(health(content=only_sends)) == "UP UP"


@pytest.mark.parametrize(
    "client",
    [
        replace(NEXSIS, test=True),
        Client("fr.fire.sdis14"),
        Client("fr.police.hub", speaks_for=("fr.police",)),
    ],
)
def test_public_health_shows_fire_connections_only_for_a_real_fire_service_partner_hub(
    client: Client,
) -> None:
    found = health(content=replace(CONTENT, clients=(client,)))
    assert list(found["perimeters"]["15-18"]) == ["routing"] and client.id not in str(found)
