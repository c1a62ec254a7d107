"""Builds fresh messages from the templates ("stories") in `examples/messages/stories/`.

A story's file is the valid content of one message, without an envelope. `index.json` has a
descriptive "card" for each story, in groups; the stories of one group belong to the same emergency
case.

When a story becomes a message, its times are shifted from 15:00 on 12 January 2026 to now, and the
ids in `_PLACEHOLDERS` are replaced. A vehicle's latest status must be dated 15:00 exactly: stories
may be sent seconds apart, so an earlier time would predate the status in the previous message
(docs/reference/validation.md#contradictions).
"""

import re
from collections.abc import Mapping
from datetime import datetime
from functools import cache
from typing import Any, Final
from uuid import uuid4

import orjson

from clientlib.compose import KIND_OF_ROOT, MessageIdentity, date_time, new_id, new_message
from clientlib.messages import USE_CASES
from examples import MESSAGES
from router.core.message.perimeter import MAY_LEAVE
from validators import Pack

_FOLDER: Final = MESSAGES / "stories"
_SENT_AT: Final = datetime.fromisoformat("2026-01-12T15:00:00+01:00")
_CASE: Final = "fr.exemple.dossier.EX0"
_OWNER: Final = "fr.exemple.dossier"  # who opened the case
_AUTHOR: Final = "fr.exemple.auteur"  # who sends this message
_NUMBER: Final = "EX0"  # the case's number
_UNIQUE: Final = "00000000-0000-4000-8000-000000000000"  # an id that is new in each message
_PLACEHOLDERS: Final = (_CASE, _OWNER, _AUTHOR, _NUMBER, _UNIQUE)
_UPDATES: Final = ("createCaseHealthUpdate", "resourcesStatus")
_REPLACED: Final = re.compile(
    rf"{'|'.join(map(re.escape, _PLACEHOLDERS))}|\d{{4}}-\d\d-\d\dT\d\d:\d\d:\d\d[+-]\d\d:\d\d"
)


@cache
def groups() -> list[dict[str, Any]]:
    """Return the templates' descriptions ("cards") in groups, with French and English titles.

    The cards come from `index.json`.

    Each card also gets its `model`, and `health_only` if only the health service may use it.
    """
    found: list[dict[str, Any]] = orjson.loads((_FOLDER / "index.json").read_bytes())
    for card in (card for group in found for card in group["stories"]):
        card["model"] = USE_CASES[next(iter(orjson.loads(_text(card["name"]))))]
        card["health_only"] = card["model"] not in MAY_LEAVE
    return found


@cache
def cards() -> dict[str, dict[str, Any]]:
    """Return the description ("card") of each message template, by name."""
    return {card["name"]: card for group in groups() for card in group["stories"]}


def kind_of(name: str) -> str:
    """Return the `distributionKind` that a message template's envelope gets."""
    return str(cards()[name].get("kind", "Report"))


def kind_of_root(root: str) -> str:
    """Return the `distributionKind` that a new message of the type `root` gets."""
    return "Update" if root in _UPDATES else KIND_OF_ROOT.get(root, "Report")


def message(
    name: str,
    pack: Pack,
    sender: str,
    recipient: str,
    case_id: str = "",
    *,
    status: str = "Exercise",
) -> bytes | None:
    """Build a new message from a template, or return None if no template has this name.

    The message continues the case `case_id`, or belongs to a new case if `case_id` is "".
    """
    return (
        wrap(content(name, sender, case_id), pack, sender, recipient, kind_of(name), status)
        if name in cards()
        else None
    )


def content(
    name: str, sender: str, case_id: str = "", *, sent_at: datetime | None = None
) -> dict[str, Any]:
    """Return a template's content as `{root element: body}`, with new ids and times.

    The content continues the case `case_id`, or belongs to a new case if `case_id` is "". Its times
    are those of a message that is sent at `sent_at`, by default now.
    """
    unique = str(uuid4())
    case_id = case_id or f"{sender}.EX{unique[:8]}"
    owner, _, number = case_id.rpartition(".")
    replacements = {
        _CASE: case_id,
        _OWNER: owner or sender,
        _AUTHOR: sender,
        _NUMBER: number,
        _UNIQUE: unique,
    }
    parsed: dict[str, Any] = orjson.loads(
        _renewed(_text(name), replacements, sent_at or datetime.now().astimezone())
    )
    return parsed


def wrap(
    use_case: dict[str, Any],
    pack: Pack,
    sender: str,
    recipient: str,
    kind: str,
    status: str = "Exercise",
) -> bytes:
    """Put a message's content into an envelope with a new id, and a header if its model has one."""
    fresh = MessageIdentity(new_id(sender, str(uuid4())), sender, datetime.now().astimezone())
    has_header = all(case.header for case in pack.manifest.use_cases if case.root in use_case)
    return new_message(fresh, recipient, kind, status, use_case, has_header=has_header)


def _renewed(text: str, replacements: Mapping[str, str], now: datetime) -> str:
    def new(old: re.Match[str]) -> str:
        if old[0] in replacements:
            return orjson.dumps(replacements[old[0]]).decode()[1:-1]
        return date_time(now + (datetime.fromisoformat(old[0]) - _SENT_AT))

    return _REPLACED.sub(new, text)


def _text(name: str) -> str:
    return (_FOLDER / f"{name}.json").read_text(encoding="utf-8")
