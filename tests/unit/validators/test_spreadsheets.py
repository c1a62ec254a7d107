"""Tests that CSV is read in each form in which spreadsheets save it."""

import csv
import io

import pytest

from router.settings.saved_text import decode
from validators.spreadsheets import parse_csv

ROWS = [["client_id", "a, b; c", "éditeur"], ["fr.health.samu010", 'un "cœur"', ""]]


@pytest.mark.parametrize("separator", ";,\t")
@pytest.mark.parametrize("encoding", ("utf-8", "utf-8-sig", "utf-16", "cp1252"))
@pytest.mark.parametrize("line_end", ("\n", "\r\n", "\r"))
@pytest.mark.parametrize("first_line", ("", "sep={}"))
def test_every_separator_encoding_and_line_end_gives_the_same_cells(
    separator: str, encoding: str, line_end: str, first_line: str
) -> None:
    file = io.StringIO(newline="")
    file.write(first_line.format(separator) + line_end)
    writer = csv.writer(file, delimiter=separator, lineterminator=line_end, quoting=csv.QUOTE_ALL)
    writer.writerows([*ROWS, ["", "", ""]])
    assert parse_csv(decode(file.getvalue().encode(encoding))) == list(enumerate(ROWS, 2))


def test_unquoted_commas_stay_in_their_cell_if_semicolons_separate_the_cells() -> None:
    assert parse_csv("common;ReferenceWrapper,ErrorWrapper") == [
        (1, ["common", "ReferenceWrapper,ErrorWrapper"])
    ]
