"""A slip of typing that would let a message escape a sharing rule is found, and nothing else."""

import pytest

from router.core.directory.clients import Client
from router.core.directory.sharing import SharingPolicy, SharingRule
from router.core.directory.slips import (
    new_id_slips,
    policy_slips,
    stored_slips,
    unchecked_parties,
)
from router.core.directory.version import Content
from router.names import DEFAULT_HUB_ID

SAMU = Client("fr.health.samuA", groups=("normandie",))
POLICE = Client("fr.police.nord.cic-01")
NEXSIS = Client("fr.health.fire", force="fr.fire", speaks_for=("fr.fire", "ch.rega.base1"))
STATION = Client("fr.fire.cta-14")
CLIENTS = (SAMU, POLICE, NEXSIS, STATION)


def naming(party, clients=CLIENTS):
    return Content(clients, SharingPolicy(rule=(SharingRule("no", False, recipients=(party,)),)))


def slips(content):
    return [str(slip) for slip in policy_slips(content, DEFAULT_HUB_ID, suggest=True)]


@pytest.mark.parametrize(
    ("party", "nearest"),
    [
        ("fr.Police.*", "fr.police.*"),
        ("FR.POLICE.*", "fr.police.*"),
        ("fr.polise.*", "fr.police.*"),
        ("police.*", "fr.police.*"),
        ("fr.police", "fr.police.*"),
        ("fr.police*", "fr.police.*"),
        ("fr.police.* ", "fr.police.*"),
        ("fr.police.nord", "fr.police.nord.*"),
        ("fr.police.nort.*", "fr.police.nord.*"),
        ("fr.police.nord.cic01", POLICE.id),
        ("fr.health.samua", SAMU.id),
        ("fr.heath.samuA", SAMU.id),
        ("fr.health.samuA.*", SAMU.id),
        ("group:Normandie", "group:normandie"),
        ("normandie", "group:normandie"),
        # A partner hub speaks for these, but they are slips for what the directory knows.
        ("fr.fire", "fr.fire.*"),
        ("fr.fire.CTA-14", STATION.id),
        ("fr.fire.cta-14.*", STATION.id),
        ("fr.Fire.sdis76", "fr.fire.*"),
        ("ch.rega.base2", "ch.rega.base1"),
    ],
)
def test_a_party_that_matches_nothing_is_quoted_with_the_nearest_known_one(party, nearest):
    (slip,) = slips(naming(party))
    assert slip.startswith(f"sharing rule no, `to`: {party!r} ")
    assert slip.endswith(f"; the nearest is {nearest!r}")


@pytest.mark.parametrize("party", ("", "*", ".*", "group:", "fr.fire.sdis 76", "fr.fire.*.cta"))
def test_a_party_of_no_known_form_is_a_slip(party):
    assert len(slips(naming(party))) == 1


def test_the_senders_and_the_parties_of_exercises_are_checked_too():
    policy = SharingPolicy(("group:south",), (SharingRule("no", False, ("fr.Health.*",)),))
    assert [slip.partition(":")[0] for slip in slips(Content(CLIENTS, policy))] == [
        "sharing.exercise",
        "sharing rule no, `from`",
    ]


@pytest.mark.parametrize(
    "party",
    (
        *(client.id for client in CLIENTS),
        "group:normandie",
        "fr.*",
        "fr.health.*",
        "fr.police.nord.*",
        "fr.gendarmerie.*",
        "fr.cisu.*",
        "fr.fire.*",
        "ch.rega.*",
    ),
)
def test_a_client_a_group_or_a_known_force_is_accepted_without_a_word(party):
    assert not slips(naming(party))
    assert not list(unchecked_parties(naming(party), DEFAULT_HUB_ID))


def test_a_partners_force_needs_its_star_too():
    (slip,) = slips(naming("ch.rega", (Client("ch.rega.hub", speaks_for=("ch.rega",)),)))
    assert slip.endswith("the nearest is 'ch.rega.*'")


def test_a_force_that_only_a_clients_entry_names_is_known():
    assert not slips(naming("fr.mer.*", (Client("cross-jobourg", force="fr.mer"),)))


@pytest.mark.parametrize("party", ("fr.fire.sdis76", "fr.fire.sdis76.*", "ch.rega.base1"))
def test_a_party_behind_a_partner_hub_is_accepted_and_listed_as_unchecked(party):
    assert not slips(naming(party))
    (line,) = unchecked_parties(naming(party), DEFAULT_HUB_ID)
    assert repr(party) in line and NEXSIS.id in line
    assert slips(naming(party, (SAMU,))), "without the partner, nobody has this id"


def test_two_groups_that_differ_only_in_letter_case_are_a_slip():
    other = Client("fr.health.b", groups=("Normandie", "bretagne"))
    (slip,) = slips(Content((SAMU, other)))
    assert "'Normandie'" in slip and "'normandie'" in slip


@pytest.mark.parametrize(
    "client",
    (
        Client("fr.Police.cic-01"),
        Client("FR.health.samu050"),
        Client("fr.Police.cic-01", force="fr.police"),
        Client("fr.health.samua"),
        Client("fr.police.hub", speaks_for=("fr.Police",)),
    ),
)
def test_a_slip_in_an_id_counts_only_while_it_is_new(client):
    before, after = Content((SAMU,)), Content((SAMU, client))
    (slip,) = new_id_slips(after, before)
    assert client.id in str(slip)
    assert not list(new_id_slips(Content((*after.clients, POLICE)), after))


@pytest.mark.parametrize("client_id", ("fr.health.samuB", "fr.police.CIC-01", "NexSIS", "fr.SamuB"))
def test_the_rest_of_an_id_keeps_its_case(client_id):
    assert not list(new_id_slips(Content((SAMU, Client(client_id))), Content()))


def test_a_client_may_be_replaced_by_its_twin_in_another_case():
    assert not list(new_id_slips(Content((Client("fr.health.samua"),)), Content((SAMU,))))


def test_a_stored_capital_is_named_until_the_clients_force_is_set():
    (slip,) = stored_slips(Content((Client("fr.Police.cic-01"),)), DEFAULT_HUB_ID)
    assert "fr.police.*" in str(slip)
    mended = Content((Client("fr.Police.cic-01", force="fr.police"),))
    assert not list(stored_slips(mended, DEFAULT_HUB_ID))
