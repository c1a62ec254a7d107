"""The pages' search of codes, run by Node on the shipped nomenclatures."""

import json
import re
import shutil
import subprocess
from collections.abc import Callable
from typing import Any, Final

import pytest

from admin.models.fields import Models
from router.settings.pack_folders import shipped_packs
from tests.support.needs import NODE
from web.sandbox.specs.site import _lists
from web.server import PAGES

pytestmark = pytest.mark.needs(NODE)

Evaluate = Callable[[str, object], Any]
PRELUDE: Final = """
import { readFileSync } from "node:fs";
import { ENGLISH, JARGON } from "./jargon.js";
import { ranked } from "./ranking.js";
const given = JSON.parse(readFileSync(0));
const taken = (...search) => ranked(...search).find((each) => each.isSure)?.row[0] ?? "";
"""
TAKEN: Final = {
    "motif": {
        "M03.08": "AVC|a.v.c.|suspicion d'AVC|AIT|m03.08",
        "M03.07": "hors AVC|neuro sauf AVC|convulsions",
        "M03.10": "PC|perte de connaissance|malaise avec",
        "M03.09": "malaise|malaise sans PC|pas de perte de connaissance",
        "M02.04": "brulures graves|grave brûlure",
        "M02.05": "brûlure non grave",
        "M01.01": "ACR|ne respire plus",
        "M01.03": "OAP|fausse route",
        "M03.00": "hypo|hypoglycémie",
        "M03.06": "IDM|SCA|doul tho",
        "M02.08": "TC grave",
        "M04.00": "intoxication|overdose",
        "M04.01": "IMV|volontaire",
        "M04.02": "CO",
        "": (
            "brûlure|renseigné|douleur non thoracique|hémorragie non grave|volontaire "
            "toxiques|AVC exclu|"
        ),
    },
    "fait": {
        "C01.01.00": "AVP",
        "C01.01.02": "AVP PL",
        "C01.01.04": "2RM AVP",
        "C04.00.00": "feu",
        "C04.01.01": "feu de VL",
        "C04.02.01": "feu appartement|feu d’appartement",
        "C04.07.04": "feu classe D",
        "C02.03.01": "homicide",
        "C02.09.00": "accident sport",
        "C02.13.00": "TS",
        "C02.14.01": "viol",
    },
    "lieu": {
        "L02.02.02": "autoroute",
        "L02.02.00": "voie rapide",
        "L01.02.10": "escalier",
        "L04.09.01": "EHPAD",
    },
    "typeVecteur": {"SIS.VSAV": "VSAV", "SMUR": "smur"},
}
"""For each code list: the code that Enter must choose ("" for none), and the queries."""


def lists_of(pack: str) -> dict[str, list[list[str]]]:
    return {
        name: each["codes"]
        for name, each in _lists(Models(shipped_packs() / pack))
        if "EMSI" not in name
    }


@pytest.fixture(scope="module")
def evaluate(tmp_path_factory: pytest.TempPathFactory) -> Evaluate:
    folder = shutil.copytree(PAGES, tmp_path_factory.mktemp("search") / "pages")
    (folder / "package.json").write_text('{"type": "module"}')

    def run(expression: str, given: object) -> Any:
        command = (
            "node",
            "--input-type=module",
            "-e",
            f"{PRELUDE}console.log(JSON.stringify({expression}))",
        )
        return json.loads(
            subprocess.check_output(command, input=json.dumps(given).encode(), cwd=folder)
        )

    return run


@pytest.mark.parametrize("name", TAKEN)
def test_the_search_in_code_lists_picks_the_intended_code_for_typical_queries(
    evaluate: Evaluate, name: str
) -> None:
    wanted = {
        words: code for code, questions in TAKEN[name].items() for words in questions.split("|")
    }
    given = {"rows": lists_of("v3")[f"HubSante.{name}"], "asked": list(wanted)}
    assert (
        evaluate(
            "Object.fromEntries(given.asked.map((each) => [each, taken(given.rows, each)]))", given
        )
        == wanted
    )


@pytest.mark.parametrize("pack", ["v1", "v2", "v3"])
def test_the_search_in_code_lists_never_picks_a_code_whose_label_negates_the_query(
    evaluate: Evaluate, pack: str
) -> None:
    rows = (row for rows in lists_of(pack).values() for row in rows)
    denying = [
        (row, found[1])
        for row in rows
        if (found := re.search(r"(?i)\b(?:hors|sans|non|pas) ([^,)]+)", row[1]))
    ]
    assert len(denying) > 15
    assert evaluate("given.filter(([row, words]) => taken([row], words))", denying) == []


def test_searching_a_code_list_for_a_code_ranks_that_code_first(evaluate: Evaluate) -> None:
    lists = list(lists_of("v3").values())
    assert (
        evaluate(
            "given.flatMap((rows) => rows.filter(([code]) => taken(rows, code) !== code))", lists
        )
        == []
    )


def test_every_jargon_synonym_known_to_the_code_list_search_matches_a_code(
    evaluate: Evaluate,
) -> None:
    rows = [row for rows in lists_of("v3").values() for row in rows]
    meanings = 'Object.values({...JARGON, ...ENGLISH}).flatMap((each) => each.split(","))'
    unsure = evaluate(f"{meanings}.filter((each) => !taken(given, each))", rows)
    assert unsure == ["brûlure"], "only a person may choose between a mild and a severe one"


def test_english_words_find_a_code_on_the_english_pages_only(evaluate: Evaluate) -> None:
    wanted = {"chest pain": "M03.06", "stroke": "M03.08", "AVC": "M03.08", "no chest pain": ""}
    given = {"rows": lists_of("v3")["HubSante.motif"], "asked": list(wanted)}
    found = evaluate('given.asked.map((each) => taken(given.rows, each, "en"))', given)
    assert found == list(wanted.values())
    assert evaluate('taken(given.rows, "chest pain")', given) == ""
