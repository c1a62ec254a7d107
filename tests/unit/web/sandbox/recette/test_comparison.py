"""What a vendor sent is compared with a book's file, value by value."""

from typing import Any

import pytest

from web.sandbox.recette.comparison import Comparison
from web.sandbox.recette.values import ValueOutcome

AT, LATER = "2026-01-12T15:00:00+01:00", "2026-03-01T09:30:00+00:00"


def differences(
    due: Any, received: Any, *ignored: str, ids: dict[str, str] | None = None
) -> list[tuple[str, Any, Any]]:
    values = Comparison({} if ids is None else ids, {}, ignored).compare(
        {"x": due}, {"x": received}
    )
    return [
        (value.path, value.due, value.received)
        for value in values
        if value.kind is ValueOutcome.DIFFERENT
    ]


def person(number: int) -> dict[str, Any]:
    return {"name": f"n{number}", "age": number, "sex": "F", "town": "Caen"}


@pytest.mark.parametrize(
    ("due", "received", "found"),
    [
        ({"a": "é", "b": 1}, {"a": "e", "b": 1.0}, [("$.x.a", "é", "e")]),
        ({"a": "b\nc"}, {"a": "b\r\nc"}, []),
        ({"a": "4 rue des Essais ", "b": " "}, {"a": "4 rue des Essais"}, []),
        ({"a": 1}, {"a": True}, [("$.x.a", 1, True)]),
        ({"a": False}, {}, [("$.x.a", False, None)]),
        ({"a": AT}, {"a": LATER}, []),
        ({"a": AT}, {}, [("$.x.a", AT, None)]),
        ({"birthDate": AT}, {"birthDate": LATER}, [("$.x.birthDate", AT, LATER)]),
        ({"a": person(1)}, {}, [("$.x.a", person(1), None)]),
        ({"a": []}, {}, []),
        ({"a": 1}, {"a": 1, "more": 2}, []),
        ({"a": ["x", "y"]}, {"a": ["y", "y"]}, [("$.x.a[0]", "x", "y")]),
    ],
)
def test_message_comparison_lists_differing_values_but_tolerates_extra_fields_blanks_and_new_times(
    due: Any, received: Any, found: list[Any]
) -> None:
    assert differences(due, received) == found


@pytest.mark.parametrize("at", [0, 17, 39])
def test_message_comparison_counts_an_added_or_missing_list_item_as_one_difference(at: int) -> None:
    people = [person(number) for number in range(40)]
    fewer = people[:at] + people[at + 1 :]
    assert differences(people, fewer) == [(f"$.x[{at}]", person(at), None)]
    assert differences(fewer, people) == [(f"$.x[{at}]", None, person(at))]


def test_message_comparison_respects_the_order_of_lists_without_ids() -> None:
    assert differences([person(1), person(2)], [person(2), person(1)]) != []


def test_message_comparison_finds_differences_in_very_large_lists() -> None:
    assert differences([[*range(300)]] * 50, [[*range(1, 302)]] * 51) != []


def test_message_comparison_skips_everything_below_an_ignored_path() -> None:
    due, received = (
        {"p": [person(1), person(2)], "q": person(3)},
        {"p": [person(1), person(2) | {"age": 9}]},
    )
    assert differences(due, received, "$.x.p[*].age", "$.x.q") == []
    assert [path for path, *_ in differences(due, received, "$.x.p[0].age", "$.x.q.name")] == [
        "$.x.p[1].age",
        "$.x.q",
    ]


def test_message_comparison_accepts_ids_chosen_by_the_client_if_used_consistently() -> None:
    ids: dict[str, str] = {}
    book = {"owner": "o", "patient": [{"patientId": "p1"}, {"patientId": "p2"}]}
    own = {"owner": "me", "patient": [{"patientId": "A"}, {"patientId": "B"}]}
    assert differences(book, own, "$.x.patient[0].patientId", ids=ids) == []
    assert (
        differences({"patientId": "p1", "owner": "o"}, {"patientId": "A", "owner": "me"}, ids=ids)
        == []
    )
    assert differences(
        {"patientId": "p1", "owner": "o"}, {"patientId": "B", "owner": "you"}, ids=ids
    ) == [
        ("$.x.patientId", "A", "B"),
        ("$.x.owner", "me", "you"),
    ]
    assert differences({"patientId": "p3"}, {"patientId": "A"}, ids=ids) == [
        ("$.x.patientId", None, "A")
    ]


def test_message_comparison_rejects_an_overlong_id_and_does_not_remember_it() -> None:
    ids: dict[str, str] = {}
    assert (
        len(differences({"resourceId": "a"}, {"resourceId": "b" * 400}, ids=ids)) == 1 and not ids
    )


@pytest.mark.parametrize(
    "ignored", ["$.x.medicalNote[0].patientId", "$..patientId", "$.x.medicalNote"]
)
def test_message_comparison_detects_a_note_on_the_wrong_patient_even_when_ids_are_ignored(
    ignored: str,
) -> None:
    ids: dict[str, str] = {}
    assert (
        differences({"patientId": ["1", "2"]}, {"patientId": ["A", "B"]}, "$.x.patientId", ids=ids)
        == []
    )
    due, wrong = ({"medicalNote": [{"patientId": each, "freetext": "Allergie"}]} for each in "1B")
    assert differences(due, wrong, ignored, ids=ids) == [("$.x.medicalNote[0].patientId", "A", "B")]


def test_message_comparison_matches_identical_reordered_patients_by_their_notes() -> None:
    def case(patients: str, noted: str) -> dict[str, Any]:
        notes = [
            {"patientId": each, "freetext": text}
            for each, text in zip(noted, ("toux", "fièvre"), strict=True)
        ]
        return {"patient": [{"patientId": each} for each in patients], "medicalNote": notes}

    assert differences(case("12", "12"), case("BA", "AB")) == []
    assert differences(case("12", "12"), case("BA", "AA")) != []


@pytest.mark.parametrize("own", ["AB", "AA"])
def test_message_comparison_accepts_equal_or_distinct_ids_for_notes_that_share_an_id_in_the_book(
    own: str,
) -> None:
    assert (
        differences([{"medicalNoteId": "n"}] * 2, [{"medicalNoteId": each} for each in own]) == []
    )


def test_message_comparison_lets_an_ignored_id_be_absent_only_until_it_is_first_sent() -> None:
    ids: dict[str, str] = {}
    found = [
        differences({"requestId": "r"}, sent, "$.x.requestId", ids=ids)
        for sent in ({}, {"requestId": "R"}, {})
    ]
    assert found == [[], [], [("$.x.requestId", "R", None)]]
