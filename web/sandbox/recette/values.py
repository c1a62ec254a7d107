"""The values of a use case: their places, and making a book's ids and dates new.

Pure. An id of the book stands for whatever its first mention in a run made of it
(docs/reference/acceptance-book.md#what-is-compared).
"""

import re
from collections.abc import Iterable, Iterator, MutableMapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from enum import StrEnum
from functools import lru_cache
from hashlib import sha256
from itertools import islice
from math import ceil
from typing import Any, Final

import jsonpath
import msgspec
from msgspec import Struct

from clientlib.messages import date_time

FieldPath = tuple[str | int, ...]
Ids = MutableMapping[str, str]
"""What the book's ids stand for in a run, by `id_key`."""

CASE: Final = "case"
_CASE_FIELDS: Final = ("caseId", "MAIN_EVENT_ID")
_ORGANISATION: Final = "organisation"
_FAMILIES: Final = {
    **dict.fromkeys(_CASE_FIELDS, CASE),
    **dict.fromkeys(("owner", "orgId", "ORG_ID", "organization", "USER_ID"), _ORGANISATION),
    **dict.fromkeys(("patientId", "idPat"), "patient"),
    **dict.fromkeys(("medicalNoteId", "idObs"), "note"),
    **dict.fromkeys(("resourceId", "RESOURCE_ID"), "resource"),
    **dict.fromkeys(
        ("MISSION_ID", "MAIN_MISSION_ID", "PARENT_MISSION_ID", "CHILD_MISSION_ID"), "mission"
    ),
    **dict.fromkeys(("senderCaseId", "EVENT_ID"), "local"),
    **dict.fromkeys(("locID", "LOC_ID", "CONTEXT_ID", "LINK_ID", "RGEO_ID", "messageId"), "free"),
    **{
        name: name
        for name in ("requestId", "missionId", "operationId", "reportId", "appointmentId")
    },
    **dict.fromkeys(("initialAlert_ID", "newAlert_ID"), "alert"),
}
"""The fields that hold ids. Each side has its own "local" ones, and the "free" ones may change with
each message."""
_DATE_TIME: Final = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d[+-]\d\d:\d\d")
MAY_LIE_AHEAD: Final = ("start", "end", "START_TIME", "END_TIME")
_MOST_AHEAD_SECONDS: Final = 120
ONE_STORY_SECONDS: Final = 86_400
"""A file that is so much older than the others of its case was written for another story: it is
dated by itself."""
MOST_DEPTH: Final = 16
_MOST_SEARCHED_VALUES: Final = 20_000
_WILDCARD: Final = re.compile(r"\.\.|[*:~]")


class Kind(StrEnum):
    """How a value was judged."""

    SHOWN = "shown"
    """Only a person can say whether the software shows it."""
    EQUAL = "equal"
    DIFFERENT = "different"
    EXTRA = "extra"
    """The editor filled a field of which the book says nothing. That alone is no fault."""
    CONTRADICTION = "contradiction"
    """A value cannot be true together with the rest of its message, or with the earlier
    messages."""
    SURPLUS = "surplus"
    """The editor sent a message of the case that no step asks for. `received` is its
    distributionID."""
    FAULT = "fault"
    """An acknowledgement or a message is missing or wrong. No person can let that pass."""


class Mark(StrEnum):
    NONE = ""
    RIGHT = "right"
    CLOSE = "close"
    WRONG = "wrong"


class Value(Struct):
    """One thing that is judged. `due` and `received` are JSON, None if absent. `why` is French,
    then English."""

    path: str
    kind: Kind
    due: Any = None
    received: Any = None
    why: tuple[str, str] = ("", "")
    mark: Mark = Mark.NONE
    comment: str = ""
    marked_by: str = ""


# ---- places --------------------------------------------------------------------------------------


def path_of(place: FieldPath) -> str:
    return "$" + "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in place)


def leaves(value: Any, place: FieldPath = ()) -> Iterator[tuple[FieldPath, Any]]:
    """Yield each text, number and truth value with its place."""
    waiting = [(place, value)]
    while waiting:
        place, value = waiting.pop()
        if isinstance(value, dict | list):
            inside = value.items() if isinstance(value, dict) else enumerate(value)
            waiting += reversed([((*place, key), inner) for key, inner in inside])
        elif value is not None:
            yield place, value


def size_of(value: Any) -> int:
    """Estimate quickly, and never too low, how many values, objects and lists there are inside."""
    return sum(map(msgspec.json.encode(value).count, b",[{"))


def changed(value: Any, news: dict[FieldPath, Any], place: FieldPath = ()) -> Any:
    """Return a copy with other values at some places."""
    if isinstance(value, dict):
        return {key: changed(inner, news, (*place, key)) for key, inner in value.items()}
    if isinstance(value, list):
        return [changed(inner, news, (*place, at)) for at, inner in enumerate(value)]
    return news.get(place, value)


@lru_cache(4096)
def _compiled(path: str) -> Any:
    # Guests bring books of their own, and a filter or nested descents can cost any time.
    if len(path) > 300 or path.count("..") > 1 or set(path) & set("?,|&"):
        return None
    with suppress(jsonpath.JSONPathError, ValueError):
        return jsonpath.compile(path)
    return None


def is_supported(path: str) -> bool:
    return _compiled(path.strip()) is not None


def is_searchable(paths: Iterable[str | None] | None, content: dict[str, Any]) -> bool:
    """Return whether these paths cost little, though each one with a wildcard may visit all
    values."""
    return (
        sum(bool(_WILDCARD.search(path or "")) for path in paths or ()) * size_of(content)
        <= _MOST_SEARCHED_VALUES
    )


def select(paths: Sequence[str | None] | None, content: dict[str, Any]) -> set[FieldPath]:
    """Return the places that JSONPaths name in a use case. Wildcards name none unless it
    `is_searchable`."""
    found: set[FieldPath] = set()
    if not is_searchable(paths, content):
        paths = [path for path in paths or () if not _WILDCARD.search(path or "")]
    for compiled in filter(None, (_compiled(path.strip()) for path in paths or () if path)):
        with suppress(jsonpath.JSONPathError):
            found |= {match.parts for match in compiled.finditer(content)}
    return found


def is_within(place: FieldPath, others: set[FieldPath]) -> bool:
    return bool(others) and any(
        place[:length] in others for length in range(min(len(place), MOST_DEPTH) + 1)
    )


# ---- ids and dates -------------------------------------------------------------------------------


def family_of(place: FieldPath) -> str:
    """Return which kind of id a place holds, or ""."""
    parent, name = ["", "", *(part for part in place if isinstance(part, str))][-2:]
    return _FAMILIES.get(f"{parent}_ID" if name in ("ID", "id") else name, "")


def id_key(place: FieldPath, value: Any, side: str) -> str:
    """Return the name of a book's id in `Ids`, or "" for any other value. `side` tells who writes
    the message."""
    family = family_of(place) if isinstance(value, str) else ""
    # The files of a published story disagree about its case id, so all are one.
    return (
        family if family in ("", CASE) else f"{family} {side if family == 'local' else ''} {value}"
    )


def case_of(content: dict[str, Any]) -> str:
    """Return the case id of a use case, or "" if it has none."""
    bodies = [body for body in content.values() if isinstance(body, dict)]
    parts = [
        part
        for body in bodies
        for part in (body, *islice(body.values(), 50))
        if isinstance(part, dict)
    ]
    return next(
        (part[name] for part in parts for name in _CASE_FIELDS if isinstance(part.get(name), str)),
        "",
    )


def moment_of(place: FieldPath, value: Any) -> datetime | None:
    """Return the time that a value names, unless it is no date-time or a date of birth."""
    if isinstance(value, str) and place[-1] != "birthDate" and _DATE_TIME.fullmatch(value):
        with suppress(ValueError):
            return datetime.fromisoformat(value)
    return None


def latest_moment(content: Any) -> float:
    """Return the latest time of things that have happened, in epoch seconds; 0 if there is none."""
    moments = (
        moment_of(place, value)
        for place, value in leaves(content)
        if place[-1] not in MAY_LIE_AHEAD
    )
    return max((moment.timestamp() for moment in moments if moment), default=0.0)


class Clock(Struct, frozen=True):
    """Turns the times of a story into those of a run.

    `sent` has, for earlier messages, the latest time in the story and when the message was sent.
    Software dates its own messages with the real time, and rightly keeps the newer of two statuses:
    so what follows such a message in the story must follow it in the run, by a second for each
    minute.
    """

    shift_seconds: float
    sent: Sequence[tuple[float, float]] = ()

    def moved(self, place: FieldPath, moment: datetime) -> datetime:
        told = moment.timestamp()
        after = (
            ceil(came + min((told - then) / 60, _MOST_AHEAD_SECONDS)) - told
            for then, came in self.sent
            if told > then and place[-1] not in MAY_LIE_AHEAD
        )
        return moment + timedelta(seconds=max((round(self.shift_seconds), *after)))


def renew(
    content: dict[str, Any], ids: Ids, side: str, author: str, seed: str, clock: Clock
) -> dict[str, Any]:
    """Return a use case as `author` would write it: later, and with the run's ids. Add those that
    it makes to `ids`."""
    news: dict[FieldPath, Any] = {}
    for place, value in leaves(content):
        if moment := moment_of(place, value):
            with suppress(OverflowError):
                news[place] = date_time(clock.moved(place, moment))
        elif key := id_key(place, value, side):
            unique = sha256(f"{seed} {key}".encode()).hexdigest()[:8].upper()
            family = family_of(place)
            if family == _ORGANISATION:  # nobody knows yet whether it is the editor's
                news[place] = ids.get(key, author if side == "send" else value)
            else:
                news[place] = ids.setdefault(
                    key, f"{author}.{unique}" if family == CASE else f"{value}-{unique}"
                )
    renewed: dict[str, Any] = changed(content, news)
    return renewed
