"""Tests that the text of a refusal says what the sender must change."""

from copy import deepcopy

import orjson
import pytest

from router.core.protocol.error_codes import Code
from router.core.routing.decide import decide
from router.core.routing.decisions import Refuse
from tests.support.conversions import SAMPLES
from tests.unit.router.core.making import NOW, SAMU, XML, body, delivery, pack, reference, rules


def refusal(payload: bytes) -> Refuse:
    content_type = "application/xml" if payload.startswith(b"<") else "application/json"
    decision = decide(delivery(payload, content_type=content_type), rules(), NOW)
    assert isinstance(decision, Refuse), decision
    return decision


def test_a_message_expired_through_a_wrong_time_zone_is_refused_with_the_current_time() -> None:
    # Guadeloupe's clock, half an hour ahead.
    cause = refusal(body(dateTimeExpires="2025-06-15T11:36:40+00:00")).cause
    assert "2025-06-15 15:06:40 UTC" in cause and "offset" in cause and "décalage horaire" in cause


@pytest.mark.parametrize(
    ("is_xml", "half"),
    (
        (False, rb"\ud83d"),
        (False, rb"\uDE91"),
        (False, rb"\ud83d\u2026"),
        (False, b"\xf0\x9f"),
        (False, b"\xed\xa0\xbd"),
        (True, b"&#xD83D;"),
        (True, b"&#55357;&#56977;"),
        (True, b"\xf0\x9f\x9a"),
    ),
)
def test_a_lone_utf16_surrogate_is_refused_with_an_explanation_of_the_half_character(
    is_xml: bool, half: bytes
) -> None:
    whole = body(content=[reference(errorDistributionID="Chute HALF")])
    refused = refusal((pack().xml.write_message(whole) if is_xml else whole).replace(b"HALF", half))
    assert "half of a character" in refused.cause and "moitié d'un caractère" in refused.cause


def test_a_syntax_error_next_to_a_valid_emoji_is_not_blamed_on_a_lone_surrogate() -> None:
    refused = refusal(
        body(content=[reference(errorDistributionID="HALF")]).replace(b'HALF"', rb'\ud83d\ude91"x')
    )
    assert refused.code is Code.UNRECOGNIZED_MESSAGE_FORMAT and "half" not in refused.cause


@pytest.mark.parametrize("code", ("2A004", "2B033"))
def test_a_town_code_of_corsica_is_refused_with_the_advice_to_omit_that_code(code: str) -> None:
    case = deepcopy(SAMPLES["RC-EDA"])
    case["createCase"]["location"]["city"] = {"name": "Ajaccio", "inseeCode": code}
    content = reference()
    message = content["jsonContent"]["embeddedJsonContent"]["message"]
    del message["reference"]
    message |= case
    cause = refusal(body(content=[content])).cause
    assert "Corsica" in cause and "leave out inseeCode" in cause and code not in cause
    del case["createCase"]["location"]["city"]["inseeCode"]
    assert pack().validate_message(orjson.dumps(orjson.loads(body(content=[content])))).faults == ()


def test_an_envelope_that_xml_cannot_carry_is_refused_with_the_name_of_the_field() -> None:
    payload = body(SAMU, XML).replace(
        b'"explicitAddressScheme":"hubex"', b'"explicitAddressScheme":""'
    )
    assert "explicitAddressScheme" in refusal(payload).cause
