"""Texts are compared as a person sees them, and a difference can be seen."""

import pytest

from web.sandbox.recette.texts import as_seen, difference


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("a ", "\n a"),
        ("l'a", "l’a"),
        ("é" * 99, "e\u0301" * 99),
        ("a\xa0 :", "a :"),
        ("a \nb", "a\nb"),
        ("\ufeffa", "a"),
    ],
    ids=len,
)
def test_invisible_text_differences_count_only_in_strict_comparison(one: str, other: str) -> None:
    assert as_seen(one) == as_seen(other) and as_seen(one, True) != as_seen(other, True)


@pytest.mark.parametrize(
    ("one", "other"), [("é", "e"), ("a", "A"), ("10²", "102"), ("1 0", "10"), ("a\nb", "a b")]
)
def test_visible_text_differences_count_even_in_lenient_comparison(one: str, other: str) -> None:
    assert as_seen(one) != as_seen(other)


@pytest.mark.parametrize(
    ("due", "received", "marked"),
    [
        ("Zoé a de la fièvre", "Zoe a de la fievre", [["é", "è"], ["e", "e"]]),
        ("rue ", "rue", [["␣"], []]),
        ("é", "e\u0301", [["é"], ["e<U+0301>"]]),
        ("a" * 99_999 + "b", "a" * 99_999 + "\n", [["b"], ["↵"]]),
        ("ab" * 99_999, "ba" * 99_999, [[f"{each * 100} … {each * 100}"] for each in ("ab", "ba")]),
    ],
    ids=len,
)
def test_a_text_diff_marks_the_characters_that_differ(
    due: str, received: str, marked: list[list[str]]
) -> None:
    assert [
        [text for text, differs in side if differs] for side in difference(due, received)
    ] == marked
