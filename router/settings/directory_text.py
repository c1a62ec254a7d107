"""Edits the text of the clients directory client by client, so that comments and all other tables stay as they are.

A comment right above `[[client]]` belongs to that client. (TOML libraries that keep comments give it to the table
before, and delete it with that one.) The caller must read the result back and compare.
"""

import json
import re
import tomllib
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Any, Final

from msgspec.structs import FieldInfo, fields

from router.core.clients import Client
from router.core.sharing import Policy

_HEADER: Final = re.compile(r"\s*\[")
_VERSION: Final = re.compile(r"^[ \t]*version[ \t]*=[ \t]*[0-9_]+", re.MULTILINE)
_CLIENT: Final = re.compile(r"\s*\[\[\s*client\s*\]\]")


def with_version(text: str, version: int) -> str:
    """`text` with the line `version = …` above all tables; without a new one for 0."""
    head, line = _parts(text)[0], f"version = {version}"
    if not _VERSION.search(head):
        return f"{line}\n\n{text}" if version else text
    return _VERSION.sub(line, head) + text[len(head) :]


def edited(text: str, clients: Sequence[Client], sharing: Policy | None) -> str:
    """`text` with these clients, in this order, before all other tables. `sharing` None: the other tables stay."""
    head, old, others = _parts(text)
    if sharing is not None:
        others = list(_policy_tables(sharing))
    tables = [_kept(old[client.id], client) if client.id in old else _table(client) for client in clients]
    return "\n".join(part.strip("\n") + "\n" for part in (head, *tables, *others) if part.strip())


def _parts(text: str) -> tuple[str, dict[str, str], list[str]]:
    """The text above the first table, that of each client by id, and that of each other table."""
    lines = text.splitlines(keepends=True)
    starts = [_with_comments(lines, at) for at, line in enumerate(lines) if _HEADER.match(line)]
    pieces = ["".join(lines[at:end]) for at, end in pairwise([*starts, len(lines)])]
    clients: dict[str, str] = {}
    others: list[str] = []
    for piece in pieces:
        found = _client_id(piece)
        if found is None:
            others.append(piece)
        else:
            clients[found] = piece
    return "".join(lines[: starts[0]] if starts else lines), clients, others


def _with_comments(lines: list[str], at: int) -> int:
    """The index of the first comment line right above a table. A comment at the top of the file belongs to the file."""
    first = at
    while first and lines[first - 1].lstrip().startswith("#"):
        first -= 1
    is_head = all(not line.strip() or _VERSION.match(line) for line in lines[:first])
    return at if is_head else first


def _client_id(piece: str) -> str | None:
    if not any(_CLIENT.match(line) for line in piece.splitlines()):
        return None
    try:
        return str(tomllib.loads(piece)["client"][0]["id"])
    except (tomllib.TOMLDecodeError, KeyError, IndexError, TypeError):
        return None


def _kept(piece: str, client: Client) -> str:
    """A client's text, with only the lines of changed keys replaced."""
    said = tomllib.loads(piece)["client"][0]
    lines = piece.rstrip("\n").splitlines()
    for field in fields(client):
        value = getattr(client, field.name)
        if _plain(value) == said.get(field.name, _plain(field.default)):
            continue
        at = next((at for at, line in enumerate(lines) if re.match(rf"\s*{field.name}\s*=", line)), len(lines))
        lines[at : at + 1] = [_line(field, value)] if _is_said(field, value) else []
    return "\n".join(lines) + "\n"


def _table(client: Client) -> str:
    said = ((field, getattr(client, field.name)) for field in fields(client))
    return "\n".join(("[[client]]", *(_line(field, value) for field, value in said if _is_said(field, value)))) + "\n"


def _is_said(field: FieldInfo, value: Any) -> bool:
    """Keys at their default are left out."""
    return bool(field.required or value != field.default)


def _plain(value: Any) -> Any:
    """The value as TOML reads it."""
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


def _policy_tables(policy: Policy) -> Iterator[str]:
    if policy.exercise is not None:
        yield f"[sharing]\nexercise = {_literal(policy.exercise)}\n"
    for rule in policy.rule:
        said = ((field.encode_name, getattr(rule, field.name)) for field in fields(rule))
        yield (
            "\n".join(("[[sharing.rule]]", *(f"{key} = {_literal(value)}" for key, value in said if value is not None)))
            + "\n"
        )
