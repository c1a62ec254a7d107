"""Reads CSV as spreadsheets write it, whatever their language and their export dialog say.

The cells may be separated by semicolons, tabs or commas. The text may be in UTF-8, in UTF-16, or
in Windows-1252, which is Excel's default in France.
"""

import codecs
import csv
import io
import re
from typing import Final

SEPARATORS: Final = ";\t,"
"""In order of preference, because a cell of a file with semicolons may have unquoted commas."""
_DECLARATION: Final = re.compile(r'"?sep=([;\t,])"?[;\t,]*(?=[\r\n])', re.IGNORECASE)
"""The optional first line by which a file tells Excel its separator."""
_QUOTED: Final = re.compile(r'"[^"]*"')
_WORKBOOKS: Final = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0")
"""The first bytes of `.xlsx` and `.ods` files, and of `.xls` files."""

Row = tuple[int, list[str]]
"""The number of a line, and its cells without the blanks around them."""


class Unreadable(ValueError):
    """A file has not the expected syntax. The error's message is one line."""


def decode(content: bytes) -> str:
    """Return the text of a file, without a byte-order mark. Raises Unreadable."""
    if content.startswith(_WORKBOOKS):
        raise Unreadable("is a workbook: save it as CSV")
    is_utf_16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    for encoding in ("utf-16",) if is_utf_16 else ("utf-8-sig", "cp1252"):
        try:
            return content.decode(encoding)
        except UnicodeDecodeError:
            continue
    raise Unreadable("is not text: save it in UTF-8")


def parse_csv(text: str) -> list[Row]:
    """Return the number and the cells of each line that is not empty. Raises Unreadable."""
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
        raise Unreadable(f"line {reader.line_num}: is not CSV ({error})") from None
    return [(number, cells) for number, cells in rows if any(cells)]
