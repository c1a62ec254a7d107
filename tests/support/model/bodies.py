"""The bytes of the model test's messages, made of the examples that the specifications publish."""

import json
from copy import deepcopy
from datetime import UTC, datetime, timedelta
from functools import cache
from pathlib import Path
from typing import NamedTuple

from admin.models.examples import example
from admin.models.fields import Models
from tests.support import messages
from tests.support.conversions import HEADER
from tests.support.messages import Body
from tests.support.model.ledger import CANARY, Violation
from tests.support.model.oracle import VHOSTS, Inbox, Message, is_health
from tests.support.sabotage import POISON
from validators import Pack, load_pack
from validators.manifest import UseCase

SCHEMAS = Path(__file__).parents[3] / "schemas"
SHORT_LIFE_SECONDS = 1.0
_FIRST_STATUS = datetime(2026, 1, 13, tzinfo=UTC)
_STATUSES = ("DEPART", "ARRIVEE", "RETOUR")


class Read(NamedTuple):
    """A message as a client understands it. `text` is JSON, whatever its format was."""

    id: str
    sender: str
    use_case: str
    body: Body
    text: str
    is_xml: bool


@cache
def _pack(name: str) -> Pack:
    return load_pack(SCHEMAS / name)


@cache
def use_cases(pack: str) -> dict[str, UseCase]:
    return {case.model: case for case in _pack(pack).manifest.use_cases if case.model != "RC-DE"}


@cache
def _examples(pack: str) -> dict[str, Body]:
    models = Models(SCHEMAS / pack)
    return {name: example(models, case.root) for name, case in use_cases(pack).items()}


def write(
    message: Message, identifier: str, story: str, number: int
) -> tuple[bytes, tuple[str, ...]]:
    """Return the bytes of a story's n-th message, and the times of the statuses in it, which no
    other one has."""
    pack = VHOSTS[message.vhost].pack
    case = use_cases(pack)[message.use_case]
    life_seconds = SHORT_LIFE_SECONDS if message.short_lived else 3600.0
    if message.flaw == "expired":
        life_seconds = -60.0
    whole = messages.message(
        message.sender, message.to, identifier=identifier, expires_in_seconds=life_seconds
    )
    status = "Exercise" if message.exercise else "Actual"
    whole |= {"distributionKind": message.kind, "distributionStatus": status}
    inner = messages.inner(whole)
    header = {name: inner[name] for name in HEADER} | {"kind": message.kind, "status": status}
    body = deepcopy(_examples(pack)[message.use_case])
    if "caseId" in body:
        body["caseId"] = f"fr.health.model.{story}C{message.case}"
    if is_health(message.sender):
        _add_canary(message.use_case, body)
    if message.padding_bytes:
        body["request"]["freetext"] = "x" * message.padding_bytes
    if message.about:
        body = {"distributionID": message.about}
    if message.poison:
        whole["descriptor"]["explicitAddress"]["explicitAddressScheme"] = POISON.decode()
    times = _add_vehicles(message, body, number)
    inner.clear()
    inner.update((header if case.header else {}) | {case.root: body})
    for about in message.also_about:
        further = inner | {case.root: {"distributionID": about}}
        whole["content"].append({"jsonContent": {"embeddedJsonContent": {"message": further}}})
    # As XML has it, or that would look older than JSON.
    written = messages.encoded(messages.to_the_second(whole))
    if message.xml:
        written = _pack(pack).xml.write_message(written)
    flawed = {"invalid": written.replace(status.encode(), b"Bogus"), "cut_json": written[:-1]}
    return flawed.get(message.flaw, written), times


def _add_canary(use_case: str, body: Body) -> None:
    if use_case in ("RS-EDA", "RS-EDA-MAJ"):
        body["patient"][0]["identity"]["nonStrictFeatures"]["lastName"] = CANARY
        body["medicalNote"][0]["freetext"] = CANARY
    elif use_case == "RS-RI" and "patientId" in body["resource"][0]:
        body["resource"][0]["patientId"] = CANARY
    elif use_case == "RC-EDA":
        body["additionalInformation"] = {"customMap": [{"key": "patient", "value": CANARY}]}
    elif use_case == "RS-ERROR":
        body |= {"errorCause": f"{CANARY} est inconnu", "sourceMessage": {"note": CANARY}}


def _add_vehicles(message: Message, body: Body, number: int) -> tuple[str, ...]:
    def vehicle(index: int) -> Body:
        at = (_FIRST_STATUS + timedelta(minutes=number, seconds=index)).isoformat()
        state = {"datetime": at, "status": _STATUSES[number % len(_STATUSES)]}
        return {"resourceId": f"fr.exemple.auteur.resource.V{index}", "state": state}

    if message.use_case == "RS-SR":
        body |= vehicle(message.vehicles)
        return (body["state"]["datetime"],)
    if message.use_case not in ("RS-RI", "RC-RI"):
        return ()
    body["resource"] = [
        body["resource"][0] | vehicle(index + 1) for index in range(message.vehicles)
    ]
    times = tuple(each["state"]["datetime"] for each in body["resource"])
    if message.use_case == "RS-RI":
        for each in body["resource"]:
            each["state"] = [each["state"]]
    return times


def read(payload: bytes, inbox: Inbox) -> Read:
    """Understand what came to an inbox. Raises Violation unless it is valid there."""
    name = VHOSTS[inbox.vhost].pack
    is_xml = payload.startswith(b"<")
    text = _pack(name).xml.read_message(payload).json if is_xml else payload
    if _pack(name).validate_message(text).faults:
        raise Violation(
            "a client can read what it gets", f"{' '.join(inbox)} got {payload[:2000]!r}"
        )
    whole = json.loads(text)
    inner = messages.inner(whole)
    case = next(case for case in use_cases(name).values() if case.root in inner)
    return Read(
        whole["distributionID"],
        whole["senderID"],
        case.model,
        inner[case.root],
        text.decode(),
        is_xml,
    )
