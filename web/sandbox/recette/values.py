"""Addresses the values inside a message, and replaces a book's ids and dates for a run. No I/O.

Throughout this package, a "place" is the path of a value, as a tuple of names and list indexes.
Each id of the book stands for the id that replaced it at its first mention in the run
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

from clientlib.compose import date_time

FieldPath = tuple[str | int, ...]
Ids = MutableMapping[str, str]
"""The id that a run uses for each id of the book, by `id_key`."""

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
"""The family of id that each field holds.

Each side has its own "local" ids, and "free" ids may change with each message.
"""
_DATE_TIME: Final = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d[+-]\d\d:\d\d")
MAY_LIE_AHEAD: Final = ("start", "end", "START_TIME", "END_TIME")
_MOST_AHEAD_SECONDS: Final = 120
ONE_STORY_SECONDS: Final = 86_400
"""The longest time span of one test case.

A file that is dated more than this before the case's other files was written for another scenario,
so its dates are shifted separately.
"""
SAME_PLACE_DEGREES: Final = 0.01
"""The tolerance for positions, about a kilometre: software may round or recompute a position."""
MOST_DEPTH: Final = 16
_MOST_SEARCHED_VALUES: Final = 20_000
_WILDCARD: Final = re.compile(r"\.\.|[*:~]")


class ValueOutcome(StrEnum):
    """The outcome of checking one value."""

    SHOWN = "shown"
    """A tester must check that the software shows the value; the hub cannot."""
    EQUAL = "equal"
    DIFFERENT = "different"
    EXTRA = "extra"
    """The vendor filled a field that the book's file lacks. That alone is not an error."""
    CONTRADICTION = "contradiction"
    """The value contradicts the rest of its message, or an earlier message."""
    SURPLUS = "surplus"
    """The vendor sent a message of the case that no step expects. `received` is its id."""
    FAULT = "fault"
    """An acknowledgement or a message is missing or wrong. A tester cannot accept this failure."""


class Mark(StrEnum):
    """A tester's judgement of a value. CLOSE means accepted with reservations."""

    NONE = ""
    RIGHT = "right"
    CLOSE = "close"
    WRONG = "wrong"


class Value(Struct):
    """The result of checking one value of a step.

    `due` is the expected JSON value and `received` the actual one; each is None if absent. `why` is
    an explanation in French, then in English.
    """

    path: str
    kind: ValueOutcome
    due: Any = None
    received: Any = None
    why: tuple[str, str] = ("", "")
    mark: Mark = Mark.NONE
    comment: str = ""
    marked_by: str = ""


# ---- places --------------------------------------------------------------------------------------


def path_of(place: FieldPath) -> str:
    """Format a path as JSONPath, such as `$.patient[0].id`."""
    return "$" + "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in place)


def leaves(value: Any, place: FieldPath = ()) -> Iterator[tuple[FieldPath, Any]]:
    """Yield the path and the value of each string, number and boolean in a JSON value."""
    waiting = [(place, value)]
    while waiting:
        place, value = waiting.pop()
        if isinstance(value, dict | list):
            inside = value.items() if isinstance(value, dict) else enumerate(value)
            waiting += reversed([((*place, key), inner) for key, inner in inside])
        elif value is not None:
            yield place, value


def size_of(value: Any) -> int:
    """Return a quick upper estimate of the number of values, objects and lists in a JSON value."""
    return sum(map(msgspec.json.encode(value).count, b",[{"))


def changed(value: Any, news: dict[FieldPath, Any], place: FieldPath = ()) -> Any:
    """Return a copy of a JSON value, with the values at the paths in `news` replaced."""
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
    """Return whether a text is a JSONPath simple enough to be allowed in a book."""
    return _compiled(path.strip()) is not None


def is_searchable(paths: Iterable[str | None] | None, content: dict[str, Any]) -> bool:
    """Return whether these JSONPaths are cheap enough, given that a wildcard visits all values."""
    return (
        sum(bool(_WILDCARD.search(path or "")) for path in paths or ()) * size_of(content)
        <= _MOST_SEARCHED_VALUES
    )


def select(paths: Sequence[str | None] | None, content: dict[str, Any]) -> set[FieldPath]:
    """Return the paths of the values that these JSONPaths match in a content.

    Paths with wildcards are skipped unless `is_searchable` allows them. Paths that are malformed or
    not supported are always skipped.
    """
    found: set[FieldPath] = set()
    if not is_searchable(paths, content):
        paths = [path for path in paths or () if not _WILDCARD.search(path or "")]
    for compiled in filter(None, (_compiled(path.strip()) for path in paths or () if path)):
        with suppress(jsonpath.JSONPathError):
            found |= {match.parts for match in compiled.finditer(content)}
    return found


def is_within(place: FieldPath, others: set[FieldPath]) -> bool:
    """Return whether a path is one of `others`, or lies below one of them."""
    return bool(others) and any(
        place[:length] in others for length in range(min(len(place), MOST_DEPTH) + 1)
    )


# ---- ids and dates -------------------------------------------------------------------------------


def family_of(place: FieldPath) -> str:
    """Return the family of id (such as "patient") that the field at a path holds, or ""."""
    parent, name = ["", "", *(part for part in place if isinstance(part, str))][-2:]
    return _FAMILIES.get(f"{parent}_ID" if name in ("ID", "id") else name, "")


def id_key(place: FieldPath, value: Any, side: str) -> str:
    """Return the key in `Ids` for an id of the book, or "" if the value is not an id.

    `side` is the step's type, "send" or "receive", and so says who writes the message.
    """
    family = family_of(place) if isinstance(value, str) else ""
    # The files of a published case disagree about the case id, so all case ids share one key.
    if family in ("", CASE):
        return family
    owner = side if family == "local" else ""
    return f"{family} {owner} {value}"


def case_of(content: dict[str, Any]) -> str:
    """Return the id of the emergency case in a message's content, or "" if it has none."""
    bodies = [body for body in content.values() if isinstance(body, dict)]
    parts = [part for body in bodies for part in (body, *islice(body.values(), 50))]
    objects = [part for part in parts if isinstance(part, dict)]
    candidates = (each.get(name) for each in objects for name in _CASE_FIELDS)
    return next((each for each in candidates if isinstance(each, str)), "")


def moment_of(place: FieldPath, value: Any) -> datetime | None:
    """Parse a date-time value. Return None for any other value, and for a date of birth."""
    if isinstance(value, str) and place[-1] != "birthDate" and _DATE_TIME.fullmatch(value):
        with suppress(ValueError):
            return datetime.fromisoformat(value)
    return None


def latest_moment(content: Any) -> float:
    """Return the latest time of a past event in a content, in epoch seconds; 0 if there is none."""
    moments = (
        moment_of(place, value)
        for place, value in leaves(content)
        if place[-1] not in MAY_LIE_AHEAD
    )
    return max((moment.timestamp() for moment in moments if moment), default=0.0)


class Clock(Struct, frozen=True):
    """Converts the date-times of a book's test case into date-times of a run.

    Times are moved by `shift_seconds`, and further if needed to keep their order. `sent` has, for
    each earlier message, its latest time in the book and the time at which it was really sent.

    Software dates its own messages with the real time, and rightly keeps the newer of two statuses.
    So a time that follows such a message in the book must also follow it in the run. It does so by
    one second for each minute in the book.
    """

    shift_seconds: float
    sent: Sequence[tuple[float, float]] = ()

    def moved(self, place: FieldPath, moment: datetime) -> datetime:
        """Return the time in the run for a date-time of the book."""
        in_book = moment.timestamp()
        after = (
            ceil(sent_at + min((in_book - earlier_in_book) / 60, _MOST_AHEAD_SECONDS)) - in_book
            for earlier_in_book, sent_at in self.sent
            if in_book > earlier_in_book and place[-1] not in MAY_LIE_AHEAD
        )
        return moment + timedelta(seconds=max((round(self.shift_seconds), *after)))


def renew(
    content: dict[str, Any], ids: Ids, side: str, author: str, seed: str, clock: Clock
) -> dict[str, Any]:
    """Return a book's content as `author` would send it now, with the run's dates and ids.

    Newly generated ids are added to `ids`.
    """
    news: dict[FieldPath, Any] = {}
    for place, value in leaves(content):
        if moment := moment_of(place, value):
            with suppress(OverflowError):
                news[place] = date_time(clock.moved(place, moment))
        elif key := id_key(place, value, side):
            unique = sha256(f"{seed} {key}".encode()).hexdigest()[:8].upper()
            family = family_of(place)
            if family == _ORGANISATION:  # nobody knows yet whether it is the vendor's
                news[place] = ids.get(key, author if side == "send" else value)
            else:
                news[place] = ids.setdefault(
                    key, f"{author}.{unique}" if family == CASE else f"{value}-{unique}"
                )
    renewed: dict[str, Any] = changed(content, news)
    return renewed
