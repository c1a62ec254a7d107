"""Tests that a link's shovels are created once, log in as clients, and are deleted with it."""

from urllib.parse import parse_qs, urlsplit

import pytest
from msgspec.structs import replace

from admin.topology.desired import desired_vhost
from admin.topology.diff import plan
from admin.topology.operations import DeleteShovel, PutShovel, SetRights
from router.broker.foreign_policies import find_strongest
from router.broker.objects import Shovel
from router.broker.queues import NO_INBOX_DELIVERY_LIMIT, has_nack_delay
from router.core.directory.clients import Client, Naming, Ordering
from router.core.directory.version import Version
from router.core.directory.vhosts import PartnerLink
from router.settings.config import Config
from tests.support.applied import applied
from tests.unit.admin.topology.support import FIRE, LINK, VHOST, A, config_in, version


@pytest.fixture
def config() -> Config:
    return config_in()


def linked(
    *clients: Client, links: tuple[PartnerLink, ...] = (LINK,), after: Version | None = None
) -> Version:
    return version(*clients, after=after, vhosts=(VHOST, "w"), links=links)


def shovels(config: Config, client: Client = FIRE, **keys: object) -> dict[str, Shovel]:
    now = linked(A, client, links=(replace(LINK, **keys),))
    return {shovel.name: shovel for shovel in desired_vhost(config, VHOST, now).shovels}


def test_a_hub_link_has_a_shovel_for_each_message_kind_in_each_direction(config: Config) -> None:
    made = shovels(config)
    assert len(made) == 6 and not desired_vhost(config, "w", linked(A, FIRE)).shovels
    out, back = (
        made["hub-link-to-fr.fire.hub-ack"].value,
        made["hub-link-from-fr.fire.hub-ack"].value,
    )
    assert (out["src-queue"], out["dest-exchange-key"]) == (
        "fr.fire.hub.in.ack",
        "fr.health.hub.out.ack",
    )
    assert (back["src-queue"], back["dest-exchange-key"]) == (
        "fr.health.hub.in.ack",
        "fr.fire.hub.out.ack",
    )
    assert out["src-uri"] == back["dest-uri"] == f"amqp://fr.fire.hub@/{VHOST}", (
        "no secret, and the client's rights"
    )
    there = urlsplit(str(out["dest-uri"]))
    assert (there.scheme, there.netloc, there.path) == (
        "amqps",
        "mq.fire.example:5671",
        f"/{VHOST}",
    )
    options = {name: values[0] for name, values in parse_qs(there.query).items()}
    assert (
        options["cacertfile"] == "/ca.pem"
        and options["certfile"] == options["keyfile"] == "/link.pem"
    )
    assert (options["verify"], options["auth_mechanism"]) == ("verify_peer", "external")


def test_shovels_of_a_partner_hub_that_requires_strict_order_use_a_prefetch_of_one(
    config: Config,
) -> None:
    assert {shovel.value["src-prefetch-count"] for shovel in shovels(config).values()} == {100}
    strict = shovels(config, replace(FIRE, ordering=Ordering.STRICT))
    assert {shovel.value["src-prefetch-count"] for shovel in strict.values()} == {1}


def test_shovels_of_a_partner_hub_that_has_a_single_routing_key_publish_with_that_key(
    config: Config,
) -> None:
    made = shovels(config, replace(FIRE, naming=Naming.FLAT))
    assert made["hub-link-from-fr.fire.hub-info"].value["dest-exchange-key"] == FIRE.id


def ends(made: dict[str, Shovel]) -> list[tuple[object, object]]:
    return [
        (shovel.value["src-queue"], shovel.value["dest-exchange-key"]) for shovel in made.values()
    ]


def test_an_inbound_link_shovels_the_named_remote_queues_with_the_clients_login_and_key(
    config: Config,
) -> None:
    nexsis = replace(FIRE, naming=Naming.FLAT, key="fr.fire.sga", logins=("sga 1", "other"))
    made = shovels(config, nexsis, way="fetch", far_vhost="a/b", far_queues=("out", "urgent"))
    assert ends(made) == [("out", "fr.fire.sga"), ("urgent", "fr.fire.sga")]
    for value in (shovel.value for shovel in made.values()):
        assert (value["dest-uri"], urlsplit(str(value["src-uri"])).path) == (
            f"amqp://sga%201@/{VHOST}",
            "/a%2Fb",
        )
        assert value["src-predeclared"] is True


def test_three_remote_queues_of_a_link_map_to_the_message_ack_and_info_routing_keys(
    config: Config,
) -> None:
    made = shovels(config, replace(FIRE, key="k"), way="fetch", far_queues=("z", "y", "x"))
    assert ends(made) == [("z", "k.out.message"), ("y", "k.out.ack"), ("x", "k.out.info")]


def test_an_outbound_link_uses_the_remote_key_and_shovels_no_error_reports_if_they_are_off(
    config: Config,
) -> None:
    made = shovels(config, replace(FIRE, reports=False), way="send", far_key="health")
    assert ends(made) == [("fr.fire.hub.in.message", "health"), ("fr.fire.hub.in.ack", "health")]


def test_the_topology_plan_creates_only_missing_link_shovels_and_after_the_partners_rights(
    config: Config,
) -> None:
    now = linked(A, FIRE)
    without = applied(config, linked(A, FIRE, links=()))
    todo = plan(config, now, now, without)
    assert [type(each) for each in todo.operations] == [
        PutShovel
    ] * 6 and todo.let_in == todo.operations
    assert not plan(config, now, now, applied(config, now)).operations
    alone = linked(A, links=())
    first = plan(config, now, alone, applied(config, alone))
    kinds = [type(each) for each in first.let_in if getattr(each, "vhost", VHOST) == VHOST]
    assert kinds.index(PutShovel) > max(at for at, kind in enumerate(kinds) if kind is SetRights)


@pytest.mark.parametrize("why", ("link", "blocked"))
def test_removing_a_link_or_blocking_its_partner_deletes_its_shovels(
    config: Config, why: str
) -> None:
    now = linked(A, FIRE)
    then = linked(
        A,
        replace(FIRE, blocked=why == "blocked"),
        links=() if why == "link" else (LINK,),
        after=now,
    )
    foreign = Shovel("somebody-elses", {})
    there = applied(config, now)
    vhost = replace(there.vhosts[VHOST], shovels=(*there.vhosts[VHOST].shovels, foreign))
    todo = plan(config, then, now, replace(there, vhosts={**there.vhosts, VHOST: vhost}))
    assert sorted(each.name for each in todo.take_away if isinstance(each, DeleteShovel)) == sorted(
        shovels(config)
    )


@pytest.mark.parametrize("ordering", Ordering)
def test_inboxes_of_a_partner_hub_delay_nacked_messages_unless_its_ordering_is_strict(
    config: Config, ordering: Ordering
) -> None:
    directory = linked(A, replace(FIRE, ordering=ordering))
    policies = desired_vhost(config, VHOST, directory, can_delay=True).policies
    (policy,) = find_strongest(policies, FIRE.inbox("message"))
    assert policy.definition["delivery-limit"] == NO_INBOX_DELIVERY_LIMIT
    assert has_nack_delay([policy]) == (ordering is not Ordering.STRICT)


def test_a_link_uses_the_key_file_and_server_name_that_it_is_given(config: Config) -> None:
    for keys, wanted in (
        ({}, (["/link.pem"], [LINK.host])),
        ({"key_file": "/key.pem", "tls_name": "name"}, (["/key.pem"], ["name"])),
    ):
        value = shovels(config, **keys)["hub-link-to-fr.fire.hub-ack"].value
        options = parse_qs(urlsplit(str(value["dest-uri"])).query)
        assert (options["keyfile"], options["server_name_indication"]) == wanted


def test_a_link_without_other_hosts_keeps_the_uri_of_earlier_releases(config: Config) -> None:
    """Any other text would make `topology apply` restart the shovels of each upgraded site."""
    assert shovels(config)["hub-link-to-fr.fire.hub-ack"].value["dest-uri"] == (
        f"amqps://mq.fire.example:5671/{VHOST}?cacertfile=/ca.pem&certfile=/link.pem"
        "&keyfile=/link.pem&verify=verify_peer&server_name_indication=mq.fire.example"
        "&auth_mechanism=external&heartbeat=10"
    )


@pytest.mark.parametrize(("tls_name", "checked_name"), (("", LINK.host), ("name", "name")))
def test_each_shovel_of_a_link_with_other_hosts_gets_one_uri_for_each_host(
    config: Config, tls_name: str, checked_name: str
) -> None:
    other_hosts = ("10.0.0.2", LINK.host, "fd00::3")
    made = shovels(config, other_hosts=other_hosts, port=5999, tls_name=tls_name)
    for name, shovel in made.items():
        far_uris = shovel.value["dest-uri" if "-to-" in name else "src-uri"]
        assert isinstance(far_uris, list), "as the management API returns it"
        parts = [urlsplit(uri) for uri in far_uris]
        addresses = [each.netloc for each in parts]
        assert addresses == [f"{LINK.host}:5999", "10.0.0.2:5999", "[fd00::3]:5999"]
        for options in (parse_qs(each.query) for each in parts):
            assert options["server_name_indication"] == [checked_name]
            assert options["verify"] == ["verify_peer"]
            assert options["connection_timeout"] == ["5000"]


def test_every_shovel_acknowledges_a_message_only_after_its_confirm(config: Config) -> None:
    for shovel in shovels(config).values():
        assert shovel.value["ack-mode"] == "on-confirm" and "src-predeclared" not in shovel.value


def test_a_vhost_that_the_partner_hub_is_not_on_gets_no_shovels(config: Config) -> None:
    assert shovels(config, replace(FIRE, vhosts=("w",))) == {}
