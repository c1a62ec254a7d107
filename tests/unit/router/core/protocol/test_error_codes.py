"""Tests that every error text exists in French and English, with matching placeholders."""

import ast
import re
from pathlib import Path

import pytest

from router.core.protocol import error_codes
from router.core.protocol.error_codes import _SENTENCES, cause, cause_of, cut
from router.names import MAX_ID_CHARACTERS
from validators import Fault

CORE = Path(error_codes.__file__).parents[1]
PLACEHOLDER = re.compile(r"\{(\w*)[^}]*\}")


def placeholders(text: str) -> set[str]:
    return set(PLACEHOLDER.findall(text))


def uses() -> dict[str, list[set[str]]]:
    """Find every call of `cause(name, …)` in the core, with the placeholders that it fills."""
    found: dict[str, list[set[str]]] = {}
    for path in CORE.rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_bytes())):
            if (
                isinstance(node, ast.Call)
                and isinstance(node.func, ast.Name)
                and node.func.id == "cause"
            ):
                (name,) = node.args
                assert isinstance(name, ast.Constant), (
                    f"{path.name}: a sentence must be named where it is used"
                )
                found.setdefault(name.value, []).append({word.arg or "" for word in node.keywords})
    return found


@pytest.mark.parametrize("name", _SENTENCES)
def test_each_error_text_exists_in_french_and_english_with_the_same_placeholders(name: str) -> None:
    french, english = _SENTENCES[name]
    assert french != english
    assert all(
        text.strip() == text and len(text) > 20 and text.endswith(".") for text in (french, english)
    )
    assert placeholders(french) == placeholders(english)
    facts = {fact: f"<{fact}>" for fact in placeholders(french)}
    text = cause(name, **facts)
    assert text.count(" / ") == 1
    for half in text.split(" / "):
        assert all(fact in half for fact in facts.values())
        assert "{" not in half and "}" not in half


def test_every_error_text_is_used_and_every_use_fills_all_its_placeholders() -> None:
    used = uses()
    assert set(used) == set(_SENTENCES)
    for name, given in used.items():
        for facts in given:
            assert facts == placeholders(_SENTENCES[name][0]), name


def test_braces_in_a_value_are_inserted_literally_into_an_error_text() -> None:
    text = cause("no_inbox", queue="{queue}{0}.in.message")
    assert text.count("{queue}{0}.in.message") == 2


@pytest.mark.parametrize(
    "length", (0, 1, MAX_ID_CHARACTERS - 1, MAX_ID_CHARACTERS, MAX_ID_CHARACTERS + 1, 10_000)
)
def test_an_id_is_truncated_to_the_maximum_logged_length(length: int) -> None:
    assert cut("é" * length) == "é" * min(length, MAX_ID_CHARACTERS)


@pytest.mark.parametrize(
    ("path", "rule", "logged"),
    [
        ("$.content.Dupont", "unknown", "$.content.…"),
        ("/content/Dupont.Jean", "unknown", "/content/…"),
        ("$.content.Dupont.more", "utf8", "$.…"),
        ("$.content.caseId", "required", "$.content.caseId"),
    ],
)
def test_a_name_that_the_sender_may_have_invented_is_masked_in_the_logged_cause(
    path: str, rule: str, logged: str
) -> None:
    text = cause_of([Fault(path, rule, "string", "string")])
    assert logged in text.logged and "Dupont" not in text.logged
