"""The walk that judges a value, on models that no shipped pack has."""

from typing import Any

from validators.explain import find_faults
from validators.model import Array, Object, Text
from validators.reading import SAFE_JSON_LEVELS


def test_a_class_that_contains_itself_is_judged_down_to_the_safe_depth() -> None:
    node = Object("part")
    node.fields = {"parts": Array(node), "name": Text()}
    innermost: dict[str, Any] = {"name": "a"}
    value = innermost
    for _ in range(SAFE_JSON_LEVELS // 2 - 1):
        value = {"parts": [value]}
    assert find_faults(value, node) == ()

    innermost["name"] = 1
    assert [fault.rule for fault in find_faults(value, node)] == ["type"]


def test_a_listed_code_must_still_match_the_pattern_of_its_field() -> None:
    node = Object("part", {"code": Text(codes=("a", "1"), pattern="^[a-z]$")})
    assert find_faults({"code": "a"}, node) == ()
    assert [fault.rule for fault in find_faults({"code": "1"}, node)] == ["pattern"]
