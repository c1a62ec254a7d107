"""Checks each entry of docs/reference/validation.md against the reference validator and ours."""

import json
import re

import pytest

from tests.unit.validators.forms import ENTRIES, TAKEN, accepted, noreq
from tests.unit.validators.reference import reference
from tests.unit.validators.support import PACK_FOLDER, accept, pack, valid


def reference_takes(body: bytes) -> bool:
    try:
        return bool(reference().is_valid(json.loads(body)))
    except RecursionError:
        return False


@pytest.mark.parametrize(("entry", "body", "taken", "rule"), ENTRIES)
def test_each_documented_json_edge_case_is_accepted_or_rejected_as_documented(
    entry: int, body: bytes, taken: bool, rule: str
) -> None:
    assert reference_takes(body) is taken
    faults = pack().validate_message(body).faults
    assert {fault.rule for fault in faults} >= ({rule} if rule else set())
    assert (faults == ()) is (rule == TAKEN)


def test_the_published_envelope_schema_accepts_an_invalid_second_message_type() -> None:
    """Without its first `oneOf`, our envelope schema is the published one, which accepts this."""
    schema = json.loads((PACK_FOLDER / "EDXL-DE.schema.json").read_text())
    published = schema["definitions"]["Message"]["allOf"][1]
    message = {"technicalNoreq": {}, "reference": {}}
    ours = reference()
    resolver = ours.evolve(schema={**published, "$id": "EDXL-DE.schema.json"})
    assert resolver.is_valid(message)


def test_documented_edge_cases_that_the_fast_validator_cannot_decide_pass_full_validation() -> None:
    for body in (
        noreq('"integerField": 1.0'),
        noreq('"datetimeField": "2024-02-29T00:00:00+01:00"'),
    ):
        content = json.dumps(json.loads(body)["content"]).encode()
        assert accept(content) is None
        assert valid(content).models == ("TECHNICAL_NOREQ",)


def test_every_unusual_input_documented_as_accepted_has_a_sample_for_the_example_clients() -> None:
    text = (PACK_FOLDER.parents[1] / "docs/reference/validation.md").read_text("utf-8")
    taken = set(re.findall(r"^\| (\d+) \|[^|]*\| taken", text, re.MULTILINE))
    assert "30" in taken and taken <= {name.split()[0] for name, _ in accepted()}
