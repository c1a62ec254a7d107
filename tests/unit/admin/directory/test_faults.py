"""An invalid directory is refused with a list of all its errors and their locations."""

from typing import Any

import pytest
from msgspec.structs import replace

from admin.directory.faults import declined_faults, directory_faults, kept_faults
from router.core.directory.clients import Client, Naming
from router.core.directory.sharing import SharingPolicy, SharingRule
from router.core.directory.version import Content, Former
from router.core.directory.vhosts import HEALTH, Perimeter, Vhost
from router.names import HUB_VHOST
from tests.unit.admin.topology.support import AT, FIRE, LINK, A, config_in

VHOSTS = (
    Vhost("v", "v2", HEALTH),
    Vhost("w", "v3", HEALTH),
    Vhost("fire", "v3", "15-18"),
    Vhost("gps", "v3", "15-GPS"),
)


def faults(*clients: Client, former: tuple[Former, ...] = (), **others: Any) -> list[str]:
    content = replace(Content(clients, vhosts=VHOSTS), **others)
    return [
        str(fault).partition("; allowed")[0]
        for fault in directory_faults(config_in(), content, former)
    ]


@pytest.mark.parametrize(
    ("vhosts", "receives", "fault"),
    [
        ("v fire gps", "", ""),
        ("v w", "w", ""),
        ("v fire", "v", ""),
        ("v fire", "fire", ""),
        ("", "", "names no vhosts"),
        ("v typo", "", "is on an unknown vhost 'typo'"),
        ("v w", "w v", ""),
        ("v w", "", "may connect to v and w, and does not say where it receives 15-15"),
        ("v gps", "v", "receives 15-GPS on no vhost"),
        ("v", "w", "receives on 'w', which is not in its vhosts"),
    ],
)
def test_a_client_needs_known_vhosts_and_must_say_on_which_of_them_it_receives_each_perimeter(
    vhosts: str, receives: str, fault: str
) -> None:
    client = replace(A, vhosts=tuple(vhosts.split()), receives=tuple(receives.split()))
    assert faults(client) == ([f"client {A.id}: {fault}"] if fault else [])


def test_all_vhost_and_client_errors_of_a_directory_are_reported_together() -> None:
    vhosts = (
        *VHOSTS,
        VHOSTS[0],
        Vhost("x", "v3"),
        Vhost("y", "v3", "15-X"),
        Vhost(HUB_VHOST, "v3", HEALTH),
    )
    *of_vhosts, of_id, of_route = faults(Client("a_", vhosts=("v", "w")), vhosts=vhosts)
    assert of_vhosts == [
        "vhost v: is listed more than once",
        "vhost x: names no perimeter",
        "vhost y: has the unknown perimeter '15-X'",
        f"vhost {HUB_VHOST}: is the hub's own (hub.vhost)",
    ]
    assert of_id.startswith("client 'a_': an id matches") and of_route.startswith(
        "client a_: may connect to v and w"
    )


def test_a_routing_key_used_now_or_recently_by_another_client_is_refused() -> None:
    keyed, other = (
        replace(A, key="fr.fire.sga", vhosts=("v",)),
        Client("fr.health.b", vhosts=("v",)),
    )
    assert faults(keyed, other) == []
    assert "is also the id or key of client" in faults(keyed, replace(other, key="fr.fire.sga"))[0]
    assert "is also the id or key of client" in faults(keyed, replace(other, key=A.id))[0]
    assert "would bind other clients' keys" in faults(replace(keyed, key="fr.#"))[-1]
    in_force = Content((keyed, other), vhosts=VHOSTS)
    moved = Content((replace(keyed, key=""), replace(other, key="fr.fire.sga")), vhosts=VHOSTS)
    (fault,) = directory_faults(config_in(), moved, (), in_force)
    assert f"lately was the id or key of {A.id}" in str(fault)


def test_the_directory_rejects_an_unknown_message_type_among_those_that_a_client_declines() -> None:
    (fault,) = declined_faults([replace(A, declines=("OURS", "RC-SR", "RS-dr"))], {"OURS"})
    assert "declines the unknown 'RS-dr'" in str(fault)


def test_a_directory_must_have_a_vhost_and_may_define_its_own_perimeters() -> None:
    assert faults(vhosts=()) == ["vhost: the directory has none"]
    assert (
        faults(vhosts=(Vhost("y", "v3", "15-X"),), perimeters=(Perimeter("15-X", ("RS-EDA",)),))
        == []
    )


def test_a_link_to_another_hub_must_be_unique_and_name_a_known_vhost_and_partner_hub_client() -> (
    None
):
    partner, place = replace(FIRE, vhosts=("v",)), "link fr.fire.hub (v)"
    assert faults(partner, links=(LINK,)) == []
    assert faults(partner, links=(LINK, LINK)) == [f"{place}: is listed more than once"]
    assert faults(partner, links=(replace(LINK, vhost="x"),)) == [
        "link fr.fire.hub (x): names an unknown vhost"
    ]
    for clients in ((), (replace(partner, vhosts=("w",)),)):
        assert faults(*clients, links=(LINK,)) == [f"{place}: no such client is on this vhost"]
    assert faults(replace(partner, speaks_for=()), links=(LINK,)) == [
        f"{place}: its client speaks for nobody"
    ]


@pytest.mark.parametrize(
    ("naming", "keys", "fault"),
    [
        (Naming.FLAT, {"far_queues": ("all",), "far_key": "k"}, ""),
        (Naming.IN_OUT, {"far_queues": ("m", "a", "i")}, ""),
        (Naming.IN_OUT, {"far_queues": ("all",)}, "its client has a key for each kind"),
        (Naming.FLAT, {"far_queues": ("all", "all")}, "has a queue twice"),
        (Naming.FLAT, {"far_queues": ("all",), "way": "send"}, "but only sends"),
        (Naming.FLAT, {"far_key": "k", "way": "fetch"}, "but only fetches"),
    ],
)
def test_the_remote_queues_and_routing_key_of_a_hub_link_must_match_its_direction_and_client(
    naming: Naming, keys: dict[str, Any], fault: str
) -> None:
    found = faults(replace(FIRE, vhosts=("v",), naming=naming), links=(replace(LINK, **keys),))
    assert [fault in each for each in found] == [True] * bool(fault)


def test_a_host_with_a_port_is_refused_among_the_other_hosts_of_a_link() -> None:
    link = replace(LINK, other_hosts=("mq2.example", "192.0.2.11:5671", "192.0.2.12", "fd00::3"))
    assert faults(replace(FIRE, vhosts=("v",)), links=(link,)) == [
        "link fr.fire.hub (v): has 192.0.2.11:5671 in other_hosts"
    ]


@pytest.mark.parametrize(
    ("host", "is_refused"),
    [
        *((host, True) for host in ("a,b", "192.0.2.311", "192.0.2", "*.x", "a..b", ".a", "é.fr")),
        *((host, False) for host in ("mq_2.example.", "mq2", "2.example", "192.0.2.9", "fd00::3")),
    ],
)
def test_the_form_of_a_host_is_checked_only_while_it_is_new(host, is_refused):
    client = replace(FIRE, vhosts=("v",))
    for link in (replace(LINK, other_hosts=(host,)), replace(LINK, host=host)):
        assert len(faults(client, links=(link,))) == is_refused
        content = Content((client,), vhosts=VHOSTS, links=(link,))
        assert not list(directory_faults(config_in(), content, (), content))


def test_inbox_names_of_a_removed_partner_hub_stay_reserved_but_its_id_prefixes_can_be_reused() -> (
    None
):
    former = (Former(replace(FIRE, vhosts=("v",)), AT),)
    (fault,) = faults(Client(f"{FIRE.id}.in", vhosts=("v",)), former=former)[:1]
    assert "is also that of client" in fault
    assert faults(replace(FIRE, id="fr.fire.other", vhosts=("v",)), former=former) == []


def test_a_client_whose_removal_from_a_vhost_is_pending_does_not_block_other_changes() -> None:
    kept = replace(A, vhosts=("gps", "v"), receives=("v",))
    in_force = Content((kept,), vhosts=VHOSTS)
    for other, count in (
        (Client("fr.health.b", vhosts=("v",)), 0),
        (replace(kept, id="fr.health.b"), 1),
    ):
        wanted = replace(in_force, clients=(replace(kept, blocked=True), other))
        assert len(list(directory_faults(config_in(), wanted, (), in_force))) == count


@pytest.mark.parametrize("party", (A.id, "group:out"))
def test_a_client_whose_removal_is_pending_must_keep_the_sharing_rules_that_restrict_it(
    party: str,
) -> None:
    client, rule = (
        replace(A, groups=("out",)),
        SharingRule("no-patients", False, recipients=(party,)),
    )
    in_force = Content((client,), SharingPolicy(rule=(rule,)))
    (fault,) = kept_faults(in_force, Content(), [client, client])
    assert "without the rule no-patients" in str(fault)
    assert not list(kept_faults(in_force, Content(sharing=in_force.sharing), [client]))
    assert not list(kept_faults(in_force, Content((client,)), [client])), "it only leaves a vhost"


def test_a_partner_hub_awaiting_removal_cannot_share_id_prefixes_with_its_successor() -> None:
    (fault,) = kept_faults(Content((FIRE,)), Content((replace(FIRE, id="fr.fire.other"),)), [FIRE])
    assert "with the parties of fr.fire.other" in str(fault)


@pytest.mark.parametrize(
    "odd", ({"certificate_file": "/sécurité/a.pem"}, {"tls_name": "é.fr"}, {"tls_name": "disable"})
)
def test_a_links_value_that_the_broker_may_misread_is_refused_unless_it_is_in_force(odd) -> None:
    partner = replace(FIRE, vhosts=("v",))
    content = Content((partner,), vhosts=VHOSTS, links=(replace(LINK, vhost="v", **odd),))
    (fault,) = directory_faults(config_in(), content, ())
    assert repr(*odd.values()) in str(fault)
    assert not list(directory_faults(config_in(), content, (), content))
