"""All commands choose their language by one rule."""

import pytest

from clientlib.language import translate_cause
from tests.support.shell import Shell


@pytest.mark.parametrize("locale", ("fr_FR.UTF-8", "de_DE.UTF-8"))
@pytest.mark.parametrize(
    ("command", "french", "english"),
    [
        ("validate bad.json", "attendu", "expected"),
        ("convert --to xml bad.json", "attendu", "expected"),
        ("schemas diff v3 v3", "rien ne change", "nothing differs"),
    ],
)
def test_a_command_speaks_french_only_in_a_french_locale(
    shell: Shell,
    monkeypatch: pytest.MonkeyPatch,
    locale: str,
    command: str,
    french: str,
    english: str,
) -> None:
    monkeypatch.setenv("LC_ALL", locale)
    (shell.folder / "bad.json").write_text('{"technicalNoreq": {"integerField": "x"}}')
    _, lines, err = shell(*command.split())
    said = "".join([*lines, err])
    is_french = locale.startswith("fr")
    assert (french in said, english in said) == (is_french, not is_french)


@pytest.mark.parametrize(("locale", "half"), [("fr_FR", "ni a / b"), ("C", "not a / b")])
def test_a_cause_that_quotes_a_slash_is_divided_between_its_languages(
    monkeypatch: pytest.MonkeyPatch, locale: str, half: str
) -> None:
    monkeypatch.setenv("LC_ALL", locale)
    assert translate_cause("ni a / b / not a / b") == half
