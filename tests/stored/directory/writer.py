"""Writes a version of the directory as the broker stores it, and the site's file of clients."""

import json
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from router.core.directory.version import Content, Version, next_version
from router.core.directory.vhosts import PartnerLink, Vhost
from router.directory.file import DirectoryFile, write_directory_file
from tests.stored.values import save
from validators.manifest import Manifest

BEGUN = datetime(2025, 6, 15, 15, 6, 40, 123456, UTC)
HEALTH, OLD_HEALTH, FIRE = "15-15_v2.1", "15-15_v1.5", "15-nexsis_v1.9"
SAMU, PARTNER = "fr.health.hub.samu050", "fr.fire.hub"
FULL = {
    "id": "fr.health.hub.full",
    "editor": 'Société "Exemple" \\ SA',
    "naming": "flat",
    "format": "xml",
    "test": True,
    "ordering": "strict",
    "vhosts": [HEALTH, OLD_HEALTH, FIRE],
    "receives": [HEALTH, FIRE],
    "groups": ["normandie", "essais"],
    "blocked": True,
    "max_message_bytes": 65_536,
    "speaks_for": ["fr.cisu"],
    "phone": "+33 (0)1 99 00 12 34",
    "notices": False,
    "acknowledges": False,
    "real_peers": [SAMU],
    "logins": ["full-a.example.org", "full-b.example.org"],
    "key": "fr.cisu.key",
    "force": "fr.cisu",
    "reports": False,
    "declines": ["GEO-POS", "RS-RI"],
    "email": "support@example.org",
}
"""A client with no field at its default."""
LINK = {
    "client": PARTNER,
    "host": "hub.fire.example.org",
    "vhost": FIRE,
    "ca_file": "/etc/rabbitmq/tls/partner-ca.pem",
    "certificate_file": "/etc/rabbitmq/tls/link.pem",
    "tls_name": "broker.fire.example.org",
    "port": 5673,
    "key_file": "/etc/rabbitmq/tls/link.key",
    "far_vhost": "far",
    "far_queues": ["to-health.1", "to-health.2"],
    "far_key": "fr.health",
    "other_hosts": ["192.0.2.7", "2001:db8::7"],
}


def content(*more_clients: dict[str, Any]) -> Content:
    """Return a directory that uses every key of the release."""
    link = {key: value for key, value in LINK.items() if key in PartnerLink.__struct_fields__}
    trial = {"trial_pack": "3.4.1"} if "trial_pack" in Vhost.__struct_fields__ else {}
    tables = {
        "client": [
            {"id": SAMU, "vhosts": [HEALTH, FIRE], "format": "json"},
            {"id": PARTNER, "vhosts": [FIRE, OLD_HEALTH], "speaks_for": ["fr.fire"]},
            *more_clients,
        ],
        "sharing": {
            "exercise": ["group:essais", SAMU],
            "rule": [
                {
                    "name": "no-positions",
                    "allow": False,
                    "from": ["group:normandie"],
                    "to": ["fr.fire.*"],
                    "use_cases": ["GEO-POS"],
                },
                {"name": "all-others", "allow": True},
            ],
        },
        "vhost": [
            {"name": HEALTH, "pack": "v3", "perimeter": "15-15"},
            {"name": OLD_HEALTH, "pack": "v1", "perimeter": "15-15", "use_cases": ["RS-*"]},
            {"name": FIRE, "pack": "v3", "perimeter": "15-18", **trial},
        ],
        "perimeter": [{"name": "15-local", "use_cases": ["RS-EDA", "GEO-*"]}],
        "link": [link, link | {"vhost": OLD_HEALTH, "way": "fetch", "far_key": ""}],
        "deadline": [{"use_case": "RS-*", "seconds": 90}, {"use_case": "EMSI", "seconds": 0}],
        "listing": [
            {"id": SAMU, "name": "SAMU 50", "type": "SAMU", "perimeters": ["15-15", "15-nexsis"]}
        ],
    }
    return msgspec.convert(tables, Content)


def last_version() -> Version:
    """Return a version after clients were added, changed, removed, and added again."""
    gone = {"id": "fr.health.gone", "vhosts": [HEALTH]}
    steps = [
        content(FULL, gone),
        content(),
        content(FULL | {"blocked": False}),
        content(FULL),
    ]
    version = None
    for hours, wanted in enumerate(steps):
        at = BEGUN + timedelta(hours=hours)
        version = next_version(version, wanted, by=f"zoé{hours}", at=at, first_number=1_750_000)
    digests = {pack: sha256(pack.encode()).hexdigest() for pack in ("v1", "v3")}
    return replace(version, pack_digests=digests)


def own_format() -> dict[str, Any]:
    """Return the number of the release's format, and a digest of all that a router must read."""
    roots, definitions = msgspec.json.schema_components((Version, Manifest), ref_template="{name}")
    schemas = json.dumps(_wire_schema(list(roots), definitions), sort_keys=True)
    module = "router.directory.release"
    return {
        "number": import_module(module).NEWEST_FORMAT if find_spec(module) else 0,
        "schemas": sha256(schemas.encode()).hexdigest()[:16],
    }


def _wire_schema(node: Any, definitions: dict[str, Any]) -> Any:
    """Return a JSON schema without the docstrings and the names of classes."""
    if isinstance(node, list):
        return [_wire_schema(each, definitions) for each in node]
    if not isinstance(node, dict):
        return node
    kept = {}
    for key, value in node.items():
        if key == "$ref":
            kept[key] = _wire_schema(definitions[value], definitions)
        elif key not in ("title", "description") or not isinstance(value, str):
            kept[key] = _wire_schema(value, definitions)
    return kept


def write(folder: Path) -> None:
    version = last_version()
    (folder / "version.json").write_bytes(msgspec.json.encode(version))
    write_directory_file(folder / "clients.toml", DirectoryFile(version.number, version.content))
    save(folder / "values.json", version)
    save(folder / "format.json", own_format())
