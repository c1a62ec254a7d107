"""Files in the national hub's forms, of our own making."""

from typing import Any

V1, V2, V3 = "15-15_v1.5", "15-15_v2.0", "15-15_v2.1"
RC, ACTIVE, SMUR, GPS = "15-nexsis_v1.9", "15-nexsis_vactive", "15-smur_v1.7", "15-gps_v1.3"
NEXSIS = "fr.health.fire"


def entry(client_id: str, *vhosts: str, **more: object) -> dict[str, Any]:
    """Return a client of a `clients.yaml`, on these vhosts."""
    versions: dict[str, list[str]] = {}
    for vhost in vhosts:
        perimeter, version = vhost.split("_v")
        versions.setdefault(perimeter, []).append(version)
    perimeters = [{"name": name, "versions": listed} for name, listed in versions.items()]
    return {"client_id": client_id, "perimeters": perimeters, **more}
