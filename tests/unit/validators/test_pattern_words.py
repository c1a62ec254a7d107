"""Tests that a pattern is explained by words and a matching example, not by the regex itself."""

import json
import re

import pytest

from tests.unit.validators.support import PACK_FOLDER
from validators.faults import Fault
from validators.pattern_words import example_of, rule_of
from validators.patterns import matcher
from validators.sentences import Lang, explanation

SHIPPED = sorted(
    {
        json.loads(text)
        for path in PACK_FOLDER.parent.glob("v*/**/*.json")
        for text in re.findall(r'"pattern": (".*")', path.read_text())
    }
)
IMPORTED = [r"^[A-Z]{3}-\d{2,4}(/(ab|cd))+$", r"^x[^a-z]\s?$|^y$"]


@pytest.mark.parametrize("lang", ["fr", "en"])
def test_a_pattern_error_shows_a_matching_example_instead_of_the_regex(lang: Lang) -> None:
    for pattern in (*SHIPPED, *IMPORTED):
        said = explanation(Fault("$", "pattern", pattern, "string"), lang)
        assert not set(said) & set("\\[]{}^$|*"), said
        assert said.endswith(f" {example_of(pattern)}") and matcher(pattern)(example_of(pattern)), (
            pattern
        )


def test_each_shipped_schema_pattern_has_its_own_plain_language_description() -> None:
    assert (
        SHIPPED
        and [each for each in SHIPPED if rule_of(each, "en") == rule_of(IMPORTED[0], "en")] == []
    )
