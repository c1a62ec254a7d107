"""Reads CSV as spreadsheets write it, whatever their language and their export dialog say.

The cells may be separated by semicolons, tabs or commas.
"""

import csv
import io
import re
from typing import Final

SEPARATORS: Final = ";\t,"
"""In order of preference, because a cell of a file with semicolons may have unquoted commas."""
_DECLARATION: Final = re.compile(r'"?sep=([;\t,])"?[;\t,]*(?=[\r\n])', re.IGNORECASE)
"""The optional first line by which a file tells Excel its separator."""
_QUOTED: Final = re.compile(r'"[^"]*"')

Row = tuple[int, list[str]]
"""The number of a line, and its cells without the blanks around them."""


class NotCsv(ValueError):
    """A text is not the table that was expected. The error's message is one line."""


def parse_csv(text: str) -> list[Row]:
    """Return the number and the cells of each line that is not empty. Raises NotCsv."""
    if declaration := _DECLARATION.match(text):
        separator = declaration[1]
        text = text[declaration.end() :]
    else:
        first_line = re.split(r"[\r\n]", _QUOTED.sub("x", text).lstrip("\r\n "), maxsplit=1)[0]
        separator = next((each for each in SEPARATORS if each in first_line), SEPARATORS[0])
    reader = csv.reader(io.StringIO(text, newline=""), delimiter=separator, strict=True)
    try:
        rows = [(reader.line_num, [cell.strip() for cell in row]) for row in reader]
    except csv.Error as error:
        raise NotCsv(f"line {reader.line_num}: is not CSV ({error})") from None
    return [(number, cells) for number, cells in rows if any(cells)]
