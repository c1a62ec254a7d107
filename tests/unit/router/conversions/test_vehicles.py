"""Each vehicle of a message reaches the other force, or its sender is told why not."""

from collections.abc import Sequence
from typing import Any

import msgspec
import pytest

from router.conversions.context import Context
from router.conversions.convert import PERIMETERS, Converted, Side
from router.conversions.refusals import NotConvertible
from router.conversions.room import Room
from router.conversions.vehicles import FLEET_MAX_BYTES
from router.conversions.verbs import Field, Note, map_family
from tests.unit.router.conversions.making import SAMU_A, SDIS, SENT, after, conversion, message_in, use_case_in, whole

HERE, THERE = Side("v3"), Side("v3", PERIMETERS[1])


def state(status: str, minute: int) -> dict[str, Any]:
    return {"status": status, "datetime": f"2026-01-12T08:{minute:02d}:00+01:00"}


@pytest.mark.parametrize(
    ("known", "becomes"), ((None, "SMUR"), (("SMUR", "VECTEUR_SANTE"), "SMUR"), (("VECTEUR_SANTE",), "VECTEUR_SANTE"))
)
def test_a_vehicle_gets_a_type_that_the_recipients_models_know(known: Sequence[str] | None, becomes: str) -> None:
    """Models of one generation differ in it."""
    families = {"SMUR": ("SMUR", "VECTEUR_SANTE"), "": ("VECTEUR_SANTE",)}
    element, context = {"vehicleType": "SMUR.VLM"}, Context({}, "", "", "", "", Room(0))
    field, note = Field(("vehicleType",), "vehicleType"), Note("Type", "name")
    map_family(field, families, None if known is None else frozenset(known), note)(element, context)
    assert element == {"vehicleType": becomes, "name": "Type : SMUR.VLM"} and list(context.lost) == ["vehicleType"]


def vehicle(name: str, /, *states: dict[str, Any], kind: str = "SMUR.VLM", **more: Any) -> dict[str, Any]:
    return {"datetime": SENT, "resourceId": name, "vehicleType": kind, **({"state": states} if states else {}), **more}


def listed(*vehicles: dict[str, Any]) -> bytes:
    return whole({"resourcesInfo": {"caseId": "c", "resource": vehicles}}, SAMU_A, SDIS)


def changed(name: str, status: str, minute: int) -> bytes:
    return whole({"resourcesStatus": {"caseId": "c", "resourceId": name, "state": state(status, minute)}}, SAMU_A, SDIS)


def cancelled(message: bytes) -> bytes:
    return message.replace(b'"Report"', b'"Cancel"')


def to_fire(*messages: bytes) -> Converted:
    """Convert the last message after the others."""
    return after(conversion(HERE, THERE), messages[:-1], messages[-1])


def statuses(made: Converted) -> dict[str, str]:
    (message,) = made.messages
    return {
        each["resourceId"]: each["state"]["status"] for each in use_case_in(message)["resourcesInfoCisu"]["resource"]
    }


LEFT = state("DEPART", 1)
TWO = listed(vehicle("a", LEFT), vehicle("b", LEFT))


@pytest.mark.parametrize("kind", ("Report", "Update", "Cancel"))
def test_each_list_of_the_fire_service_arrives_whole_with_its_statuses(kind: str) -> None:
    broken = vehicle("a", kind="SIS", freetext=["en panne"], team={"medicalLevel": "MED"})
    engines = [broken | {"state": LEFT | {"availability": False}}, vehicle("b", kind="SIS") | {"state": LEFT}]
    message = whole({"resourcesInfoCisu": {"caseId": "c", "resource": engines}}, SDIS, SAMU_A)
    message = message.replace(b'"Report"', f'"{kind}"'.encode())
    made = after(conversion(THERE, HERE), [message], message)
    first, *others = map(message_in, made.messages)
    assert first["resourcesInfo"]["resource"] == [each | {"state": [each["state"]]} for each in engines]
    assert [each["resourcesStatus"]["state"] for each in others] == [each["state"] for each in engines]
    assert {each["kind"] for each in (first, *others)} == {kind} and made.fleet is None


def test_a_status_arrives_with_the_other_vehicles_of_its_case() -> None:
    assert statuses(to_fire(TWO, changed("b", "ARRIVEE", 2))) == {"a": "DEPART", "b": "ARRIVEE"}


def test_free_text_arrives_and_is_not_remembered() -> None:
    texts = {"freetext": ["CANARY"], "name": "CANARY", "team": {"name": "CANARY"}, "missionId": "CANARY"}
    made = to_fire(listed(vehicle("a", LEFT, **texts)))
    assert made.messages[0].count(b"CANARY") == 4 and b"CANARY" not in msgspec.json.encode(made.fleet)


def test_a_list_with_a_change_at_the_same_time_counts() -> None:
    made = to_fire(TWO, listed(vehicle("a", LEFT | {"availability": False})))
    assert b'"availability":false' in made.messages[0]


def test_an_older_status_does_not_replace_a_newer_one_and_is_told_as_lost() -> None:
    for late, lost in ((changed("a", "ARRIVEE", 2), "state"), (TWO, "resource.state")):
        made = to_fire(TWO, changed("a", "PEC", 3), late)
        assert statuses(made)["a"] == "PEC" and lost in made.lost


@pytest.mark.parametrize("again", (1, 2, 3, 4, 5))
def test_messages_that_a_crash_brings_back_end_in_the_same_list(again: int) -> None:
    third = listed(vehicle("b"), vehicle("c", LEFT))
    messages = [TWO, changed("a", "ARRIVEE", 2), changed("b", "ARRIVEE", 2), third, changed("c", "PEC", 3)]
    assert to_fire(*messages, *messages[-again:]) == to_fire(*messages)
    assert statuses(to_fire(*messages)) == {"b": "ARRIVEE", "c": "PEC"}


def test_a_late_list_does_not_replace_a_newer_one() -> None:
    old = listed(vehicle("old", LEFT)).replace(SENT.encode(), b"2026-01-12T08:00:00+00:00")
    assert statuses(to_fire(TWO, old)) == {"old": "DEPART"}
    assert statuses(to_fire(TWO, old, changed("a", "PEC", 3))) == {"a": "PEC", "b": "DEPART"}


def test_a_vehicle_that_left_the_list_keeps_its_status_and_can_have_a_new_one() -> None:
    history = TWO, changed("a", "ARRIVEE", 2), listed(vehicle("b"))
    assert statuses(to_fire(*history, listed(vehicle("a")))) == {"a": "ARRIVEE"}
    assert statuses(to_fire(*history, changed("a", "RETOUR", 3))) == {"a": "RETOUR", "b": "DEPART"}


@pytest.mark.parametrize("message", (listed(vehicle("a", LEFT)), changed("a", "DEPART", 1)), ids=("RS-RI", "RS-SR"))
def test_a_cancel_names_its_own_vehicle_alone_and_no_later_message_repeats_it(message: bytes) -> None:
    made = to_fire(TWO, cancelled(message))
    assert statuses(made) == {"a": "DEPART"} and message_in(made.messages[0])["kind"] == "Cancel"
    assert statuses(to_fire(TWO, cancelled(message), changed("b", "PEC", 2))) == {"b": "PEC"}


def test_a_vehicle_without_a_type_there_is_reported_each_time() -> None:
    ambulance = vehicle("private", LEFT, kind="TSU.AMB")
    alone, mixed = to_fire(listed(ambulance)), listed(ambulance, vehicle("a", LEFT))
    assert alone.messages == () and "not delivered: RC-RI cannot describe private (vehicleType)" in alone.left_out
    assert statuses(to_fire(mixed)) == {"a": "DEPART"} and "resource" in to_fire(mixed).lost
    assert "was delivered, but without private (vehicleType)" in to_fire(mixed).left_out
    status = to_fire(mixed, changed("private", "ARRIVEE", 2))
    assert (status.messages, status.left_out) == ((), alone.left_out)
    assert to_fire(mixed, changed("a", "ARRIVEE", 2)).left_out == ""


def test_a_vehicle_without_a_status_is_reported_and_arrives_with_its_first() -> None:
    announced = listed(vehicle("a"))
    assert to_fire(announced).messages == () and "describe a (state)" in to_fire(announced).left_out
    assert statuses(to_fire(announced, changed("a", "DEPART", 1))) == {"a": "DEPART"}


def test_a_case_is_bounded_by_forgetting_unlisted_vehicles_or_else_refused() -> None:
    third = "x" * (FLEET_MAX_BYTES // 3)
    made = to_fire(*(listed(vehicle(f"{third}{number}", LEFT)) for number in range(6)))
    assert made.messages and len(msgspec.json.encode(made.fleet)) <= FLEET_MAX_BYTES
    with pytest.raises(NotConvertible) as refused:
        to_fire(listed(*(vehicle(f"{third}{number}", LEFT) for number in range(3))))
    assert "too many vehicles" in refused.value.cause
