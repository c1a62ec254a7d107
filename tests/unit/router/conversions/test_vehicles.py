"""What a recipient learns of vehicles does not depend on what a crash brings back."""

from collections.abc import Sequence
from typing import Any

import pytest

from router.conversions.context import Context
from router.conversions.convert import PERIMETERS, Conversion, Side
from router.conversions.vehicles import Fleet
from router.conversions.verbs import family
from tests.unit.router.conversions.making import SAMU_A, SDIS, conversion, use_case_in, whole

HERE, THERE = Side("v3"), Side("v3", PERIMETERS[1])


def state(status: str, minute: int) -> dict[str, Any]:
    return {"status": status, "datetime": f"2026-01-12T08:{minute:02d}:00+01:00"}


def lists(*statuses: str) -> list[bytes]:
    """One message after the other of a fire service with one vehicle more each time."""
    messages = []
    for number in range(1, len(statuses) + 1):
        vehicles = [
            {"resourceId": f"r{at}", "vehicleType": "SIS", "state": state(status, number)}
            for at, status in enumerate(statuses[:number])
        ]
        body = {"resourcesInfoCisu": {"caseId": "c", "resource": vehicles}}
        messages.append(whole(body, SDIS, SAMU_A, f"{SDIS}_{number}"))
    return messages


def converted(way: Conversion, messages: list[bytes], fleet: Fleet | None = None) -> tuple[list[bytes], Fleet | None]:
    made: list[bytes] = []
    for message in messages:
        found = way.convert(message, fleet)
        made += found.messages
        fleet = found.fleet or fleet
    return made, fleet


@pytest.mark.parametrize("again", (1, 2, 3, 4))
def test_messages_that_come_again_become_the_same(again: int) -> None:
    way, messages = conversion(THERE, HERE), lists("DECISION", "DECLENCHE", "DEPART", "ARRIVEE", "PEC", "RETOUR")
    once, fleet = converted(way, messages)
    before, _ = converted(way, messages[:-again])
    assert converted(way, messages[-again:], fleet) == (once[len(before) :], fleet)


@pytest.mark.parametrize(
    ("known", "becomes"), ((None, "SMUR"), (("SMUR", "VECTEUR_SANTE"), "SMUR"), (("VECTEUR_SANTE",), "VECTEUR_SANTE"))
)
def test_a_vehicle_gets_a_type_that_the_recipients_models_know(known: Sequence[str] | None, becomes: str) -> None:
    """Models of one generation differ in it."""
    families = {"SMUR": ("SMUR", "VECTEUR_SANTE"), "": ("VECTEUR_SANTE",)}
    element, context = {"vehicleType": "SMUR.VLM"}, Context({}, "", "", "", "", {})
    family(("vehicleType",), "vehicleType", families, None if known is None else frozenset(known))(element, context)
    assert element == {"vehicleType": becomes} and list(context.lost) == ["vehicleType"]


def announced(number: int, *vehicles: str) -> bytes:
    listed = [{"resourceId": vehicle, "vehicleType": "SMUR.VLM"} for vehicle in vehicles]
    return whole({"resourcesInfo": {"caseId": "c", "resource": listed}}, SAMU_A, SDIS, f"{SAMU_A}_{number}")


def changed(number: int, vehicle: str, status: str) -> bytes:
    change = {"caseId": "c", "resourceId": vehicle, "state": state(status, number)}
    return whole({"resourcesStatus": change}, SAMU_A, SDIS, f"{SAMU_A}_{number}")


def test_a_status_that_comes_again_after_its_vehicle_has_left_becomes_the_same() -> None:
    way, messages = conversion(HERE, THERE), [announced(1, "a"), changed(2, "a", "ARRIVEE"), announced(3, "b")]
    once, fleet = converted(way, messages)
    assert len(once) == 1 and converted(way, messages[1:], fleet) == (once, fleet)


def test_a_vehicle_that_comes_back_has_its_last_status() -> None:
    messages = [announced(1, "a"), changed(2, "a", "ARRIVEE"), announced(3, "b"), announced(4, "a", "b")]
    made, _ = converted(conversion(HERE, THERE), messages)
    told = [use_case_in(body)["resourcesInfoCisu"]["resource"] for body in made]
    assert [[(each["resourceId"], each["state"]["status"]) for each in one] for one in told] == [[("a", "ARRIVEE")]] * 2


def test_a_vehicle_that_is_left_out_is_told() -> None:
    of_the_army = {"resourceId": "a", "vehicleType": "FDO-MILI", "state": [state("DEPART", 1)]}
    found = conversion(HERE, THERE).convert(whole({"resourcesInfo": {"caseId": "c", "resource": [of_the_army]}}))
    assert (found.messages, found.lost) == ((), ("resource",))


def test_a_list_with_nothing_new_stays_so_when_it_comes_again_after_the_next() -> None:
    way, (first, last) = conversion(THERE, HERE), lists("DEPART", "ARRIVEE")
    same = first.replace(f"{SDIS}_1".encode(), f"{SDIS}_same".encode())
    _, fleet = converted(way, [first, same, last])
    assert converted(way, [same], fleet) == ([], fleet)
