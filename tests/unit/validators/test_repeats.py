"""Tests that a duplicate field is refused where routing depends on it; elsewhere the last wins."""

import json

import pytest

from tests.support.repeated import Place, doubled, judged_by, places
from tests.unit.validators.support import (
    accept,
    at,
    content_bytes,
    faults_of,
    message_of,
    own_bodies,
    own_message,
    pack,
    wrapped,
)

WAY: Place = ("content", 0, "jsonContent", "embeddedJsonContent", "message")
CASES = {case.root for case in pack().manifest.use_cases}


def is_judged(place: Place) -> bool:
    """Return whether routing depends on this place: envelope, address, wrappers or use case."""
    in_envelope = len(place) == 1 or place[0] == "descriptor"
    return in_envelope or place == WAY[: len(place)] or (place[:-1] == WAY and place[-1] in CASES)


@pytest.mark.parametrize("escaped", (False, True))
@pytest.mark.parametrize("first", (False, True))
def test_a_duplicate_json_key_is_rejected_exactly_in_the_fields_that_routing_depends_on(
    escaped: bool, first: bool
) -> None:
    whole, judged = own_message(), 0
    for place in places(whole):
        same = whole
        for key in place:
            same = same[key]
        body = doubled(whole, place, same, escaped=escaped, first=first)
        rules = {fault.rule for fault in pack().validate_message(body).faults}
        assert rules == ({"repeated"} if is_judged(place) else set()), place
        judged += is_judged(place)
    assert judged == 16


def test_the_fast_validator_rejects_a_duplicate_json_key_for_the_message_or_its_type() -> None:
    """This includes an empty duplicate, which the decoder would accept and overwrite."""
    for whole in (own_message(), *(wrapped(root, body) for root, body in own_bodies().items())):
        content = content_bytes(whole).decode()
        root = next(
            name
            for name in whole["content"][0]["jsonContent"]["embeddedJsonContent"]["message"]
            if name in CASES
        )
        for name in ("jsonContent", "embeddedJsonContent", "message", root):
            spelled = f'"{name}"'
            start = content.index(spelled)
            value, end = json.JSONDecoder().raw_decode(content, start + len(spelled) + 2)
            for again in (json.dumps(value), "{}"):
                for before in (spelled, f'"\\u{ord(name[0]):04x}{name[1:]}"'):
                    text = f"{content[:start]}{before}:{again},{content[start:]}".encode()
                    assert accept(text) is None, name
                    assert "repeated" in {rule for _, rule in at(faults_of(text))}, name


def test_escaped_quotes_do_not_hide_a_duplicate_json_key() -> None:
    """Two quotes written as Unicode escapes offset the two quotes of the duplicate name."""
    whole = own_message()
    message_of(whole)["messageId"] = "@@"
    body = doubled(whole, ("distributionStatus",), 1, first=True).replace(b"@@", rb"\u0022\u0022")
    assert {("$.distributionStatus", "repeated")} == at(pack().validate_message(body).faults)


def test_duplicate_json_keys_are_listed_together_with_other_validation_errors() -> None:
    whole = own_message() | {"senderID": 7}
    body = doubled(whole, ("distributionID",), "x")
    assert at(pack().validate_message(body).faults) == {
        ("$.distributionID", "repeated"),
        ("$.senderID", "type"),
    }


def test_the_fuzz_helper_detects_a_sender_forged_by_a_duplicate_json_key() -> None:
    """The fuzz tests rely on this helper to recognise a forged sender."""
    body = doubled(own_message(), ("senderID",), "fr.health.victim")
    assert judged_by(body, first=True) != judged_by(body, first=False)
    assert judged_by(body, first=False)[0]["senderID"] == "fr.health.victim"
