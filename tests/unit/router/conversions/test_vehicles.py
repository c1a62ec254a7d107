"""Tests that each vehicle reaches the other force, or that its sender is notified."""

from itertools import permutations
from typing import Any

import msgspec
import pytest

from router.cause import Cause
from router.conversions.convert import PERIMETERS, Converted, Side
from router.conversions.refusals import NotConvertible
from router.conversions.vehicles import FLEET_MAX_BYTES, NAME_MAX_CHARACTERS, Fleet
from tests.unit.router.conversions.making import (
    SAMU_A,
    SDIS,
    SENT,
    after,
    conversion,
    message_in,
    use_case_in,
    whole,
)
from validators.dates import parse_date_time

HERE, THERE = Side("v3"), Side("v3", PERIMETERS[1])


def state(status: str, minute: int) -> dict[str, Any]:
    return {"status": status, "datetime": f"2026-01-12T08:{minute:02d}:00+01:00"}


def vehicle(
    name: str, /, *states: dict[str, Any], kind: str = "SMUR.VLM", **more: Any
) -> dict[str, Any]:
    return {
        "datetime": SENT,
        "resourceId": name,
        "vehicleType": kind,
        **({"state": states} if states else {}),
        **more,
    }


def listed(*vehicles: dict[str, Any]) -> bytes:
    return whole({"resourcesInfo": {"caseId": "c", "resource": vehicles}}, SAMU_A, SDIS)


def changed(name: str, status: str, minute: int) -> bytes:
    return whole(
        {"resourcesStatus": {"caseId": "c", "resourceId": name, "state": state(status, minute)}},
        SAMU_A,
        SDIS,
    )


def cancelled(message: bytes) -> bytes:
    return message.replace(b'"Report"', b'"Cancel"')


def sent_at(time: str, message: bytes) -> bytes:
    return message.replace(
        f'"dateTimeSent":"{SENT}"'.encode(), f'"dateTimeSent":"2026-01-12T{time}:00+00:00"'.encode()
    )


def to_fire(*messages: bytes) -> Converted:
    """Convert the last message after the others."""
    return after(conversion(HERE, THERE), messages[:-1], messages[-1])


def read(made: Converted) -> dict[str, Any]:
    (message,) = made.messages
    return {
        each["resourceId"]: each for each in use_case_in(message)["resourcesInfoCisu"]["resource"]
    }


def statuses(made: Converted) -> dict[str, str]:
    return {name: each["state"]["status"] for name, each in read(made).items()}


LEFT = state("DEPART", 1)
AHEAD = {"status": "DEPART", "datetime": "2026-01-12T10:42:00+00:00"}
TWO = listed(vehicle("a", LEFT), vehicle("b", LEFT))


@pytest.mark.parametrize("kind", ("Report", "Update", "Cancel"))
def test_a_fire_service_vehicle_list_converts_to_a_full_list_and_a_status_per_vehicle(
    kind: str,
) -> None:
    broken = vehicle("a", kind="SIS", freetext=["en panne"], team={"medicalLevel": "MED"})
    engines = [
        broken | {"state": LEFT | {"availability": False}},
        vehicle("b", kind="SIS") | {"state": LEFT},
    ]
    message = whole({"resourcesInfoCisu": {"caseId": "c", "resource": engines}}, SDIS, SAMU_A)
    message = message.replace(b'"Report"', f'"{kind}"'.encode())
    made = after(conversion(THERE, HERE), [message], message)
    first, *others = map(message_in, made.messages)
    assert first["resourcesInfo"]["resource"] == [
        each | {"state": [each["state"]]} for each in engines
    ]
    assert [each["resourcesStatus"]["state"] for each in others] == [
        each["state"] for each in engines
    ]
    assert {each["kind"] for each in (first, *others)} == {kind} and made.fleet is None


def test_a_vehicle_status_reaches_the_fire_service_with_the_other_vehicles_of_its_case() -> None:
    assert statuses(to_fire(TWO, changed("b", "ARRIVEE", 2))) == {"a": "DEPART", "b": "ARRIVEE"}


def test_free_text_of_a_vehicle_is_delivered_but_not_stored_by_the_hub() -> None:
    texts = {
        "freetext": ["CANARY"],
        "centerName": "CANARY",
        "team": {"name": "CANARY"},
        "missionId": "CANARY",
    }
    made = to_fire(listed(vehicle("a", LEFT, **texts)))
    assert made.messages[0].count(b"CANARY") == 4 and b"CANARY" not in msgspec.json.encode(
        made.fleet
    )


def test_a_converted_status_keeps_the_name_medical_level_and_type_of_its_vehicle() -> None:
    helicopter = vehicle("a", LEFT, kind="SMUR.HELISMUR", team={"medicalLevel": "MED"}) | {
        "name": "HELI 01"
    }
    announced, made = (
        to_fire(listed(helicopter)),
        to_fire(listed(helicopter), changed("a", "ARRIVEE", 2)),
    )
    assert read(made)["a"] == read(announced)["a"] | {"state": state("ARRIVEE", 2)}
    assert (read(made)["a"]["name"], read(made)["a"]["team"], made.left_out) == (
        "HELI 01",
        {"medicalLevel": "MED"},
        "",
    )


@pytest.mark.parametrize("excess", (0, 1))
def test_a_vehicle_name_is_stored_whole_or_reported_as_lost_if_too_long(excess: int) -> None:
    name = "é" * (NAME_MAX_CHARACTERS + excess)
    announced = listed(vehicle("a", LEFT) | {"name": name})
    made = to_fire(announced, changed("a", "ARRIVEE", 2))
    assert read(to_fire(announced))["a"]["name"] == name
    assert (read(made)["a"].get("name"), "resource.name" in made.lost) == (
        (None, True) if excess else (name, False)
    )


def test_a_vehicle_list_updates_a_status_even_if_the_timestamp_is_unchanged() -> None:
    made = to_fire(TWO, listed(vehicle("a", LEFT | {"availability": False})))
    assert b'"availability":false' in made.messages[0]


@pytest.mark.parametrize(
    ("earlier", "later"),
    [("DECLENCHE", "DEPART"), ("DEPART", "ARRIVEE"), ("DEPART", "ANNULE"), ("FINPEC", "RETOUR")],
)
def test_a_history_with_equal_dates_gives_the_later_stage_in_whatever_order_it_is_listed(
    earlier: str, later: str
) -> None:
    same_time_in_utc = {"status": later, "datetime": "2026-01-12T07:01:00+00:00"}
    for history in permutations((state("DECISION", 0), state(earlier, 1), same_time_in_utc)):
        sent = listed(vehicle("a", *history), vehicle("b", LEFT))
        for made in to_fire(sent), to_fire(cancelled(sent)), to_fire(sent, changed("b", "PEC", 3)):
            assert (statuses(made)["a"], made.left_out) == (later, "")


def test_a_later_date_in_a_history_beats_a_later_stage() -> None:
    for history in permutations((state("RETOUR", 1), state("DEPART", 2))):
        assert statuses(to_fire(listed(vehicle("a", *history)))) == {"a": "DEPART"}


def test_a_later_message_replaces_a_status_of_the_same_date_even_with_an_earlier_stage() -> None:
    for correction in changed("a", "DECLENCHE", 1), listed(vehicle("a", state("DECLENCHE", 1))):
        assert statuses(to_fire(TWO, correction))["a"] == "DECLENCHE"


def test_an_older_vehicle_status_is_reported_and_does_not_replace_a_newer_one() -> None:
    for late, lost in ((changed("a", "ARRIVEE", 2), "state"), (TWO, "resource.state")):
        made = to_fire(TWO, changed("a", "PEC", 3), late)
        assert statuses(made)["a"] == "PEC" and lost in made.lost
        assert (
            "was delivered. The recipient does not read what this message says of a:"
            in made.left_out
        )
        assert isinstance(made.left_out, Cause) and "says of …:" in made.left_out.logged


@pytest.mark.parametrize("again", (1, 2, 3, 4, 5))
def test_vehicle_messages_redelivered_after_a_crash_give_the_same_vehicle_list(again: int) -> None:
    third = listed(vehicle("b"), vehicle("c", LEFT))
    messages = [
        TWO,
        changed("a", "ARRIVEE", 2),
        changed("b", "ARRIVEE", 2),
        third,
        changed("c", "PEC", 3),
    ]
    messages = [sent_at(f"09:0{minute}", each) for minute, each in enumerate(messages)]
    assert to_fire(*messages, *messages[-again:]) == to_fire(*messages)
    assert statuses(to_fire(*messages)) == {"b": "ARRIVEE", "c": "PEC"}


def test_a_late_vehicle_list_is_delivered_but_does_not_replace_the_stored_newer_list() -> None:
    old = listed(vehicle("old", LEFT)).replace(SENT.encode(), b"2026-01-12T08:00:00+00:00")
    assert statuses(to_fire(TWO, old)) == {"old": "DEPART", "a": "DEPART", "b": "DEPART"}
    assert statuses(to_fire(TWO, old, changed("a", "PEC", 3))) == {"a": "PEC", "b": "DEPART"}


def test_a_vehicle_listed_again_without_a_status_keeps_its_last_known_status() -> None:
    made = to_fire(
        TWO, changed("a", "ARRIVEE", 2), listed(vehicle("a", datetime="2026-01-12T09:42:10+01:00"))
    )
    assert (statuses(made), made.left_out) == ({"a": "ARRIVEE"}, "")


@pytest.mark.parametrize(
    "then",
    (
        (cancelled(TWO), listed(vehicle("a"))),
        (listed(vehicle("b")), listed(vehicle("a"))),
        (listed(vehicle("a", datetime="2026-01-12T08:42:11+00:00")),),
        (listed(vehicle("a", requestId="2")),),
        (listed(vehicle("a", missionId="2")),),
    ),
    ids=("cancelled", "released", "time", "request", "mission"),
)
def test_a_vehicle_on_a_new_mission_does_not_inherit_the_status_of_its_previous_one(
    then: tuple[bytes, ...],
) -> None:
    final = changed("a", "FINPEC", 2)
    for made in (to_fire(TWO, final, *then), to_fire(TWO, final, *then, final)):
        assert (
            made.messages == ()
            and "not delivered: RC-RI cannot describe a (state)" in made.left_out
        )


@pytest.mark.parametrize("field", ("requestId", "missionId"))
def test_a_vehicle_keeps_its_status_when_a_request_or_mission_id_is_added_but_not_when_changed(
    field: str,
) -> None:
    first, second = (listed(vehicle("a") | {field: value}) for value in "12")
    history = TWO, first, changed("a", "ARRIVEE", 2), listed(vehicle("a"))
    for made, status in ((to_fire(*history[:2]), "DEPART"), (to_fire(*history), "ARRIVEE")):
        assert (statuses(made), made.left_out) == ({"a": status}, "")
    assert "describe a (state)" in to_fire(*history, second).left_out


def test_a_cancelled_vehicle_gets_a_status_again_only_from_a_new_vehicle_list() -> None:
    history = TWO, cancelled(TWO), listed(vehicle("a")), changed("a", "ARRIVEE", 2)
    assert "send the current status in an RS-RI" in to_fire(*history).left_out
    made = to_fire(*history, listed(vehicle("a", state("ARRIVEE", 2))))
    assert (statuses(made), made.left_out) == ({"a": "ARRIVEE"}, "")


@pytest.mark.parametrize("step", (1, -1))
def test_a_vehicle_that_appears_twice_in_one_list_keeps_its_status(step: int) -> None:
    twice = listed(*(vehicle("a", LEFT), vehicle("a"))[::step], vehicle("b", LEFT))
    made = to_fire(twice, changed("b", "PEC", 3))
    assert (statuses(made), made.left_out, to_fire(twice).left_out) == (
        {"a": "DEPART", "b": "PEC"},
        "",
        "",
    )


@pytest.mark.parametrize("field", ("datetime", "requestId"))
def test_cancelling_a_past_mission_of_a_vehicle_keeps_the_newer_status_of_its_current_one(
    field: str,
) -> None:
    former = listed(vehicle("a", LEFT) | {field: LEFT["datetime"]})
    current = listed(vehicle("a", state("ARRIVEE", 2)) | {field: SENT}, vehicle("b", LEFT))
    assert statuses(to_fire(former, current, cancelled(former))) == {"a": "DEPART"}
    made = to_fire(former, current, cancelled(former), changed("b", "PEC", 3))
    assert statuses(made) == {"a": "ARRIVEE", "b": "PEC"}
    repeats = listed(vehicle("a", LEFT) | {field: SENT}, vehicle("b", LEFT))
    assert statuses(to_fire(former, repeats, cancelled(former), changed("b", "PEC", 3))) == {
        "b": "PEC"
    }


def test_a_cancellation_withdraws_a_vehicle_or_status_dated_before_it_but_no_later_status() -> None:
    made = to_fire(TWO, cancelled(listed(vehicle("a", datetime="2026-01-12T08:42:11+00:00"))))
    assert (read(made), made.left_out) == ({"a": read(to_fire(TWO))["a"]}, "")
    made = to_fire(TWO, cancelled(changed("a", "DEPART", 2)), changed("b", "PEC", 3))
    assert statuses(made) == {"b": "PEC"} and "without a (state)" in made.left_out
    assert (
        statuses(to_fire(TWO, cancelled(changed("a", "DEPART", 0)), changed("b", "PEC", 3)))["a"]
        == "DEPART"
    )


@pytest.mark.parametrize(
    "end", (listed(vehicle("b")), cancelled(TWO)), ids=("released", "cancelled")
)
def test_the_status_of_a_vehicle_that_is_no_longer_assigned_to_the_case_is_refused(
    end: bytes,
) -> None:
    with pytest.raises(NotConvertible) as refused:
        to_fire(TWO, end, changed("a", "RETOUR", 3))
    assert "not delivered: a has no current engagement" in refused.value.cause


def test_the_status_of_a_vehicle_listed_for_two_missions_applies_to_the_later_one() -> None:
    second = vehicle("a", state("DEPART", 20), datetime=state("", 20)["datetime"])
    both = listed(second, vehicle("a", state("FINPEC", 9), datetime=LEFT["datetime"]))
    told = use_case_in(to_fire(both, both).messages[0])["resourcesInfoCisu"]["resource"]
    assert [each["state"]["status"] for each in told] == ["DEPART", "FINPEC"]
    made = to_fire(both, changed("a", "ARRIVEE", 30), both, changed("a", "RETOUR", 10))
    assert (statuses(made), read(made)["a"]["datetime"]) == ({"a": "ARRIVEE"}, second["datetime"])


def test_a_vehicle_whose_status_was_cancelled_is_reported_with_each_list_that_lacks_it() -> None:
    wrong = changed("a", "ARRIVEE", 2)
    history = TWO, wrong, sent_at("08:50", cancelled(wrong)), wrong
    made = to_fire(*history, sent_at("08:51", changed("b", "ARRIVEE", 3)))
    assert (
        statuses(made) == {"b": "ARRIVEE"}
        and "was delivered, but without a (state)" in made.left_out
    )


def test_a_late_cancellation_clears_the_status_of_a_vehicle_that_a_newer_list_still_has() -> None:
    history = TWO, sent_at("08:51", listed(vehicle("a"))), sent_at("08:50", cancelled(TWO))
    assert "describe a (state)" in to_fire(*history, history[1]).left_out
    assert statuses(to_fire(*history, sent_at("08:52", changed("a", "PEC", 3)))) == {"a": "PEC"}


def test_a_vehicle_status_dated_in_the_future_does_not_hide_the_real_status() -> None:
    made = to_fire(listed(vehicle("a", AHEAD)), changed("a", "ARRIVEE", 2))
    assert (statuses(made), made.left_out) == ({"a": "ARRIVEE"}, "")
    made = to_fire(
        listed(vehicle("a", AHEAD)), changed("a", "ARRIVEE", 2), listed(vehicle("a", AHEAD))
    )
    assert statuses(made) == {"a": "ARRIVEE"} and "says of a:" in made.left_out
    for states in ((AHEAD, state("ARRIVEE", 2)), (state("ARRIVEE", 2), AHEAD)):
        made = to_fire(listed(vehicle("a", *states)))
        assert statuses(made) == {"a": "ARRIVEE"} and "says of a:" in made.left_out


def test_a_vehicle_status_from_a_sender_with_a_fast_clock_does_not_hide_the_real_status() -> None:
    way, now = conversion(HERE, THERE), parse_date_time(SENT)
    fleet = way.convert(sent_at("10:42", listed(vehicle("a", AHEAD))), now=now).fleet
    for real in (changed("a", "ARRIVEE", 2), listed(vehicle("a", state("ARRIVEE", 2)))):
        made = way.convert(real, fleet, now=now)
        assert (statuses(made), made.left_out) == ({"a": "ARRIVEE"}, "")


def test_a_vehicle_state_stored_in_the_older_format_is_read_and_stays_readable_in_that_format() -> (
    None
):
    class Former(msgspec.Struct, array_like=True):
        id: str
        engaged_at: str | None
        request_id: str | None
        type: str | None
        state: dict[str, Any] | None
        is_listed: bool

    written = [
        Former("a", SENT, None, "SMUR", AHEAD, True),
        Former("private", SENT, None, None, LEFT, True),
    ]
    fleet = msgspec.json.decode(msgspec.json.encode((written, 1.0)), type=Fleet)
    made = conversion(HERE, THERE).convert(changed("a", "ARRIVEE", 2), fleet)
    assert statuses(made) == {"a": "ARRIVEE"} and "without private (vehicleType)" in made.left_out
    vehicles, _ = msgspec.json.decode(
        msgspec.json.encode(made.fleet), type=tuple[list[Former], float]
    )
    assert vehicles == [Former("a", SENT, None, "SMUR", state("ARRIVEE", 2), True), written[1]]


@pytest.mark.parametrize(
    "message", (listed(vehicle("a", LEFT)), changed("a", "DEPART", 1)), ids=("RS-RI", "RS-SR")
)
def test_a_converted_cancellation_lists_only_its_vehicle_and_later_vehicle_lists_omit_it(
    message: bytes,
) -> None:
    made = to_fire(TWO, cancelled(message))
    assert statuses(made) == {"a": "DEPART"} and message_in(made.messages[0])["kind"] == "Cancel"
    assert statuses(to_fire(TWO, cancelled(message), changed("b", "PEC", 2))) == {"b": "PEC"}


def test_a_vehicle_whose_type_the_fire_service_lacks_is_reported_with_each_message() -> None:
    ambulance = vehicle("private", LEFT, kind="TSU.AMB")
    alone, mixed = to_fire(listed(ambulance)), listed(ambulance, vehicle("a", LEFT))
    assert (
        alone.messages == ()
        and "not delivered: RC-RI cannot describe private (vehicleType)" in alone.left_out
    )
    assert statuses(to_fire(mixed)) == {"a": "DEPART"} and "resource" in to_fire(mixed).lost
    assert "was delivered, but without private (vehicleType)" in to_fire(mixed).left_out
    status = to_fire(mixed, changed("private", "ARRIVEE", 2))
    assert statuses(status) == {"a": "DEPART"}
    assert (
        status.left_out
        == to_fire(mixed, changed("a", "ARRIVEE", 2)).left_out
        == to_fire(mixed).left_out
    )


def test_a_vehicle_without_a_status_is_reported_and_then_delivered_with_its_first_status() -> None:
    announced = listed(vehicle("a"))
    assert to_fire(announced).messages == () and "describe a (state)" in to_fire(announced).left_out
    assert statuses(to_fire(announced, changed("a", "DEPART", 1))) == {"a": "DEPART"}


def test_oversized_vehicle_state_drops_unlisted_vehicles_or_the_message_is_refused() -> None:
    third = "x" * (FLEET_MAX_BYTES // 3)
    made = to_fire(*(listed(vehicle(f"{third}{number}", LEFT)) for number in range(6)))
    assert made.messages and len(msgspec.json.encode(made.fleet)) <= FLEET_MAX_BYTES
    with pytest.raises(NotConvertible) as refused:
        to_fire(listed(*(vehicle(f"{third}{number}", LEFT) for number in range(3))))
    assert "too many vehicles" in refused.value.cause


def test_the_state_of_350_typical_vehicles_fits_within_the_size_limit() -> None:
    usual = {
        "requestId": f"{SDIS}.request.2026-000123",
        "missionId": "M1",
        "team": {"medicalLevel": "PARAMED"},
    }
    one = vehicle("", LEFT | {"availability": False}, **usual) | {"name": "SMUR Bourg-en-Bresse 1"}
    many = listed(
        *(one | {"resourceId": f"{SAMU_A}.resource.VLM{number}"} for number in range(350))
    )
    assert len(statuses(to_fire(many))) == 350
