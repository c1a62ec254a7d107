"""Writes a valid message as XML, repairing characters and empty lists that XML cannot carry."""

import re
from typing import Any, Final

import orjson

from router.conversions.context import find_messages
from router.conversions.whitelist import safe_name
from validators import Pack, Unwritable
from validators.documents import judge
from validators.xml import MAX_WRITTEN_BYTES

_LINE_BREAK: Final = re.compile("[\x0b\x0c]")
_FORBIDDEN: Final = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]")
_REPAIRABLE: Final = ("xml_text", "xml_list")
_FREE_CONTENT: Final = ("customContent", "sourceMessage")
"""A client chooses the field names in these, so the names may hold its data and are not told."""
_PATH_MAX_CHARACTERS: Final = 256
"""No model has so long a path. An open field may, and each field below it would repeat it."""


def write_xml(
    text: bytes, pack: Pack, is_whole: bool = True, max_bytes: int = MAX_WRITTEN_BYTES
) -> tuple[bytes, tuple[str, ...]]:
    """Write a message, or a bare use case, as XML; return it with the fields that had to change.
    Raises Unwritable.

    A vertical tab or a form feed becomes a line break, any other forbidden character U+FFFD. An
    empty list is left out. The envelope never changes: it holds the ids by which the sender knows
    the message.
    """
    write = pack.xml.write_message if is_whole else pack.xml.write_case
    try:
        return write(text, max_bytes), ()
    except Unwritable as error:
        if error.faults[0].rule not in _REPAIRABLE:
            raise
        unwritable = error
    document = orjson.loads(text)
    roots = {case.root for case in pack.manifest.use_cases}.difference(_FREE_CONTENT)
    lost: dict[str, None] = {}
    try:
        for message in find_messages(document) if is_whole else (document,):
            for name, value in message.items():
                message[name] = _repair(value, "" if name in roots else safe_name(name), lost)
        repaired = orjson.dumps(document)
    except (RecursionError, orjson.JSONEncodeError):
        raise unwritable from None
    if judge(pack, repaired).faults:  # for example, the empty list was required
        raise unwritable
    return write(repaired, max_bytes), tuple(lost)


def _repair(value: Any, path: str, lost: dict[str, None]) -> Any:
    if isinstance(value, str) and _FORBIDDEN.search(value):
        lost[path] = None
        return _FORBIDDEN.sub("\ufffd", _LINE_BREAK.sub("\n", value))
    if isinstance(value, list):
        return [_repair(item, path, lost) for item in value]
    if not isinstance(value, dict):
        return value
    fields = {}
    is_last_step = path in _FREE_CONTENT or len(path) > _PATH_MAX_CHARACTERS
    for name, inner in value.items():
        inner_path = path if is_last_step else f"{path}.{safe_name(name)}".lstrip(".")
        if inner == []:
            lost[inner_path] = None
        else:
            fields[name] = _repair(inner, inner_path, lost)
    return fields
