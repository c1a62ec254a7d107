"""Tests that an import takes namespaces and generation from files or options, never by guess."""

from typing import Any

import pytest

from tests.unit.validators.published_form import add_model, published, run_import, xsd, xsds
from tests.unit.validators.support import PACK_FOLDER, pack
from validators.importing import ImportFaults
from validators.model import Array, Node, Object
from validators.release import RENAMED

V1, V2, V3 = (PACK_FOLDER.with_name(name) for name in ("v1", "v2", "v3"))
OLD, NEW = "urn:emergency:cisu:2.0", "urn:emergency:eda:1.9"


def manifest(files: dict[str, Any], declared: dict[str, bytes], **options: Any) -> dict[str, Any]:
    return run_import(files, declared, **options).files["manifest.json"]


def namespaces(files: dict[str, Any], declared: dict[str, bytes], **options: Any) -> dict[str, str]:
    return {
        case["root"]: case["namespace"]
        for case in manifest(files, declared, **options)["use_cases"]
    }


def fault(files: dict[str, Any], declared: dict[str, bytes], **options: Any) -> str:
    with pytest.raises(ImportFaults) as refused:
        run_import(files, declared, **options)
    (line,) = refused.value.faults
    return line


def with_status() -> dict[str, Any]:
    """Return v3 with a model that no shipped pack has."""
    files = published(V3)
    add_model(files, "RC-SR", "resourcesStatusCisu", {"type": "object"})
    return files


def only(files: dict[str, Any], *models: str) -> dict[str, Any]:
    embedded = files["EDXL-DE-full.schema.json"]["definitions"]["EmbeddedJsonContent"]
    embedded["oneOf"] = [
        each for each in embedded["oneOf"] if any(f"'{m}.schema" in str(each) for m in models)
    ]
    return files


def test_schema_import_takes_the_namespace_of_a_new_message_type_from_its_xsd() -> None:
    declared = xsds(V3) | {
        "other-name.xsd": xsd("resourcesStatusCisu", f"{NEW}:resourcesstatuscisu")
    }
    assert (
        namespaces(with_status(), declared)["resourcesStatusCisu"] == f"{NEW}:resourcesstatuscisu"
    )


@pytest.mark.parametrize("options", [{}, {"generation": "v3"}, {"base": NEW}])
def test_schema_import_requires_a_namespace_option_for_a_new_message_type_without_xsd(
    options: dict[str, str],
) -> None:
    assert fault(with_status(), xsds(V3), **options).endswith(
        "give --namespace resourcesStatusCisu=URI"
    )
    given = {"resourcesStatusCisu": "urn:site"}
    assert namespaces(with_status(), xsds(V3), namespaces=given, **options).items() >= given.items()


def test_schema_import_uses_the_shipped_namespace_for_a_missing_xsd_only_with_a_generation() -> (
    None
):
    declared = xsds(V3)
    del declared["RS-RI.xsd"]
    assert fault(published(V3), declared).startswith("RS-RI: no XSD declares resourcesInfo")
    sources = run_import(published(V3), declared, generation="v3").sources
    assert "namespaces of RS-RI, from the shipped pack v3: no XSD declares them" in sources


def test_schema_import_prefers_the_xsd_named_after_the_message_type_for_its_namespace() -> None:
    declared = xsds(V3) | {
        "RS-RI.xsd": xsd("resourcesInfo", "urn:own"),
        "A.xsd": xsd("resourcesInfo", "urn:stale"),
    }
    assert namespaces(published(V3), declared, generation="v3")["resourcesInfo"] == "urn:own"
    declared["B.xsd"] = declared.pop("RS-RI.xsd")
    assert (
        fault(published(V3), declared)
        == "resourcesInfo: the XSDs disagree: A.xsd has urn:stale, B.xsd has urn:own"
    )


@pytest.mark.parametrize(
    ("text", "told"),
    [(b"<schema", "RS-RI.xsd: "), (xsd("resourcesInfo", ""), "RS-RI.xsd has no targetNamespace")],
)
def test_schema_import_rejects_a_malformed_xsd(text: bytes, told: str) -> None:
    assert told in fault(published(V3), xsds(V3) | {"RS-RI.xsd": text})


@pytest.mark.parametrize(
    ("options", "told"),
    [
        (
            {"generation": "v2"},
            f"it is v1 by the namespace {OLD} and the field createCaseHealth.patient.idPat",
        ),
        ({"generation": "v3"}, "--generation v3 contradicts the release"),
        ({"base": NEW}, f"--namespace {NEW} contradicts RC-DE.xsd, which has {OLD}"),
        ({"namespaces": {"error": "urn:x"}}, f"contradicts RS-ERROR.xsd, which has {OLD}:error"),
        ({"namespaces": {"eror": "urn:x"}}, "--namespace eror=…: no such use case"),
    ],
)
def test_schema_import_rejects_an_option_that_contradicts_the_files(
    options: dict[str, Any], told: str
) -> None:
    assert told in fault(published(V1), xsds(V1), **options)


@pytest.mark.parametrize("model", ["RS-EDA", "RC-EDA", "RS-RI", "RS-SR", "GEO-POS", "GEO-RES"])
@pytest.mark.parametrize("name", ["v1", "v2"])
def test_schema_import_tells_schema_version_1_from_version_2_by_any_one_renamed_field(
    name: str, model: str
) -> None:
    folder = PACK_FOLDER.with_name(name)
    assert manifest(only(published(folder), model), xsds(folder))["generation"] == name


def test_each_shipped_model_pack_has_only_the_old_or_the_new_name_of_a_renamed_field() -> None:
    def has(name: str, field: str) -> bool:
        node: Node | None = Object("", dict(pack(name).classes()[2]))
        for step in field.split("."):
            node = node.items if isinstance(node, Array) else node
            node = node.fields.get(step) if isinstance(node, Object) else None
        return node is not None

    for old, new in RENAMED:
        found = [(has(name, old), has(name, new)) for name in ("v1", "v2", "v3")]
        assert found == [(True, False), (False, True), (False, True)], old


def test_schema_import_must_be_given_the_schema_version_when_the_files_are_ambiguous() -> None:
    files = only(published(V1), "RC-REF", "RS-ERROR")
    assert fault(files, xsds(V1)) == "the files do not tell the generation: give --generation v1|v2"
    assert manifest(files, xsds(V1), generation="v2")["generation"] == "v2"
    assert "it is v1 or v2 by the namespace" in fault(files, xsds(V1), generation="v3")


def test_schema_import_must_be_given_the_schema_version_for_files_of_mixed_versions() -> None:
    mixed = published(V2) | {"RS-SR.schema.json": published(V1)["RS-SR.schema.json"]}
    assert fault(mixed, xsds(V2)).startswith("the files are of several generations")
    assert fault(published(V1), xsds(V3)).startswith("the files are of several generations")
    assert manifest(mixed, xsds(V2), generation="v2")["generation"] == "v2"


def test_schema_import_must_be_given_the_schema_version_for_a_custom_base_namespace() -> None:
    declared = {name: text.replace(NEW.encode(), b"urn:site") for name, text in xsds(V3).items()}
    assert fault(published(V3), declared).endswith("give --generation v2|v3")
    made = manifest(published(V3), declared, generation="v3")
    assert (made["base_namespace"], made["namespace_aliases"], made["generation"]) == (
        "urn:site",
        [],
        "v3",
    )


def test_schema_import_without_xsds_infers_the_version_from_base_namespace_and_fields() -> None:
    assert manifest(published(V1), {}, base=OLD)["generation"] == "v1"
    assert namespaces(published(V1), {}, base=OLD) == namespaces(published(V1), xsds(V1))
    with pytest.raises(ImportFaults, match="no XSD declares createCase"):
        run_import(published(V3), {}, base="urn:site", generation="v3")
