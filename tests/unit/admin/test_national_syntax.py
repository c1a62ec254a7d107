"""libyaml reads the national files, and changes neither a value nor an error."""

import pytest
import yaml

from admin.national.syntax import parse_yaml
from router.settings.saved_text import Unreadable


def outcome(text: str) -> object:
    try:
        return parse_yaml(text)
    except Unreadable as error:
        return str(error)


@pytest.mark.parametrize(
    "text",
    [
        "a: [1.10, no, 010, 1:30, 2026-01-01, ~]",
        "a: &x {b: 1}\nc:\n  <<: *x\n  b: 2",
        "a: 1\nb:\n  c: 1\n  c: 2",
        "a: [",
        "a: @b",
        "a:\tb",
        "a: [b?]",
        "a: ! ",
        "a: |#\n b",
        'a: ["b\n# c", d?]',
        'a: "\\ud800"',
        "a: \ud800",
        pytest.param("[" * 5000, id="deep"),
    ],
)
def test_a_text_has_the_same_outcome_without_libyaml(
    text: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    with_libyaml = outcome(text)
    monkeypatch.setattr(yaml, "__with_libyaml__", False)
    assert with_libyaml == outcome(text)


@pytest.mark.skipif(not yaml.__with_libyaml__, reason="PyYAML was built without libyaml")
def test_a_usual_file_is_not_scanned_in_python(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(yaml.scanner.Scanner, "fetch_more_tokens")
    assert parse_yaml("# Which ones?\nclients: [1.10]") == {"clients": ["1.10"]}
