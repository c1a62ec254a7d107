"""A valid message as XML, also when it has a character or an empty list that XML cannot carry."""

import re
from typing import Any, Final

import orjson

from router.conversions.whitelist import safe_name
from validators import Pack, Unwritable

_LINE_BREAK: Final = re.compile("[\x0b\x0c]")
_FORBIDDEN: Final = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]")
_REPAIRABLE: Final = ("xml_text", "xml_list")
_FREE_CONTENT: Final = ("customContent", "sourceMessage")
"""A client chooses the field names in these, so the names may hold its data and are not told."""


def write_xml(text: bytes, pack: Pack) -> tuple[bytes, tuple[str, ...]]:
    """Write a message as XML; return it with the fields that had to change. Raises Unwritable.

    A vertical tab or a form feed becomes a line break, any other forbidden character U+FFFD. An empty list is left out.
    The envelope never changes: it holds the ids by which the sender knows the message.
    """
    try:
        return pack.xml.write_message(text), ()
    except Unwritable as error:
        if error.faults[0].rule not in _REPAIRABLE:
            raise
        unwritable = error
    envelope = orjson.loads(text)
    roots = {case.root for case in pack.manifest.use_cases}
    lost: dict[str, None] = {}
    try:
        for content in envelope["content"]:
            message = content["jsonContent"]["embeddedJsonContent"]["message"]
            for name, value in message.items():
                path = "" if name in roots and name not in _FREE_CONTENT else safe_name(name)
                message[name] = _repair(value, path, lost)
        repaired = orjson.dumps(envelope)
    except (RecursionError, orjson.JSONEncodeError):
        raise unwritable from None
    if pack.check_message(repaired):  # for example, the empty list was required
        raise unwritable
    return pack.xml.write_message(repaired), tuple(lost)


def _repair(value: Any, path: str, lost: dict[str, None]) -> Any:
    if isinstance(value, str) and _FORBIDDEN.search(value):
        lost[path] = None
        return _FORBIDDEN.sub("\ufffd", _LINE_BREAK.sub("\n", value))
    if isinstance(value, list):
        return [_repair(item, path, lost) for item in value]
    if not isinstance(value, dict):
        return value
    fields = {}
    for name, inner in value.items():
        inner_path = path if path in _FREE_CONTENT else f"{path}.{safe_name(name)}".lstrip(".")
        if inner == []:
            lost[inner_path] = None
        else:
            fields[name] = _repair(inner, inner_path, lost)
    return fields
