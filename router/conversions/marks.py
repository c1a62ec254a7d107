"""Writes and finds the marks, such as `[#PAYS=CH]`, that carry a code through a free text.

See docs/concepts/conversions.md#marks.

Invariant: in a case that comes from the fire service, every mark is the hub's, because `disarm`
has changed any other. So a mark counts wherever it stands, however the lines around it were joined,
wrapped or prefixed.
"""

import re
from typing import Any, Final

import orjson

from router.conversions.context import Context, Element
from router.conversions.lines import Found, compile_line

KEYS: Final = ("SIG", "PAYS", "PAYS1")
"""The keys of the marks: the fire service's flag, the country, and the first call's country."""
_IDS: Final = ("caseId", "senderCaseId")
"""The fields that never reach a text with marks, and that must come back unchanged."""
_GAP: Final = r"\s*+"
"""Software that wraps at a fixed column breaks a line anywhere, even inside a word."""
_CODE: Final = rf"((?:{_GAP}[A-Z]){{1,20}}+){_GAP}"
_WORDS_MAX_CHARACTERS: Final = 120
"""How far before a mark its label is looked for."""
_BLANKS: Final = re.compile(r"[ \t]*")
_REST_OF_LINE: Final = re.compile(r"[ \t]*(?:\r\n|\r|\n)?")


def _with_gaps(text: str) -> str:
    """Return the pattern of a text with any white space between its characters."""
    return _GAP.join(map(re.escape, "".join(text.split())))


def _compile_mark(*keys: str) -> re.Pattern[str]:
    any_key = "|".join(map(_with_gaps, keys))
    return re.compile(rf"\[{_GAP}#{_GAP}(?:{any_key}){_GAP}={_CODE}\]")


_ANY_MARK: Final = _compile_mark(*KEYS)


def write_mark(key: str, code: str) -> str:
    """Return the mark of a code. It has no blank and no hyphen, at which software wraps a line."""
    return f"[#{key}={code}]"


class MarkedLine:
    """Finds the lines "label : code [#key=code]" whose code matches the pattern `form`."""

    def __init__(self, label: str, key: str, form: str) -> None:
        self._mark = _compile_mark(key)
        self._words = re.compile(rf"{_with_gaps(f'{label}:')}{_CODE}\Z")
        self._is_code = re.compile(form).fullmatch
        self._cut_line = compile_line(label, rf"({form}) \[(?:#[A-Z0-9=]{{0,30}})?")
        self._begun_mark = re.compile(rf"{re.escape(label)} : ({form}) \[#[A-Z0-9=]{{0,30}}+")

    def find(self, text: str) -> list[Found]:
        """Return each mark in a text, with the hub's words before it if they are unchanged."""
        found: list[Found] = []
        for mark in self._mark.finditer(text):
            code = "".join(mark[1].split())
            if not self._is_code(code):
                continue
            earliest = max(found[-1].end if found else 0, mark.start() - _WORDS_MAX_CHARACTERS)
            words = self._words.search(text, earliest, mark.start())
            start = words.start() if words and "".join(words[1].split()) == code else mark.start()
            found.append(Found(start, _skip_separator(text, start, mark.end()), code))
        return found

    def find_cut(self, text: str) -> list[Found]:
        """Return each label and value that are followed by the beginning of a mark.

        Unless they are a whole line, that beginning must have its `#`.
        """
        lines = list(self._cut_line.finditer(text)) or self._begun_mark.finditer(text)
        return [Found(*line.span(), line[1]) for line in lines]


def _skip_separator(text: str, start: int, end: int) -> int:
    """Return `end`, moved past the blanks or the line end that the removal would leave over."""
    before = text[start - 1] if start else "\n"
    if not before.isspace():
        return end
    separator = (_REST_OF_LINE if before in "\r\n" else _BLANKS).match(text, end)
    return separator.end() if separator else end


def may_hold_marks(text: bytes) -> bool:
    """Return False if no string of a JSON text can hold a mark. Most have none of its `#`."""
    return b"#" in text or (b"\\" in text and b"\\u0023" in text)


def disarm(case: Element, context: Context) -> None:
    """Give round brackets to each mark in a sender's own words, so that it is never read back."""
    if context.may_have_marks and may_hold_marks(orjson.dumps(case)):  # much faster than the walk
        _disarm(case, "", context)


def _disarm(value: Any, path: str, context: Context) -> Any:
    if type(value) is dict:
        for name, inner in value.items():
            value[name] = _disarm(inner, f"{path}.{name}" if path else name, context)
    elif type(value) is list:
        return [_disarm(item, path, context) for item in value]
    elif type(value) is str and path not in _IDS and _ANY_MARK.search(value):
        context.lost[path] = None
        return _ANY_MARK.sub(lambda mark: f"({mark[0][1:-1]})", value)
    return value
