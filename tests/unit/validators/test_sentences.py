import gzip
import zlib

import pytest

from tests.unit.validators.support import dumped, envelope_of, own_message, pack
from validators import Fault, error_cause, sentence
from validators.documents import judge
from validators.faults import RULES
from validators.sentences import SENTENCES, Lang


@pytest.mark.parametrize("lang", ["fr", "en"])
def test_every_validation_rule_has_an_error_text_in_each_language(lang: Lang) -> None:
    assert set(SENTENCES[lang]) == set(RULES)
    for rule in RULES:
        text = sentence(Fault("$.a", rule, "3", "string"), lang)
        assert text and "\n" not in text
        assert text.startswith("$.a") or rule == "more"


def test_validation_errors_are_worded_in_french_and_english() -> None:
    fault = Fault("$.a", "type", "integer", "string")
    assert sentence(fault, "fr") == "$.a : attendu : un nombre entier, trouvé : un texte"
    assert sentence(fault, "en") == "$.a: expected: a whole number, found: a text"
    fault = Fault("$.a", "required", "array", "missing")
    assert sentence(fault, "fr") == "$.a : champ obligatoire absent (attendu : une liste)"
    fault = Fault("$.a", "unknown", ", ".join(f"field{i}" for i in range(100)), "string")
    assert sentence(fault, "en").endswith("field17, …)")


def test_the_byte_order_mark_error_is_worded_in_french_and_english() -> None:
    (fault,) = pack().validate_message(b"\xef\xbb\xbf{}").faults
    assert "sans marque d'ordre" in sentence(fault, "fr") and "without" not in sentence(fault, "fr")
    assert "without byte-order mark" in sentence(fault, "en")


@pytest.mark.parametrize(
    ("body", "words"),
    [
        (
            gzip.compress(b"{}", mtime=0),
            "compressed (gzip): send it as it is, without content_encoding",
        ),
        (zlib.compress(b"<a/>" * 9), "compressed (deflate)"),
        ('{"a": 1}'.encode("utf-16"), "the body is UTF-16"),
        ('{"a": 1}'.encode("utf-16-le"), "the body is UTF-16"),
        ('{"a": 1}'.encode("utf-16-be"), "the body is UTF-16"),
        ('{\n "a": "é"}'.encode("latin-1"), "not UTF-8, line 2, byte 8"),
        (b'{"a": 1,\n\n  "b": tru}', "no readable JSON (expected: JSON, line 3, column 8)"),
        (b"", "no readable JSON (expected: JSON, line 1, column 1)"),
        ('<?xml version="1.0" encoding="utf-16"?><a/>'.encode("utf-16"), "the body is UTF-16"),
        ('<?xml version="1.0"?><a/>'.encode("utf-16-le"), "the body is UTF-16"),
        (b'\n<?xml version="1.0"?><edxlDistribution/>', "blanks or a line end stand before <?xml"),
        (
            b'\xef\xbb\xbf \r\n<?xml version="1.0"?><edxlDistribution/>',
            "blanks or a line end stand before <?xml",
        ),
        (
            b"<edxlDistribution>\n  <a></b>\n</edxlDistribution>",
            "no readable XML (expected: XML 1.0, line 2, column",
        ),
        (
            b'<?xml version="1.0" encoding="iso-8859-1"?><edxlDistribution/>',
            "declares another encoding",
        ),
    ],
)
def test_the_error_for_malformed_bytes_says_what_is_wrong_with_them(
    body: bytes, words: str
) -> None:
    (fault,) = judge(pack(), body).faults
    assert words in sentence(fault, "en"), sentence(fault, "en")
    assert sentence(fault, "fr") != sentence(fault, "en")


def test_error_texts_distinguish_a_missing_message_type_from_several_message_types() -> None:
    none = pack().validate_message(dumped(envelope_of({}))).faults
    several = (
        pack()
        .validate_message(dumped(envelope_of({"technicalNoreq": {}, "customContent": {}})))
        .faults
    )
    assert "no known use case" in sentence(none[0], "en") and "createCase" in sentence(
        none[0], "en"
    )
    assert "plusieurs cas d'usage" in sentence(several[0], "fr")


def test_the_error_cause_is_capped_in_errors_and_length_and_counts_the_errors_that_it_omits() -> (
    None
):
    faults = [Fault(f"$.field{i}", "required", "string", "missing") for i in range(50)]
    assert error_cause(faults[:2], "en") == (
        "$.field0: required field missing (expected: a text). $.field1: "
        "required field missing (expected: a text)."
    )
    few = error_cause(faults, "fr", limit=3)
    assert few.count("champ obligatoire") == 3 and few.endswith(
        "Autres erreurs non détaillées : 47."
    )
    for max_chars in (40, 100, 500, 1_000):
        text = error_cause([*faults, Fault("$", "more", "1000", "")], "en", 50, max_chars)
        assert len(text) <= max_chars
        shown = text.count("required")
        assert text.endswith(f"Further faults not listed: {1050 - shown}.")
    assert error_cause([], "fr") == ""


def test_the_error_cause_names_every_missing_field() -> None:
    whole = own_message()
    for name in ("senderID", "descriptor", "distributionKind"):
        del whole[name]
    text = error_cause(pack().validate_message(dumped(whole)).faults, "fr")
    assert all(
        f"$.{name} : champ obligatoire absent" in text
        for name in ("senderID", "descriptor", "distributionKind")
    )
