"""Builds the self-contained JSON Schemas that a vendor downloads.

They accept and refuse what the pack's own files do. Their form suits code generators and strict
validators: see docs/reference/model-packs.md#schemas-to-download.
"""

from typing import Any, Final

from admin.models.fields import Models
from validators.loading import OPAQUE
from validators.manifest import Manifest
from validators.schema import NOMENCLATURE, NOTE
from web.sandbox.specs.schema import Bundle
from web.sandbox.specs.type_names import ENVELOPE, named, named_definitions, pascal

DRAFT: Final = "http://json-schema.org/draft-07/schema#"


def of_use_case(models: Models, root: str) -> dict[str, Any]:
    """Return the schema of one use case under its root element, without header or envelope."""
    bundle = Bundle(models.folder)
    entry = models.entries[root]
    return _file(bundle.case(entry), f"{pascal(entry.model)}UseCase", bundle)


def of_messages(models: Models) -> dict[str, Any]:
    """Return the schema of whole messages, of any model."""
    bundle = Bundle(models.folder)
    envelope = bundle.add(models.manifest.envelope.file)
    for name in OPAQUE:
        key = f"{envelope}.{name}"
        bundle.definitions[key] |= {"allOf": _rules_of_a_message(models.manifest, bundle)}
    return _file(bundle.definitions.pop(envelope), ENVELOPE, bundle)


def _rules_of_a_message(manifest: Manifest, bundle: Bundle) -> list[dict[str, Any]]:
    """Return three rules: use cases are valid, there is exactly one, and it has its header.

    The pack says the same with one alternative for each use case. From that form, a generator makes
    a union in which no use case can be read without a cast.
    """
    cases = manifest.use_cases
    without_header = [_having(case.root) for case in cases if not case.header]
    return [
        {"properties": {case.root: bundle.reference(case.file) for case in cases}},
        {"oneOf": [_having(case.root) for case in cases]},
        {"anyOf": [bundle.reference(manifest.header.file), *without_header]},
    ]


def _having(field: str) -> dict[str, Any]:
    # Ajv's strict mode wants each required field declared in the same schema.
    return {"required": [field], "properties": {field: {}}}


def _file(schema: dict[str, Any], name: str, bundle: Bundle) -> dict[str, Any]:
    definitions = {key: _described(each) for key, each in bundle.definitions.items()}
    return {
        "$schema": DRAFT,
        **named(_described(schema), name),
        "definitions": named_definitions(definitions),
    }


def _described(schema: dict[str, Any]) -> dict[str, Any]:
    """Gather each field's labels, note and code list in its `description`, one on a line.

    A generator would make a type of each label that stayed a `title`, and Ajv's strict mode refuses
    any keyword that the standard does not have.
    """
    lines = [schema.get(keyword) for keyword in ("title", "description", NOTE)]
    if NOMENCLATURE in schema:
        lines.append(f"Nomenclature : {schema[NOMENCLATURE]}")
    description = "\n".join(dict.fromkeys(str(line) for line in lines if line))

    described: dict[str, Any] = {"description": description} if description else {}
    for keyword, value in schema.items():
        if keyword == "properties":
            described[keyword] = {name: _described(each) for name, each in value.items()}
        elif keyword == "items":
            described[keyword] = _described(value)
        elif keyword not in ("title", "description", "example") and not keyword.startswith("x-"):
            described[keyword] = value
    return described
