"""Vehicles of a case: one message that tells of them all each time (RC-RI), or several of what changed (RS-RI, RS-SR).

Law: the same message gives the same outputs again, also when the state is that after it or after the next ones: a crash
may bring back several. So the state remembers what the last messages told, each under its fingerprint.
"""

from collections.abc import Mapping
from hashlib import blake2b
from typing import Any, Final

import msgspec
from msgspec import Struct, structs

from router.conversions.context import Element
from router.conversions.verbs import latest

REMEMBERED: Final = 4
"""Messages: more than a crash brings back, since each is acknowledged before the next one goes out."""
_AROUND_BYTES: Final = 128
"""More than the JSON around a list of vehicles: field names, a fingerprint, the record's writer and time."""


class Told(Struct, frozen=True):
    """The status of each vehicle by the message `by`."""

    by: str
    statuses: Mapping[str, str]


class Answer(Struct, frozen=True):
    """The vehicles of the RC-RI that the message `by` became; none when it became no message."""

    by: str
    vehicles: tuple[dict[str, Any], ...]


class Fleet(Struct, frozen=True, omit_defaults=True):
    """What a recipient knows of a case's vehicles from one sender; nothing in it is about a patient.

    `vehicles` are as RC-RI tells them, without a `state` until one is known; `left_out` the ids of those that it cannot
    tell; `away` the last states of vehicles that are not listed any more, by id: they may come back. `answers` are what
    the last messages became. Of a sender of RC-RI, `told` is what its last messages said. The newest are the last.
    """

    vehicles: tuple[dict[str, Any], ...] = ()
    left_out: tuple[str, ...] = ()
    away: Mapping[str, dict[str, Any]] = {}
    answers: tuple[Answer, ...] = ()
    told: tuple[Told, ...] = ()

    def most_bytes(self) -> int:
        """The size of its JSON when all remembered messages are as long as the last one."""
        last = structs.replace(self, answers=(), told=self.told[-1:])
        return (REMEMBERED + 1) * (len(msgspec.json.encode(last)) + _AROUND_BYTES)


class Unannounced(Exception):
    """A status of a vehicle that no message has told of."""


def _fingerprint(identifier: str, body: Element) -> str:
    """Of the content too: a sender that uses an id again may say something new."""
    return blake2b(msgspec.json.encode((identifier, body)), digest_size=12).hexdigest()


def spread(body: Element, identifier: str, known: Fleet | None) -> tuple[list[tuple[str, Element]], Fleet]:
    """An RC-RI whose vehicles have the fields of RS-RI, as use cases: RS-RI when other vehicles are there than before,
    and an RS-SR for each vehicle that is new or has another status."""
    by = _fingerprint(identifier, body)
    states = {vehicle["resourceId"]: vehicle["state"][0] for vehicle in body["resource"]}
    statuses = {vehicle: state["status"] for vehicle, state in states.items()}
    told = known.told if known is not None else ()
    again = next((at for at in range(len(told))[-REMEMBERED:] if told[at].by == by), None)
    earlier = told if again is None else told[:again]
    before = earlier[-1].statuses if earlier else None
    messages: list[tuple[str, Element]] = []
    if before is None or before.keys() != statuses.keys():
        messages.append(("resourcesInfo", body))
    for vehicle, status in statuses.items():
        if before is None or before.get(vehicle) != status:
            change = {"caseId": body["caseId"], "resourceId": vehicle, "state": dict(states[vehicle])}
            messages.append(("resourcesStatus", change))
    if again is None:
        told = (*told[-REMEMBERED:], Told(by, statuses))  # one more: what the oldest is compared with
    return messages, Fleet(told=told)


def gather(body: Element, identifier: str, known: Fleet | None) -> tuple[Element | None, Fleet | None]:
    """An RS-RI or RS-SR with the fields of RC-RI, as one RC-RI with all vehicles whose state is known; None when there
    is none. The state is None for a vehicle that is left out. Raises Unannounced."""
    fleet = known = known or Fleet()
    by = _fingerprint(identifier, body)
    answer = next((each for each in known.answers if each.by == by), None)
    if answer is None:
        if "resource" in body:
            fleet = _announced(body["resource"], known)
        elif body["resourceId"] in known.left_out:
            return None, None
        else:
            fleet = _changed(body["resourceId"], body["state"], known)
        answer = Answer(by, tuple(vehicle for vehicle in fleet.vehicles if "state" in vehicle))
        fleet = structs.replace(fleet, answers=(*known.answers, answer)[-REMEMBERED:])
    return {"caseId": body["caseId"], "resource": answer.vehicles} if answer.vehicles else None, fleet


def _announced(vehicles: list[Element], known: Fleet) -> Fleet:
    """A new list of vehicles; a status that came alone may be newer than theirs."""
    states = {vehicle["resourceId"]: vehicle["state"] for vehicle in known.vehicles if "state" in vehicle}
    states = {**known.away, **states}
    told = tuple(vehicle for vehicle in vehicles if "vehicleType" in vehicle)
    for vehicle in told:
        found = (vehicle.get("state"), states.get(vehicle["resourceId"]))
        state = latest([state for state in found if state is not None])
        if state is not None:
            vehicle["state"] = state
    listed = {vehicle["resourceId"] for vehicle in vehicles}
    left_out = tuple(vehicle["resourceId"] for vehicle in vehicles if "vehicleType" not in vehicle)
    return Fleet(told, left_out, {vehicle: state for vehicle, state in states.items() if vehicle not in listed})


def _changed(identifier: str, state: Element, known: Fleet) -> Fleet:
    if all(vehicle["resourceId"] != identifier for vehicle in known.vehicles):
        raise Unannounced
    vehicles = tuple(
        {**vehicle, "state": latest([*([vehicle["state"]] if "state" in vehicle else []), state])}
        if vehicle["resourceId"] == identifier
        else vehicle
        for vehicle in known.vehicles
    )
    return structs.replace(known, vehicles=vehicles)
