"""The rules of two vhosts of different perimeters, and messages about the vehicles of one case."""

from typing import Any

from msgspec.structs import replace

from router.conversions.convert import PERIMETERS, Side
from router.core.directory.clients import Client
from router.core.routing.decisions import Rules
from tests.support.conversions import SAMPLES
from tests.unit.router.conversions.making import whole
from tests.unit.router.core import making
from tests.unit.router.core.making import FIRE, FLAT, SAMU, SAMU2

HERE, THERE = Side("v3"), Side("v3", PERIMETERS[1])
CASE = "fr.health.samu440.C1"


def rules_between(here: Side, there: Side, *clients: Client) -> Rules:
    """Return rules with the given clients (or SAMU and SAMU2) here, and FIRE and FLAT elsewhere."""
    return making.rules_between(
        here, there, clients or (SAMU, SAMU2), (replace(FIRE, speaks_for=("fr.fire",)), FLAT)
    )


def vehicle(name: str, status: str, minute: int = 0) -> dict[str, Any]:
    found: dict[str, Any] = dict(SAMPLES["RS-RI"]["resourcesInfo"]["resource"][0])
    state = {"datetime": f"2026-01-12T08:{minute:02d}:00+01:00", "status": status}
    return found | {
        "resourceId": f"fr.health.samu440.resource.{name}",
        "vehicleType": "SMUR.VLM",
        "state": [state],
    }


def listed(identifier: str, *vehicles: dict[str, Any]) -> bytes:
    body = {"resourcesInfo": {"caseId": CASE, "resource": list(vehicles)}}
    return whole(body, SAMU.id, FIRE.id, f"{SAMU.id}_{identifier}")


def changed(identifier: str, of: dict[str, Any], status: str, minute: int) -> bytes:
    state = {"datetime": f"2026-01-12T08:{minute:02d}:00+01:00", "status": status}
    body = {"resourcesStatus": {"caseId": CASE, "resourceId": of["resourceId"], "state": state}}
    return whole(body, SAMU.id, FIRE.id, f"{SAMU.id}_{identifier}")


def engine_leaves(identifier: str) -> bytes:
    """The fire service lists its only vehicle: two messages for the health service."""
    engine = {**vehicle("a", "DEPART"), "vehicleType": "SIS"}
    engine["state"] = engine["state"][0]
    case = {"resourcesInfoCisu": {"caseId": CASE, "resource": [engine]}}
    return whole(case, SAMU.id, FLAT.id, f"{SAMU.id}_{identifier}")


def a_case(identifier: str = "1") -> bytes:
    return whole(SAMPLES["RS-EDA"], SAMU.id, FIRE.id, f"{SAMU.id}_{identifier}")


AMBULANCE = vehicle("private", "DEPART") | {"vehicleType": "TSU.AMB"}
