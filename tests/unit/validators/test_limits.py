"""Tests that length, range and date limits mean the same in all validators, for JSON and XML."""

from datetime import date
from pathlib import Path
from typing import Any

import orjson
import pytest
from jsonschema import Draft7Validator, FormatChecker

from admin.models import words
from admin.models.compare import compare
from admin.models.examples import example
from admin.models.fields import Models
from tests.support import xsd as derived
from tests.unit.validators.published_form import (
    add_model,
    published,
    run_import,
    written,
    xsd,
    xsds,
)
from tests.unit.validators.support import PACK_FOLDER, content_bytes, dumped, envelope_of, header
from validators import Pack, load_pack, sentence
from validators.documents import judge
from validators.schema import SchemaReader

NAMESPACE = "urn:site:beds"
FIELDS: dict[str, Any] = {
    "ward": {"type": "string", "minLength": 2, "maxLength": 4},
    "note": {"type": "string", "minLength": 40},
    "room": {"type": "string", "minLength": 3, "pattern": "^[a-z]+$"},
    "kind": {"type": "string", "minLength": 2, "enum": ["a", "ab", "abc"]},
    "day": {"type": "string", "format": "date"},
    "recent": {"type": "string", "format": "date", "pattern": "^2024-[0-9]{2}-[0-9]{2}$"},
    "free": {"type": "integer", "minimum": 2, "maximum": 4},
    "floor": {
        "type": "integer",
        "minimum": -1.5,
        "exclusiveMinimum": -3,
        "exclusiveMaximum": 2,
        "maximum": 2**40,
    },
    "share": {"type": "number", "exclusiveMinimum": 0, "minimum": 0, "exclusiveMaximum": 1},
    "dose": {"type": "number", "minimum": 1e-7, "maximum": 2**53},
    "days": {"type": "array", "items": {"type": "string", "format": "date"}},
    "counts": {"type": "array", "items": {"$ref": "#/definitions/count"}},
}
COUNT = {"type": "integer", "minimum": 0}
TEXTS = (
    *(
        "",
        " ",
        "  ",
        "a",
        "ab",
        "abc",
        "abcd",
        "abcde",
        "é",
        "éé",
        "e\u0301",
        "😀",
        "😀" * 4,
        "&",
        "x" * 39,
        "x" * 40,
    ),
    *(
        "2024-01-31",
        "2024-02-29",
        "2023-02-29",
        "2023-12-31",
        "2024-04-31",
        "0000-01-01",
        "2024-1-31",
        "20240131",
    ),
    *("2024-W05-3", "2024-01-31Z", "2024-01-31+01:00", "2024-01-31T00:00:00+01:00", "٢٠٢٤-01-31"),
)
WHOLE = (-3, -2, -1, 0, 1, 2, 3, 4, 5)
NUMBERS = (*WHOLE, -0.0, 1e-8, 1e-7, 0.5, 1.0, 2**53, 2**53 + 1)


def schema_of(fields: dict[str, Any]) -> dict[str, Any]:
    return {
        "type": "object",
        "additionalProperties": False,
        "properties": fields,
        "definitions": {"count": COUNT},
    }


def site(fields: dict[str, Any], folder: Path) -> Path:
    files = published(PACK_FOLDER)
    add_model(files, "BEDS", "beds", schema_of(fields))
    return written(
        run_import(files, xsds(PACK_FOLDER) | {"BEDS.xsd": xsd("beds", NAMESPACE)}).files, folder
    )


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return site(FIELDS, tmp_path_factory.mktemp("site"))


@pytest.fixture(scope="module")
def pack(folder: Path) -> Pack:
    return load_pack(folder)


def is_day(value: object) -> bool:
    return not isinstance(value, str) or date.fromisoformat(value).isoformat() == value


@pytest.mark.parametrize("name", FIELDS)
def test_length_range_and_date_limits_agree_with_jsonschema_in_json_and_xml(
    name: str, pack: Pack
) -> None:
    formats = FormatChecker(formats=())
    formats.checks("date", raises=ValueError)(is_day)
    reference = Draft7Validator(schema_of(FIELDS), format_checker=formats)
    item = FIELDS[name].get("items", FIELDS[name])
    values: dict[str, tuple[Any, ...]] = {"string": TEXTS, "integer": WHOLE, "number": NUMBERS}
    seen = set()
    for value in values[item.get("type", "integer")]:
        body = {name: [value] if "items" in FIELDS[name] else value}
        seen.add(expected := reference.is_valid(body))
        message = envelope_of({**header(), "beds": body})
        faults = pack.validate_message(dumped(message)).faults
        assert (not faults) is expected and all(fault.rule != "model" for fault in faults), value
        assert (pack._acceptor.accept(content_bytes(message)) is not None) is expected, value
        assert (not pack.use_cases["beds"].validate(body).faults) is expected, value
        xml = pack.xml.write_message(dumped(message))
        read = judge(pack, xml)
        assert [fault.rule for fault in read.faults] == [fault.rule for fault in faults], value
        assert derived.is_valid(pack, xml) is expected, value
        assert not expected or orjson.loads(read.json or b"")["content"] == message["content"]
    assert seen == {True, False}


def test_whitespace_around_a_date_is_ignored_in_xml_and_rejected_in_json(pack: Pack) -> None:
    xml = f'<beds xmlns="{NAMESPACE}"><day>\n 2024-01-31 </day></beds>'.encode()
    assert (judge(pack, xml).faults, judge(pack, xml).json) == (
        (),
        b'{"beds":{"day":"2024-01-31"}}',
    )
    assert pack.use_cases["beds"].validate({"day": "2024-01-31\n"}).faults


@pytest.mark.parametrize(
    ("name", "value", "french", "english"),
    [
        (
            "ward",
            "Z",
            "texte trop court (longueur minimale : 2)",
            "text too short (minimum length: 2)",
        ),
        (
            "ward",
            "Dupont",
            "texte trop long (longueur maximale : 4)",
            "text too long (maximum length: 4)",
        ),
        ("free", -77, "nombre trop petit (minimum : 2)", "number too small (minimum: 2)"),
        ("free", 77.0, "nombre trop grand (maximum : 4)", "number too large (maximum: 4)"),
        (
            "share",
            -77,
            "nombre trop petit (attendu : plus de 0)",
            "number too small (expected: more than 0)",
        ),
        (
            "share",
            77,
            "nombre trop grand (attendu : moins de 1)",
            "number too large (expected: less than 1)",
        ),
        (
            "day",
            "1961-02-30",
            "attendu : une date qui existe, sans heure ni fuseau, comme 2024-01-31",
            "expected: a date that exists, without time or zone, such as 2024-01-31",
        ),
    ],
)
def test_a_limit_error_names_the_limit_and_not_the_value(
    pack: Pack, name: str, value: Any, french: str, english: str
) -> None:
    (fault,) = pack.use_cases["beds"].validate({name: value}).faults
    assert (sentence(fault, "fr"), sentence(fault, "en")) == (
        f"$.{name} : {french}",
        f"$.{name}: {english}",
    )


@pytest.mark.parametrize(
    ("field", "told"),
    [
        ({"type": "string", "minLength": -1}, "minLength must be a whole number, 0 or more"),
        ({"type": "string", "maxLength": "3"}, "maxLength must be a whole number, 0 or more"),
        ({"type": "number", "exclusiveMinimum": True}, "exclusiveMinimum must be a number"),
        ({"type": "number", "minimum": None}, "minimum is null"),
        ({"type": "string", "minimum": 1}, "keyword 'minimum' is not supported here"),
        ({"type": "string", "minLength": 3, "maxLength": 2}, "no value is within its limits"),
        ({"type": "number", "minimum": 1, "exclusiveMaximum": 1}, "no value is within its limits"),
        ({"type": "integer", "minimum": 0.2, "maximum": 0.8}, "no value is within its limits"),
        ({"type": "string", "format": "email"}, "format 'email' is not supported"),
    ],
)
def test_a_schema_with_an_invalid_limit_keyword_is_rejected(
    field: dict[str, Any], told: str
) -> None:
    reader = SchemaReader("a", schema_of({"x": field}), {})
    reader.root()
    assert reader.faults == [f"a#/x: {told}"]


def test_the_generated_schema_documentation_shows_the_limits_of_fields_and_a_valid_example(
    folder: Path, pack: Pack
) -> None:
    models = Models(folder)
    body = example(models, "beds")
    assert body.keys() == FIELDS.keys() and pack.use_cases["beds"].validate(body).faults == ()
    fields = models.by_name[models.entries["beds"].model]
    assert words.limits(fields["ward"], "en") == "length ≥ 2, ≤ 4"
    assert words.limits(fields["share"], "en") == "> 0, < 1"
    assert words.shape(words.shape_of(fields["day"]), "en") == "date"


def test_the_schema_diff_says_whether_a_changed_limit_breaks_senders_or_recipients(
    folder: Path, tmp_path: Path
) -> None:
    changed = {
        "ward": {"type": "string", "minLength": 3, "maxLength": 4},
        "free": {"type": "integer", "minimum": 2},
        "share": {"type": "number", "minimum": 0, "maximum": 0.5},
        "day": {"type": "string"},
    }
    changes = compare(Models(folder), Models(site(FIELDS | changed, tmp_path)))
    assert {each.field: (each.breaks_senders, each.breaks_recipients) for each in changes} == {
        "ward": (True, False),
        "free": (False, True),
        "share": (True, True),
        "day": (False, True),
    }
    assert "changes its limits: minimum 2, maximum 4 → minimum 2" in [
        each.sentence("en") for each in changes
    ]
