"""Tests that the faults of an XML message have XML element paths."""

import pytest

from tests.unit.validators.support import dumped, own_message, pack
from validators.documents import judge
from validators.xml.paths import element_path

MESSAGE = "$.content[0].jsonContent.embeddedJsonContent.message"
XML_MESSAGE = "/edxlDistribution/content/contentObject[1]/contentXML/embeddedXMLContent/message"


@pytest.mark.parametrize(
    ("path", "told"),
    [
        ("$", "/"),
        ("$.senderID", "/edxlDistribution/senderID"),
        (
            "$.descriptor.explicitAddress.explicitAddressValue",
            "/edxlDistribution/descriptor/explicitAddress/explicitAddressValue",
        ),
        ("$.content", "/edxlDistribution/content"),
        (f"{MESSAGE}.createCase.newAlert[1].id", f"{XML_MESSAGE}/createCase/newAlert[2]/id"),
        (
            f"{MESSAGE}.error.sourceMessage.content[0].jsonContent",
            f"{XML_MESSAGE}/error/sourceMessage/content[1]/jsonContent",
        ),
        (f'{MESSAGE}.reference["@{{urn:x}}mine"]', f"{XML_MESSAGE}/reference/@mine"),
        ('$.descriptor["@{urn:x}title"]', "/edxlDistribution/descriptor/@title"),
        (f'{MESSAGE}["\\u00e9t\\u00e9"]', f"{XML_MESSAGE}/\\u00e9t\\u00e9"),
    ],
)
def test_a_json_error_path_is_translated_to_an_xml_element_path(path: str, told: str) -> None:
    assert element_path(path, "edxlDistribution") == told


def test_xml_error_paths_of_a_message_type_without_envelope_start_at_its_own_root() -> None:
    assert element_path("$.createCase.freetext[0]") == "/createCase/freetext[1]"
    body = pack().xml.write_case({"technicalNoreq": {"numberField": 1}}).replace(b">1<", b">x<")
    (fault,) = judge(pack(), body).faults
    assert fault.path == "/technicalNoreq/numberField"


def test_all_errors_of_an_xml_message_use_xml_paths() -> None:
    body = pack().xml.write_message(dumped(own_message()))
    for before, after in (
        (b"<distributionStatus>", b"<distributionStatus>x"),
        (b"<caseId>", b"<y/><caseId>"),
        (b"</senderID>", b"</senderID><z/>"),
    ):
        body = body.replace(before, after, 1)
    faults = judge(pack(), body).faults
    assert len(faults) == 3 and all(fault.path.startswith("/edxlDistribution/") for fault in faults)
