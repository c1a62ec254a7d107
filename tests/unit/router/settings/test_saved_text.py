"""Tests that a saved file gives its text or a refusal, however short it is."""

import codecs
import random
import subprocess
import sys
from pathlib import Path

import pytest

from router.settings.saved_text import Unreadable, decode

WORDS = """
détresse fièvre à où déjà voilà août coût brûlure sûr hôpital côte Rhône Drôme île Île Nîmes maître
Noël aiguë maïs naïf François garçon Ça forêt arrêt être âge Âge château Besançon Évreux école été
créée Saint-Étienne Pont-à-Mousson L'Haÿ-les-Roses cœur sœur œdème Œuvre l’hôpital d’urgence santé
société Générale Müller Muñoz «oui» «\xa0non\xa0» suite… santé… 12\xa0€ 5€ n°5 38°C m² mère très
système problème l‘enfant Schœlcher Wœrth Aÿ-Champagne Sète 2ème Saint-Lô Être
""".replace("\n", " ").split(" ")
PLAIN = ["feu", "chute", "SAMU", "domicile"]
IN_CAPITALS_TOO = [each for each in WORDS if each and not each.endswith("…")]


def lines() -> list[str]:
    """Each word alone in a line, and seeded mixtures of words."""
    chance = random.Random(136)
    words = [*filter(None, WORDS), *map(str.upper, IN_CAPITALS_TOO)]
    mixtures = [
        " ".join(chance.choices(words + PLAIN * 20, k=chance.randint(2, 8))) for _ in range(300)
    ]
    labels = [*(f"Feu {word} ici" for word in words), *mixtures]
    return [f"code;label\r\nC01;{label}\r\n" for label in labels]


def read(content: bytes) -> str | None:
    try:
        return decode(content)
    except Unreadable as refusal:
        assert "UTF-8" in str(refusal)
        return None


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "cp1252"])
def test_the_usual_encodings_are_always_read(encoding):
    texts = [*lines(), "", "é", "SANTÉ…", "SANTÉ\xa0: 15", "a, b, …", "été … hiver", "nord–est"]
    texts += ["Paris–centre", "SAMURéunion", "Škoda", "NÉ…", "Lætitia", "SÃO"]
    assert [text for text in texts if read(text.encode(encoding)) != text] == []


@pytest.mark.parametrize("encoding", ["cp850", "mac_roman", "utf-16-le", "utf-16-be", "utf-32"])
def test_other_encodings_are_never_garbled(encoding):
    texts = [text for text in lines() if b"?" not in text.encode(encoding, "replace")]
    saved = [text.encode(encoding) for text in texts]
    garbled = [read(each) for each in saved if read(each) not in (None, each.decode(encoding))]
    assert not garbled, garbled


@pytest.mark.parametrize("stray", [b"\xa0", b"\xe9", b"\x81"])
@pytest.mark.parametrize("mark", [b"", codecs.BOM_UTF8])
def test_a_stray_byte_in_utf_8_is_refused_with_its_line(mark, stray):
    for text in [each for each in lines()[::3] if not each.isascii()]:
        with pytest.raises(Unreadable, match="is UTF-8, but line 3 "):
            decode(mark + text.encode() + b"C02;autre" + stray + b"chose\r\n")


@pytest.mark.parametrize("text", ["Sortie d’école", "SAMU d’Évreux", "L’île;l’âge"])
def test_mac_roman_that_is_valid_utf_8_is_refused(text):
    assert read(text.encode("mac_roman")) is None
    assert read(f"from;to;to_label\r\nC01;C02;{text}\r\n".encode("mac_roman")) is None
    assert read(text.encode()) == read(text.encode("cp1252")) == text


def test_a_stray_byte_beside_a_sign_of_utf_8_is_refused():
    assert read("a;→ D".encode() + b"\xe9tresse") is None


def test_unicode_is_read_whatever_it_says():
    text = "Ã© SociŽtŽ 救急 Скорая 🚑 \x1b coding: cp850"
    for encoding in ("utf-8", "utf-16"):
        assert decode(text.encode(encoding)) == text
    assert decode(codecs.BOM_UTF16_BE + text.encode("utf-16-be")) == text


def test_one_odd_word_does_not_spoil_a_file_in_windows_1252():
    text = "Société générale;Škoda;SOCIéTé;Détresse à domicile;fièvre"
    assert decode(text.encode("cp1252")) == text


@pytest.mark.parametrize(
    "content",
    ["Agn\ud83ds".encode("utf-16", "surrogatepass"), "Скорая".encode("cp1251"), b"\x1f\x8b\x08"],
)
def test_what_is_no_plausible_text_is_refused(content):
    assert read(content) is None


def test_a_file_in_ascii_does_not_load_the_library():
    program = (
        "import sys; from router.settings.saved_text import decode; decode(b'a = 1');"
        "print('charset_normalizer' in sys.modules)"
    )
    output = subprocess.check_output([sys.executable, "-c", program], cwd=Path(__file__).parents[4])
    assert output == b"False\n"
