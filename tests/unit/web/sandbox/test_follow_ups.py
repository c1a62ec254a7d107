"""Tests the drafts that continue a case (docs/how-to/editors/try-messages.md#continue-a-case)."""

from typing import Any

import orjson
import pytest
from msgspec.structs import replace

from tests.unit.validators.support import pack
from validators.documents import judge
from web.sandbox import stories
from web.sandbox.follow_ups import Draft, FollowUpAction, KnownCase, blank, follow_ups, story
from web.sandbox.messages.known_cases import known_case
from web.sandbox.messages.rows import StoredBody, new_message

OWN, SAMU, FIRE = "fr.health.a", "fr.health.b", "fr.fire.c"
CASE = "fr.health.a.1"


def told(name: str, sender: str = OWN) -> tuple[str, Draft]:
    return sender, Draft(stories.kind_of(name), stories.content(name, sender, CASE))


def known(
    *messages: tuple[str, Draft], partner: str = SAMU, version: str = "v3", is_xml: bool = False
) -> KnownCase:
    """Return the case after these messages, each with its sender. All must be valid."""
    stored = []
    for sender, draft in messages:
        recipient = partner if sender == OWN else OWN
        body = stories.wrap(draft.content, pack(version), sender, recipient, draft.kind)
        assert judge(pack(version), body).faults == ()
        body = pack(version).xml.write_message(body) if is_xml else body
        stored.append((new_message("own", "", sender, recipient, sender), StoredBody("own", body)))
    return known_case(CASE, OWN, partner, stored, {"own": pack(version)})


def offered(case: KnownCase) -> dict[FollowUpAction, Draft]:
    return {each.action: each.draft for each in follow_ups(case)}


def body_of(draft: Draft) -> Any:
    (body,) = draft.content.values()
    return body


@pytest.mark.parametrize("is_xml", [False, True])
@pytest.mark.parametrize("opener", [OWN, SAMU])
@pytest.mark.parametrize(
    ("version", "opening"), [("v1", "fall"), ("v2", "chest-case"), ("v3", "chest-case")]
)
def test_each_step_of_a_cases_life_is_valid_and_has_its_effect(
    version: str, opening: str, opener: str, is_xml: bool
) -> None:
    messages = [told(opening, opener)]
    case = first = known(*messages, version=version, is_xml=is_xml)
    assert [*offered(case)] == [
        FollowUpAction.UPDATE,
        FollowUpAction.REQUEST,
        FollowUpAction.CANCEL,
    ]
    for action in FollowUpAction:
        messages.append((OWN, offered(case)[action]))
        case = known(*messages, version=version, is_xml=is_xml)

    assert [draft.kind for _, draft in messages[1:]] == ["Update", "Report", "Cancel", "Cancel"]
    assert case.state.victims == first.state.victims
    assert [each.is_cancelled for each in case.state.requests] == [True]
    assert (case.state.is_cancelled, case.state.contradictions, offered(case)) == (True, [], {})


def test_a_health_case_is_sent_again_to_update_it_for_a_fire_service() -> None:
    update = offered(known(told("chest-case"), partner=FIRE))[FollowUpAction.UPDATE]
    assert (update.kind, [*update.content]) == ("Update", ["createCaseHealth"])


def test_the_partners_request_cannot_be_cancelled_nor_a_case_without_its_opening() -> None:
    assert [*offered(known(told("chest-request", SAMU)))] == [FollowUpAction.REQUEST]


def test_empty_messages_and_stories_take_the_ids_that_the_case_has() -> None:
    def renamed(name: str, old: str) -> tuple[str, Draft]:
        sender, draft = told(name, SAMU)
        text = orjson.dumps(draft.content).replace(old.encode(), f"{old}9".encode())
        return sender, Draft(draft.kind, orjson.loads(text))

    case = known(
        renamed("chest-case", "patient.1.1"),
        renamed("chest-request", "request.1"),
        renamed("chest-engaged", "VLM-1"),
    )
    for root, name, path, ending in (
        ("createCaseHealthUpdate", "chest-update", ("patient", 0, "patientId"), "patient.1.19"),
        ("resourcesResponse", "chest-answer", ("requestId",), "request.19"),
        ("resourcesStatus", "chest-arrived", ("resourceId",), "VLM-19"),
    ):
        for draft in (blank(root, pack(), case), story(name, case)):
            value = body_of(draft)
            for step in path:
                value = value[step]
            assert value.endswith(ending)
            assert draft.kind == stories.kind_of(name)


def test_an_empty_message_outside_a_case_has_no_ids() -> None:
    nothing = known_case("", OWN, SAMU, [], {})
    assert blank("createCaseHealth", pack(), nothing) == Draft("Report", {"createCaseHealth": {}})
    assert blank("reference", pack(), known(told("fall"))) == Draft("Ack", {"reference": {}})


def test_an_answer_is_for_the_chosen_request_or_else_for_one_that_waits() -> None:
    first, second, answer = (
        told("chest-request", SAMU),
        told("chest-request", SAMU),
        told("chest-answer"),
    )
    first_id = body_of(first[1])["request"]["requestId"]
    body_of(second[1])["request"]["requestId"] = body_of(answer[1])["requestId"] = f"{first_id}2"
    chosen = replace(known(first, second), answered_request=first_id)
    for case in (chosen, known(first, second, answer)):
        for draft in (blank("resourcesResponse", pack(), case), story("chest-answer", case)):
            assert body_of(draft)["requestId"] == first_id


def test_an_empty_emsi_has_the_case_as_its_main_event() -> None:
    assert body_of(blank("emsi", pack(), known(told("fall"))))["EVENT"]["MAIN_EVENT_ID"] == CASE
