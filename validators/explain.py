"""Lists every fault of a value by walking it along the model's nodes.

It finds a fault exactly when `ModelValidator` refuses the value; tests check this.
Each level of a value takes one stack frame, so that `reading.SAFE_JSON_LEVELS` fit.
"""

from collections.abc import Callable, Container
from contextlib import suppress
from functools import lru_cache
from typing import Any, Final

from validators.dates import is_date, is_date_time
from validators.faults import EnoughFaults, Fault, Findings, field_path, kind_of
from validators.model import Array, Boolean, Node, Number, Object, Text
from validators.patterns import matcher

_Collect = Callable[[Any, Any, str, Findings], None]
_Field = tuple[str, Container[str] | None, str, _Collect, Node]
"""How to check one field.

The items are: its name, the result of `_sure_texts`, its segment of a JSON path, the function that
checks it, and its node.
"""


def collect(value: Any, node: Node, path: str, findings: Findings) -> None:
    """Add to `findings` every fault of `value`, which lies at the JSON path `path`.

    Raises EnoughFaults once `findings` has counted its maximum.
    """
    _COLLECTORS[type(node)](value, node, path, findings)


def find_faults(value: Any, node: Node, path: str = "$") -> tuple[Fault, ...]:
    """Return the faults of `value`, which lies at the JSON path `path`."""
    findings = Findings()
    with suppress(EnoughFaults):
        collect(value, node, path, findings)
    return findings.faults()


def is_valid_text(text: str, node: Text) -> bool:
    """Return whether a string is valid for a field. This is too slow to call for every message."""
    findings = Findings()
    _text(text, node, "$", findings)
    return not findings.faults()


@lru_cache(maxsize=4096)
def valid_codes(node: Text) -> frozenset[str]:
    """Return those `listed_codes` of a field that also satisfy its pattern and limits."""
    if not node.is_restricted:
        return node.listed_codes
    return frozenset(code for code in node.listed_codes if is_valid_text(code, node))


def expected_kind(node: Node) -> str:
    """Return the JSON type that a node expects."""
    match node:
        case Object():
            return "object"
        case Array():
            return "array"
        case Text():
            return "string"
        case Number(integer):
            return "integer" if integer else "number"
    return "boolean"


@lru_cache(maxsize=4096)
def _fields_of(node: Object) -> tuple[_Field, ...]:
    return tuple(
        (name, _sure_texts(inner), field_path("", name), _COLLECTORS[type(inner)], inner)
        for name, inner in node.fields.items()
    )


def _sure_texts(node: Node) -> Container[str] | None:
    """Return the strings that are valid for a node without any check, or None if all are."""
    if not isinstance(node, Text):
        return ()
    return None if node.codes is None and not node.is_restricted else valid_codes(node)


def _object(value: Any, node: Object, path: str, findings: Findings) -> None:
    if not isinstance(value, dict):
        findings.add(path, "type", "object", kind_of(value))
        return
    required = node.required
    known = 0
    for field in _fields_of(node):
        name = field[0]
        if name in value:
            known += 1
            item = value[name]
            _, sure, step, collect_item, inner = field
            if type(item) is not str or (sure is not None and item not in sure):
                collect_item(item, inner, path + step, findings)
        elif name in required:
            _, _, step, _, inner = field
            findings.add(path + step, "required", expected_kind(inner), "missing")
    if known < len(value) and node.closed:
        allowed = ", ".join(node.fields)
        for name in value:
            if name not in node.fields:
                where = path if findings.full() else field_path(path, name)
                findings.add(where, "unknown", allowed, kind_of(value[name]))


def _array(value: Any, node: Array, path: str, findings: Findings) -> None:
    if not isinstance(value, list):
        findings.add(path, "type", "array", kind_of(value))
        return
    if len(value) < node.min_items:
        findings.add(path, "min_items", str(node.min_items), "array")
    if node.max_items is not None and len(value) > node.max_items:
        findings.add(path, "max_items", str(node.max_items), "array")
    collect_item = _COLLECTORS[type(node.items)]
    for index, item in enumerate(value):
        collect_item(item, node.items, f"{path}[{index}]", findings)


def _text(value: Any, node: Text, path: str, findings: Findings) -> None:
    if not isinstance(value, str):
        findings.add(path, "type", "string", kind_of(value))
        return
    if node.codes is not None and value not in node.codes:
        findings.add(path, "enum", ", ".join(node.codes), "string")
    if node.pattern is not None and not matcher(node.pattern)(value):
        findings.add(path, "pattern", node.pattern, "string")
    elif node.date_time and not is_date_time(value):
        findings.add(path, "format", "date-time", "string")
    elif node.date and not is_date(value):
        findings.add(path, "format", "date", "string")
    for limit in node.limits:
        if not limit.admits(len(value)):
            findings.add(path, limit.kind.rule, str(limit.number), "string")


def _number(value: Any, node: Number, path: str, findings: Findings) -> None:
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        findings.add(path, "type", expected_kind(node), kind_of(value))
    elif node.integer and isinstance(value, float) and not value.is_integer():
        findings.add(path, "type", "integer", "number")
    else:
        for limit in node.limits:
            if not limit.admits(value):
                findings.add(path, limit.kind.rule, str(limit.number), "number")


def _boolean(value: Any, node: Boolean, path: str, findings: Findings) -> None:
    if not isinstance(value, bool):
        findings.add(path, "type", "boolean", kind_of(value))


_COLLECTORS: Final[dict[type, _Collect]] = {
    Object: _object,
    Array: _array,
    Text: _text,
    Number: _number,
    Boolean: _boolean,
}
