"""Tests one vhost's view of the directory: queue names, routing keys, and validation errors."""

import itertools

import pytest
from msgspec.structs import replace

from router.core.directory.clients import (
    Client,
    DirectoryError,
    Format,
    IdRules,
    KeyOwner,
    Naming,
    Ordering,
    Rule,
    clients_of_login,
    faults_of,
    owner_by_key,
)
from router.core.directory.vhost_view import Directory

SAMU = Client("fr.health.hub.samu050")
SDIS = Client("fr.fire.nexsis.sdis-50", naming=Naming.FLAT)


HUB = "fr.health.hub"


def rules(*clients: Client, extra_ids: tuple[str, ...] = (), hub_id: str = HUB) -> list[Rule]:
    return [fault.rule for fault in faults_of(clients, IdRules(hub_id, extra_ids))]


def test_the_directory_maps_routing_keys_with_or_without_a_kind_suffix_to_their_client() -> None:
    directory = Directory((SAMU, SDIS), "v")
    assert directory.owners.get("fr.health.hub.samu050.out.ack") == KeyOwner(
        SAMU, "ack", is_own=True
    )
    assert directory.owners.get("fr.fire.nexsis.sdis-50") == KeyOwner(SDIS, "", is_own=False)
    for stranger in (
        "fr.health.hub.samu050.out.x",
        "fr.health.hub.samu050.in.ack",
        "fr.health.hub.samu05",
        "",
    ):
        assert directory.owners.get(stranger) is None


def test_a_routing_key_in_the_format_that_a_client_does_not_use_still_maps_to_that_client() -> None:
    directory = Directory((SAMU, SDIS), "v")
    assert directory.owners.get("fr.health.hub.samu050") == KeyOwner(SAMU, "", is_own=True)
    assert directory.owners.get("fr.fire.nexsis.sdis-50.out.ack") == KeyOwner(
        SDIS, "ack", is_own=False
    )


def test_the_directory_keeps_a_removed_client_as_a_sender_but_not_as_a_recipient() -> None:
    strict = Client("fr.health.gone", ordering=Ordering.STRICT)
    directory = Directory(
        (SAMU,), "v", (strict, SDIS, Client("fr.health.elsewhere", vhosts=("w",)), SAMU)
    )
    assert directory.removed == {strict.id, SDIS.id, "fr.health.elsewhere"}
    assert (
        directory.clients == (SAMU,)
        and strict.id not in directory
        and directory.route(strict.id) is None
    )
    assert directory.owners.get("fr.health.gone.out.ack") == KeyOwner(strict, "ack", is_own=True)
    assert directory.strict_ids == {strict.id}, "what it has sent keeps its order"


def test_a_client_added_again_has_its_new_settings_and_not_its_former_ones() -> None:
    for other in (Client(SAMU.id, naming=Naming.FLAT, ordering=Ordering.STRICT), SAMU):
        directory = Directory((SAMU,), "v", (other,))
        assert directory.removed == frozenset() == directory.strict_ids
        found = directory.owners.get(SAMU.id)
        assert found is not None and found.client is SAMU


def test_inbox_names_follow_the_queue_name_format_configured_for_the_recipient() -> None:
    directory = Directory((SAMU, SDIS), "v")
    to_samu, to_sdis = directory.route(SAMU.id), directory.route(SDIS.id)
    assert to_samu is not None and to_samu.inboxes["message"] == "fr.health.hub.samu050.in.message"
    assert to_sdis is not None and to_sdis.inboxes["info"] == "fr.fire.nexsis.sdis-50.info"
    assert directory.route("fr.health.nobody") is None


def test_the_default_format_is_json_for_health_clients_and_xml_for_others() -> None:
    assert SAMU.wire_format is Format.JSON
    assert SDIS.wire_format is Format.XML
    assert Client("fr.healthy.x").wire_format is Format.XML
    assert Client("fr.health.x", format=Format.XML).wire_format is Format.XML


def test_a_directory_holds_the_clients_of_its_vhost_only() -> None:
    elsewhere = Client("fr.health.a", vhosts=("w",))
    directory = Directory((SAMU, elsewhere), "v")
    assert SAMU.id in directory and elsewhere.id not in directory and len(directory) == 1
    assert Directory((SAMU, elsewhere), "w").by_id == {SAMU.id: SAMU, elsewhere.id: elsewhere}


def test_the_directory_rejects_duplicate_client_ids_and_colliding_inbox_names() -> None:
    with pytest.raises(DirectoryError) as caught:
        Directory((SAMU, SAMU, Client("fr.x"), Client("fr.x.in", naming=Naming.FLAT)), "v")
    assert [(fault.client_id, fault.rule) for fault in caught.value.faults] == [
        (SAMU.id, Rule.DUPLICATE),
        *[("fr.x.in", Rule.COLLISION)] * 3,
    ]


@pytest.mark.parametrize("client_id", ["fr.health.samu-57.a", "a", "9a", "9.9", "a-b.c-d"])
def test_the_directory_accepts_well_formed_client_ids(client_id: str) -> None:
    assert rules(Client(client_id)) == []


@pytest.mark.parametrize("client_id", ["9", "00", "unknown"])
def test_the_directory_rejects_an_id_whose_dispatch_queue_would_be_one_of_the_hubs_own(
    client_id: str,
) -> None:
    assert rules(Client(client_id)) == [Rule.RESERVED]


def test_the_directory_accepts_capitals_in_ids_and_any_common_name_as_a_login() -> None:
    logins = ("SAMU_76 Rouen/é", SAMU.id)
    assert (
        rules(
            SAMU,
            Client("fr.health.samu76A", logins=logins),
            Client("fr.health.samu76a", logins=logins),
        )
        == []
    )


@pytest.mark.parametrize("login", ["", " a", "a ", "a\nb", "a\0", "..", "\udcff", "é" * 128])
def test_the_directory_rejects_an_invalid_login_name(login: str) -> None:
    assert rules(Client(SAMU.id, logins=("fine", login))) == [Rule.LOGIN]


@pytest.mark.parametrize(
    "client_id", ["fr_x", "fr..x", ".fr", "fr.", "fr.-x", "fr.é", "fr/x", "a{b}"]
)
def test_a_client_id_with_unusual_characters_is_rejected_unless_listed_in_extra_ids(
    client_id: str,
) -> None:
    (fault,) = faults_of((Client(client_id),))
    assert fault.rule is Rule.CHARACTERS and client_id in str(fault) and "extra_ids" in str(fault)
    assert rules(Client(client_id), extra_ids=(client_id,)) == []


@pytest.mark.parametrize("client_id", ["", "fr x", "fr.x\n", "fr\x00", "fr.\udcff", "fr.\uffff"])
def test_a_client_id_with_spaces_or_control_characters_is_always_rejected(client_id: str) -> None:
    assert rules(Client(client_id), extra_ids=(client_id,)) == [Rule.CHARACTERS]


@pytest.mark.parametrize("client_id", ["fr.*.x", "#"])
def test_a_client_id_with_a_topic_wildcard_is_always_rejected(client_id: str) -> None:
    assert rules(Client(client_id), extra_ids=(client_id,)) == [Rule.WILDCARD]


@pytest.mark.parametrize("client_id", ["fr.health.hub", "hub.x", "dispatch.07"])
def test_a_client_id_reserved_for_the_hub_is_rejected(client_id: str) -> None:
    assert rules(Client(client_id)) == [Rule.RESERVED]


def test_the_id_of_another_hub_is_a_valid_client_id_but_that_of_this_hub_is_not() -> None:
    assert rules(Client(HUB, speaks_for=("fr.health",)), hub_id="fr.fire.hub") == []
    assert (
        rules(Client("fr.fire.hub", speaks_for=("fr.fire",)), hub_id="fr.fire.hub")[0]
        is Rule.RESERVED
    )


@pytest.mark.parametrize("kind", ("message", "ack", "info"))
def test_a_client_id_that_ends_like_a_publish_routing_key_is_rejected(kind: str) -> None:
    """Such an id would be parsed as another client's routing key."""
    for naming in Naming:
        (fault,) = faults_of((Client(f"fr.x.out.{kind}", naming=naming),))
        assert fault.rule is Rule.RESERVED and ".out." in str(fault)
    assert rules(Client("fr.x.out"), Client("fr.x.out.y"), Client(f"fr.{kind}")) == []


def test_a_client_id_longer_than_243_characters_is_rejected() -> None:
    assert rules(Client("a" * 243)) == []
    assert rules(Client("a" * 244)) == [Rule.LENGTH]


@pytest.mark.parametrize("namings", [*itertools.product(Naming, Naming)])
def test_an_inbox_name_collision_in_either_queue_name_format_is_reported_with_both_clients(
    namings: tuple[Naming, Naming],
) -> None:
    """After a change of naming, a client's old queues remain, and no other client may read them."""
    clients = (Client("fr.x", naming=namings[0]), Client("fr.x.in", naming=namings[1]))
    faults = faults_of(clients)
    assert {fault.rule for fault in faults} == {Rule.COLLISION} and len(faults) == 3
    assert "'fr.x.in.ack'" in str(faults[1]) and "'fr.x'" in str(faults[1])


def test_directory_validation_lists_all_errors_and_not_only_the_first() -> None:
    assert rules(Client("a_"), Client("hub.b"), Client("c"), Client("c")) == [
        Rule.CHARACTERS,
        Rule.RESERVED,
        Rule.DUPLICATE,
    ]


@pytest.mark.parametrize(
    ("client_id", "speaks_for", "said"),
    [
        ("partage-affaire", ("fr.fire", "sga-nexsis", "SGA_NexSIS"), None),
        ("partage-affaire", ("fr.fire.*",), "whole words"),
        ("partage-affaire", ("fr.fire.",), "whole words"),
        ("partage-affaire", ("",), "whole words"),
        ("partage-affaire", ("a b",), "whole words"),
        ("partage-affaire", ("fr.health",), "own force (fr.health.*)"),
        ("partage-affaire", ("fr.health.hub.samu050",), "own force (fr.health.*)"),
        ("partage-affaire", ("fr",), "own force (fr.health.*)"),
        ("partage-affaire", ("fr.healthy",), None),
        ("fr.health.hub.samu050", ("fr.fire",), "for partner hubs"),
    ],
)
def test_the_directory_rejects_invalid_id_prefixes_for_a_partner_hub(
    client_id: str, speaks_for: tuple[str, ...], said: str | None
) -> None:
    faults = faults_of([Client(client_id, speaks_for=speaks_for)])
    assert [said in str(fault) for fault in faults if said] == [True] * (said is not None) and bool(
        faults
    ) == bool(said)


def test_the_directory_rejects_two_partner_hubs_with_the_same_id_prefix() -> None:
    """Each recipient must have exactly one route."""
    (fault,) = faults_of(
        [Client("a", speaks_for=("fr.fire", "x")), Client("b", speaks_for=("fr.fire.sdis-50", "x"))]
    )
    assert (
        (fault.client_id, fault.rule) == ("b", Rule.SPEAKS_FOR)
        and "'x'" in str(fault)
        and "'a'" in str(fault)
    )


def test_a_recipient_is_routed_to_the_partner_hub_with_the_longest_matching_prefix() -> None:
    fire = Client("fr.fire.hub", speaks_for=("fr.fire", "sga-nexsis"))
    paris = Client("bspp", speaks_for=("fr.fire.paris.north", "fr.fire.paris"))
    directory = Directory((SAMU, SDIS, fire, paris, Client("wide", speaks_for=("fr",))), "v")
    behind = {
        "fr.fire.sdis-14": fire,
        "fr.fire": fire,
        "sga-nexsis": fire,
        "fr.fire.paris": paris,
        "fr.fire.paris.north.7": paris,
        "fr.fire.parisian": fire,
        SDIS.id: None,  # the directory lists it
        "fr.health.nobody": None,  # of the hub's own force, whatever a directory says
        "sga-nexsis-2": None,
        "gb.fire.x": None,
        "": None,
    }
    assert {party: directory.routes.partner_of(party) for party in behind} == behind
    assert Directory((SAMU, Client("fr.fire.hub")), "v").routes.partner_of("fr.fire.x") is None, (
        "it receives for whom it names"
    )


def test_a_former_client_may_send_only_in_the_vhosts_that_it_was_on() -> None:
    gone = Client("fr.health.gone", vhosts=("w",))
    assert [each.id for each in Directory((SAMU,), "v", (gone, SAMU)).senders] == [SAMU.id]
    assert gone.id in Directory((SAMU,), "w", (gone,)).owners


@pytest.mark.parametrize(
    ("test_client", "may_exchange"),
    [
        (Client("fr.health.t", test=True), False),
        (Client("fr.health.t", test=True, real_peers=(SDIS.id,)), False),
        (Client("fr.health.t", test=True, real_peers=(SAMU.id,)), True),
    ],
)
def test_a_test_client_exchanges_messages_with_a_real_client_only_if_it_lists_it_as_a_peer(
    test_client: Client, may_exchange: bool
) -> None:
    assert (
        test_client.may_exchange_with(SAMU) is SAMU.may_exchange_with(test_client) is may_exchange
    )
    assert rules(SAMU, SDIS, test_client) == []


def test_the_directory_rejects_real_peers_that_are_unknown_or_listed_by_a_real_client() -> None:
    for is_test, peer in ((False, SAMU.id), (True, "fr.health.nobody")):
        client = Client("fr.health.t", test=is_test, real_peers=(peer,))
        assert rules(SAMU, client) == [Rule.REAL_PEERS]


@pytest.mark.parametrize("is_removed", [False, True])
def test_a_partner_hub_speaks_only_for_parties_under_its_prefixes_even_after_its_removal(
    is_removed: bool,
) -> None:
    partner = Client("fr.fire.hub", speaks_for=("fr.fire",))
    routes = Directory((SAMU, SDIS) if is_removed else (SAMU, SDIS, partner), "v").routes
    parties = ("fr.fire.x", "fr.fire", "fr.firework", SDIS.id, SAMU.id)
    assert [each for each in parties if routes.speaks_for(partner, each)] == [
        "fr.fire.x",
        "fr.fire",
    ]


def test_the_directory_lists_both_the_id_and_the_routing_key_of_a_client_with_strict_ordering() -> (
    None
):
    strict = replace(SAMU, key="fr.health.key", ordering=Ordering.STRICT)
    assert Directory((strict, SDIS), "v").strict_ids == {strict.id, strict.key}


def test_a_client_is_inferred_from_a_routing_key_only_if_the_key_has_a_valid_id() -> None:
    assert owner_by_key(f"{SAMU.id}.out.ack") == KeyOwner(SAMU, "ack", is_own=False, known=False)
    assert owner_by_key(SDIS.id) == KeyOwner(SDIS, "", is_own=False, known=False)
    assert owner_by_key("hub.parked") is None


def test_a_login_acts_only_for_the_clients_that_use_it() -> None:
    assert clients_of_login(SAMU.id, (SAMU, SDIS)) == [SAMU.id]
