"""A robot replays a guest's message to the guest's client, and to nobody else."""

import json

import pytest

from clientlib.messages import summary, use_case_of
from router.conversions.convert import Side
from router.core.directory.clients import Client
from tests.support.messages import encoded, message
from tests.unit.router.core.making import SDIS, rules_between
from validators.documents import judge
from web.sandbox.robot.replay import replayed
from web.shared.requests import ApiError

GUEST, NEIGHBOUR, ROBOT, FIRE_ROBOT = (
    Client(name, test=True)
    for name in ("fr.health.samu05", "fr.health.samu051", "fr.health.robot", "fr.fire.robot")
)
RULES = rules_between(
    Side("v3"), Side("v3", "15-18"), [GUEST, NEIGHBOUR, ROBOT, FIRE_ROBOT], [SDIS]
)
CASE = message("fr.health.samu990", NEIGHBOUR.id, expires_in_seconds=-60)
JSON = encoded(CASE)
XML = RULES.pack.xml.write_message(JSON)
ADDRESS = f"{NEIGHBOUR.id}</explicitAddressValue>".encode()


@pytest.mark.parametrize("written", [JSON, XML, encoded(use_case_of(CASE))])
def test_a_replay_keeps_the_content_and_format_and_goes_to_the_guest(written: bytes) -> None:
    robot, body = replayed(written, RULES, [FIRE_ROBOT, ROBOT], GUEST)
    read = summary(body)
    assert (robot, read.sender, read.recipient) == (ROBOT, ROBOT.id, GUEST.id)
    assert read.content_type == summary(written).content_type
    assert use_case_of(json.loads(judge(RULES.pack, body).json or b"")) == use_case_of(CASE)


def test_a_message_of_the_fire_service_is_replayed_by_its_robot() -> None:
    written = encoded(message("fr.fire.sdis99", GUEST.id))
    assert replayed(written, RULES, [ROBOT, FIRE_ROBOT], GUEST)[0] == FIRE_ROBOT


@pytest.mark.parametrize(
    "written",
    [
        b"",
        b"[]",
        JSON.replace(b'"descriptor":', b'"descriptor":{},"descriptor":'),
        # What follows the comment outlives the new address, and would make it the neighbour's.
        XML.replace(ADDRESS, b"x<!-- -->1</explicitAddressValue>"),
        XML.replace(ADDRESS, ADDRESS + b"<explicitAddressValue>" + ADDRESS),
        encoded(CASE | {"distributionKind": "Error"}),
    ],
    ids=["empty", "list", "two descriptors", "comment", "two addresses", "refused by the hub"],
)
def test_a_body_that_would_not_reach_the_guest_is_refused_in_both_languages(written: bytes) -> None:
    assert written not in (JSON, XML)
    with pytest.raises(ApiError) as refused:
        replayed(written, RULES, [ROBOT], GUEST)
    assert refused.value.status_code == 422
    assert all(not text.endswith(": ") for text in json.loads(refused.value.detail).values())
