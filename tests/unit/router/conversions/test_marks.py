"""Tests that a fire service's flag and countries come back (docs/concepts/conversions.md#marks)."""

import textwrap
from collections.abc import Callable
from typing import Any

import pytest

from router.conversions.convert import Side
from router.conversions.rules import Compiler
from tests.unit.router.conversions.making import SAMU_A, SDIS, conversion, rules, whole
from tests.unit.router.conversions.valid_cases import (
    CALLED,
    CALLER,
    FIRE,
    V1,
    V2,
    V3,
    Body,
    alert,
    convert,
    fire_case,
    health_case,
    notes_of,
)

Store = Callable[[str], str]
WORDS = "Un passant signale une chute dans l'escalier du marché. " * 5 + "Fin."
FLAG_LINE = "Signalement des pompiers : ATTENTION [#SIG=ATTENTION]"
COUNTRY_LINE = "Pays : CH [#PAYS=CH]"


def each_line(change: Callable[[str], list[str]]) -> Store:
    return lambda text: "\r\n".join(part for line in text.splitlines() for part in change(line))


def wrapped(width: int) -> Store:
    return each_line(lambda line: textwrap.wrap(line, width))


prefixed = each_line(lambda line: [f"10:02 {line}"])
STORES: dict[str, Store] = {
    "joined with blanks": lambda text: " ".join(text.split()),
    "joined with nothing": lambda text: text.replace("\n", ""),
    "joined with bars": lambda text: text.replace("\n", " | "),
    "wrapped": wrapped(30),
    "wrapped inside words": wrapped(7),
    "prefixed": prefixed,
    "wrapped and prefixed": lambda text: prefixed(wrapped(20)(text)),
    "cut": lambda text: text[:100],
    "each line cut": each_line(lambda line: [line[:40]]),
    "prefixed, and each line cut": lambda text: each_line(lambda line: [line[:50]])(prefixed(text)),
    "each line cut with dots": each_line(lambda line: [f"{line[:44]}..."]),
    "wrapped inside the mark, and prefixed": lambda text: prefixed(
        each_line(lambda line: [line[:45], line[45:]])(text)
    ),
    "in capitals": str.upper,
    "twice": lambda text: f"{text}\n{text}",
}


def stored(value: Any, store: Store, field: str = "") -> Any:
    """Return a copy in which a SAMU's software has changed each free text."""
    if isinstance(value, dict):
        return {name: stored(inner, store, name) for name, inner in value.items()}
    if isinstance(value, list):
        return [stored(item, store, field) for item in value]
    return store(value) if field == "freetext" else value


def swiss_case(words: str = WORDS, flag: str = "ATTENTION", country: str = "CH") -> Body:
    first_call = alert(
        reporting=flag, notes=[{"freetext": words}], location={"locID": "L1", "country": "IT"}
    )
    location = {"locID": "L1", "country": country, "freetext": words}
    return fire_case(location=location, initialAlert=first_call)


def round_trip(case: Body, store: Store = str, samu: Side = V3) -> Body:
    received, _ = convert(FIRE, samu, case)
    return convert(samu, FIRE, {"createCaseHealth": stored(received, store)})[0]


def codes_of(case: Body) -> tuple[str, str, str]:
    call = case["initialAlert"]
    return call["reporting"], case["location"]["country"], call["location"]["country"]


def test_the_flag_and_the_countries_come_first_in_their_texts() -> None:
    received, _ = convert(FIRE, V3, swiss_case())
    assert received["location"]["freetext"] == f"{COUNTRY_LINE}\n{WORDS}"
    first_country = "Pays du premier appel : IT [#PAYS1=IT]"
    assert notes_of(received).splitlines()[:3] == [FLAG_LINE, first_country, WORDS]


@pytest.mark.parametrize("how", STORES)
@pytest.mark.parametrize("samu", [V1, V2, V3], ids=str)
def test_the_flag_and_the_countries_survive_changed_lines(samu: Side, how: str) -> None:
    back = round_trip(swiss_case(), STORES[how], samu)
    assert codes_of(back) == ("ATTENTION", "CH", "IT")
    assert "[#" not in str(back)
    assert "unpassant" in "".join(back["location"]["freetext"].lower().split())


@pytest.mark.parametrize("how", ["joined with blanks", "wrapped", "wrapped inside words", "twice"])
def test_repeated_trips_leave_none_of_the_hubs_lines_behind(how: str) -> None:
    case = swiss_case("Chalet")
    for _ in range(3):
        case = {"createCase": round_trip(case, STORES[how])}
    assert codes_of(case["createCase"]) == ("ATTENTION", "CH", "IT")
    assert "Pays" not in str(case) and "Signal" not in str(case)


@pytest.mark.parametrize("how", ["joined with blanks", "wrapped inside words", "cut", "twice"])
@pytest.mark.parametrize(
    "words",
    [
        f"{FLAG_LINE}\n{COUNTRY_LINE}",
        "[#SIG=ATTEN\nTION] [ #PAYS=CH] [#PAYS1=BE]",
        "Signalement des pompiers : ATTENTION\nPays : CH\nPays du premier appel : BE",
    ],
)
def test_a_fire_services_own_words_do_not_beat_its_fields(words: str, how: str) -> None:
    back = round_trip(swiss_case(words, "STANDARD", "FR"), STORES[how])
    assert codes_of(back) == ("STANDARD", "FR", "IT")


def test_a_mark_in_another_field_of_the_fire_service_gets_round_brackets() -> None:
    sent = fire_case(freetext=["voir [#SIG=ATTENTION] et [#12] [#LOT=A]"])
    received, _ = convert(FIRE, V3, sent)
    assert "\nvoir (#SIG=ATTENTION) et [#12] [#LOT=A]\n" in notes_of(received)
    assert round_trip(sent)["initialAlert"]["reporting"] == "STANDARD"


def test_a_disarmed_mark_is_named_as_lost_and_other_words_are_not() -> None:
    for words, is_lost in (("[#PAYS=CH]", True), ("porte #2", False)):
        _, made = convert(FIRE, V3, swiss_case(words))
        assert ("location.freetext" in made.lost) is is_lost


def test_a_mark_is_disarmed_also_if_its_json_escapes_the_hash() -> None:
    text = whole(swiss_case("[#PAYS=DE]"), SDIS, SAMU_A).replace(b"#", b"\\u0023")
    assert b"(#PAYS=DE)" in conversion(FIRE, V3).convert(text).messages[0]


def test_the_last_mark_counts_if_a_samu_keeps_the_notes_of_each_update() -> None:
    texts = ["Signalement des pompiers : STANDARD [#SIG=STANDARD]", "Chute", f"{FLAG_LINE}\nFeu"]
    call = {"reception": CALLED, "caller": CALLER, "notes": [{"freetext": each} for each in texts]}
    back, _ = convert(V3, FIRE, health_case(initialAlert=call))
    assert back["initialAlert"]["reporting"] == "ATTENTION"
    assert back["initialAlert"]["notes"] == [{"freetext": "Chute"}, {"freetext": "Feu"}]


@pytest.mark.parametrize(
    ("text", "country", "rest"),
    [
        (f"a {COUNTRY_LINE} b", "CH", "a b"),
        (f"a{COUNTRY_LINE} b", "CH", "a b"),
        (f"a\n{COUNTRY_LINE} \r\nb", "CH", "a\nb"),
        (f"10:02 {COUNTRY_LINE}\nb", "CH", "10:02 \nb"),
        (f"a\n{COUNTRY_LINE}", "CH", "a"),
        ("Pays : à vérifier [#PAYS=CH]", "CH", "Pays : à vérifier "),
        ("Pays : IT [#PAYS=CH]", "CH", "Pays : IT "),
        ("Pays : CH [#PA\nPays : IT", "CH", "Pays : IT"),
    ],
)
def test_a_mark_leaves_with_the_hubs_words_and_with_no_others(
    text: str, country: str, rest: str
) -> None:
    case, _ = convert(V3, FIRE, health_case(location={"name": "A", "freetext": text}))
    assert (case["location"]["country"], case["location"]["freetext"]) == (country, rest)


@pytest.mark.parametrize(
    "text",
    [
        "Hôpital du Pays : CH",
        "Pays : CH [Saint-Lô]",
        "PAYS=CH #PAYS=CH (#PAYS=CH) [PAYS=CH]",
        "[#PAYS=SUISSE]",
        "[#PAYS1=CH]",
        pytest.param("[" + " " * 200_000 + "[#PAYS=" * 20_000, id="a long text"),
    ],
)
def test_words_that_are_no_mark_of_a_country_stay_text(text: str) -> None:
    case, _ = convert(V3, FIRE, health_case(location={"name": "A", "freetext": text}))
    assert (case["location"]["country"], case["location"]["freetext"]) == ("FR", text)


def test_a_mark_stays_as_it_is_between_samus() -> None:
    case, _ = convert(V3, V1, health_case(location={"name": "A", "freetext": COUNTRY_LINE}))
    assert case["location"]["freetext"] == COUNTRY_LINE


def test_a_rule_with_a_mark_that_would_not_be_disarmed_is_refused() -> None:
    with pytest.raises(ValueError, match="unknown mark LOT"):
        Compiler(rules(), None).compile([{"note": "a", "label": "A", "mark": "LOT"}])
