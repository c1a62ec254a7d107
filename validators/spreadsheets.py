"""Reads CSV as spreadsheets save it, and writes CSV that a spreadsheet opens safely.

The cells may be separated by semicolons, tabs or commas, and a title may stand above the header
(docs/reference/national.md#saved-files).
"""

import csv
import io
import re
import unicodedata
from collections.abc import Callable, Iterable, Sequence
from typing import Final

SEPARATORS: Final = ";\t,"
"""In order of preference, because a cell of a file with semicolons may have unquoted commas."""
_DECLARATION: Final = re.compile(r'"?sep=([;\t,])"?[;\t,]*(?=[\r\n])', re.IGNORECASE)
"""The optional first line by which a file tells Excel its separator."""
_QUOTED: Final = re.compile(r'"[^"]*"')
_FORMULA: Final = re.compile(r"'*(?:[\t\r\n]|\s*[=+\-@＝＋－＠])")
"""The start of a cell that a spreadsheet would compute, after any apostrophes.

An apostrophe before such a cell makes it text. A cell that has some already gets one more, so that
the reader can always take one away.
"""
_KEY: Final = re.compile(r"[A-Za-z][\w-]*[\d.][\w.-]*")
"""A code, a vhost or a client's id, as opposed to the words of a title."""
_LONE_KEY: Final = re.compile(r"[A-Z]\d[\d.]*|[\w-]+(\.[\w-]+){2,}")
"""A code such as `R36`, or a client's id, as opposed to a title of one word such as `SAMU76`."""

Row = tuple[int, list[str]]
"""The number of a line, and its cells."""
HeaderTest = Callable[[list[str]], bool]


class NotCsv(ValueError):
    """A text is not the table that was expected. The error's message is one line."""


def write_csv(rows: Iterable[Sequence[str]]) -> bytes:
    """Encode rows with the byte-order mark and the semicolons that a French spreadsheet expects."""
    text = io.StringIO()
    csv.writer(text, delimiter=";", lineterminator="\r\n").writerows(
        [f"'{cell}" if _FORMULA.match(cell) else cell for cell in row] for row in rows
    )
    return text.getvalue().encode("utf-8-sig")


def parse_csv(
    text: str, is_header: HeaderTest = lambda _: False, keep_blanks: bool = False
) -> list[Row]:
    """Return the number and the cells of each line. Raises NotCsv.

    The separator is the one that makes a line pass `is_header`, or else the one that most lines
    have. Blanks around cells, empty rows and empty first columns are left out, unless
    `keep_blanks` is set.
    """
    if declaration := _DECLARATION.match(text):
        separator = declaration[1]
        text = text[declaration.end() :]
    else:
        separator = _find_separator(text, is_header)
    reader = csv.reader(
        io.StringIO(text, newline=""),
        delimiter=separator,
        skipinitialspace=not keep_blanks,
        strict=True,
    )
    try:
        rows = [(reader.line_num, [*map(_without_guard, row)]) for row in reader]
    except csv.Error as error:
        raise NotCsv(f"line {reader.line_num}: is not CSV ({error})") from None
    return rows if keep_blanks else _without_blanks(rows)


def from_header(rows: Sequence[Row], is_header: HeaderTest) -> Sequence[Row]:
    """Return the header and the rows below it, or no row if there is no header.

    A header that is repeated, as on each printed page, is left out.
    What stands above the header is a title. Raises NotCsv if it looks like data, as it does when a
    spreadsheet has sorted the header among the other rows.
    """
    at = next((at for at, (_, cells) in enumerate(rows) if is_header(cells)), None)
    if at is None:
        return []
    header_line, header = rows[at]
    for number, cells in rows[:at]:
        if _looks_like_data(cells, header):
            raise NotCsv(
                f"line {number} looks like data, but is above the header in line {header_line}: "
                "move it below, or delete it if it is a title"
            )
    return [rows[at], *(row for row in rows[at:] if row[1] != header)]


def _looks_like_data(cells: list[str], header: list[str]) -> bool:
    """Return whether a row fills all columns, has a key beside other cells, or is a key alone."""
    filled = [*filter(None, cells)]
    column_count = len([*filter(None, header)])
    if len(cells) < max(2, column_count):
        return False
    if len(filled) == 1:
        return bool(_LONE_KEY.fullmatch(filled[0]))
    return len(filled) >= column_count or any(map(_KEY.fullmatch, filled))


def plain_title(title: str) -> str:
    """Return a column's title in lower case, without accents, blanks and punctuation."""
    return re.sub(r"[^a-z0-9]", "", unicodedata.normalize("NFKD", title).lower())


def _find_separator(text: str, is_header: HeaderTest) -> str:
    for separator in SEPARATORS:
        lines = (line.split(separator) for line in text.splitlines() if separator in line)
        if any(is_header([cell.strip().strip('"') for cell in cells]) for cells in lines):
            return separator
    unquoted = _QUOTED.sub("x", text).strip("\r\n ").splitlines()
    untitled = unquoted[1:] or unquoted  # the first line may be a title
    counts = {each: sum(each in line for line in untitled) for each in SEPARATORS}
    most = max(counts.values())
    return next((each for each in SEPARATORS if 2 * counts[each] > most), SEPARATORS[0])


def _without_guard(cell: str) -> str:
    return cell.removeprefix("'") if _FORMULA.match(cell) else cell


def _without_blanks(rows: list[Row]) -> list[Row]:
    stripped = [(number, [cell.strip() for cell in cells]) for number, cells in rows]
    filled = [(number, cells) for number, cells in stripped if any(cells)]
    margin = min(
        (next(at for at, cell in enumerate(cells) if cell) for _, cells in filled), default=0
    )
    return [(number, cells[margin:]) for number, cells in filled]
