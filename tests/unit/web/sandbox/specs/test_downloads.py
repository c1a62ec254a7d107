"""Tests the downloads for vendors: JSON Schema and XSD agree, and AsyncAPI matches the hub."""

import copy
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import jsonschema_rs
import orjson
import pytest
from lxml import etree

from admin.models.fields import Models
from router.core.directory.clients import Client, Format, Naming
from router.core.protocol.error_codes import Code
from router.settings.config import Config
from tests.support.specs import VHOSTS
from tests.unit.validators.support import PACK_FOLDER, REFERENCE, needs_reference, pack
from web.sandbox.specs.asyncapi import document
from web.sandbox.specs.error_codes import ERROR_CODES
from web.sandbox.specs.site import SpecsSite
from web.sandbox.specs.xsd import files

pytestmark = pytest.mark.ci

NAMES = ["v1", "v2", "v3"]


def models(name: str) -> Models:
    return Models(PACK_FOLDER.parent / name)


# ---- JSON Schema and XSD -------------------------------------------------------------------------


def variants(body: Any, xml: Any) -> Iterator[tuple[Any, Any]]:
    """Yield the sample in both formats, then variants with one element removed or changed."""
    yield body, xml
    way: list[str]
    for number, element in enumerate(xml.iter("*")):
        if element is xml:
            continue
        way = [etree.QName(above).localname for above in element.iterancestors()][-2::-1]
        for text in (None, "unheard of") if not len(element) else (None,):
            other, changed = copy.deepcopy(body), copy.deepcopy(xml)
            group = other
            for name in way:
                group = group[name][0] if isinstance(group[name], list) else group[name]
            name, twin = etree.QName(element).localname, list(changed.iter("*"))[number]
            if text is None:
                del group[name]
                twin.getparent().remove(twin)
            else:
                group[name] = [text] if isinstance(group[name], list) else text
                twin.text = text
            yield other, changed


@pytest.mark.long
@pytest.mark.parametrize("name", NAMES)
def test_the_downloadable_json_and_xml_schemas_accept_the_same_samples(
    config: Config, name: str
) -> None:
    """The test uses the files exactly as a vendor downloads them."""
    site, refused = SpecsSite(config, VHOSTS), 0
    for case in models(name).manifest.use_cases:
        file = f"data/{name}/{case.model}"
        by_schema = jsonschema_rs.Draft7Validator(
            orjson.loads(site.read(f"{file}.schema.json")), validate_formats=True
        )
        by_xsd = etree.XMLSchema(etree.fromstring(site.read(f"{file}.xsd")))
        ((root, body),) = orjson.loads(site.read(f"{file}.example.json")).items()
        xml = etree.fromstring(site.read(f"{file}.example.xml"))
        for number, (other, changed) in enumerate(variants(body, xml)):
            valid = by_schema.is_valid({root: other})
            assert valid is by_xsd.validate(changed), (case.model, other, by_xsd.error_log)
            assert valid or number
            refused += not valid
    assert refused > 500


def test_downloadable_csv_files_have_a_byte_order_mark_and_semicolons(config: Config) -> None:
    """A French spreadsheet needs both to open the file correctly."""
    site = SpecsSite(config, VHOSTS)
    assert site.read("data/v3/RC-EDA.csv").decode().startswith("\ufeffchamp;libellé;")
    assert "\r\nHubSante.lieu;L01.00.00;Domicile\r\n" in site.read("data/v3/codes.csv").decode()


SAMPLES = sorted((REFERENCE / "samples" / "examples").rglob("*.xml"))


@needs_reference
def test_published_xml_samples_are_valid_against_the_generated_xml_schemas(tmp_path: Path) -> None:
    for name, text in files(pack()).items():
        (tmp_path / name).write_text(text)
    by_xsd = etree.XMLSchema(file=str(tmp_path / "main.xsd"))
    for path in SAMPLES:
        assert by_xsd.validate(etree.parse(path)), (path.name, by_xsd.error_log)


# ---- AsyncAPI ------------------------------------------------------------------------------------


def test_the_asyncapi_document_has_the_routing_keys_and_allowed_messages_of_the_client(
    config: Config,
) -> None:
    hub = document(models("v3"), config, VHOSTS, None)
    assert hub["channels"]["message-out"]["address"] == "{client}.out.message"
    assert hub["servers"]["15-v3"]["host"] == "hub.example:5671" and hub["servers"].keys() == {
        "15-v3"
    }
    assert "RS-EDA" in hub["components"]["messages"]
    fire = document(
        models("v3"), config, VHOSTS, Client("fr.fire.b", naming=Naming.FLAT, format=Format.XML)
    )
    assert fire["channels"]["message-out"]["address"] == "fr.fire.b"
    assert fire["channels"]["ack-in"]["address"] == "fr.fire.b.ack"
    assert "messages in XML" in fire["info"]["description"]
    assert "messages in XML" not in hub["info"]["description"]
    assert fire["defaultContentType"] == "application/json"  # of the schemas and examples
    assert "RS-EDA" not in fire["components"]["messages"]


@pytest.mark.parametrize("name", NAMES)
def test_each_asyncapi_example_is_valid_against_its_payload_schema(
    config: Config, name: str
) -> None:
    made = document(models(name), config, VHOSTS, None)
    messages = dict(made["components"]["messages"])
    of_any = jsonschema_rs.Draft7Validator(
        {**messages.pop("any")["payload"], "components": made["components"]}
    )
    for title, message in messages.items():
        schema = {**message["payload"], "components": made["components"]}
        (told,) = message["examples"]
        assert jsonschema_rs.Draft7Validator(schema, validate_formats=True).is_valid(
            told["payload"]
        ), title
        assert of_any.is_valid(told["payload"]), title
        assert pack(name).validate_message(orjson.dumps(told["payload"])).faults == ()


def test_every_hub_error_code_is_documented_in_the_specifications() -> None:
    assert {code.value: code.name for code in Code}.items() <= {
        each.code: each.name for each in ERROR_CODES
    }.items()


@pytest.mark.parametrize("name", NAMES)
def test_different_asyncapi_schemas_never_share_a_title(config: Config, name: str) -> None:
    """A code generator would merge schemas with the same title into one class."""

    def classes(value: Any) -> Iterator[dict[str, Any]]:
        if isinstance(value, dict):
            if value.get("type") == "object" or isinstance(value.get("enum"), list):
                yield value
            for each in value.values():
                yield from classes(each)

    by_title: dict[str, Any] = {}
    for schema in classes(document(models(name), config, VHOSTS, None)["components"]):
        assert schema["title"].isascii() and schema["title"].isidentifier()
        assert by_title.setdefault(schema["title"].lower(), schema) == schema
