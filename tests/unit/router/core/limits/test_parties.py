"""Tests against which party behind a partner hub a message counts."""

from router.core.limits.parties import PARTIES_MAX, PartnerSenders

PARTNER, WEST, SAMU = "fr.fire.hub", "fr.fire.westhub", "fr.health.samu050"


def test_a_client_cannot_have_its_messages_counted_against_a_sender_it_does_not_speak_for() -> None:
    parties = PartnerSenders()
    assert parties.find(PARTNER, "fr.fire.sdis76", PARTNER) == "fr.fire.sdis76"
    assert parties.find(SAMU, "fr.fire.sdis76", PARTNER) == ""
    assert parties.find(PARTNER, "fr.fire.west.sdis29", WEST) == ""
    assert parties.find(PARTNER, SAMU, "") == ""


def test_only_new_senders_beyond_the_sender_limit_count_against_their_partner_hub() -> None:
    parties = PartnerSenders()
    senders = [f"fr.fire.sdis{number}" for number in range(PARTIES_MAX + 1)]
    for _ in range(2):
        assert [parties.find(PARTNER, each, PARTNER) for each in senders] == [*senders[:-1], ""]
    assert parties.find(WEST, "fr.fire.west.sdis29", WEST) == "fr.fire.west.sdis29"
