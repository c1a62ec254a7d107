"""Tests that importing published models gives a pack equivalent to the shipped pack."""

import json
import re
from collections.abc import Callable
from operator import itemgetter
from pathlib import Path
from typing import Any

import pytest

from tests.unit.validators.published_form import published, run_import, written, xsds
from tests.unit.validators.support import (
    PACK_FOLDER,
    REFERENCE,
    content_bytes,
    dumped,
    own_bodies,
    own_message,
    read,
    valid,
    wrapped,
)
from validators import Pack, load_pack
from validators.importing import ImportFaults
from validators.manifest import Manifest
from validators.model import Array, Node, Object, Text

SCHEMAS = PACK_FOLDER.parent
PACKS = ("v1", "v2", "v3")


def imported(files: dict[str, Any], like: str = "v3") -> dict[str, Any]:
    return run_import(files, xsds(SCHEMAS / like)).files


def facts(node: Node, seen: tuple[int, ...] = ()) -> Any:
    """Return a model as plain data."""
    if id(node) in seen:
        return "again"
    match node:
        case Object():
            fields = [
                (name, facts(inner, (*seen, id(node)))) for name, inner in node.fields.items()
            ]
            return ("root" if not seen else node.name, fields, sorted(node.required), node.closed)
        case Array():
            return ("array", facts(node.items, seen), node.min_items, node.max_items)
        case Text():
            return ("text", node.codes, node.pattern, node.date_time, node.nomenclature)
    return repr(node)


def models(pack: Pack) -> dict[str, Node]:
    found: dict[str, Node] = {root: model.node for root, model in pack.use_cases.items()}
    return {**found, "header": pack._header.node, "envelope": pack._envelope.node}


@pytest.mark.parametrize("name", PACKS)
def test_importing_the_published_schemas_reproduces_the_schemas_shipped_with_the_hub(
    name: str, tmp_path: Path
) -> None:
    ours = load_pack(SCHEMAS / name)
    theirs = load_pack(written(imported(published(SCHEMAS / name), name), tmp_path / "next"))
    assert theirs.manifest == Manifest(
        pack="next",
        version=ours.version,
        base_namespace=ours.manifest.base_namespace,
        namespace_aliases=ours.manifest.namespace_aliases,
        envelope=ours.manifest.envelope,
        header=ours.manifest.header,
        use_cases=ours.manifest.use_cases,
        generation=ours.manifest.generation,
    )
    before, after = models(ours), models(theirs)
    assert list(before) == list(after)
    for root in before:
        assert facts(before[root]) == facts(after[root]), root


def test_imported_schemas_validate_like_those_shipped_with_the_hub(tmp_path: Path) -> None:
    ours = load_pack(PACK_FOLDER)
    theirs = load_pack(written(imported(published(PACK_FOLDER)), tmp_path / "next"))
    bodies = [own_message(), *(wrapped(root, body) for root, body in own_bodies().items())]
    bodies += [
        {**own_message(), "surprise": 1},
        {**own_message(), "distributionKind": "None"},
        wrapped("nothing", {}),
    ]
    bodies += [read(path) for path in sorted(REFERENCE.glob("samples/failing/EDXL-DE/*.json"))]
    for path in sorted(REFERENCE.glob("samples/examples/*/*.json")):
        body = read(path)
        bodies.append(body if "content" in body else wrapped(*next(iter(body.items()))))
    for body in bodies:
        assert (
            theirs.validate_message(dumped(body)).faults
            == ours.validate_message(dumped(body)).faults
        )
    assert valid(content_bytes(own_message()), theirs).models == ("RC-EDA",)
    assert theirs.validate_content(content_bytes(wrapped("nothing", {}))).faults


def test_schema_import_extracts_each_code_list_once_and_drops_vendor_annotations() -> None:
    made = imported(published(PACK_FOLDER))
    listed = {name: content for name, content in made.items() if name.startswith("codes/")}
    bodies = [json.dumps({**content, "$id": ""}) for content in listed.values()]
    assert listed and len(bodies) == len(set(bodies))
    for name, content in made.items():
        text = re.sub('"x-(note|nomenclature)"', "", json.dumps(content))
        assert not any(word in text for word in ('"x-', '"example"', "classpath")), name
        assert name.startswith("codes/") or '"enum"' not in text, name


def test_schema_import_gives_the_same_manifest_for_equivalent_envelope_layouts() -> None:
    """The layouts: `./RC-DE.schema.json#`, header and case in one `allOf`, and a nested `oneOf`."""
    plain = published(PACK_FOLDER)
    other = json.loads(json.dumps(plain))
    embedded = other["EDXL-DE-full.schema.json"]["definitions"]["EmbeddedJsonContent"]
    branches = [branch for branch in embedded.pop("oneOf") if "allOf" in branch]
    bare = [
        branch
        for branch in plain["EDXL-DE-full.schema.json"]["definitions"]["EmbeddedJsonContent"][
            "oneOf"
        ]
        if "allOf" not in branch
    ]
    cases = [branch["allOf"][1]["properties"]["message"] for branch in branches]
    for case in cases:
        for field in case["properties"].values():
            field["$ref"] += "#"
    header = {"$ref": "./RC-DE.schema.json#"}
    embedded["properties"] = {
        "message": {
            "oneOf": [
                *({"allOf": [header, case]} for case in cases[:5]),
                {"allOf": [header, {"oneOf": cases[5:]}]},
                *(branch["properties"]["message"] for branch in bare),
            ]
        }
    }
    made, wanted = imported(other), imported(plain)
    for manifest in (made["manifest.json"], wanted["manifest.json"]):
        manifest["use_cases"].sort(key=itemgetter("root"))
    assert made["manifest.json"] == wanted["manifest.json"]


def test_schema_import_makes_the_header_a_message_type_only_if_the_envelope_allows_it() -> None:
    files = published(PACK_FOLDER)
    alone = {
        "model": "RC-DE",
        "file": "RC-DE.schema.json",
        "root": "distributionElement",
        "header": False,
        "namespace": "urn:emergency:eda:1.9",
    }
    manifest = imported(files)["manifest.json"]
    assert manifest["use_cases"][2] == alone
    assert manifest["header"] == {name: told for name, told in alone.items() if name != "header"}
    embedded = files["EDXL-DE-full.schema.json"]["definitions"]["EmbeddedJsonContent"]
    del embedded["oneOf"][2]
    without = imported(files)["manifest.json"]
    assert without["header"] == manifest["header"]
    assert len(without["use_cases"]) == len(manifest["use_cases"]) - 1
    assert "RC-DE" not in [case["model"] for case in without["use_cases"]]


def test_schema_import_takes_the_pack_version_from_the_newest_schema_or_the_namespace() -> None:
    files = published(PACK_FOLDER)
    for content in files.values():
        content.pop("version", None)
    assert imported(files)["manifest.json"]["version"] == "1.9"
    files["RC-EDA.schema.json"]["version"] = "25.11.26"
    files["RC-DE.schema.json"]["version"] = "24.12.17"
    assert imported(files)["manifest.json"]["version"] == "25.11.26"


def refused(files: dict[str, Any]) -> tuple[str, ...]:
    with pytest.raises(ImportFaults) as broken:
        imported(files)
    return broken.value.faults


def test_schema_import_reports_all_errors_together() -> None:
    files = published(PACK_FOLDER)
    del files["RC-REF.schema.json"], files["RC-DE.schema.json"]
    files["RS-SR.schema.json"] = 5
    branches = files["EDXL-DE-full.schema.json"]["definitions"]["EmbeddedJsonContent"]["oneOf"]
    branches.append(branches[-1])
    assert refused(files) == (
        "RS-SR.schema.json: a schema is due",
        "RC-DE.schema.json: EDXL-DE-full.schema.json needs it",
        "RC-REF.schema.json: EDXL-DE-full.schema.json needs it",
        "RS-SR.schema.json: EDXL-DE-full.schema.json needs it",
        "EDXL-DE-full.schema.json: 'error' twice",
    )


def without_envelope(files: dict[str, Any]) -> None:
    del files["EDXL-DE-full.schema.json"]


def two_envelopes(files: dict[str, Any]) -> None:
    files["A.schema.json"] = files["B.schema.json"] = files.pop("EDXL-DE-full.schema.json")


def without_header(files: dict[str, Any]) -> None:
    embedded = files["EDXL-DE-full.schema.json"]["definitions"]["EmbeddedJsonContent"]
    embedded["oneOf"] = [branch for branch in embedded["oneOf"] if "allOf" not in branch]


def endless(files: dict[str, Any]) -> None:
    files["EDXL-DE-full.schema.json"]["definitions"]["EmbeddedJsonContent"] = {
        "$ref": "#/definitions/EmbeddedJsonContent"
    }


@pytest.mark.parametrize(
    ("change", "told"),
    [
        (without_envelope, "no envelope: no file leads from `content` to use cases"),
        (endless, "no envelope: no file leads from `content` to use cases"),
        (two_envelopes, "no envelope: could be it: A.schema.json, B.schema.json"),
        (without_header, "one header is due, found: none"),
    ],
)
def test_schema_import_rejects_a_release_without_exactly_one_usable_envelope_and_header(
    change: Callable[[dict[str, Any]], None], told: str
) -> None:
    files = published(PACK_FOLDER)
    change(files)
    assert refused(files) == (told,)


def test_schema_import_finds_the_envelope_schema_under_an_alternative_file_name() -> None:
    files = published(PACK_FOLDER)
    whole = imported(files)
    files["EDXL-DE-full-with-GEO.schema.json"] = files["EDXL-DE-full.schema.json"]
    assert imported(files) == whole
    del files["EDXL-DE-full.schema.json"]
    assert imported(files) == whole


def test_schema_import_prevents_path_traversal_through_code_list_names() -> None:
    files = published(PACK_FOLDER)
    files["RC-REF.schema.json"]["properties"]["../../x/y"] = {"type": "string", "enum": ["A"]}
    files["RC-REF.schema.json"]["properties"][".._.._x_y"] = {"type": "string", "enum": ["B"]}
    listed = [name for name in imported(files) if "x_y" in name]
    assert listed == ["codes/RC-REF.root..._.._x_y.json", "codes/RC-REF.root..._.._x_y_.json"]
