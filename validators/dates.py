"""Parses RFC 3339 date-times and dates. The hub has no other parser for them.

Invariant: an offset is required, `T` and `Z` may be lower case, a leap second (`:60`) and the year
0000 are refused, and the day must exist in its month. Digits are ASCII. A fraction may have any
length; digits beyond the microsecond are dropped.
"""

import re
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from functools import lru_cache
from typing import Final

_DAY: Final = (
    r"(?!0000)[0-9]{4}-(?:(?:0[1-9]|1[0-2])-(?:0[1-9]|1[0-9]|2[0-8])"
    r"|(?:0[13-9]|1[0-2])-(?:29|30)|(?:0[13578]|1[02])-31)"
)
_CLOCK: Final = r"(?:[01][0-9]|2[0-3]):[0-5][0-9]"
_OFFSET: Final = rf"[+-]{_CLOCK}"

MODEL_FORMAT: Final = rf"{_DAY}T{_CLOCK}:[0-5][0-9]{_OFFSET}"
"""Matches the valid date-times in the national models' format, except those of 29 February."""
STRICT: Final = rf"\A{_DAY}T{_CLOCK}:[0-5][0-9](?:\.[0-9]+)?(?:Z|{_OFFSET})\Z"
"""Matches valid date-times, except those of 29 February or in lower case."""

_is_strict: Final = re.compile(STRICT).match
# It bounds the hour, because `fromisoformat` takes 24:00.
_SHAPE: Final = re.compile(
    rf"[0-9]{{4}}-[0-9]{{2}}-[0-9]{{2}}[Tt]{_CLOCK}:[0-9]{{2}}(?:\.[0-9]+)?(?:[Zz]|{_OFFSET})"
).fullmatch
_DATE_SHAPE: Final = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}").fullmatch
_FRACTION_CHARACTERS: Final = 7  # the point and the microseconds
_EPOCH: Final = datetime(1970, 1, 1)
_read: Final = datetime.fromisoformat
REMEMBERED_CHARACTERS: Final = 25
REMEMBERED: Final = 4096
"""The number of parsed date-times to cache (1 MB at most). Under load, many messages share one."""


def parse_date_time(text: str) -> float:
    """Parse an RFC 3339 date-time into epoch seconds. Its ValueError never quotes the text."""
    return _parsed_once(text) if len(text) <= REMEMBERED_CHARACTERS else _parsed(text)


def _parsed(text: str) -> float:
    if _SHAPE(text) is not None:
        try:
            return (_read(text[:19]) - _EPOCH).total_seconds() - _correction(text[19:])
        except ValueError:
            pass
    raise ValueError("not an RFC 3339 date-time with its offset")


def _correction(rest: str) -> float:
    """Return the seconds to subtract for the fraction and the UTC offset in `rest`."""
    zulu = rest[-1] in "Zz"
    fraction, offset = (rest[:-1], "+00:00") if zulu else (rest[:-6], rest[-6:])
    seconds = int(offset[1:3]) * 3600 + int(offset[4:6]) * 60
    return (-seconds if offset[0] == "-" else seconds) - float(
        f"0{fraction[:_FRACTION_CHARACTERS]}"
    )


_parsed_once: Final = lru_cache(REMEMBERED)(_parsed)


def is_date_time(text: str) -> bool:
    """Return whether the text is an RFC 3339 date-time."""
    if _is_strict(text):  # a quarter of the cost of parsing
        return True
    try:
        parse_date_time(text)
    except ValueError:
        return False
    return True


def is_date(text: str) -> bool:
    """Return whether the text is an RFC 3339 `full-date`, such as 2024-01-31."""
    if _DATE_SHAPE(text) is None:
        return False
    try:
        _read(text)
    except ValueError:
        return False
    return True


FORMATS: Final[Mapping[str, Callable[[str], bool]]] = {"date-time": is_date_time, "date": is_date}
"""The values of `format` that a model may use, each with its check."""


def to_the_second(text: str) -> str:
    """Format a date-time as the national models require: no fraction, and a `+HH:MM` offset.

    Offsets beyond 14 hours, which XML forbids, are converted to UTC. Raises ValueError if the text
    lacks the shape of a date-time, or if that conversion fails. Whether the day exists is checked
    only in that conversion.
    """
    if _SHAPE(text) is None:
        raise ValueError("not an RFC 3339 date-time with its offset")
    offset = "+00:00" if text[-1] in "Zz" else text[-6:]
    second = f"{text[:10]}T{text[11:19]}{offset}"
    if offset[1:] <= "14:00":
        return second
    try:
        return _read(second).astimezone(UTC).isoformat()
    except OverflowError:
        raise ValueError("outside the years 1 to 9999") from None
