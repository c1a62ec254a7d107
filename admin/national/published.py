"""Facts about the national hub that are in its public sources, but not in the imported files."""

from collections.abc import Mapping
from typing import Final

from router.core.directory.clients import Client, Format, Naming
from router.core.directory.listing import ListedPerimeter
from router.core.directory.vhosts import FIRE, HEALTH

PERIMETERS: Final[Mapping[str, str]] = {
    "15-15": HEALTH,
    "15-nexsis": FIRE,
    "15-smur": "15-SMUR",
    "15-gps": "15-GPS",
    "15-sas": "15-SAS",
}
"""The name that hubex uses for each national perimeter.

A national vhost is named `<perimeter>_v<version>`.
"""

SHORT_NAMES: Final[Mapping[str, ListedPerimeter]] = {
    "lrm": "15-15",
    "cap": "15-cap",
    "portail": "15-portail",
    "cnr114": "15-cnr114",
    "cisu": "15-nexsis",
    "smur": "15-smur",
    "gps": "15-gps",
}
"""The perimeter for each short name in Helm values.

The short names appear in the table `annuaire`, and in keys that end in `PerimeterVersions`.
"""

ACTIVE_VHOST: Final = "15-nexsis_vactive"
VHOST_GENERATIONS: Final[Mapping[str, str]] = {
    "15-15_v1.5": "v1",
    "15-15_v2.0": "v2",
    "15-15_v2.1": "v3",
    "15-nexsis_v1.9": "v3",
    ACTIVE_VHOST: "v3",
    "15-smur_v1.6": "v2",
    "15-smur_v1.7": "v3",
    "15-gps_v1.2": "v2",
    "15-gps_v1.3": "v3",
    "15-sas_v1.0": "v3",
}
"""The generation of the message models that each published national vhost uses."""
GENERATION_NAMES: Final[Mapping[str, str]] = {"v1": "v1", "v2": "v2", "v3": "v3", "vactive": "v3"}
"""The model generation in hubex for each value of `majorModelVersionPerVhost`."""

SHIPPED_RELEASE: Final = "3.4.0"
"""The release of the national models whose vehicle message (RC-RI) is in the shipped pack v3."""
NEWEST_RELEASE: Final = "3.4.1"
"""The newest release of the national models, which NexSIS may run.

Its list of vehicle types differs from that of `SHIPPED_RELEASE`.
"""

NEXSIS: Final = Client(
    "fr.health.fire",
    naming=Naming.FLAT,
    format=Format.XML,
    speaks_for=("fr.fire", "fr.cisu"),
    notices=False,
    key="fr.fire.sga",
    force="fr.fire",
    reports=False,
)
"""NexSIS, the fire services' national system, as a client of the hub."""


def national_perimeter(vhost: str) -> str:
    """Return the perimeter in a vhost's name: the part before `_v`, in lower case, or ""."""
    return vhost.rpartition("_v")[0].lower()
