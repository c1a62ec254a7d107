"""Tests that a saved file gives its text, or a refusal that says how to save it."""

import codecs
import subprocess
import sys
from pathlib import Path

import pytest

from router.settings.saved_text import Unreadable, decode

LABELS = (
    "Détresse respiratoire à domicile",
    "Fièvre de l’enfant",
    "Exercice · RC-EDA",
    "Brûlure étendue",
    "Feu de forêt, côté Rhône",
    "Arrêt cardiaque, œdème",
    "Coût : 12\xa0€",
)


def table(*labels):
    rows = [f"C0{number};C1{number};{label}" for number, label in enumerate(labels)]
    return "\r\n".join(["from;to;to_label", *rows, ""])


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "cp1252"])
def test_a_table_in_a_promised_encoding_is_read(encoding):
    for rows in range(len(LABELS) + 1):
        text = table(*LABELS[:rows])
        assert decode(text.encode(encoding)) == text


def test_a_middle_dot_is_read_in_windows_1252():
    text = table("Exercice · RC-EDA", "Détresse à domicile")
    assert decode(text.encode("cp1252")) == text


@pytest.mark.parametrize("encoding", ["cp850", "mac_roman", "utf-16-le", "utf-16-be", "utf-32"])
def test_a_table_in_another_encoding_is_refused(encoding):
    with pytest.raises(Unreadable, match="save it as CSV in UTF-8"):
        decode(table(*LABELS).encode(encoding, "ignore"))


def test_unicode_is_read_whatever_it_says():
    text = "Ã© SociŽtŽ 救急 Скорая 🚑 coding: cp850"
    for encoding in ("utf-8", "utf-16"):
        assert decode(text.encode(encoding)) == text
    assert decode(codecs.BOM_UTF16_BE + text.encode("utf-16-be")) == text


def test_an_accent_at_the_end_of_a_large_file_counts():
    text = table(*["Feu"] * 50_000, *LABELS)
    assert decode(text.encode()) == text


@pytest.mark.parametrize(
    "content",
    ["Agn\ud83ds".encode("utf-16", "surrogatepass"), table(*LABELS).encode() + b"\xc3", b"\0"],
)
def test_what_is_damaged_or_no_text_is_refused(content):
    with pytest.raises(Unreadable, match="in UTF-8"):
        decode(content)


def test_a_file_in_ascii_does_not_load_the_library():
    program = (
        "import sys; from router.settings.saved_text import decode; decode(b'a = 1');"
        "print('chardet' in sys.modules)"
    )
    output = subprocess.check_output([sys.executable, "-c", program], cwd=Path(__file__).parents[4])
    assert output == b"False\n"
