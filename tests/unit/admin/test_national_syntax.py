"""The national files' YAML: values stay as they were written, and an error names its place."""

import pytest
import yaml

from admin.national.syntax import parse_yaml
from router.settings.saved_text import Unreadable


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("a: [1.10, no, 010, 1:30, ~]", {"a": ["1.10", "no", "010", "1:30", None]}),
        ("a: &x {b: 1}\nc:\n  <<: *x\n  b: 2", {"a": {"b": "1"}, "c": {"b": "2"}}),
        ("a:\tb", {"a": "b"}),
        ("a: 100 % sûr ? Oui !", {"a": "100 % sûr ? Oui !"}),
    ],
)
def test_a_value_stays_as_it_was_written(text: str, value: object) -> None:
    assert parse_yaml(text) == value


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("a: 1\nb:\n  c: 1\n  c: 2", "line 4: the key c is there twice"),
        ("a: 1\nb: @c", "line 2: is not YAML .found character '@'"),
        ("a:\n\tb: 1", r"line 2: is not YAML .found character '\\t'"),
        ("a: \ud800", "is not YAML"),
        pytest.param("[" * 5000, "is not YAML", id="deep"),
    ],
)
def test_an_error_names_its_cause(text: str, error: str) -> None:
    with pytest.raises(Unreadable, match=error):
        parse_yaml(text)


def test_a_valid_file_is_not_scanned_in_python(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(yaml.scanner.Scanner, "fetch_more_tokens")
    assert parse_yaml("clients: [1.10]") == {"clients": ["1.10"]}
