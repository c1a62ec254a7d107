"""Maps the Java class names that national configuration files use to the names of the models."""

from collections.abc import Mapping
from typing import Final

CLASSES: Final[Mapping[str, tuple[str, ...]]] = {
    "AppointmentWrapper": ("RS-SAS-RDV",),
    "CreateCaseWrapper": ("RC-EDA",),
    "CreateCaseHealthWrapper": ("RS-EDA",),
    "CreateCaseHealthUpdateWrapper": ("RS-EDA-MAJ",),
    "CustomContentWrapper": ("customContent",),
    "CustomMessage": ("customContent",),
    "DocumentLinkWrapper": ("RS-URL",),
    "EmsiWrapper": ("EMSI",),
    "ErrorWrapper": ("RS-ERROR",),
    "GeoPositionsUpdateWrapper": ("GEO-POS",),
    "GeoResourcesDetailsWrapper": ("GEO-RES",),
    "GeoResourcesRequestWrapper": ("GEO-REQ",),
    "InterventionReportWrapper": ("RS-BPV",),
    "ReferenceWrapper": ("RC-REF",),
    "ResourcesEngagementWrapper": ("RS-ER",),
    "ResourcesInfoWrapper": ("RS-RI",),
    "ResourcesInfoCisuWrapper": ("RC-RI",),
    "ResourcesRequestWrapper": ("RS-DR",),
    "ResourcesResponseWrapper": ("RS-RR",),
    "ResourcesStatusWrapper": ("RS-SR",),
    "ResourcesStatusCisuWrapper": ("RC-SR",),
    "RpisWrapper": ("RS-RPIS", "RPIS"),  # v1 has the second name
    "TechnicalWrapper": ("TECHNICAL",),
    "TechnicalNoreqWrapper": ("TECHNICAL_NOREQ",),
}
