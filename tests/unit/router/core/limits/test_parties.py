"""Tests against which party behind a partner hub a message counts."""

from router.core.directory.clients import Client
from router.core.directory.routes import Routes
from router.core.limits.parties import PARTIES_MAX, Parties

PARTNER = Client("fr.fire.hub", speaks_for=("fr.fire",))
WEST = Client("fr.fire.westhub", speaks_for=("fr.fire.west",))
DIRECT = Client("fr.fire.direct")
SAMU = Client("fr.health.samu050")
ROUTES = Routes((PARTNER, WEST, DIRECT, SAMU), (), "fr.health.")


def test_a_client_cannot_have_its_messages_counted_against_a_sender_it_does_not_speak_for() -> None:
    parties = Parties()
    assert parties.find(PARTNER.id, "fr.fire.sdis76", ROUTES) == "fr.fire.sdis76"
    assert parties.find(SAMU.id, "fr.fire.sdis76", ROUTES) == ""
    for sender in (DIRECT.id, SAMU.id, "fr.fire.west.sdis29", "fr.police.1", ""):
        assert parties.find(PARTNER.id, sender, ROUTES) == ""


def test_senders_beyond_the_limit_count_against_their_partner_hub_and_known_ones_stay() -> None:
    parties = Parties()
    senders = [f"fr.fire.sdis{number}" for number in range(PARTIES_MAX + 1)]
    for _ in range(2):
        assert [parties.find(PARTNER.id, each, ROUTES) for each in senders] == [*senders[:-1], ""]
    assert parties.find(WEST.id, "fr.fire.west.sdis29", ROUTES) == "fr.fire.west.sdis29"
