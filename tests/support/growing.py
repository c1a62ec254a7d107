"""Valid messages made to grow or to take long when they are converted, and the hub that converts
them."""

from collections.abc import Callable
from datetime import UTC, datetime
from functools import cache
from typing import Any, NamedTuple

import orjson

from router.conversions.vehicles import Fleet
from router.core.directory.clients import Client, Format
from router.core.directory.version import Content, completed, next_version
from router.core.directory.vhosts import Vhost
from router.core.message.id_lengths import CONTENT_ID_MAX_CHARACTERS, ENVELOPE_ID_MAX_CHARACTERS
from router.core.routing.decide import decide
from router.core.routing.decisions import Convert, Decision, Rules
from router.core.routing.relay import convert_for_reader
from router.directory.rules import rules_of
from router.settings.config import Config
from tests.unit.router.conversions.making import SENT, pack, whole
from tests.unit.router.core.making import NOW, delivery

Json = dict[str, Any]
VHOSTS = (
    Vhost("v1", "v1", "15-15"),
    Vhost("v2", "v2", "15-15"),
    Vhost("v3", "v3", "15-15"),
    Vhost("fire", "v3", "15-18"),
)
CLIENTS = {
    f"fr.{'fire' if vhost.name == 'fire' else 'health'}.{vhost.name}-{form}": (vhost.name, form)
    for vhost in VHOSTS
    for form in Format
}
V1, V2, V3, FIRE = (
    "fr.health.v1-json",
    "fr.health.v2-json",
    "fr.health.v3-json",
    "fr.fire.fire-json",
)
V2_XML, V3_XML, FIRE_XML = "fr.health.v2-xml", "fr.health.v3-xml", "fr.fire.fire-xml"
LONG = "x" * 400_000
MANY_VEHICLES = 2000
"""With short ids, a list of so many is converted."""


class Sent(NamedTuple):
    """A message and the client that publishes it."""

    sender: str
    body: bytes


@cache
def hub() -> dict[str, Rules]:
    """Return the rules of each vhost, with default limits."""
    clients = tuple(
        Client(name, format=form, vhosts=(vhost,)) for name, (vhost, form) in CLIENTS.items()
    )
    version = next_version(
        None, completed(Content(clients, vhosts=VHOSTS), None), by="a test", at=datetime.now(UTC)
    )
    return dict(rules_of(Config(), version, {vhost.name: pack(vhost.pack) for vhost in VHOSTS}))


def decided(sent: Sent, fleet: Fleet | None = None) -> Decision:
    """Decide on a message and convert it, as a worker does."""
    rules, form = hub()[CLIENTS[sent.sender][0]], "xml" if sent.body.startswith(b"<") else "json"
    decision = decide(
        delivery(sent.body, f"{sent.sender}.out.message", content_type=f"application/{form}"),
        rules,
        NOW,
    )
    return convert_for_reader(decision, fleet, rules) if isinstance(decision, Convert) else decision


def send(sender: str, recipient: str, content: Json, /, **envelope: Any) -> Sent:
    """Build a message. `content` may replace fields of the header."""
    return Sent(sender, orjson.dumps(orjson.loads(whole(content, sender, recipient)) | envelope))


def alone(sender: str, recipient: str, content: Json) -> Sent:
    """Build a message without a header."""
    return send(
        sender,
        recipient,
        {},
        content=[{"jsonContent": {"embeddedJsonContent": {"message": content}}}],
    )


def _longest_id(prefix: str, filler: str = "x") -> str:
    """Return the longest id that the hub allows in the content of a message."""
    return prefix + filler * ((CONTENT_ID_MAX_CHARACTERS - len(prefix)) // len(filler))


def _longest_envelope_id(sender: str) -> str:
    return f"{sender}_".ljust(ENVELOPE_ID_MAX_CHARACTERS, "x")


def vehicles(count: int, **more: Any) -> list[Json]:
    least = {
        "datetime": SENT,
        "vehicleType": "SIS",
        "state": {"datetime": SENT, "status": "DEPART"},
    }
    return [
        {"resourceId": f"fr.fire.f.resource.{number}", **least, **more} for number in range(count)
    ]


def rc_ri(count: int, case_id: str = "fr.fire.f.K1", **more: Any) -> Json:
    return {"resourcesInfoCisu": {"caseId": case_id, "resource": vehicles(count, **more)}}


def rs_ri(listed: list[Json]) -> Json:
    listed = [each | {"state": [each["state"]]} for each in listed]
    return {"resourcesInfo": {"caseId": "fr.fire.f.K1", "resource": listed}}


def _decisions(owner: str = V3) -> Json:
    """Build a case whose decisions each become a medical note in v2."""
    decision = {"creation": SENT, "decisionType": "ORIENT", "operator": {"role": "ARM"}}
    decisions = [decision | {"destination": {"freetext": "CHU"}}] * 3500
    case = {
        "caseId": "fr.health.a.K1",
        "creation": SENT,
        "qualification": {},
        "location": {},
        "owner": owner,
    }
    return {"createCaseHealth": case | {"decision": decisions}}


def _diagnoses() -> Json:
    """Build a case in which each diagnosis of one patient becomes a medical note in v2."""
    hypothesis = {"otherDiagnosis": [{"code": "A00.0000", "label": "a"}] * 4000}
    patient = {"idPat": f"fr.health.a.patient.{LONG}", "hypothesis": hypothesis}
    return {
        "createCaseHealth": _decisions()["createCaseHealth"]
        | {"decision": [], "patient": [patient]}
    }


def _nested(levels: int, inner: Json) -> Json:
    for _ in range(levels):
        inner = {"n" * 64: inner}
    return inner


def _deep_xml() -> Sent:
    """Build free content in which each of many deep elements has an attribute, which is a
    warning."""
    text = alone(V3_XML, V3, {"customContent": _nested(190, {"a": [""] * 500})}).body
    return Sent(V3_XML, pack("v3").xml.write_message(text).replace(b"<a></a>", b'<a b=""/>'))


def _open_fields() -> Sent:
    """Build a header that XML cannot carry twice: a text needs a repair, and an open field has many
    long paths."""
    extra = _nested(240, {f"a{number}": [] for number in range(15_000)})
    return send(V3, V3_XML, rs_ri(vehicles(1)) | {"messageId": "\x0b", "extra": extra})


_PARTY = {"name": "a", "URI": "b"}
_ADDRESS = {"explicitAddressScheme": _longest_id(""), "explicitAddressValue": V3}
TOO_LARGE: dict[str, Callable[[], Sent]] = {
    "sender's name in each RS-SR": lambda: send(
        FIRE, V3, rc_ri(MANY_VEHICLES) | {"sender": _PARTY | {"name": _longest_id("")}}
    ),
    "recipients in each RS-SR": lambda: send(FIRE, V3, rc_ri(300) | {"recipient": [_PARTY] * 9000}),
    "id in each RS-SR": lambda: send(
        FIRE, V3, rc_ri(MANY_VEHICLES), distributionID=_longest_envelope_id(FIRE)
    ),
    "address in each RS-SR": lambda: send(
        FIRE,
        V3,
        rc_ri(MANY_VEHICLES),
        descriptor={"language": "fr-FR", "explicitAddress": _ADDRESS},
    ),
    "caseId in each RS-SR": lambda: send(FIRE, V3, rc_ri(MANY_VEHICLES, _longest_id("fr.fire.f."))),
    "folded caseId in each RS-SR": lambda: send(
        FIRE, V2, rc_ri(MANY_VEHICLES // 2, _longest_id("", "_"))
    ),
    "escaped name in each RS-SR": lambda: send(
        FIRE,
        V3_XML,
        rc_ri(MANY_VEHICLES // 4) | {"sender": _PARTY | {"name": _longest_id("", "&")}},
    ),
    "thousands of vehicles": lambda: send(FIRE, V3, rc_ri(4500)),
    "owner in each note": lambda: send(V3, V2, _decisions(f"fr.health.{LONG[:100_000]}")),
    "patient in each note": lambda: send(V1, V2, _diagnoses()),
    "name around each item in XML": lambda: alone(
        V3, V3_XML, {"customContent": {LONG[:10_000]: [0] * 30_000}}
    ),
    "name around each item in XML, after a repair": lambda: alone(
        V3, V2_XML, {"customContent": {"a": "\x0b", LONG[:10_000]: [0] * 30_000}}
    ),
    "long numbers in XML": lambda: alone(V3, V3_XML, {"customContent": {"😀": [1e308] * 30_000}}),
    "escapes in XML": lambda: alone(V3, V3_XML, {"customContent": {"a": "😀" + "&" * 1_000_000}}),
}
"""Their results are larger than the hub allows."""
COSTLY: dict[str, Callable[[], Sent]] = {
    "id hashed for each note": lambda: send(
        V3, V2, _decisions(), distributionID=_longest_envelope_id(V3)
    ),
    "id to unfold": lambda: send(FIRE, V2, rc_ri(300, _longest_id("fr.hub.id-_-.x", "_5f_"))),
    "paths of repaired fields": _open_fields,
    "paths of warnings": _deep_xml,
    "unknown fields of a header": lambda: send(
        FIRE, V3_XML, rc_ri(300) | {f"a{n}": 0 for n in range(30_000)}
    ),
    "one vehicle many times": lambda: send(V3, FIRE_XML, rs_ri(vehicles(1) * 4000)),
    "as many vehicles as pass": lambda: send(FIRE, V2, rc_ri(MANY_VEHICLES)),
}
"""The work on them could be much larger than their results."""
