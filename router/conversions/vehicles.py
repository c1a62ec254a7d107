"""Convert messages about vehicles between the fire service (RC-RI) and the health force (RS-RI, RS-SR).

Law (docs/conversions.md#vehicles): each vehicle of a message reaches the recipient, or the sender is told why not.
An RC-RI needs no earlier message. An RS-SR does: it names neither the vehicle's type nor the case's other vehicles.
"""

from typing import Final

import msgspec
from msgspec import Struct, structs

from router.conversions.context import Context, Element
from router.conversions.refusals import refusal
from router.conversions.verbs import latest
from validators.dates import parse_date_time

FLEET_MAX_BYTES: Final = 64 * 1024
"""The JSON of one case: some 300 vehicles."""
NAMED_MAX: Final = 10
NAMED_MAX_CHARACTERS: Final = 256
"""A report names at most this many vehicles, with ids truncated to this length."""


class Vehicle(Struct, frozen=True, array_like=True):
    """The fields that an RC-RI requires of a vehicle, and the request that it answers. None is free text."""

    id: str
    engaged_at: str | None
    request_id: str | None
    type: str | None
    """None when RC-RI has no code for it."""
    state: Element | None
    is_listed: bool
    """Whether the newest RS-RI has it."""


class Fleet(Struct, frozen=True, array_like=True):
    """The vehicles of one case, as one sender announced them to one recipient."""

    vehicles: tuple[Vehicle, ...] = ()
    listed_at: float = 0.0
    """When the newest RS-RI was sent, in epoch seconds."""


class Gathered(Struct, frozen=True):
    """The body of an RC-RI, or None if it would have no vehicle. `left_out` is the cause for the sender's report."""

    body: Element | None
    fleet: Fleet
    left_out: str


def spread(body: Element) -> list[tuple[str, Element]]:
    """Return an RS-RI and one RS-SR for each of its vehicles. `body` is an RC-RI that has the fields of RS-RI."""
    statuses = [
        {"caseId": body["caseId"], "resourceId": vehicle["resourceId"], "state": dict(vehicle["state"][0])}
        for vehicle in body["resource"]
    ]
    return [("resourcesInfo", body), *(("resourcesStatus", status) for status in statuses)]


def gather(body: Element, context: Context, known: Fleet, cancels: bool) -> Gathered:
    """Make an RC-RI of an RS-RI or an RS-SR that has the fields of RC-RI. Raises NotConvertible."""
    if "resource" in body:
        concerned = told = body["resource"]
        fleet = _apply_list(told, context, known, cancels)
    else:
        vehicle = next((each for each in known.vehicles if each.id == body["resourceId"]), None)
        if vehicle is None:
            raise refusal("unannounced_vehicle")
        concerned = [_as_element(structs.replace(vehicle, state=body["state"]))]
        fleet = _apply_status(vehicle, body["state"], context, known, cancels)
        # A Cancel that listed the case's other vehicles would cancel them too.
        alone = cancels or vehicle.type is None
        listed = (_as_element(each) for each in fleet.vehicles if each.is_listed or each.id == vehicle.id)
        told = concerned if alone else list(listed)
    told = [each for each in told if "vehicleType" in each and "state" in each]
    left_out = _explain_left_out(concerned, delivered=bool(told))
    if left_out:
        context.lost["resource"] = None
    return Gathered({"caseId": body["caseId"], "resource": told} if told else None, _bound(fleet), left_out)


def _apply_list(elements: list[Element], context: Context, known: Fleet, cancels: bool) -> Fleet:
    """Give each vehicle of an RS-RI its newest state, and return the fleet after that message."""
    sent_at = parse_date_time(context.sent)
    replaces = not cancels and sent_at >= known.listed_at  # a retried or replayed list may be an old one
    vehicles = {each.id: structs.replace(each, is_listed=False) if replaces else each for each in known.vehicles}
    for element in elements:
        before, own = vehicles.get(element["resourceId"]), element.get("state")
        newest = _newest(before.state if before else None, own)
        state = own if cancels and own else newest
        if state is not None:
            element["state"] = state
        if own is not None and state is not own:
            context.lost["resource.state"] = None
        vehicles[element["resourceId"]] = Vehicle(
            element["resourceId"],
            element.get("datetime"),
            element.get("requestId"),
            element.get("vehicleType"),
            newest,
            replaces or (not cancels and before is not None and before.is_listed),
        )
    return Fleet(tuple(vehicles.values()), sent_at if replaces else known.listed_at)


def _apply_status(vehicle: Vehicle, state: Element, context: Context, known: Fleet, cancels: bool) -> Fleet:
    """Return the fleet after an RS-SR. A cancelled status is forgotten, so that no later RC-RI repeats it."""
    if cancels:
        kept = None if vehicle.state == state else vehicle.state
    elif (kept := _newest(vehicle.state, state)) is not state:
        context.lost["state"] = None
    changed = structs.replace(vehicle, state=kept)
    return Fleet(tuple(changed if each is vehicle else each for each in known.vehicles), known.listed_at)


def _newest(known: Element | None, new: Element | None) -> Element | None:
    return latest([state for state in (known, new) if state is not None])


def _as_element(vehicle: Vehicle) -> Element:
    fields = {
        "datetime": vehicle.engaged_at,
        "resourceId": vehicle.id,
        "requestId": vehicle.request_id,
        "vehicleType": vehicle.type,
        "state": vehicle.state,
    }
    return {name: value for name, value in fields.items() if value is not None}


def _explain_left_out(elements: list[Element], delivered: bool) -> str:
    """Name the vehicles that an RC-RI cannot have, each with the field that it lacks; return "" if there is none."""
    missing = [
        f"{each['resourceId'][:NAMED_MAX_CHARACTERS]} ({'state' if 'vehicleType' in each else 'vehicleType'})"
        for each in elements
        if "vehicleType" not in each or "state" not in each
    ]
    if not missing:
        return ""
    named = ", ".join(missing[:NAMED_MAX]) + (f" (+{len(missing) - NAMED_MAX})" if len(missing) > NAMED_MAX else "")
    return refusal("vehicles_partly_delivered" if delivered else "vehicles_not_delivered", vehicles=named).cause


def _bound(fleet: Fleet) -> Fleet:
    """Forget the vehicles that are no longer listed if the fleet is too large. Raises NotConvertible if it still is."""
    if len(msgspec.json.encode(fleet)) <= FLEET_MAX_BYTES:
        return fleet
    fleet = Fleet(tuple(each for each in fleet.vehicles if each.is_listed), fleet.listed_at)
    if len(msgspec.json.encode(fleet)) > FLEET_MAX_BYTES:
        raise refusal("vehicles_too_large")
    return fleet
