"""Lists every fault of an invalid value by walking it along the model's nodes.

It finds a fault exactly when `ModelValidator` refuses the value; tests check this.
"""

from collections.abc import Callable
from functools import cache
from typing import Any, Final

from validators.dates import is_date, is_date_time
from validators.faults import Findings, field_path, kind_of
from validators.model import Array, Boolean, Node, Number, Object, Text
from validators.patterns import matcher


def collect(value: Any, node: Node, path: str, findings: Findings) -> None:
    """Add to `findings` every fault of `value`, which lies at the JSON path `path`.

    Raises EnoughFaults once `findings` has counted its maximum.
    """
    _COLLECTORS[type(node)](value, node, path, findings)


def is_valid_text(text: str, node: Text) -> bool:
    """Return whether a string is valid for a field. This is too slow to call for every message."""
    findings = Findings()
    _text(text, node, "$", findings)
    return not findings.faults()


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


@cache
def _step_to(name: str) -> str:
    """Return a field's JSON path segment. Pass only a model's names: the cache is unbounded."""
    return field_path("", name)


def _object(value: Any, node: Object, path: str, findings: Findings) -> None:
    if not isinstance(value, dict):
        findings.add(path, "type", "object", kind_of(value))
        return
    for name, inner in node.fields.items():
        if name in value:
            collect(value[name], inner, path + _step_to(name), findings)
        elif name in node.required:
            findings.add(field_path(path, name), "required", expected_kind(inner), "missing")
    if node.closed and not value.keys() <= node.fields.keys():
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
    for index, item in enumerate(value):
        collect(item, node.items, f"{path}[{index}]", findings)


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


_COLLECTORS: Final[dict[type, Callable[[Any, Any, str, Findings], None]]] = {
    Object: _object,
    Array: _array,
    Text: _text,
    Number: _number,
    Boolean: _boolean,
}
