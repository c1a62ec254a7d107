"""Tests which senders count as flooding one recipient, and for how long."""

import pytest

from router.core.limits.floods import REMEMBERED_SECONDS, FloodDetector
from router.core.protocol.traffic import Traffic

KIB = 1024


def flooders_after(traffic: Traffic, size_bytes: int, messages: int, per_second: float) -> set[str]:
    detector = FloodDetector()
    for number in range(messages):
        detector.count("sender", "room", traffic, size_bytes, number / per_second)
    return detector.flooders(messages / per_second)


HONEST = {
    "a day of large updates in a mass-casualty event": (Traffic.CASE, 500 * KIB, 17_280, 0.2),
    "the cases of an outage": (Traffic.CASE, 8 * KIB, 1000, 3000),
    "the statuses of an outage": (Traffic.STATUS, 2 * KIB, 10_000, 3000),
    "positions": (Traffic.POSITION, 2 * KIB, 20_000, 3000),
    "the answers to a flood": (Traffic.ANSWER, KIB, 20_000, 3000),
}
FLOODS = {
    "a burst of cases": (Traffic.CASE, KIB, 1100, 3000),
    "a slow loop": (Traffic.CASE, KIB, 2000, 5),
    "a burst of statuses": (Traffic.STATUS, KIB, 11_000, 3000),
    "few large messages": (Traffic.CASE, 1024 * KIB, 200, 1),
}


@pytest.mark.parametrize("story", HONEST)
def test_honest_traffic_is_no_flood(story: str) -> None:
    assert flooders_after(*HONEST[story]) == set()


@pytest.mark.parametrize("story", FLOODS)
def test_more_than_a_control_room_could_send_to_one_recipient_is_a_flood(story: str) -> None:
    assert flooders_after(*FLOODS[story]) == {"sender"}


def test_only_the_flooding_sender_is_listed_as_a_flooder_and_only_for_a_limited_time() -> None:
    detector = FloodDetector()
    for party in ["loops"] * 10_000 + ["honest"]:
        detector.count(party, "room", Traffic.CASE, KIB, 0.0)
    assert detector.flooders(REMEMBERED_SECONDS - 1) == {"loops"}
    assert detector.flooders(REMEMBERED_SECONDS) == set()


def test_updates_to_thirty_services_behind_one_partner_hub_are_no_flood() -> None:
    detector = FloodDetector()
    for seconds in range(0, 3600, 5):
        for number in range(30):
            detector.count("", f"fr.fire.sdis{number}", Traffic.CASE, 120 * KIB, seconds)
    assert detector.flooders(3600) == set()
