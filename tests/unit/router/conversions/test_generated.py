"""Tests each conversion with generated messages.

Every dropped or invented value must be reported, and no patient data may leave the health force.
The messages of a use case have every field first, then each code of each list, then random fields.
The check does not read the rules: it follows each value, which is unique where the model allows.
"""

import re
from collections import Counter
from itertools import permutations
from typing import Any

import orjson
import pytest

from docs.tables.conversions.messages import ANNOUNCED, FIRE, address, read_use_case
from docs.tables.conversions.paths import Leaves, as_path, find_leaves, is_text
from router.conversions.convert import Converted, Side
from router.conversions.crossing import BY_ROOT, PATIENT_FIELDS
from router.conversions.notes import LABELS, UNREADABLE
from router.conversions.refusals import NotConvertible
from router.conversions.to_xml import write_xml
from tests.support.scale import Scale
from tests.unit.router.conversions.generating import (
    Generator,
    generate,
    is_documented,
    name_refusal,
)
from tests.unit.router.conversions.making import conversion, pack, rules

ROUTES = list(permutations((Side("v1"), Side("v2"), Side("v3"), FIRE), 2))
PRIVATE = {*PATIENT_FIELDS, "decision", "customMap", "errorCause", "statusString", "sourceMessage"}


def synonyms() -> set[tuple[str, str]]:
    """Return the pairs of equivalent codes, from the first row that leads to each code."""
    pairs = set()
    for name, rows in rules().codes.items():
        if "_of_" not in name:  # those derive one field from another
            pairs |= {
                (code, becomes)
                for becomes, code in {to: code for code, to in reversed(rows.items())}.items()
            }
    return pairs | {(becomes, code) for code, becomes in pairs}


def follow(code: str, pairs: set[tuple[str, str]]) -> set[str]:
    once = {code} | {becomes for first, becomes in pairs if first == code}
    return once | {becomes for first, becomes in pairs if first in once}


class Checker:
    def __init__(self) -> None:
        pairs = synonyms()
        self._same = {code: follow(code, pairs) for code, _ in pairs}

    def _is_among(self, path: str, value: Any, others: Leaves, texts: str) -> bool:
        """Return whether the other message has the value; a code must be in the same field."""
        name = path.split(".")[-2]
        is_unique = bool(re.search(r"\d{4}", str(value))) and not isinstance(value, bool)
        same = self._same.get(value, {value}) if isinstance(value, str) else {value}
        if any(
            other in same and (is_unique or f".{place}".endswith(f".{name}."))
            for place, other in others
        ):
            return True
        return is_unique and str(value) in texts

    def check(self, before: Leaves, after: Leaves, made: Converted, leaves_health: bool) -> None:
        lost, filled = (tuple(map(as_path, names)) for names in (made.lost, made.filled))
        sent, delivered = (
            "\n".join(str(value) for _, value in leaves) for leaves in (before, after)
        )
        for path, value in before:
            is_told = (
                path.startswith(lost)
                or f"state.{path}".startswith(lost)
                or path.removeprefix("state.") in lost
            )
            assert is_told or self._is_among(path, value, after, delivered), (
                f"{path} is dropped: {made.lost}"
            )
            if (
                leaves_health
                and PRIVATE.intersection(path.split("."))
                and re.search(r"\d{4}", str(value))
            ):
                assert str(value) not in delivered, f"{path} leaves the health force"
        for path, value in after:
            own = (
                re.sub(r"^initialAlert\.(?=location|qualification)", "", path)
                if leaves_health
                else path
            )
            if own.startswith(filled) or self._is_among(path, value, before, sent):
                continue
            if path.endswith("customMap.value."):  # the hub's entry repeats a value of the sender
                assert value in (own for _, own in before), f"{path} is invented"
            elif is_text(path):
                # The hub's text has only values of the input.
                found = re.findall(r"t\d{4}x|\b\d{4}\.5\b", value)
                assert made.lost and all(each in sent for each in found), f"{path} is invented"
            elif own == "medicalNote.patientId.":
                # The hub's note names a patient whose id was folded.
                assert "patient.patientId." in lost or "decision.patientId." in lost or path in lost
            else:  # a coarser code, or a folded id
                assert own.startswith(lost) or f"state.{own}" in lost, f"{path} is invented: {made}"


def try_message(source: Side, target: Side, root: str, body: Any, checker: Checker) -> str:
    """Convert and check one message; return "delivered" or the kind of refusal."""
    assert pack(source.generation).use_cases[root].validate(body).faults == ()
    way = conversion(source, target)
    text, fleet = address(way, root, body)
    try:
        made = way.convert(text, fleet)
    except NotConvertible as refused:
        return name_refusal(refused.cause)
    if not made.messages:
        return name_refusal(made.left_out)
    results = list(map(read_use_case, made.messages))
    for name, result in results:
        if faults := pack(target.generation).use_cases[name].validate(result, name).faults:
            return re.sub(r"\[\d+\]", "", faults[0].path)
    if root != "customContent":  # the generator leaves it empty, and that has no form in XML
        write_xml(orjson.dumps(dict(results[:1])), pack(target.generation), is_whole=False)
    before = list(find_leaves(body))
    if fleet is not None:  # the RC-RI repeats what the list said
        before += find_leaves(ANNOUNCED)
    after = [leaf for _, result in results for leaf in find_leaves(result)]
    checker.check(before, after, made, target.is_fire)
    return "delivered"


@pytest.mark.parametrize(("source", "target"), ROUTES, ids=lambda side: str(side).replace(" ", "_"))
def test_conversion_keeps_or_reports_each_value_and_refuses_only_for_documented_reasons(
    source: Side, target: Side, scale: Scale
) -> None:
    outcomes: Counter[str] = Counter()
    checker = Checker()
    for root, model in pack(source.generation).classes()[2].items():
        if source.is_fire and root not in BY_ROOT:
            continue
        for body in generate(model, scale(2, 400), scale(6, 600)):
            outcome = try_message(source, target, root, body, checker)
            outcomes[outcome] += 1
            if outcome in ("no_conversion", "partial_update"):
                break
    print(f"\n{source} > {target}: {dict(outcomes.most_common())}")
    assert outcomes["delivered"] > outcomes.total() / 2
    assert [kind for kind in outcomes if kind != "delivered" and not is_documented(kind)] == []


def test_each_field_that_conversion_turns_into_free_text_has_a_french_label() -> None:
    cases = pack("v3").classes()[2]
    body = {
        root: Generator(0, 1.0).make(cases[root]) for root in ("createCase", "resourcesInfoCisu")
    }
    texts = body["createCase"]["newAlert"], body["resourcesInfoCisu"]["resource"][0]["position"]
    names = {name for path, _ in find_leaves(list(texts)) for name in path.split(".") if name}
    assert names - LABELS.keys() - UNREADABLE == set()
