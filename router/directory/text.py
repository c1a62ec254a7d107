"""Edits the text of the directory's file table by table, so that comments and unchanged lines stay
as they are.

A comment right above a table belongs to that table. (TOML libraries that keep comments give it to
the table before, and delete it with that one.) The caller must read the result back and compare.
"""

import json
import re
import tomllib
from collections.abc import Iterator
from itertools import pairwise
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import FieldInfo, fields

from router.core.directory.release_2_0 import REMOVED_CLIENT_KEY, REMOVED_KEY
from router.core.directory.sharing import Policy
from router.core.directory.version import Content

_HEADER: Final = re.compile(r"\s*\[")
_NUMBER: Final = re.compile(r"[ \t]*version[ \t]*=")
_REMOVED_KEYS: Final = re.compile(rf"(?m)^[ \t]*({REMOVED_KEY}|{REMOVED_CLIENT_KEY})[ \t]*=.*\n?")
_KEYS: Final = {
    "vhost": ("name",),
    "perimeter": ("name",),
    "link": ("client", "vhost"),
    "deadline": ("use_case",),
    "client": ("id",),
    "listing": ("id",),
}
"""The lists of tables in the order in which they are written, and the keys that identify a
table."""


def edit_text(text: str, before: Content, after: Content, version: int) -> str:
    """Return `text`, which holds `before`, changed to hold `after` and this version."""
    text = _with_version(_REMOVED_KEYS.sub("", text), version)
    if before == after:
        return text
    head, old, others = _parts(text)
    tables = []
    for field in sorted(
        (each for each in fields(Content) if each.encode_name in _KEYS), key=_place
    ):
        kind = field.encode_name
        for entry in getattr(after, field.name):
            piece = old.get((kind, *(getattr(entry, key) for key in _KEYS[kind])))
            if piece is not None:
                tables.append(_kept(piece, kind, entry))
            elif entry not in getattr(before, field.name):  # else it stands in an inline list
                tables.append(_table(kind, entry))
    if before.sharing != after.sharing:
        others = [
            next((old for old in others if _says_same(old, new)), new)
            for new in _policy_tables(after.sharing)
        ]
    return "\n".join(part.strip("\n") + "\n" for part in (head, *tables, *others) if part.strip())


def _place(field: FieldInfo) -> int:
    return list(_KEYS).index(field.encode_name)


def _with_version(text: str, version: int) -> str:
    """Set the key `version` above all tables. It is not added to a file that was never applied
    (version 0)."""
    head = _parts(text)[0]
    line = f"version = {version}"
    changed, count = re.subn(r"(?m)^[ \t]*version[ \t]*=[ \t]*[0-9_]+", line, head)
    if count:
        return changed + text[len(head) :]
    return f"{line}\n\n{text}" if version else text


def _parts(text: str) -> tuple[str, dict[tuple[str, ...], str], list[str]]:
    """Split the text: what is above the first table, the tables of `_KEYS` by kind and keys, and
    all other tables."""
    lines = text.splitlines(keepends=True)
    starts = [_with_comments(lines, at) for at, line in enumerate(lines) if _HEADER.match(line)]
    listed: dict[tuple[str, ...], str] = {}
    others: list[str] = []
    for piece in ("".join(lines[at:end]) for at, end in pairwise([*starts, len(lines)])):
        if (found := _identity(piece)) is None:
            others.append(piece)
        else:
            listed[found] = piece
    return "".join(lines[: starts[0]] if starts else lines), listed, others


def _with_comments(lines: list[str], at: int) -> int:
    """Return the index where a table's leading comment starts. A comment at the top of the file is
    not the table's."""
    first = at
    while first and lines[first - 1].lstrip().startswith("#"):
        first -= 1
    is_head = all(not line.strip() or _NUMBER.match(line) for line in lines[:first])
    return at if is_head else first


def _identity(piece: str) -> tuple[str, ...] | None:
    try:
        ((kind, (table,)),) = tomllib.loads(piece).items()
        return (kind, *(str(table[key]) for key in _KEYS[kind]))
    except (ValueError, KeyError, TypeError):
        return None


def _kept(piece: str, kind: str, entry: Struct) -> str:
    """Return a table's text, with only the lines of changed keys replaced."""
    said = tomllib.loads(piece)[kind][0]
    lines = piece.rstrip("\n").splitlines()
    for field in fields(entry):
        value = getattr(entry, field.name)
        if _plain(value) == said.get(field.name, _plain(field.default)):
            continue
        at = next(
            (at for at, line in enumerate(lines) if re.match(rf"\s*{field.name}\s*=", line)),
            len(lines),
        )
        lines[at : at + 1] = [_line(field, value)] if _is_said(field, value) else []
    return "\n".join(lines) + "\n"


def _table(kind: str, entry: Struct) -> str:
    said = ((field, getattr(entry, field.name)) for field in fields(entry))
    return (
        "\n".join(
            (
                f"[[{kind}]]",
                *(_line(field, value) for field, value in said if _is_said(field, value)),
            )
        )
        + "\n"
    )


def _is_said(field: FieldInfo, value: Any) -> bool:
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


def _says_same(piece: str, other: str) -> bool:
    try:
        return tomllib.loads(piece) == tomllib.loads(other)
    except tomllib.TOMLDecodeError:
        return False


def _policy_tables(policy: Policy) -> Iterator[str]:
    if policy.exercise is not None:
        yield f"[sharing]\nexercise = {_literal(policy.exercise)}\n"
    for rule in policy.rule:
        said = ((field.encode_name, getattr(rule, field.name)) for field in fields(rule))
        yield (
            "\n".join(
                (
                    "[[sharing.rule]]",
                    *(f"{key} = {_literal(value)}" for key, value in said if value is not None),
                )
            )
            + "\n"
        )
