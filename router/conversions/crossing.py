"""Lists the message types and fields that health services may send to fire or police services.

See docs/reference/shared-fields.md.

Invariant: a conversion lets out only the models and the fields that are listed here. A pack may
let a new model out unconverted (see `perimeter.may_leave`).
"""

from collections.abc import Mapping
from typing import Any, Final

import orjson
from msgspec import Struct

from router.conversions.context import Context, Element, FieldPath, Rule, find_messages, get
from router.conversions.refusals import refusal
from router.conversions.size_budget import SizeBudget
from router.conversions.whitelist import Shape, keep
from validators.manifest import Manifest


class Crossing(Struct, frozen=True):
    """A message type that may leave the health services: its root element and allowed fields.

    If `fields` is None, the model has no field for patient data and may be sent whole.
    """

    root: str
    fields: Shape | None = None


def _fields(plain: str = "", **classes: Shape) -> Shape:
    return {**dict.fromkeys(plain.split()), **classes}


_PARTY: Final = _fields("name URI")
HEADER: Final = _fields("messageId sentAt kind status", sender=_PARTY, recipient=_PARTY)
"""The header fields that may be sent. The schemas allow extra fields, which could hold anything."""

_CODE: Final = _fields("code label")
_CONTACT: Final = _fields("channel type detail")
_QUALIFICATION: Final = _fields(
    riskThreat=_CODE,
    whatsHappen=_CODE,
    locationKind=_CODE,
    healthMotive=_CODE,
    victims=_fields("count mainVictim freetext"),
)
_LOCATION: Final = _fields(
    "locID locLabel name country freetext",
    externalLocationId=_fields("source value"),
    detailedAddress=_fields("complete number", wayName=_fields("complete type name")),
    city=_fields("name inseeCode detail"),
    access=_fields(
        "floor roomNumber interphone accessCode elevator buildingName entrance entity phoneNumber"
    ),
    geometry=_fields(
        "datetime sketch", point=_fields(coord=_fields("lat lon height heading speed precision"))
    ),
    externalInfo=_fields("freetext type uri"),
)
_ALERT: Final = _fields(
    "id reception reporting",
    notes=_fields("creation freetext"),
    caller=_fields(
        "language type communication freetext",
        callerContact=_CONTACT,
        callbackContact=_CONTACT,
        detailedName=_fields("complete lastName firstName"),
    ),
    location=_LOCATION,
    qualification=_QUALIFICATION,
    callTaker=_fields("organization controlRoom role calltakerId", calltakerContact=_CONTACT),
    attachment=_fields("description mimeType size URI derefURI digest"),
)
_CASE: Final = _fields(
    "caseId senderCaseId creation referenceVersion freetext",
    qualification=_QUALIFICATION,
    location=_LOCATION,
    initialAlert=_ALERT,
    newAlert=_ALERT,
)
_POINT: Final = _fields("lat lon height")
STATE: Final = _fields("datetime status availability")
STATUS: Final = _fields("caseId resourceId", state=STATE)
"""The fields of a vehicle's status (RS-SR) that go into the fire service's list."""
_VEHICLE: Final = _fields(
    "datetime resourceId requestId missionId operationId orgId centerName vehicleType name "
    "centerCity freetext",
    team=_fields("medicalLevel name"),
    state=STATE,
    position=_fields("datetime speed", coord=_POINT),
    contact=_fields("type details"),
)
_REQUEST: Final = _fields("requestId datetime convention purpose deadline freetext")
_RESPONSE: Final = _fields("datetime answer deadline freetext")
_POSITION: Final = _fields(
    "resourceId datetime speed cap move engineOn groundStatus status engagedStatus", coord=_POINT
)
_RESOURCE: Final = _fields(
    "resourceId orgId name resourceType nature mobility capacity", contacts=_fields("type details")
)

CROSSING: Final[Mapping[str, Crossing]] = {
    "RC-EDA": Crossing("createCase", _CASE),
    "RC-RI": Crossing("resourcesInfoCisu", _fields("caseId", resource=_VEHICLE)),
    "RS-DR": Crossing("resourcesRequest", _fields("caseId status", request=_REQUEST)),
    "RS-RR": Crossing("resourcesResponse", _fields("caseId requestId", response=_RESPONSE)),
    "RC-REF": Crossing("reference", _fields("distributionID refused errorDistributionID step")),
    "RS-ERROR": Crossing(
        "error", _fields("referencedDistributionID", errorCode=_fields("statusCode"))
    ),
    "GEO-POS": Crossing("geoPositionsUpdate", _fields(position=_POSITION)),
    "GEO-REQ": Crossing("geoResourcesRequest", _fields("resourceId")),
    "GEO-RES": Crossing("geoResourcesDetails", _fields(resource=_RESOURCE)),
    "EMSI": Crossing("emsi"),
    "RC-DE": Crossing("distributionElement"),
    "RS-INFO": Crossing("info"),
    "TECHNICAL": Crossing("technical"),
    "TECHNICAL_NOREQ": Crossing("technicalNoreq"),
    "customContent": Crossing("customContent"),
}
"""The message types that health services may send to fire or police services, by name."""
BY_ROOT: Final = {crossing.root: crossing for crossing in CROSSING.values()}

_LEAVES_AS: Final = {
    "createCaseHealth": "createCase",
    "resourcesInfo": "resourcesInfoCisu",
    "resourcesStatus": "resourcesInfoCisu",
}
"""The health models that are converted for the fire service, and what they become."""
_LET_OUT_BY_RULES: Final[Mapping[str, tuple[FieldPath, ...]]] = {
    "createCaseHealth": (
        ("owner",),
        ("qualification", "details", "priority"),
        ("location", "detailedAddress", "highway"),
        ("location", "geometry", "point", "isAml"),
    ),
}
"""The fields that the rules of `15-15_15-18.toml` let out, although no whitelist has them."""

HEALTH_ROOTS: Final = (
    "createCaseHealth",
    "createCaseHealthUpdate",
    "resourcesInfo",
    "resourcesStatus",
    "resourcesEngagement",
    "rpis",
    "interventionReport",
    "documentLink",
    "appointment",
)
PATIENT_FIELDS: Final = (
    "administrativeFile",
    "age",
    "birthDate",
    "birthName",
    "careLevel",
    "externalId",
    "generalPractitioner",
    "hypothesis",
    "idPat",
    "identity",
    "mainDiagnosis",
    "medicalHistory",
    "medicalNote",
    "nonStrictFeatures",
    "otherDiagnosis",
    "patient",
    "patientId",
    "residentialAddress",
    "rppsId",
    "sex",
    "strictFeatures",
    "treatment",
    "weight",
)
"""The health models' names for patient data, which no model in `CROSSING` uses."""
_PRIVATE: Final = frozenset(name.lower() for name in (*HEALTH_ROOTS, *PATIENT_FIELDS))
VEHICLE_ROOTS: Final = ("resourcesInfo", "resourcesStatus", "resourcesEngagement")
VEHICLE_FIELDS: Final = frozenset(
    """
    availability caseId centerCity centerName contact coord datetime details freetext heading height
    lat lon medicalLevel missionId mobilizedResource name orgId plate precision requestId resource
    resourceId resourceType speed state status team teamCare type vehicleType vehiculeType
    """.split()
)
"""The fields that the shipped packs have under `VEHICLE_ROOTS`, without `patientId`."""

NO_CAUSE: Final = (
    "Le motif ne quitte pas la force santé : appelez l'émetteur de ce rapport. / "
    "The cause does not leave the health force: call the sender of this report."
)
STATUS_NAMES: Final[Mapping[int, str]] = {
    100: "DELIVERY_MODE_INCONSISTENCY",
    101: "NOT_ALLOWED_CONTENT_TYPE",
    102: "UNRECOGNIZED_MESSAGE_FORMAT",
    200: "SENDER_INCONSISTENCY",
    300: "INVALID_MESSAGE",
    301: "SCHEMA_NOT_FOUND",
    400: "EXPIRED_MESSAGE_BEFORE_ROUTING",
    500: "DEAD_LETTER_QUEUED",
    501: "UNROUTABLE_MESSAGE",
    600: "MESSAGE_CONVERSION_ERROR",
    700: "INTERNAL_CLIENT_ERROR",
    701: "CASE_ALREADY_EXISTS",
    702: "WRONG_MESSAGE_SEQUENCE",
    703: "UNKNOWN_SENDER",
    704: "INSUFFICIENT_DATA",
}
"""The standard `statusString` of each error code. The string that a client sends is free text."""
_CUSTOM_MAP: Final = ("additionalInformation", "customMap")
KEEP_HEADER: Final = keep(HEADER)
_KEEP_ERROR: Final = keep(BY_ROOT["error"].fields or {})


def limit_fields(root: str) -> tuple[Rule, ...]:
    """Return the rules that keep only the fields which may leave the health services.

    A model that may be sent whole has no rules. Raises KeyError if content with this root element
    may not leave at all.
    """
    if root == "error":
        return (reduce_report,)
    fields = BY_ROOT[root].fields
    return () if fields is None else (keep(fields),)


def is_private_name(name: str) -> bool:
    """Return whether the health models use this name only for patient data or for themselves."""
    return name.lower() in _PRIVATE


def field_may_leave(root: str, way: FieldPath) -> bool:
    """Return whether the field at this path of a use case may leave the health services."""
    crossing = BY_ROOT.get(_LEAVES_AS.get(root, root))
    if crossing is None:
        return False
    shape = STATUS if root == "resourcesStatus" else crossing.fields
    is_let_out = any(way[: len(each)] == each for each in _LET_OUT_BY_RULES.get(root, ()))
    return is_let_out or _may_leave(_nested(way, None), shape)


def _nested(way: FieldPath, value: Any) -> Any:
    for name in reversed(way):
        value = {name: value}
    return value


def may_become_text(root: str, way: FieldPath, value: Any) -> bool:
    """Return whether the value at the path `way` may be copied into a free-text field.

    In a model that can leave the health force, only whitelisted fields may be copied: no later
    check would detect forbidden data inside free text. If such a model has no whitelist, only the
    fields that are named like patient data are excluded.
    """
    if root not in BY_ROOT:
        return True
    return _may_leave(_nested(way, value), BY_ROOT[root].fields)


def _may_leave(value: Any, shape: Shape | None) -> bool:
    if type(value) is list:
        return all(_may_leave(item, shape) for item in value)
    for name, inner in value.items() if type(value) is dict else ():
        is_listed = name.lower() not in _PRIVATE if shape is None else name in shape
        if not is_listed or not _may_leave(inner, shape and shape[name]):
            return False
    return True


def without_patient_id(root: str, field: str, value: Any) -> Any:
    """Return what may become text of a field's value, or None: never a vehicle's patient id.

    A SAMU may pass a vehicle's texts on to the fire service, joined or wrapped so that the hub
    would not find the id again (docs/concepts/conversions.md#text). A field that only an imported
    pack has could be that id under another name.
    """
    if root not in VEHICLE_ROOTS:
        return value
    if field not in VEHICLE_FIELDS:
        return None
    if type(value) is list:
        return [without_patient_id(root, field, item) for item in value]
    if type(value) is dict:
        return {
            name: without_patient_id(root, name, inner)
            for name, inner in value.items()
            if name in VEHICLE_FIELDS
        }
    return value


def stays_in_case(root: str, field: str) -> bool:
    """Return whether this field of a case (patients, notes…) must stay within health services."""
    return root in ("createCaseHealth", "createCaseHealthUpdate") and field not in _CASE


def reduce_message(
    text: bytes, manifest: Manifest
) -> tuple[bytes, tuple[str, ...], tuple[str, ...]]:
    """Strip a valid message of the unstructured content that may not leave health services.

    That content is the texts of error reports, a case's `additionalInformation` if it has a
    `customMap`, and unknown fields around each use case. Return the message, the lost fields and
    the filled fields. Raises NotConvertible.
    """
    envelope = orjson.loads(text)
    context = Context({}, "", "", "", "", SizeBudget(0))
    messages = find_messages(envelope)
    for message in messages:
        case = message.get("createCase")
        if isinstance(case, dict) and get(case, _CUSTOM_MAP):
            del case["additionalInformation"]
            context.lost["additionalInformation"] = None
        roots = (each.root for each in manifest.use_cases)
        use_cases = {root: message.pop(root) for root in roots if root in message}
        KEEP_HEADER(message, context)
        if "error" in use_cases:
            reduce_report(use_cases["error"], context)
        message.update(use_cases)
    contents = [
        {"jsonContent": {"embeddedJsonContent": {"message": message}}} for message in messages
    ]
    if contents != envelope["content"]:  # the models allow fields beside `message`
        envelope["content"] = contents
        context.lost["content"] = None
    try:
        return orjson.dumps(envelope), tuple(context.lost), tuple(context.filled)
    except orjson.JSONEncodeError:
        raise refusal("too_deep") from None


def reduce_report(error: Element, context: Context) -> None:
    """Reduce a client's error report to its code and the id of the message that it refers to.

    The two texts that the model requires are replaced by standard texts.
    """
    code = error.get("errorCode") or {}
    name = STATUS_NAMES.get(code.get("statusCode", 0), "ERROR")
    if code.get("statusString") == name:
        del code["statusString"]
    else:
        context.filled["errorCode.statusString"] = None
    if error.get("errorCause") == NO_CAUSE:
        del error["errorCause"]
    else:
        context.filled["errorCause"] = None
    _KEEP_ERROR(error, context)
    error.setdefault("errorCode", {})["statusString"] = name
    error["errorCause"] = NO_CAUSE
