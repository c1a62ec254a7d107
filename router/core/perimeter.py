"""Which models may leave the health force, and what a health actor sends to another force instead of the others.

Law: a model that `MAY_LEAVE` does not list goes from health actor to health actor alone, whatever the directory, the
sharing policy or the model pack say: they can forbid more, and allow nothing of it. What models leave open (free
content, a quoted message) leaves the force only when it names nothing of a patient.
"""

import re
from collections.abc import Mapping
from typing import Final

import orjson

from router.core.envelope import Reading
from router.core.error_codes import cause
from validators import KnownWhole, Pack

MAY_LEAVE: Final = frozenset(
    (
        "RC-DE",
        "RC-EDA",
        "RC-REF",
        "RC-RI",
        "RS-DR",
        "RS-RR",
        "EMSI",
        "GEO-POS",
        "GEO-REQ",
        "GEO-RES",
        "TECHNICAL",
        "TECHNICAL_NOREQ",
        "RS-ERROR",
        "RS-INFO",
        "customContent",
    )
)
"""The models shared between forces, and those that hold nothing of a case."""

CASE: Final = ("RC-EDA",)
RESOURCES: Final = ("RC-RI", "EMSI")
INSTEAD: Final[Mapping[str, tuple[str, ...]]] = {
    "RS-RI": RESOURCES,
    "RS-SR": RESOURCES,
    "RS-ER": RESOURCES,
}
"""What tells another force the same, as far as it may know: the first that the pack has. `CASE` for all others."""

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
"""What the health models call a patient's data, and no model that may leave calls anything."""

_NAMES: Final = "|".join((*HEALTH_ROOTS, *PATIENT_FIELDS)).lower()
_NAMED: Final = re.compile(
    # A field, an attribute or an element; also within a text that quotes JSON or XML.
    (
        rf"""["'<\s](?=\w)(?:(?<=["'])(?:{_NAMES})\\*["']\s{{0,99}}:|(?<=\s)(?:{_NAMES})\s{{0,99}}=\s{{0,99}}\\*["']"""
        rf"""|(?<=<)(?:[\w.-]{{1,99}}:)?(?:{_NAMES})(?:\s{{0,99}}/?>|\s{{1,99}}[\w:.-]{{1,99}}\s{{0,99}}=))"""
    ).encode()
).search
_ERROR_REPORT: Final = "RS-ERROR"  # its cause is a text that may quote the message


def kept_inside(found: Reading, body: bytes, pack: Pack) -> str | None:
    """Why a valid message may not leave the health force, for its sender; None when it may."""
    use_cases = found.use_cases
    if not MAY_LEAVE.issuperset(use_cases):
        use_case = next(case for case in use_cases if case not in MAY_LEAVE)
        choices, models = INSTEAD.get(use_case, CASE), {case.model for case in pack.manifest.use_cases}
        instead = next((model for model in choices if model in models), choices[-1])
        return cause("health_only", use_case=use_case, instead=instead)
    if type(use_cases) is KnownWhole and found.text is body and use_cases[0] != _ERROR_REPORT:
        return None
    if names_a_patient(_unescaped(found.text)) or (found.text is not body and names_a_patient(body)):
        return cause("patient_quoted", use_case=use_cases[0])
    return None


def _unescaped(text: bytes) -> bytes:
    """`text` is JSON, in which a name may be written with escapes."""
    return orjson.dumps(orjson.loads(text)) if rb"\u00" in text else text


def names_a_patient(text: bytes) -> bool:
    """Whether JSON text names a field of a patient or a health model: in any case (.NET writes `Patient`), and where it
    was escaped to stand in XML."""
    text = text.lower()
    if b"&" in text:
        text = text.replace(b"&quot;", b'"').replace(b"&lt;", b"<").replace(b"&gt;", b">")
    return _NAMED(text) is not None
