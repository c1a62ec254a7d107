"""Tells the fields that a conversion always loses from the values that did not fit.

A field is lost by design if each message that has it loses it: the reader's model lacks the field,
or it may not leave the health services. The tables are those of the shipped packs, and a test
compares them with what the conversions do (docs/concepts/conversions.md#lost-by-design).
"""

from collections.abc import Mapping
from functools import lru_cache
from typing import Final

from router.conversions.convert import TO_FIRE, TO_HEALTH, Side, plan_steps

_Fields = Mapping[str, str]
"""The names of lost fields, separated by blanks, for each use case as it was sent."""


def _in_cases(fields: str) -> _Fields:
    return {"RS-EDA": fields, "RS-EDA-MAJ": fields}


_BY_STEP: Final[Mapping[str, _Fields]] = {
    "v1_v2": {
        **_in_cases("decision.vehiculeType"),
        "RS-RI": "mobilizedResource.coord mobilizedResource.plate mobilizedResource.resourceType",
    },
    "v2_v1": _in_cases(
        "patient.administrativeFile.generalPractitioner patient.detail.medicalHistory "
        "patient.detail.treatment"
    ),
    "v2_v3": {**_in_cases("patient.healthMotive"), "GEO-POS": "position.receptionDatetime"},
    "v3_v2": {
        **_in_cases("decision.destination"),
        "RC-REF": "step",
        "RS-RI": "resource.patientId",
        "RS-URL": "code",
    },
    TO_FIRE: {
        "RS-EDA": "additionalInformation decision interventionType medicalNote owner patient "
        "perimeter location.detailedAddress.highway location.geometry.point.isAml "
        "qualification.details qualification.origin",
        "RS-RI": "resource.patientId",
    },
    TO_HEALTH: {
        "RC-EDA": "additionalInformation.customMap freetext newAlert referenceVersion "
        "initialAlert.attachment initialAlert.callTaker initialAlert.id initialAlert.location "
        "initialAlert.qualification initialAlert.reporting location.city.detail location.country "
        "location.geometry.point.coord.heading location.geometry.point.coord.speed "
        "location.geometry.sketch location.locID location.locLabel qualification.victims",
        "RC-RI": "resource.position",
    },
}
_WITHHELD: Final[_Fields] = {
    "RC-EDA": "additionalInformation",
    "RS-ERROR": "errorCause errorCode.statusString sourceMessage",
}
"""What never leaves the health services, even within one vhost (see `crossing.reduce_message`)."""
_UNCHECKED_CONTENT: Final = "content"
"""Stands for the texts of a bare answer, and for whatever a message has beside its use case."""


@lru_cache(maxsize=1024)
def lost_by_design(converted: str, use_case: str) -> frozenset[str]:
    """Return the names in an event's `lost` that say nothing about the message's values.

    Both arguments are the event's fields of these names.
    """
    tables = [_WITHHELD, *(_BY_STEP[step] for step in _steps_of(converted))]
    fields = (field for table in tables for field in table.get(use_case, "").split())
    return frozenset((_UNCHECKED_CONTENT, *fields))


def _steps_of(converted: str) -> list[str]:
    """Return the steps of a `Conversion.name`. A mere change of format has none."""
    match converted.split():
        case [source, source_perimeter, ">", target, target_perimeter]:
            return plan_steps(Side(source, source_perimeter), Side(target, target_perimeter))
    return []
