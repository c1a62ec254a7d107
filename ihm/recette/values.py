"""The values of a use case: making a book's ids and dates new, and comparing what an editor sent with what was due.

Pure. An id of the book stands for whatever its first mention in a run made of it (docs/recette.md#what-is-compared).
"""

import re
from collections import ChainMap
from collections.abc import Iterable, Iterator, MutableMapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from enum import StrEnum
from functools import lru_cache
from hashlib import sha256
from math import ceil
from typing import Any, Final

import jsonpath
from msgspec import Struct

from client.messages import date_time

Place = tuple[str | int, ...]
Ids = MutableMapping[str, str]
"""What the book's ids stand for in a run, by `id_key`."""

CASE: Final = "case"
_ORGANISATION: Final = "organisation"
_FAMILIES: Final = {
    **dict.fromkeys(("caseId", "MAIN_EVENT_ID"), CASE),
    **dict.fromkeys(("owner", "orgId", "ORG_ID", "organization", "USER_ID"), _ORGANISATION),
    **dict.fromkeys(("patientId", "idPat"), "patient"),
    **dict.fromkeys(("medicalNoteId", "idObs"), "note"),
    **dict.fromkeys(("resourceId", "RESOURCE_ID"), "resource"),
    **dict.fromkeys(("MISSION_ID", "MAIN_MISSION_ID", "PARENT_MISSION_ID", "CHILD_MISSION_ID"), "mission"),
    **dict.fromkeys(("senderCaseId", "EVENT_ID"), "local"),
    **dict.fromkeys(("locID", "LOC_ID", "CONTEXT_ID", "LINK_ID", "RGEO_ID", "messageId"), "free"),
    **{name: name for name in ("requestId", "missionId", "operationId", "reportId", "appointmentId")},
    **dict.fromkeys(("initialAlert_ID", "newAlert_ID"), "alert"),
}
"""The fields that hold ids. Each side has its own "local" ones, and the "free" ones may change with each message."""
_DISTINCT: Final = ("patient", "note", "resource", "requestId")
"""Two of these in the book must be two in the editor's software."""
_DATE_TIME: Final = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d[+-]\d\d:\d\d")
_MAY_LIE_AHEAD: Final = ("start", "end", "START_TIME", "END_TIME")
_MOST_ID_CHARACTERS: Final = 300
"""The robot repeats the editor's ids, in a book of the editor's choice."""
_MOST_AHEAD_SECONDS: Final = 120
_GAP: Final = 0.6
"""The cost of a list element more or less. Two elements that differ cost 1 at most, and so less than two gaps."""
_MOST_WORK: Final = 100_000
"""How many values and pairs one comparison may look at to align lists. Beyond that, they are paired by position."""


class Kind(StrEnum):
    """How a value was judged."""

    SHOWN = "shown"
    """Only a person can say whether the software shows it."""
    EQUAL = "equal"
    DIFFERENT = "different"
    EXTRA = "extra"
    """The editor filled a field of which the book says nothing. That is no fault."""
    FAULT = "fault"
    """An acknowledgement or a message is missing or wrong. No person can let that pass."""


class Mark(StrEnum):
    NONE = ""
    RIGHT = "right"
    CLOSE = "close"
    WRONG = "wrong"


class Value(Struct):
    """One thing that is judged. `due` and `received` are JSON, None if absent. `why` is French, then English."""

    path: str
    kind: Kind
    due: Any = None
    received: Any = None
    why: tuple[str, str] = ("", "")
    mark: Mark = Mark.NONE
    comment: str = ""
    marked_by: str = ""


# ---- places --------------------------------------------------------------------------------------


def path_of(place: Place) -> str:
    return "$" + "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in place)


def leaves(value: Any, place: Place = ()) -> Iterator[tuple[Place, Any]]:
    """Yield each text, number and truth value with its place."""
    if isinstance(value, dict | list):
        for key, inner in value.items() if isinstance(value, dict) else enumerate(value):
            yield from leaves(inner, (*place, key))
    elif value is not None:
        yield place, value


def changed(value: Any, news: dict[Place, Any], place: Place = ()) -> Any:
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


def select(paths: Iterable[str | None] | None, content: dict[str, Any]) -> set[Place]:
    """Return the places that JSONPaths name in a use case."""
    found: set[Place] = set()
    for compiled in filter(None, (_compiled(path.strip()) for path in paths or () if path)):
        with suppress(jsonpath.JSONPathError):
            found |= {match.parts for match in compiled.finditer(content)}
    return found


def is_within(place: Place, others: set[Place]) -> bool:
    return any(place[:length] in others for length in range(len(place) + 1))


# ---- ids and dates -------------------------------------------------------------------------------


def family_of(place: Place) -> str:
    """Return which kind of id a place holds, or ""."""
    parent, name = ["", "", *(part for part in place if isinstance(part, str))][-2:]
    return _FAMILIES.get(f"{parent}_ID" if name in ("ID", "id") else name, "")


def id_key(place: Place, value: Any, side: str) -> str:
    """Return the name of a book's id in `Ids`, or "" for any other value. `side` tells who writes the message."""
    family = family_of(place) if isinstance(value, str) else ""
    # The files of a published story disagree about its case id, so all are one.
    return family if family in ("", CASE) else f"{family} {side if family == 'local' else ''} {value}"


def case_of(content: dict[str, Any]) -> str:
    """Return the case id of a use case, or "" if it has none."""
    return next((str(value) for place, value in leaves(content) if len(place) <= 3 and family_of(place) == CASE), "")


def moment_of(place: Place, value: Any) -> datetime | None:
    """Return the time that a value names, unless it is no date-time or a date of birth."""
    if isinstance(value, str) and place[-1] != "birthDate" and _DATE_TIME.fullmatch(value):
        with suppress(ValueError):
            return datetime.fromisoformat(value)
    return None


def latest_moment(content: Any) -> float:
    """Return the latest time of things that have happened, in epoch seconds; 0 if there is none."""
    moments = (moment_of(place, value) for place, value in leaves(content) if place[-1] not in _MAY_LIE_AHEAD)
    return max((moment.timestamp() for moment in moments if moment), default=0.0)


class Clock(Struct, frozen=True):
    """Turns the times of a story into those of a run.

    `sent` has, for each message that the editor has sent, its latest time in the story and when it came. Software dates
    its own messages with the real time, and rightly keeps the newer of two statuses: so what follows such a message in
    the story must follow it in the run, by a second for each minute."""

    shift_seconds: float
    sent: Sequence[tuple[float, float]] = ()

    def moved(self, place: Place, moment: datetime) -> datetime:
        told = moment.timestamp()
        after = (
            ceil(came + min((told - then) / 60, _MOST_AHEAD_SECONDS)) - told
            for then, came in self.sent
            if told > then and place[-1] not in _MAY_LIE_AHEAD
        )
        return moment + timedelta(seconds=max((round(self.shift_seconds), *after)))


def renew(content: dict[str, Any], ids: Ids, side: str, author: str, seed: str, clock: Clock) -> dict[str, Any]:
    """Return a use case as `author` would write it: later, and with the run's ids. Add those that it makes to `ids`."""
    news: dict[Place, Any] = {}
    for place, value in leaves(content):
        if moment := moment_of(place, value):
            with suppress(OverflowError):
                news[place] = date_time(clock.moved(place, moment))
        elif key := id_key(place, value, side):
            unique, family = sha256(f"{seed} {key}".encode()).hexdigest()[:8].upper(), family_of(place)
            if family == _ORGANISATION:  # nobody knows yet whether it is the editor's
                news[place] = ids.get(key, author if side == "send" else value)
            else:
                news[place] = ids.setdefault(key, f"{author}.{unique}" if family == CASE else f"{value}-{unique}")
    renewed: dict[str, Any] = changed(content, news)
    return renewed


# ---- comparing -----------------------------------------------------------------------------------


def _plain(value: Any) -> Any:
    """Return a text with one kind of line end: a form on Windows or in a browser writes CR LF."""
    return value.replace("\r\n", "\n") if isinstance(value, str) else value


class Comparison:
    """Compares what an editor sent with a book's file, and adds the ids that it learns to `ids`.

    `fixed` has the values that replace those of the file, and `ignored` the paths that are not compared."""

    def __init__(self, ids: Ids, fixed: dict[Place, str], ignored: Iterable[str | None]) -> None:
        self._ids, self._fixed, self._paths = ids, fixed, tuple(ignored)
        self._work_left = _MOST_WORK
        self._ignored: set[Place] = set()
        self._ignored_received: set[Place] = set()

    def compare(self, due: dict[str, Any], received: dict[str, Any]) -> list[Value]:
        """Return each compared value, in the order of the file. A path counts list elements as the file does."""
        self._ignored, self._ignored_received = select(self._paths, due), select(self._paths, received)
        return list(self._walk(due, received, (), (), self._ids))

    def _walk(self, due: Any, received: Any, place: Place, there: Place, ids: Ids) -> Iterator[Value]:
        """`there` is the place in the received message, whose lists may have more or fewer elements."""
        if isinstance(due, dict) and isinstance(received, dict):
            for name in due | received:
                if name in due:
                    yield from self._walk(due[name], received.get(name), (*place, name), (*there, name), ids)
                elif self._counts(received[name], (*there, name), self._ignored_received):
                    yield Value(path_of((*place, name)), Kind.EXTRA, None, received[name])
        elif isinstance(due, list) and isinstance(received, list):
            for at, other in self._align(due, received, place, there, ids):
                if at is not None:
                    element = None if other is None else received[other]
                    yield from self._walk(due[at], element, (*place, at), (*there, other or 0), ids)
                elif other is not None and self._counts(received[other], (*there, other), self._ignored_received):
                    yield Value(path_of((*place, other)), Kind.DIFFERENT, None, received[other])
        elif isinstance(due, dict | list):
            if self._counts(due, place, self._ignored):
                yield Value(path_of(place), Kind.DIFFERENT, due, received)
        elif due is not None:
            value = self._leaf(due, received, place, ids)
            if value is not None and not is_within(place, self._ignored):
                yield value

    def _counts(self, value: Any, place: Place, ignored: set[Place]) -> bool:
        return any(not is_within(inner, ignored) for inner, _ in leaves(value, place))

    def _leaf(self, due: Any, received: Any, place: Place, ids: Ids) -> Value | None:
        path = path_of(place)
        if place in self._fixed:
            due = self._fixed[place]
        elif moment_of(place, due):  # the hub has checked its form
            return None if received is not None else Value(path, Kind.DIFFERENT, due)
        elif (key := id_key(place, due, "send")) and isinstance(received, str):
            if len(received) > _MOST_ID_CHARACTERS:
                return Value(
                    path, Kind.DIFFERENT, due, received, ("Cet identifiant est trop long.", "This id is too long.")
                )
            family = family_of(place)
            taken = (value for other, value in ids.items() if other.startswith(f"{family} "))
            if key not in ids and family in _DISTINCT and received in taken:
                why = "Cet identifiant est déjà celui d'un autre.", "This id already stands for another one."
                return Value(path, Kind.DIFFERENT, due, received, why)
            due = received if family == "free" else ids.setdefault(key, received)
        elif key:
            due = ids.get(key, due)
        is_equal = _plain(due) == _plain(received) and isinstance(due, bool) == isinstance(received, bool)
        return Value(path, Kind.EQUAL if is_equal else Kind.DIFFERENT, due, received)

    def _align(
        self, due: list[Any], received: list[Any], place: Place, there: Place, ids: Ids
    ) -> list[tuple[int | None, int | None]]:
        """Pair the elements of two lists in their order, at the least cost. None stands for a missing one."""

        def cost(at: int, other: int) -> float:
            self._work_left -= sizes[at]
            if self._work_left < 0:
                return float(at != other)
            found = self._walk(due[at], received[other], (*place, at), (*there, other), ChainMap({}, ids))
            kinds = [value.kind for value in found if value.kind is not Kind.EXTRA]
            return kinds.count(Kind.DIFFERENT) / max(1, len(kinds))

        rows, columns, sizes = len(due), len(received), [1 + sum(1 for _ in leaves(each)) for each in due]
        if rows * columns > self._work_left or rows == columns and not any(map(cost, range(rows), range(rows))):
            pairs = range(min(max(rows, columns), min(rows, columns) + 1))
            return [(at if at < rows else None, at if at < columns else None) for at in pairs]
        # best[at, other] is the cost of what is left from there on, and the step that leads to it.
        best = {(rows, columns): (0.0, 0, 0)}
        for at in range(rows, -1, -1):
            for other in range(columns, -1, -1):
                moves = [
                    (
                        round(best[at + down, other + right][0] + (cost(at, other) if down == right else _GAP), 6),
                        down,
                        right,
                    )
                    for down, right in ((1, 1), (1, 0), (0, 1))
                    if at + down <= rows and other + right <= columns
                ]
                best[at, other] = min(moves, key=lambda move: move[0], default=(0.0, 0, 0))
        aligned: list[tuple[int | None, int | None]] = []
        at = other = 0
        while (at, other) != (rows, columns):
            _, down, right = best[at, other]
            aligned.append((at if down else None, other if right else None))
            at, other = at + down, other + right
        return aligned
