"""What an editor sent is compared with a book's file, value by value."""

from typing import Any

import pytest

from ihm.recette.values import Comparison, Kind

AT, LATER = "2026-01-12T15:00:00+01:00", "2027-03-01T09:30:00+00:00"


def differences(
    due: Any, received: Any, *ignored: str, ids: dict[str, str] | None = None
) -> list[tuple[str, Any, Any]]:
    values = Comparison({} if ids is None else ids, {}, ignored).compare({"x": due}, {"x": received})
    return [(value.path, value.due, value.received) for value in values if value.kind is Kind.DIFFERENT]


def person(number: int) -> dict[str, Any]:
    return {"name": f"n{number}", "age": number, "sex": "F", "town": "Caen"}


@pytest.mark.parametrize(
    ("due", "received", "found"),
    [
        ({"a": "é", "b": 1}, {"a": "e", "b": 1.0}, [("$.x.a", "é", "e")]),
        ({"a": "b\nc"}, {"a": "b\r\nc"}, []),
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
def test_a_difference_has_its_path_what_was_due_and_what_came(due: Any, received: Any, found: list[Any]) -> None:
    assert differences(due, received) == found


@pytest.mark.parametrize("at", [0, 17, 39])
def test_an_element_more_or_less_is_one_difference(at: int) -> None:
    people = [person(number) for number in range(40)]
    fewer = people[:at] + people[at + 1 :]
    assert differences(people, fewer) == [(f"$.x[{at}]", person(at), None)]
    assert differences(fewer, people) == [(f"$.x[{at}]", None, person(at))]


def test_lists_are_compared_in_their_order() -> None:
    assert differences([person(1), person(2)], [person(2), person(1)]) != []


def test_endless_lists_cost_little_and_still_differ() -> None:
    assert differences([[*range(300)]] * 50, [[*range(1, 302)]] * 51) != []


def test_ignored_paths_cover_what_lies_below_them() -> None:
    due, received = {"p": [person(1), person(2)], "q": person(3)}, {"p": [person(1), person(2) | {"age": 9}]}
    assert differences(due, received, "$.x.p[*].age", "$.x.q") == []
    assert [path for path, *_ in differences(due, received, "$.x.p[0].age", "$.x.q.name")] == ["$.x.p[1].age", "$.x.q"]


def test_an_editor_has_ids_of_its_own_and_keeps_them() -> None:
    ids: dict[str, str] = {}
    book = {"owner": "o", "patient": [{"patientId": "p1"}, {"patientId": "p2"}]}
    own = {"owner": "me", "patient": [{"patientId": "A"}, {"patientId": "B"}]}
    assert differences(book, own, "$.x.patient[0].patientId", ids=ids) == []
    assert differences({"patientId": "p1", "owner": "o"}, {"patientId": "A", "owner": "me"}, ids=ids) == []
    assert differences({"patientId": "p1", "owner": "o"}, {"patientId": "B", "owner": "you"}, ids=ids) == [
        ("$.x.patientId", "A", "B"),
        ("$.x.owner", "me", "you"),
    ]
    assert differences({"patientId": "p3"}, {"patientId": "A"}, ids=ids) == [("$.x.patientId", "p3", "A")]


def test_an_endless_id_is_a_difference_and_is_not_learned() -> None:
    ids: dict[str, str] = {}
    assert len(differences({"resourceId": "a"}, {"resourceId": "b" * 400}, ids=ids)) == 1 and not ids
