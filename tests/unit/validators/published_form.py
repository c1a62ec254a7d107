"""Converts a shipped pack to the form in which the national models are published."""

import json
from pathlib import Path
from typing import Any

from tests.unit.validators.support import PACKS, dumped
from tests.unit.validators.support import pack as shipped_pack
from validators.importing import Imported, import_models
from validators.loading import CODES_FOLDER
from validators.manifest import Manifest, ModelEntry, UseCase, read_manifest
from validators.release import Options

CLASSPATH = "classpath:/json-schema/schema#"
PUBLISHED_ORDER = (
    "senderID",
    "distributionID",
    "dateTimeSent",
    "dateTimeExpires",
    "content",
    "descriptor",
    "distributionKind",
    "distributionStatus",
    "explicitAddress",
    "language",
    "explicitAddressScheme",
    "explicitAddressValue",
)


def published(pack: Path) -> dict[str, Any]:
    """Return the published files by name, with inline code lists and a `oneOf` of use cases."""
    manifest = read_manifest((pack / "manifest.json").read_bytes())
    lists = {
        f"{CODES_FOLDER}/{path.name}": json.loads(path.read_text())
        for path in pack.glob(f"{CODES_FOLDER}/*.json")
    }
    files: dict[str, Any] = {}
    entries: list[ModelEntry | UseCase] = [manifest.header, *manifest.use_cases]
    for entry in entries:
        model = json.loads((pack / entry.file).read_text())
        files[entry.file] = {
            "$schema": "http://json-schema.org/draft-07/schema#",
            "$id": CLASSPATH,
            "x-id": f"{entry.file}#",
            "version": manifest.version,
            "example": "example.json#",
            **_with_lists(model, lists),
        }
    files["EDXL-DE-full.schema.json"] = _envelope(
        json.loads((pack / manifest.envelope.file).read_text()), lists, manifest
    )
    return files


def xsd(root: str, namespace: str) -> bytes:
    """Return an XSD that declares one root element."""
    schema = (
        f'xmlns="http://www.w3.org/2001/XMLSchema" targetNamespace="{namespace}" '
        'elementFormDefault="qualified"'
    )
    return f'<schema {schema}><element name="{root}"/></schema>'.encode()


def xsds(pack: Path) -> dict[str, bytes]:
    """Return an XSD for each model of a pack, by file name."""
    manifest = read_manifest((pack / "manifest.json").read_bytes())
    entries: list[ModelEntry | UseCase] = [manifest.envelope, manifest.header, *manifest.use_cases]
    return {f"{entry.model}.xsd": xsd(entry.root, entry.namespace) for entry in entries}


def add_model(files: dict[str, Any], model: str, root: str, schema: dict[str, Any]) -> None:
    """Add a use case with header to published files."""
    files[f"{model}.schema.json"] = schema
    branches = files["EDXL-DE-full.schema.json"]["definitions"]["EmbeddedJsonContent"]["oneOf"]
    branches.append(_branch(root, f"{model}.schema.json", True, "RC-DE.schema.json"))


def run_import(files: dict[str, Any], declared: dict[str, bytes], **options: Any) -> Imported:
    """Import published JSON Schemas and the XSDs `declared` as the pack `next`."""
    shipped = [shipped_pack(name) for name in PACKS]
    texts = {name: dumped(content) for name, content in files.items()}
    return import_models(texts | declared, {}, "next", shipped, Options(**options))


def written(files: dict[str, Any], folder: Path) -> Path:
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content if isinstance(content, bytes) else dumped(content))
    return folder


def _with_lists(schema: Any, lists: dict[str, Any]) -> Any:
    """Return the schema with its code lists inlined and a publisher's annotations added."""
    if isinstance(schema, list):
        return [_with_lists(item, lists) for item in schema]
    if not isinstance(schema, dict):
        return schema
    if schema.get("$ref") in lists:
        schema = lists[schema["$ref"]]
    made = {
        key: _with_lists(value, lists)
        for key, value in schema.items()
        if key not in ("$id", "$schema", "x-nomenclature")
    }
    if isinstance(made.get("type"), str):
        made |= {"x-health-only": False, "x-cols": 6, "example": "example.json#/somewhere"}
        if made["type"] == "object":
            made = {"required": [], "properties": {}, **made}
    return made


def _envelope(ours: dict[str, Any], lists: dict[str, Any], manifest: Manifest) -> dict[str, Any]:
    made = _with_lists(ours, lists)
    definitions = made["definitions"]
    definitions["DistributionKind"] = made["properties"].pop("distributionKind")
    made["properties"]["distributionKind"] = {"$ref": "#/definitions/DistributionKind"}
    definitions["Content"] = made["properties"].pop("content")
    made["properties"]["content"] = {"$ref": "#/definitions/Content"}
    for place in (made, *definitions.values()):
        if fields := place.get("properties"):
            place["properties"] = {
                name: fields[name] for name in sorted(fields, key=_published_place)
            }
    del definitions["Message"], made["type"]
    branches = [
        _branch(case.root, case.file, case.header, manifest.header.file)
        for case in manifest.use_cases
    ]
    definitions["EmbeddedJsonContent"] = {"type": "object", "oneOf": branches}
    return {"$schema": "http://json-schema.org/draft-07/schema#", "$id": CLASSPATH, **made}


def _published_place(name: str) -> int:
    return PUBLISHED_ORDER.index(name) if name in PUBLISHED_ORDER else len(PUBLISHED_ORDER)


def _branch(root: str, file: str, headed: bool, header: str) -> dict[str, Any]:
    case = {"properties": {"message": {"properties": {root: {"$ref": file}}, "required": [root]}}}
    return {"allOf": [{"properties": {"message": {"$ref": header}}}, case]} if headed else case
