"""Tests that CSV is read in each form in which spreadsheets save it."""

import csv
import io
import random

import pytest

from router.settings.saved_text import decode
from validators.spreadsheets import parse_csv, write_csv

ROWS = [
    ["client_id", "a, b; c", "éditeur"],
    ["fr.health.samu010", 'un "cœur" déjà très fatigué à l’hôpital', ""],
]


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


def test_any_written_text_is_no_formula_and_is_read_back_unchanged() -> None:
    chance = random.Random(136)
    pieces = [*"=+-@'\";,\t\r\n \xa0\0\ufeff\u2028aé1＝🚑", "sep=;", "Ã©", "SUM(A1)"]
    for _ in range(300):
        rows = [["code", "label"]] + [
            ["".join(chance.choices(pieces, k=chance.randint(0, 5))) for _ in range(2)]
            for _ in range(4)
        ]
        text = decode(write_csv(rows))
        read = parse_csv(text, lambda cells: "code" in cells, keep_blanks=True)
        assert [cells for _, cells in read] == rows
        for row in csv.reader(io.StringIO(text, newline=""), delimiter=";"):
            assert not any(cell.lstrip().startswith((*"=+-@",)) for cell in row)


def test_a_cell_that_is_no_formula_is_written_as_it_is() -> None:
    assert write_csv([["'tis", "a=b", " M31"]]) == "\ufeff'tis;a=b; M31\r\n".encode()
