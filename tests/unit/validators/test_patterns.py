"""Tests that patterns follow ECMA-262, and that no text makes matching slow."""

import json
import re

import pytest

from tests.support import seeds
from tests.support.waiting import no_stall
from tests.unit.validators.generate import text_of
from tests.unit.validators.reference import ecma_search
from tests.unit.validators.support import PACK_FOLDER, PACKS
from validators.patterns import (
    REMEMBERED_CHARACTERS,
    REMEMBERED_TEXTS,
    PatternError,
    matcher,
    shortest_match,
)

PACK_PATTERNS = sorted(
    {
        json.loads(text)
        for name in PACKS
        for path in PACK_FOLDER.with_name(name).rglob("*.json")
        for text in re.findall(r'"pattern": (".*")', path.read_text())
    }
)
OTHER_PATTERNS = [  # another release's, and what the language holds besides
    r"fr(\.[a-zA-Z0-9_-]+){3,4}",
    r"([a-zA-Z0-9_-]+\.){3,4}request(\.[a-zA-Z0-9_-]+){1,2}",
    r"\d{4}-\d{2}-\d{2}",
    r"^(a|ab)(c|bcd)?$",
    r"^(?:a|b)*?c{2,}$",
    r"^a$|^b+$",
    r"a|^b|c$",
    r"^(a|b)*c$",
    r"^\S(.*\S)?$",
    r"^[A-Za-zÀ-ÿ' -]{1,80}$",
    r"^[a-z]+(-[a-z]+)*$",
    r"",
    r"^$",
    r"x*",
    r"^(a|ab)c?[0-9Z\.\-]{1,3}$",
]
# (pattern, text, whether ECMA-262 finds it): checked with a JavaScript engine.
ECMA_TABLE = [
    (r"^[A-Z]+$", "AB\n", False),
    (r"^[A-Z]+$", "AB", True),
    (r"^\d{2}$", "٢٢", False),
    (r"^\w$", "é", False),
    (r"^\W$", "é", True),
    (r"^\s$", "\ufeff", True),
    (r"^\s$", "\u0085", False),
    (r"^\s$", "\u001c", False),
    (r"^\S$", "\u001c", True),
    (r"^.$", "\u2028", False),
    (r"^.$", "\u0085", True),
    (r"^.$", "\r", False),
    (r"^[^a]$", "\n", True),
    (r"^[\d\-x]$", "-", True),
    (r"^[a-]$", "-", True),
    (r"^Aé\t\/$", "Aé\t/", True),
    (r"^[\s]$", "\u2003", True),
    (r"^[^\s]$", "\u2003", False),
    (r"^[[&|]+$", "[&|", True),
    (r"^a$|^b$", "b", True),
    (r"^a$|^b$", "ab", False),
    (r"b", "abc", True),
    (r"^b", "abc", False),
    (r"b$", "ab", True),
    (r"b$", "ab\n", False),
    (r"^a{2,3}?$", "aaa", True),
    (r"^.$", "🚒", True),
    (r"^.$", "\ud800", True),
    (r"^a$", "a\0", False),
]
HOSTILE = [
    "a" * 10_000,
    "a" * 9_999 + "!",
    "a." * 5_000,
    "a." * 4_999 + "!!",
    "." * 10_000,
    "-" * 10_000,
    "0" * 10_000,
    "0" * 9_999 + "x",
    "a@" * 5_000,
    "a@" + "b." * 4_998 + "!",
    "resource." * 1_111,
    "a.b.c.resource." + "x" * 9_980 + "!",
    "+" + "0" * 9_999,
    "é" * 10_000,
    "fr" + ".a" * 5_000,
    "aaaa" + "\n" * 9_996,
    "".join(map(chr, range(0x4E00, 0x4E00 + 10_000))),
]


@pytest.mark.parametrize(("pattern", "text", "found"), ECMA_TABLE)
def test_schema_patterns_follow_the_semantics_of_javascript_regular_expressions(
    pattern: str, text: str, found: bool
) -> None:
    assert bool(matcher(pattern)(text)) is found


@pytest.mark.parametrize("pattern", PACK_PATTERNS + OTHER_PATTERNS)
def test_the_pattern_matcher_agrees_with_a_reference_regex_on_random_strings(pattern: str) -> None:
    rnd, match = seeds.chance(3), matcher(pattern)
    hits = 0
    for _ in range(2_000):
        text = "".join(rnd.choice("aabcZ09.-_+@:TfrPR\né") for _ in range(rnd.randrange(12)))
        if rnd.random() < 0.5:
            text = text_of(pattern, rnd)
            if text and rnd.random() < 0.5:
                cut = rnd.randrange(len(text))
                text = text[:cut] + rnd.choice(["", "x", ".", "0", "\n"]) + text[cut + 1 :]
        expected = ecma_search(pattern, text)
        assert bool(match(text)) is expected, text
        hits += expected
    assert hits > 20


@pytest.mark.parametrize("pattern", PACK_PATTERNS + OTHER_PATTERNS)
def test_hostile_strings_do_not_stall_the_pattern_matcher(pattern: str) -> None:
    match = matcher(pattern)
    for text in HOSTILE:
        with no_stall(text[:20]):
            match(text * 50)


@pytest.mark.parametrize(
    "pattern",
    [
        "(",
        ")",
        "a)",
        "[a",
        "a{2",
        "a{3,2}",
        "*",
        "a**",
        "^*",
        r"(?=a)",
        r"(?<n>a)",
        r"\1",
        r"\b",
        r"\p{L}",
        r"\u12",
        "a{9999}",
        "[b-a]",
        "]",
        "\\",
        r"[\b]",
        r"\x41",
        "[]",
        "[^]",
        "a^b",
        "a{02}",
        "a{99999999999}",
        "(a{40}){40}",
        "(?i)a",
        "[[:alpha:]]",
    ],
)
def test_malformed_or_unsupported_patterns_are_rejected_without_output_on_stderr(
    pattern: str, capfd: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(PatternError):
        matcher(pattern)
    assert capfd.readouterr().err == ""


@pytest.mark.parametrize(
    "pattern",
    (
        "^(a+)+b?$",
        "^(a|a)*$",
        "^(a|ab)*$",
        "^a*a*$",
        "[a-z]+[0-9]*x+y",
        "^(a{1,9}){1,9}$",
        "^a*b*a*b*a*$",
        "(ab)+c",
        "c*b{2,}$",
        "^" + "a{0,99}" * 9 + "$",
        "^" + "a?" * 40 + "$",
        "^" + "(a|a)" * 40 + "$",
    ),
)
def test_a_pattern_that_would_backtrack_refuses_a_long_text_without_a_stall(pattern: str) -> None:
    with no_stall(pattern):
        assert matcher(pattern)("a" * 500_000 + "!") is None


@pytest.mark.parametrize("pattern", PACK_PATTERNS + OTHER_PATTERNS)
def test_the_example_generated_for_a_pattern_matches_that_pattern(pattern: str) -> None:
    assert ecma_search(pattern, shortest_match(pattern))


def test_a_pattern_remembers_only_a_few_short_texts() -> None:
    match = matcher("^b+[0-9]*$")
    for number in range(3 * REMEMBERED_TEXTS):
        for _ in range(2):
            assert match(f"b{number}") and match(f"c{number}") is None
    assert match("b" * (REMEMBERED_CHARACTERS + 1))
    remembered = match.__self__  # type: ignore[attr-defined]
    assert 0 < len(remembered) <= REMEMBERED_TEXTS
    assert max(map(len, remembered)) <= REMEMBERED_CHARACTERS
