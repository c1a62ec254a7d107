"""Writes a valid message as XML, repairing characters and empty lists that XML cannot carry."""

import re
from typing import Any, Final

import orjson

from router.conversions.context import Element, find_messages
from router.conversions.whitelist import safe_name
from validators import Pack, Unwritable
from validators.documents import judge
from validators.reading import parse
from validators.xml import MAX_WRITTEN_BYTES

_LINE_BREAK: Final = re.compile("[\x0b\x0c]")
_FORBIDDEN: Final = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]")
_REPAIRABLE: Final = ("xml_text", "xml_list")
_FREE_CONTENT: Final = ("customContent", "sourceMessage")
"""The fields whose inner names a client chooses. Those names may hold data and are not reported."""
_PATH_MAX_CHARACTERS: Final = 256
"""The length at which a reported path stops growing.

No model has such a long path, but free content may, and every nested field would repeat it.
"""


def write_xml(
    text: bytes,
    pack: Pack,
    is_whole: bool = True,
    max_bytes: int = MAX_WRITTEN_BYTES,
    parsed: Element | None = None,
) -> tuple[bytes, tuple[str, ...]]:
    """Write a message, or its content alone, as XML. Return the XML and the changed fields.

    A vertical tab or a form feed becomes a line break, and any other forbidden character becomes
    U+FFFD. An empty list is left out. The envelope never changes, because it holds the ids by which
    the sender knows the message. Raises Unwritable if these repairs are not enough, and its
    subclass TooLong if the XML exceeds `max_bytes`. `parsed` is the parsed form of `text`, if
    the caller has it.
    """
    write = pack.xml.write_parsed if is_whole else pack.xml.write_case
    try:
        return write(parsed or parse(text), max_bytes), ()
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
    except RecursionError, orjson.JSONEncodeError:
        raise unwritable from None
    if judge(pack, repaired).faults:  # for example, the empty list was required
        raise unwritable
    return write(document, max_bytes), tuple(lost)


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
