"""Tests that the state of an exchange says only what its delivered messages say.

The properties run over generated stories, over the shipped acceptance book, and over the published
national stories where those are at hand.
"""

from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

import msgspec
import orjson
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from examples import MESSAGES
from tests.support import seeds
from tests.support.recette import EDITOR, NOW, PACK, envelope_of
from tests.unit.validators.case.contents import (
    Content,
    answer,
    at,
    history,
    opening,
    state,
    status,
    update,
)
from tests.unit.validators.support import REFERENCE
from validators.case import Case, CasePart
from validators.case.exchange import CaseMessage, state_between
from validators.case.timeline import sentence_of
from web.sandbox.recette.values import leaves

PARTIES = frozenset((EDITOR, "fr.health.partner"))
OTHERS = frozenset((EDITOR, "fr.health.other"))
MODELS = {each.root: each.model for each in PACK.manifest.use_cases}
REQUEST = {"resourcesRequest": {"request": {"requestId": "r1", "purpose": "SMUR"}}}


def delivered(content: Content, second: int, kind: str = "Report", name: str = "") -> CaseMessage:
    envelope = envelope_of(name or f"m{second}", content, NOW - 3600 + second, kind)
    return CaseMessage(PARTIES, MODELS[next(iter(content))], [envelope])


def state_of(*messages: CaseMessage) -> Case:
    return state_between(PARTIES, messages, NOW, [PACK])


def priority(code: str) -> Content:
    return update(qualification={"details": {"priority": code}})


def note(text: str) -> Content:
    return {"patientId": "p1", "medicalNoteId": "n1", "freetext": text}


@cache
def written_stories() -> list[list[Content]]:
    """Return the cases of the shipped book, and the published samples grouped by their case id."""

    def contents_in(folder: Path) -> Iterator[Content]:
        for file in sorted(folder.rglob("*.json")):
            content = orjson.loads(file.read_bytes())
            if isinstance(content, dict) and len(content) == 1 and next(iter(content)) in MODELS:
                yield content

    published: dict[str, list[Content]] = {}
    for content in contents_in(REFERENCE / "samples" / "examples"):
        published.setdefault(next(iter(content.values())).get("caseId", ""), []).append(content)
    shipped = [[*contents_in(each)] for each in sorted((MESSAGES / "book").iterdir())]
    return [story for story in (*shipped, *published.values()) if story]


_TEXTS = st.sampled_from(["Aphasie.", "Sous anticoagulant.", "Conscient."])
_STATUSES = st.sampled_from(["DECISION", "DEPART", "ARRIVEE", "RETOUR"])
_SECONDS = st.sampled_from([-7200, -7100, -7000])
CONTENTS = st.one_of(
    st.just(opening(qualification={"details": {"priority": "P2"}}, patient=[{"patientId": "p1"}])),
    st.sampled_from(["P0", "P1", "P3"]).map(priority),
    st.sampled_from(["Caen", "Bayeux"]).map(lambda name: update(location={"city": {"name": name}})),
    st.lists(_TEXTS.map(note), min_size=1, max_size=2).map(lambda all: update(medicalNote=all)),
    st.builds(status, _STATUSES, _SECONDS),
    st.lists(st.builds(state, _STATUSES, _SECONDS), max_size=2).map(lambda all: history(*all)),
    st.just(REQUEST),
    st.sampled_from(["ACCEPTEE", "REFUSEE", "DIFFEREE"]).map(answer),
)


@st.composite
def stories(draw: st.DrawFn) -> list[CaseMessage]:
    """Draw the delivered messages of one exchange. Some are cancellations, some share a second."""
    written = st.sampled_from(written_stories())
    contents = draw(st.lists(CONTENTS, min_size=1, max_size=8) | written)
    kinds = st.sampled_from(["Report"] * 7 + ["Cancel"])
    return [
        delivered(content, draw(st.integers(0, len(contents))), draw(kinds), f"m{number}")
        for number, content in enumerate(contents)
    ]


def values_of(story: list[CaseMessage]) -> Iterator[tuple[Any, Any]]:
    return leaves([each.envelopes for each in story])


@settings(max_examples=seeds.examples(100), deadline=None)
@given(stories(), st.data())
def test_the_order_of_arrival_and_duplicates_do_not_change_the_state(
    story: list[CaseMessage], data: st.DataObject
) -> None:
    duplicates = data.draw(st.lists(st.sampled_from(story), max_size=3))
    assert state_of(*data.draw(st.permutations(story + duplicates))) == state_of(*story)


@settings(max_examples=seeds.examples(50), deadline=None)
@given(stories(), stories())
def test_refused_messages_and_messages_to_another_partner_do_not_change_the_state(
    story: list[CaseMessage], noise: list[CaseMessage]
) -> None:
    refused = [CaseMessage(PARTIES, each.model, None) for each in noise]
    elsewhere = [CaseMessage(OTHERS, each.model, each.envelopes) for each in noise]
    unread_elsewhere = CaseMessage(OTHERS, "", [])
    assert state_of(*refused, *elsewhere, unread_elsewhere, *story) == state_of(*story)


@settings(max_examples=seeds.examples(100), deadline=None)
@given(stories())
def test_each_value_of_the_state_comes_from_a_delivered_message(story: list[CaseMessage]) -> None:
    said = {value for _, value in values_of(story)}
    for place, value in leaves(msgspec.to_builtins(state_of(*story))):
        if value and value is not True and place[0] not in ("contradictions", "unknown_parts"):
            # A victim's name may be joined from its parts.
            is_joined = place[-1] == "name" and place[0] == "victims"
            words = {word for each in said for word in str(each).split()} if is_joined else set()
            assert value in said or set(value.split()) <= words, place


@settings(max_examples=seeds.examples(100), deadline=None)
@given(stories())
def test_the_state_shows_every_delivered_medical_note_unless_the_situation_is_marked_unknown(
    story: list[CaseMessage],
) -> None:
    case = state_of(*story)
    reports = [each for each in story if (each.envelopes or ())[0]["distributionKind"] != "Cancel"]
    notes = {
        value
        for place, value in values_of(reports)
        if "medicalNote" in place and place[-1] == "freetext" and "interventionReport" not in place
    }
    shown = {each.text for owner in (case, *case.victims) for each in getattr(owner, "notes", ())}
    assert notes <= shown or CasePart.SITUATION in case.unknown_parts


def test_an_update_that_arrives_after_a_newer_one_does_not_lower_the_priority() -> None:
    case = state_of(delivered(priority("P0"), 190), delivered(priority("P3"), 70))
    assert (case.priority, case.contradictions) == ("P0", [])


def test_two_priorities_of_the_same_second_leave_the_priority_empty_with_a_warning() -> None:
    tied = [delivered(priority(code), 5, name=code) for code in ("P0", "P3")]
    case = state_of(*tied)
    assert (case.priority, [each.rule for each in case.contradictions]) == ("", ["same_time"])
    assert state_of(*tied, delivered(priority("P1"), 6)).priority == "P1"


def test_two_statuses_of_the_same_second_get_no_warning_in_either_order_of_their_ids() -> None:
    for first, second in ("ab", "ba"):
        case = state_of(
            delivered(status("DEPART", -7200), 5, name=first),
            delivered(status("ARRIVEE", -7000), 5, name=second),
        )
        assert (case.vehicles[0].status, case.contradictions) == ("ARRIVEE", [])


def test_a_patient_gets_the_orientation_of_the_latest_decision_even_if_it_is_listed_first() -> None:
    decisions = [
        {"patientId": "p1", "creation": at(seconds), "orientationType": code}
        for code, seconds in (("REA-USI", -7000), ("URGENCES", -7200))
    ]
    case = state_of(delivered(opening(patient=[{"patientId": "p1"}], decision=decisions), 1))
    assert case.victims[0].orientation == "REA-USI"


def test_a_second_content_of_an_envelope_about_another_case_does_not_change_the_state() -> None:
    first = envelope_of("m", priority("P2"))
    other = {"createCaseHealthUpdate": priority("P0")["createCaseHealthUpdate"] | {"caseId": "D2"}}
    first["content"] += envelope_of("m", other)["content"]
    assert state_of(CaseMessage(PARTIES, "RS-EDA-MAJ", [first])).priority == "P2"


def test_a_request_that_is_made_again_after_its_cancellation_has_no_answer_yet() -> None:
    story = [delivered(REQUEST, 1), delivered(answer("ACCEPTEE"), 2)]
    assert state_of(*story, delivered(REQUEST, 3)).requests[0].answers
    again = delivered(REQUEST, 3, "Cancel"), delivered(REQUEST, 4)
    assert state_of(*story, *again).requests[0].answers == []


def test_a_case_that_moves_to_another_town_keeps_nothing_of_its_old_address() -> None:
    old = {"name": "Gymnase", "detailedAddress": {"complete": "1 rue A"}, "city": {"name": "Vire"}}
    moved = update(location={"city": {"name": "Caen"}})
    place = state_of(delivered(opening(location=old), 1), delivered(moved, 2)).place
    assert (place.name, place.address, place.city) == ("", "", "Caen")


def test_a_cancelled_case_keeps_its_last_priority_and_is_reopened_by_a_later_opening() -> None:
    first = opening(qualification={"details": {"priority": "P2"}})
    story = [delivered(first, 1), delivered(priority("P0"), 2), delivered(first, 3, "Cancel")]
    assert (state_of(*story).is_cancelled, state_of(*story).priority) == (True, "P0")
    assert not state_of(*story, delivered(first, 4)).is_cancelled


def test_a_vehicle_of_a_cancelled_list_has_no_status_until_it_is_listed_again() -> None:
    listed = history(state("DEPART", -7200))
    story = [delivered(listed, 1), delivered(listed, 2, "Cancel")]
    (cancelled,) = state_of(*story).vehicles
    (again,) = state_of(*story, delivered(listed, 3)).vehicles
    assert (cancelled.is_cancelled, cancelled.status) == (True, "")
    assert (again.is_cancelled, again.status) == (False, "DEPART")


@pytest.mark.parametrize(("cancelled", "left"), [(0, "ARRIVEE"), (1, "")])
def test_a_cancelled_status_is_withdrawn_unless_a_later_one_has_superseded_it(
    cancelled: int, left: str
) -> None:
    statuses = status("DEPART", -7200), status("ARRIVEE", -7000)
    story = [delivered(each, second) for second, each in enumerate(statuses)]
    assert state_of(*story, delivered(statuses[cancelled], 9, "Cancel")).vehicles[0].status == left


@pytest.mark.parametrize(
    ("last", "unknown"),
    [
        (CaseMessage(PARTIES, "RS-RR", []), {CasePart.REQUESTS}),
        (CaseMessage(PARTIES, "RS-EDA-MAJ", []), {CasePart.SITUATION}),
        (CaseMessage(PARTIES, "RC-RI", []), {CasePart.VEHICLES}),
        (CaseMessage(PARTIES, "", []), set(CasePart)),
        (CaseMessage(PARTIES, "RS-URL", []), set()),
        (delivered(priority("P0"), 9, "Cancel"), {CasePart.SITUATION}),
        (delivered(answer("ACCEPTEE"), 9, "Cancel"), {CasePart.REQUESTS}),
    ],
)
def test_an_unreadable_message_or_a_cancelled_update_or_answer_makes_its_part_of_the_state_unknown(
    last: CaseMessage, unknown: set[CasePart]
) -> None:
    contents = priority("P0"), REQUEST, status("DEPART", -7200)
    case = state_of(*(delivered(each, second) for second, each in enumerate(contents)), last)
    shown = case.priority, case.requests, case.vehicles
    assert case.unknown_parts == unknown
    assert {part for part, value in zip(CasePart, shown, strict=True) if not value} == unknown


@pytest.mark.parametrize(
    ("content", "kind", "french"),
    [
        (status("DEPART", -7200), "Report", "VSAV 1 part"),
        (history(state("ARRIVEE", -7200)), "Cancel", "VSAV 1 arrive sur les lieux"),
        (priority("P0"), "Update", "Priorité P0"),
        (REQUEST, "Report", "Demande : une équipe"),
        (update(freetext="Au 9 du quai"), "Update", "« Au 9 du quai »"),
        (answer("REFUSEE"), "Report", "Demande refusée"),
        (update(medicalNote=[note("Aphasie.")]), "Update", "« Aphasie. »"),
    ],
)
def test_the_timeline_summarises_the_content_of_a_message_in_a_french_sentence(
    content: Content, kind: str, french: str
) -> None:
    labels = {"purpose": {"SMUR": "Demander une équipe"}}
    sentence = sentence_of([envelope_of("m", content, kind=kind)], {"v1": "VSAV 1"}, labels, [PACK])
    assert sentence is not None and sentence["fr"] == french


@pytest.mark.parametrize(
    ("kind", "english"), [("Cancel", "Request 2: SMUR"), ("Update", "Request 2 cancelled")]
)
def test_the_sentence_of_a_cancelled_request_says_which_one_it_is(kind: str, english: str) -> None:
    request = REQUEST["resourcesRequest"]
    cancelled = envelope_of("m", {"resourcesRequest": request | {"status": "ANNULEE"}}, kind=kind)
    sentence = sentence_of([cancelled], {}, {}, [PACK], ["other", request["request"]["requestId"]])
    assert sentence is not None and sentence["en"] == english


def test_the_free_text_of_a_new_case_is_a_note_of_its_state() -> None:
    opening = {"createCase": {"caseId": "c", "freetext": ["Porte fermée"]}}
    case = state_between(PARTIES, [delivered(opening, 0)], NOW, [PACK])
    assert [note.text for note in case.notes] == ["Porte fermée"]
