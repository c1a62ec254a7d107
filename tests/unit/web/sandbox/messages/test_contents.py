"""Tests what the pages show of a message's body: the case's title, and indented XML."""

from typing import Any

import orjson
import pytest

from tests.unit.validators.support import pack
from web.sandbox.messages.contents import indented_xml, title

HOME = {"locationKind": {"code": "L01.00.00", "label": "Domicile"}}
FALL = {"whatsHappen": {"code": "C02.08.01", "label": "Chute"}}
ARREST = {"healthMotive": {"code": "M01.01", "label": "Arrêt cardiaque"}}


@pytest.mark.parametrize(
    ("root", "qualification", "wanted"),
    [
        ("createCaseHealth", HOME | FALL | ARREST, "Arrêt cardiaque, Caen"),
        ("createCase", HOME | FALL, "Chute, Caen"),
        ("createCaseHealth", HOME, "Caen"),
        ("createCaseHealthUpdate", HOME, ""),
    ],
)
def test_an_emergency_case_is_titled_by_its_reason_and_never_by_its_kind_of_place(
    root: str, qualification: dict[str, Any], wanted: str
) -> None:
    body = {root: {"qualification": qualification, "location": {"city": {"name": "Caen"}}}}
    assert title(orjson.dumps(body), pack()) == wanted


@pytest.mark.parametrize(
    "text", [b"", b"[]", b'{"content": 5}', b'{"createCase": {"qualification": []}}']
)
def test_a_message_that_describes_no_case_gets_an_empty_title(text: bytes) -> None:
    assert title(text, pack()) == ""


@pytest.mark.parametrize("declaration", [[], ['<?xml version="1.0" encoding="utf-16"?>']])
def test_xml_on_one_line_is_indented_and_keeps_its_values(declaration: list[str]) -> None:
    values = ["<c> é &amp; </c>", "<c> </c>", "<c><![CDATA[<d><e/></d>]]></c>"]
    lines = [*declaration, "<a>", "  <b>", *(f"    {each}" for each in values), "  </b>", "</a>"]
    assert indented_xml("".join(line.strip() for line in lines)).splitlines() == lines
