"""Tests that the guard of an upgrade knows every change in what routers must read."""

import json
from datetime import UTC, datetime
from hashlib import sha256
from typing import Any

import msgspec
from msgspec.structs import replace

from admin.topology.old_routers import new_format, old_router_faults
from router.core.directory.version import Content, Version
from router.directory.release import MAY_LEAVE_HEALTH_FORMAT, NEWEST_FORMAT, RouterRelease
from tests.unit.admin.topology.support import LINK
from tests.unit.validators.support import pack
from validators.manifest import Manifest

SCHEMA_DIGESTS = {4: "177b1ac22a598cc3", 5: "7ea64b760797bd24"}
"""The schema of each format. Add a line for a new format, and never edit a released one."""


def wire_schema(node: Any, definitions: dict[str, Any]) -> Any:
    """Return a JSON schema without the docstrings and the names of classes."""
    if isinstance(node, list):
        return [wire_schema(each, definitions) for each in node]
    if not isinstance(node, dict):
        return node
    kept = {}
    for key, value in node.items():
        if key == "$ref":
            kept[key] = wire_schema(definitions[value], definitions)
        elif key not in ("title", "description") or not isinstance(value, str):
            kept[key] = wire_schema(value, definitions)
    return kept


def test_the_schemas_of_the_directory_and_of_a_manifest_change_only_with_the_format() -> None:
    roots, definitions = msgspec.json.schema_components((Version, Manifest), ref_template="{name}")
    text = json.dumps(wire_schema(list(roots), definitions), sort_keys=True)
    digest = sha256(text.encode()).hexdigest()[:16]
    assert SCHEMA_DIGESTS.get(NEWEST_FORMAT) == digest, (
        f"older routers may not read this: raise NEWEST_FORMAT, and list {digest} for it"
    )


BEFORE = Version(number=1, by="", at=datetime.now(UTC), content=Content(links=(LINK,)))
WITH_OTHER_HOSTS = replace(BEFORE, content=Content(links=(replace(LINK, other_hosts=("b",)),)))


def test_a_new_pack_with_may_leave_health_needs_routers_of_its_format() -> None:
    manifests = {"own": replace(pack().manifest, may_leave_health=("RC-EDA",))}
    with_pack = replace(BEFORE, pack_digests={"own": "new"})
    assert new_format(BEFORE, with_pack, manifests) == MAY_LEAVE_HEALTH_FORMAT


def test_a_version_that_brings_no_other_hosts_is_written_whichever_routers_run() -> None:
    assert new_format(BEFORE, BEFORE, {}) == 0
    assert new_format(WITH_OTHER_HOSTS, WITH_OTHER_HOSTS, {}) == 0
    assert new_format(WITH_OTHER_HOSTS, BEFORE, {}) == 0
    assert b"other_hosts" not in msgspec.json.encode(BEFORE), "older programs would refuse the key"


def test_a_version_in_the_newest_format_is_refused_while_an_older_router_runs() -> None:
    needed_format = new_format(BEFORE, WITH_OTHER_HOSTS, {})

    assert needed_format == NEWEST_FORMAT, "use what is new here, and let `new_format` detect it"
    assert list(old_router_faults(needed_format, [RouterRelease(format=NEWEST_FORMAT - 1)]))
    assert not list(old_router_faults(needed_format, [RouterRelease(format=NEWEST_FORMAT)]))
