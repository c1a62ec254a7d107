"""The directory: names, owners of keys, and every fault found at once."""

import itertools

import pytest

from router.core.clients import Client, DirectoryError, Format, IdRules, KeyOwner, Naming, Ordering, Rule, faults_of
from router.core.directory import Directory

SAMU = Client("fr.health.hub.samu050")
SDIS = Client("fr.fire.nexsis.sdis-50", naming=Naming.FLAT)


HUB = "fr.health.hub"


def rules(*clients: Client, extra_ids: tuple[str, ...] = (), hub_id: str = HUB) -> list[Rule]:
    return [fault.rule for fault in faults_of(clients, IdRules(hub_id, extra_ids))]


def test_keys_of_both_namings_have_their_owner() -> None:
    directory = Directory((SAMU, SDIS), "v")
    assert directory.owners.get("fr.health.hub.samu050.out.ack") == KeyOwner(SAMU, "ack", is_own=True)
    assert directory.owners.get("fr.fire.nexsis.sdis-50") == KeyOwner(SDIS, "", is_own=False)
    for stranger in ("fr.health.hub.samu050.out.x", "fr.health.hub.samu050.in.ack", "fr.health.hub.samu05", ""):
        assert directory.owners.get(stranger) is None


def test_a_client_is_known_by_the_keys_of_its_former_naming_too() -> None:
    directory = Directory((SAMU, SDIS), "v")
    assert directory.owners.get("fr.health.hub.samu050") == KeyOwner(SAMU, "", is_own=True)
    assert directory.owners.get("fr.fire.nexsis.sdis-50.out.ack") == KeyOwner(SDIS, "ack", is_own=False)


def test_a_removed_client_is_known_as_a_sender_alone() -> None:
    strict = Client("fr.health.gone", ordering=Ordering.STRICT)
    directory = Directory((SAMU,), "v", (strict, SDIS, Client("fr.health.elsewhere", vhosts=("w",)), SAMU))
    assert directory.removed == {strict.id, SDIS.id, "fr.health.elsewhere"}
    assert directory.clients == (SAMU,) and strict.id not in directory and directory.route(strict.id) is None
    assert directory.owners.get("fr.health.gone.out.ack") == KeyOwner(strict, "ack", is_own=True)
    assert directory.strict_ids == {strict.id}, "what it has sent keeps its order"


def test_a_client_that_came_back_is_itself_and_not_what_it_was() -> None:
    for other in (Client(SAMU.id, naming=Naming.FLAT, ordering=Ordering.STRICT), SAMU):
        directory = Directory((SAMU,), "v", (other,))
        assert directory.removed == frozenset() == directory.strict_ids
        found = directory.owners.get(SAMU.id)
        assert found is not None and found.client is SAMU


def test_inboxes_follow_the_recipients_naming() -> None:
    directory = Directory((SAMU, SDIS), "v")
    to_samu, to_sdis = directory.route(SAMU.id), directory.route(SDIS.id)
    assert to_samu is not None and to_samu.inboxes["message"] == "fr.health.hub.samu050.in.message"
    assert to_sdis is not None and to_sdis.inboxes["info"] == "fr.fire.nexsis.sdis-50.info"
    assert directory.route("fr.health.nobody") is None


def test_formats_default_to_json_for_health_with_its_dot() -> None:
    assert SAMU.wire_format is Format.JSON
    assert SDIS.wire_format is Format.XML
    assert Client("fr.healthy.x").wire_format is Format.XML
    assert Client("fr.health.x", format=Format.XML).wire_format is Format.XML


def test_a_directory_holds_the_clients_of_its_vhost_only() -> None:
    elsewhere = Client("fr.health.a", vhosts=("w",))
    directory = Directory((SAMU, elsewhere), "v")
    assert SAMU.id in directory and elsewhere.id not in directory and len(directory) == 1
    assert Directory((SAMU, elsewhere), "w").by_id == {SAMU.id: SAMU, elsewhere.id: elsewhere}


def test_two_clients_of_one_name_make_no_directory() -> None:
    with pytest.raises(DirectoryError) as caught:
        Directory((SAMU, SAMU, Client("fr.x"), Client("fr.x.in", naming=Naming.FLAT)), "v")
    assert [(fault.client_id, fault.rule) for fault in caught.value.faults] == [
        (SAMU.id, Rule.DUPLICATE),
        *[("fr.x.in", Rule.COLLISION)] * 3,
    ]


@pytest.mark.parametrize("client_id", ["fr.health.samu-57.a", "a", "9", "a-b.c-d"])
def test_good_ids(client_id: str) -> None:
    assert rules(Client(client_id)) == []


def test_an_id_may_have_capitals_and_a_login_is_any_common_name() -> None:
    logins = ("SAMU_76 Rouen/é", SAMU.id)
    assert rules(SAMU, Client("fr.health.samu76A", logins=logins), Client("fr.health.samu76a", logins=logins)) == []


@pytest.mark.parametrize("login", ["", " a", "a ", "a\nb", "a\0", "..", "\udcff", "é" * 128])
def test_a_login_that_cannot_be_named_is_refused(login: str) -> None:
    assert rules(Client(SAMU.id, logins=("fine", login))) == [Rule.LOGIN]


@pytest.mark.parametrize("client_id", ["fr_x", "fr..x", ".fr", "fr.", "fr.-x", "fr.é", "fr/x", "a{b}"])
def test_an_odd_id_is_refused_by_its_name_unless_it_is_allowed_one_by_one(client_id: str) -> None:
    (fault,) = faults_of((Client(client_id),))
    assert fault.rule is Rule.CHARACTERS and client_id in str(fault) and "extra_ids" in str(fault)
    assert rules(Client(client_id), extra_ids=(client_id,)) == []


@pytest.mark.parametrize("client_id", ["", "fr x", "fr.x\n", "fr\x00", "fr.\udcff", "fr.\uffff"])
def test_blanks_and_control_characters_are_never_allowed(client_id: str) -> None:
    assert rules(Client(client_id), extra_ids=(client_id,)) == [Rule.CHARACTERS]


@pytest.mark.parametrize("client_id", ["fr.*.x", "#"])
def test_topic_wildcards_are_never_allowed(client_id: str) -> None:
    assert rules(Client(client_id), extra_ids=(client_id,)) == [Rule.WILDCARD]


@pytest.mark.parametrize("client_id", ["fr.health.hub", "hub.x", "dispatch.07"])
def test_the_hubs_own_names_are_refused(client_id: str) -> None:
    assert rules(Client(client_id)) == [Rule.RESERVED]


def test_another_forces_hub_is_a_client_and_its_own_name_is_not() -> None:
    assert rules(Client(HUB, speaks_for=("fr.health",)), hub_id="fr.fire.hub") == []
    assert rules(Client("fr.fire.hub", speaks_for=("fr.fire",)), hub_id="fr.fire.hub")[0] is Rule.RESERVED


@pytest.mark.parametrize("kind", ("message", "ack", "info"))
def test_an_id_that_ends_as_a_publish_key_does_is_refused(kind: str) -> None:
    """Its messages would be another client's: a key names its client whatever the directory says."""
    for naming in Naming:
        (fault,) = faults_of((Client(f"fr.x.out.{kind}", naming=naming),))
        assert fault.rule is Rule.RESERVED and ".out." in str(fault)
    assert rules(Client("fr.x.out"), Client("fr.x.out.y"), Client(f"fr.{kind}")) == []


def test_an_id_leaves_room_for_its_longest_key() -> None:
    assert rules(Client("a" * 243)) == []
    assert rules(Client("a" * 244)) == [Rule.LENGTH]


@pytest.mark.parametrize("namings", [*itertools.product(Naming, Naming)])
def test_inboxes_that_collide_in_either_naming_are_named_with_both_clients(namings: tuple[Naming, Naming]) -> None:
    """A client's naming may change, and its old queues stay for a while: nobody else may read them."""
    clients = (Client("fr.x", naming=namings[0]), Client("fr.x.in", naming=namings[1]))
    faults = faults_of(clients)
    assert {fault.rule for fault in faults} == {Rule.COLLISION} and len(faults) == 3
    assert "'fr.x.in.ack'" in str(faults[1]) and "'fr.x'" in str(faults[1])


def test_all_faults_are_listed_not_just_the_first() -> None:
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
def test_whom_a_client_cannot_speak_for(client_id: str, speaks_for: tuple[str, ...], said: str | None) -> None:
    faults = faults_of([Client(client_id, speaks_for=speaks_for)])
    assert [said in str(fault) for fault in faults if said] == [True] * (said is not None) and bool(faults) == bool(
        said
    )


def test_two_clients_never_speak_for_the_same_prefix() -> None:
    """A message has one way to its recipient."""
    (fault,) = faults_of([Client("a", speaks_for=("fr.fire", "x")), Client("b", speaks_for=("fr.fire.sdis-50", "x"))])
    assert (fault.client_id, fault.rule) == ("b", Rule.SPEAKS_FOR) and "'x'" in str(fault) and "'a'" in str(fault)


def test_the_longest_prefix_tells_the_hub_that_somebody_is_behind() -> None:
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
