"""Edits the TOML text of the directory's file, keeping its comments and unchanged lines.

A comment directly above a table belongs to that table. (TOML libraries that keep comments attach it
to the previous table, and delete it with that table.) The editing is textual, so the caller must
parse the result and check that it holds the intended content.
"""

import json
import re
import tomllib
from collections.abc import Iterator
from itertools import islice, pairwise
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import FieldInfo

from router.core.directory.sharing import SharingPolicy
from router.core.directory.version import Content
from router.settings.strict import fields_of

_HEADER: Final = re.compile(r"\s*\[")
_LINE: Final = re.compile(r".*\n|.+")
"""One line of TOML. `str.splitlines` would also split at signs that a string may hold."""
_NUMBER: Final = re.compile(r"[ \t]*version[ \t]*=")
_KEYS: Final = {
    "vhost": ("name",),
    "perimeter": ("name",),
    "link": ("client", "vhost"),
    "deadline": ("use_case",),
    "client": ("id",),
    "listing": ("id",),
}
"""The arrays of tables in the order of writing, each with the keys that identify a table."""


class _Table(Struct, frozen=True):
    """The text of a table in the file, with its comments, and the values that it holds."""

    text: str
    values: dict[str, Any]


def edit_text(text: str, before: Content, after: Content, version: int) -> str:
    """Return `text`, whose content is `before`, edited to hold `after` and this version number."""
    text = _with_version(text, version)
    if before == after:
        return text
    head, old, others = _parts(text)
    tables = []
    for field in sorted(
        (each for each in fields_of(Content) if each.encode_name in _KEYS), key=_writing_order
    ):
        kind = field.encode_name
        existing = set(getattr(before, field.name))
        for entry in getattr(after, field.name):
            table = old.get((kind, *(getattr(entry, key) for key in _KEYS[kind])))
            if table is not None:
                tables.append(_updated_table(table, entry))
            elif entry not in existing:  # else it stands in an inline list
                tables.append(_table(kind, entry))
    if before.sharing != after.sharing:
        others = [
            next((old for old in others if _has_same_values(old, new)), new)
            for new in _policy_tables(after.sharing)
        ]
    return "\n".join(part.strip("\n") + "\n" for part in (head, *tables, *others) if part.strip())


def _writing_order(field: FieldInfo) -> int:
    return list(_KEYS).index(field.encode_name)


def _with_version(text: str, version: int) -> str:
    """Set the top-level key `version`. A file that was never applied (version 0) gets none."""
    head = _split(text)[0]
    line = f"version = {version}"
    changed, count = re.subn(r"(?m)^[ \t]*version[ \t]*=[ \t]*[0-9_]+", line, head)
    if count:
        return changed + text[len(head) :]
    return f"{line}\n\n{text}" if version else text


def _split(text: str) -> list[str]:
    """Split the text into its head, which may be empty, and its tables."""
    lines = _LINE.findall(text)
    starts = [_with_comments(lines, at) for at, line in enumerate(lines) if _HEADER.match(line)]
    return ["".join(lines[at:end]) for at, end in pairwise([0, *starts, len(lines)])]


def _parts(text: str) -> tuple[str, dict[tuple[str, ...], _Table], list[str]]:
    """Split the text into its head, the tables of `_KEYS` by identity, and all other tables."""
    head, *pieces = _split(text)
    listed: dict[tuple[str, ...], _Table] = {}
    others: list[str] = []
    for piece in pieces:
        try:
            ((kind, (values,)),) = tomllib.loads(piece).items()
            listed[kind, *(str(values[key]) for key in _KEYS[kind])] = _Table(piece, values)
        except ValueError, KeyError, TypeError:
            others.append(piece)
    return head, listed, others


def _with_comments(lines: list[str], at: int) -> int:
    """Return the index of the line at which a table starts, including the comment above it.

    A comment at the top of the file belongs to the file, not to the first table.
    """
    first = at
    while first and lines[first - 1].lstrip().startswith("#"):
        first -= 1
    is_head = all(not line.strip() or _NUMBER.match(line) for line in islice(lines, first))
    return at if is_head else first


def _updated_table(table: _Table, entry: Struct) -> str:
    """Return a table's text, with only the lines of changed keys replaced."""
    lines = table.text.rstrip("\n").split("\n")
    for field in fields_of(type(entry)):
        value = getattr(entry, field.name)
        if _plain(value) == table.values.get(field.name, _plain(field.default)):
            continue
        at = next(
            (at for at, line in enumerate(lines) if re.match(rf"\s*{field.name}\s*=", line)),
            len(lines),
        )
        lines[at : at + 1] = [_line(field, value)] if _must_be_written(field, value) else []
    return "\n".join(lines) + "\n"


def _table(kind: str, entry: Struct) -> str:
    """Return the text of a new table for an entry."""
    values = ((field, getattr(entry, field.name)) for field in fields_of(type(entry)))
    lines = [_line(field, value) for field, value in values if _must_be_written(field, value)]
    return "\n".join([f"[[{kind}]]", *lines]) + "\n"


def _must_be_written(field: FieldInfo, value: Any) -> bool:
    """Return whether a key must be written: it is required or differs from its default."""
    return bool(field.required or value != field.default)


def _plain(value: Any) -> Any:
    """Return the value as a TOML parser would give it."""
    return list(value) if isinstance(value, tuple) else value


def _line(field: FieldInfo, value: Any) -> str:
    return f"{field.name} = {_literal(value)}"


def _literal(value: Any) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, int):
        return str(value)
    if isinstance(value, tuple):
        return f"[{', '.join(_literal(item) for item in value)}]"
    # A JSON string is a TOML string too, except for DEL, which TOML wants escaped.
    return json.dumps(str(value), ensure_ascii=False).replace("\x7f", "\\u007F")


def _has_same_values(piece: str, other: str) -> bool:
    try:
        return tomllib.loads(piece) == tomllib.loads(other)
    except tomllib.TOMLDecodeError:
        return False


def _policy_tables(policy: SharingPolicy) -> Iterator[str]:
    if policy.exercise is not None:
        yield f"[sharing]\nexercise = {_literal(policy.exercise)}\n"
    for rule in policy.rule:
        values = ((field.encode_name, getattr(rule, field.name)) for field in fields_of(type(rule)))
        lines = [f"{key} = {_literal(value)}" for key, value in values if value is not None]
        yield "\n".join(["[[sharing.rule]]", *lines]) + "\n"
