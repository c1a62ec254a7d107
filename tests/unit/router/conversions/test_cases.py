"""Compares conversions with the national converter's test cases.

The intended differences are in docs/reference/conversion-rules.md#differences.
"""

import json
import re
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from router.conversions.convert import GENERATIONS, PERIMETERS, Conversion, Side
from router.conversions.ids import WRAPPED
from router.conversions.refusals import NotConvertible
from tests.unit.router.conversions.making import (
    SAMU_A,
    SAMU_B,
    SDIS,
    SENT,
    after,
    conversion,
    pack,
    rules,
    use_case_in,
    whole,
)
from validators.model import Array, Node, Object, Text

HERE = Path(__file__).parent
CASES: list[dict[str, Any]] = json.loads((HERE / "cases.json").read_text())
OURS = HERE / "differences.json"
"""The hub's expected output where it differs. Run this module to regenerate it, then review."""
PAGE = (HERE.parents[3] / "docs/reference/conversion-rules.md").read_text()
DIFFERENT = {
    int(number)
    for line in PAGE.partition("## Differences")[2].splitlines()
    if line.startswith("| ")
    for number in re.findall(r"\d+", line.rstrip(" |").rpartition("|")[2])
}
MASKS = {
    "<rnd7>": "[a-z0-9]{7}",
    "<r4>": "[a-z0-9]{4}",
    "<ts>": "20260112084210",
    "<now>": re.escape(SENT[:-6]),
}
NEVER_LOOSE = {"code", "source", "datetime"}
"""The fields that `_loosen` never relaxes, because their object is meaningless without them."""
FROM_FIRE = ("createCase", "resourcesInfoCisu")


def _unwrap_ids(text: bytes) -> bytes:
    """Undo the folding of ids such as "c", which the national cases use though they are invalid."""
    return re.sub(rb"%b(\w+\.)?x" % re.escape(WRAPPED.encode()), b"", text)


def _loosen(node: Node, source: Node | None) -> Node:
    """Remove from a target's model the constraints that the source's model has too.

    The national cases are invalid fragments, which the hub would otherwise complete.
    """
    source = source.items if isinstance(source, Array) else source
    if isinstance(node, Array):
        return replace(node, items=_loosen(node.items, source))
    if isinstance(node, Object):
        theirs = source if isinstance(source, Object) else Object("")
        fields = {
            name: _loosen(inner, theirs.fields.get(name)) for name, inner in node.fields.items()
        }
        return replace(
            node, fields=fields, required=node.required - (theirs.required - NEVER_LOOSE)
        )
    if (
        isinstance(node, Text)
        and isinstance(source, Text)
        and node.codes == source.codes
        and not node.date_time
    ):
        return (
            node
            if (node.pattern or "").strip("^$") != (source.pattern or "").strip("^$")
            else Text()
        )
    return node


@cache
def _conversion(source: Side, target: Side) -> Conversion:
    if source == target or target.generation not in GENERATIONS:
        return conversion(source, target)
    envelope, header, models = pack(target.generation).classes()
    theirs = pack(source.generation).classes()[2]
    # A case is completed there as any other; only the vehicles are loosened.
    if source.perimeter != target.perimeter:
        theirs = {root: theirs[root] for root in ("resourcesInfo", "resourcesStatus")}
        theirs["resourcesInfoCisu"] = theirs["resourcesInfo"]
    loose = Mock(code_maps={}, renames={})
    loose.classes.return_value = (
        envelope,
        header,
        {root: _loosen(models[root], theirs.get(root)) for root in models},
    )
    return Conversion(rules(), source, target, loose, pack(source.generation))


def _result(case: dict[str, Any]) -> list[dict[str, Any]] | None:
    """Return the converted use cases, with their ids if the case gives ids; None if refused."""
    source, target, sender, recipient = Side(case["from"]), Side(case["to"]), SAMU_A, SAMU_B
    if case.get("perimeter"):
        if next(iter(case["in"])) in FROM_FIRE or case["case"] == 62:
            source, sender, recipient = Side(case["from"], PERIMETERS[1]), SDIS, SAMU_A
        else:
            target, recipient = Side(case["to"], PERIMETERS[1]), SDIS
    history = [
        whole(stored["message"], sender, recipient, stored["id"])
        for stored in case.get("stored", ())
    ]
    body = whole(case["in"], sender, recipient, case.get("id", ""))
    try:
        made = [
            _unwrap_ids(text) for text in after(_conversion(source, target), history, body).messages
        ]
    except NotConvertible:
        return None
    with_ids = any("id" in out for out in case.get("out", ()))
    return [
        {"id": json.loads(text)["distributionID"], "message": use_case_in(text)}
        if with_ids
        else {"message": use_case_in(text)}
        for text in made
    ]


def _is_as_written(case: dict[str, Any]) -> bool:
    result, wanted = _result(case), case.get("out")
    if result is None or wanted is None:
        return result is wanted
    for number, out in enumerate(wanted, 1):  # the national converter makes further ids by chance
        if "<uuid4>" in out.get("id", ""):
            out["id"] = f"{case['id']}:hub-{number}"
    pattern = re.escape(json.dumps(wanted, sort_keys=True, ensure_ascii=False))
    for mask, meant in MASKS.items():
        pattern = pattern.replace(re.escape(mask), meant)
    return re.fullmatch(pattern, json.dumps(result, sort_keys=True, ensure_ascii=False)) is not None


@pytest.mark.parametrize("case", CASES, ids=lambda case: f"{case['case']}-{case['title']}")
def test_conversions_match_the_national_converter_except_for_documented_differences(
    case: dict[str, Any],
) -> None:
    assert _is_as_written(case) == (case["case"] not in DIFFERENT)


def _own_answers() -> dict[str, Any]:
    return {str(case["case"]): _result(case) for case in CASES if case["case"] in DIFFERENT}


def test_conversions_that_differ_from_the_national_converter_match_their_reviewed_output() -> None:
    assert _own_answers() == json.loads(OURS.read_text("utf-8"))


if __name__ == "__main__":
    lines = (
        f'"{number}": {json.dumps(answer, ensure_ascii=False)}'
        for number, answer in _own_answers().items()
    )
    OURS.write_text("{\n" + ",\n".join(lines) + "\n}\n", "utf-8")
