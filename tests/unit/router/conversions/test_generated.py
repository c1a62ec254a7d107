"""Generated valid messages on each route: nothing is dropped or invented untold, and no patient leaves.

The messages of a use case have every field first, then each code of each list, then fields by chance. The check does
not read the rules: it follows each value, which is unique where the model allows it.
"""

import re
from collections import Counter
from collections.abc import Iterator
from itertools import count, permutations
from pathlib import Path
from random import Random
from typing import Any

import orjson
import pytest

from router.conversions.convert import FIRE_PERIMETER, Converted, Side
from router.conversions.crossing import BY_ROOT
from router.conversions.ids import KINDS
from router.conversions.notes import LABELS, UNREADABLE
from router.conversions.refusals import SENTENCES, NotConvertible
from router.conversions.to_xml import write_xml
from router.core.perimeter import PATIENT_FIELDS
from tests.support.scale import Scale
from tests.unit.router.conversions.making import SAMU_A, SAMU_B, SDIS, conversion, pack, rules, use_case_in, whole
from tests.unit.validators.generate import text_of
from validators.model import Array, Boolean, Node, Number, Object, Text
from validators.patterns import matcher

FIRE = Side("v3", FIRE_PERIMETER)
ROUTES = list(permutations((Side("v1"), Side("v2"), Side("v3"), FIRE), 2))
PAGE = (Path(__file__).parents[4] / "docs" / "conversions.md").read_text("utf-8")
PRIVATE = {*PATIENT_FIELDS, "decision", "customMap", "errorCause", "statusString", "sourceMessage"}
RENAMED = {
    "mobilizedResource": "resource", "vehiculeType": "vehicleType", "teamCare": "medicalLevel", "idPat": "patientId",
    "idObs": "medicalNoteId", "obsDatime": "datetime", "operationId": "missionId",
}  # fmt: skip
"""Fields that have another name in another version. `lost` and `filled` use the name of the step that changes them."""
RENAMED_PATHS = {
    "position.id.": "position.resourceId.",
    "resource.id.": "resource.resourceId.",
    "resource.type.": "resource.resourceType.",
}
Leaves = list[tuple[str, Any]]


class Generator:
    """Makes valid values. Message `number` has code `number` of each list; `chance` is that of an optional field."""

    def __init__(self, number: int, chance: float) -> None:
        self._number, self._chance, self._random, self._serial = number, chance, Random(number), count(1000)

    def make(self, node: Node, name: str = "") -> Any:
        match node:
            case Object():
                names = [each for each in node.fields if each in node.required or self._random.random() < self._chance]
                return {each: self.make(node.fields[each], each) for each in names}
            case Array():
                length = max(node.min_items, self._random.randint(1 if self._chance == 1 else 0, 2))
                return [self.make(node.items, name) for _ in range(length)]
            case Number():
                return next(self._serial) + (0 if node.integer else 0.5)
            case Boolean():
                return self._random.random() < 0.5
            case Text():
                return self._make_text(node, name)

    def _make_text(self, node: Text, name: str) -> str:
        serial = next(self._serial)
        codes = node.codes or sorted(node.nomenclature_codes or ())
        if codes and (node.codes or self._random.random() < 0.8):
            return codes[self._number % len(codes)]
        if node.date_time:
            return f"{serial + 1000}-03-02T10:00:00+01:00"
        usual = f"fr.health.samu{serial}" + ("" if name == "owner" else f".{KINDS.get(name)}n{serial}")
        if name in KINDS and self._random.random() < 0.7 and matcher(node.pattern or ".")(usual):
            return usual
        return text_of(node.pattern, self._random) if node.pattern else f"t{serial}x"


def find_leaves(value: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from find_leaves(inner, RENAMED_PATHS.get(own := f"{path}{RENAMED.get(name, name)}.", own))
    elif isinstance(value, list):
        for inner in value:
            yield from find_leaves(inner, path)
    else:
        yield path, value


def as_path(told: str) -> str:
    return "".join(f"{RENAMED.get(word, word)}." for word in told.split("."))


def count_codes(node: Node) -> int:
    """Return the length of the longest list of codes in a model."""
    if isinstance(node, Object):
        return max(map(count_codes, node.fields.values()), default=1)
    if isinstance(node, Array):
        return count_codes(node.items)
    return len(node.codes or node.nomenclature_codes or "x") if isinstance(node, Text) else 1


def synonyms() -> set[tuple[str, str]]:
    """Return the pairs of codes that mean the same: the first row that leads to a code, in both directions."""
    pairs = set()
    for name, rows in rules().codes.items():
        if "_of_" not in name:  # those derive one field from another
            pairs |= {(code, becomes) for becomes, code in {to: code for code, to in reversed(rows.items())}.items()}
    return pairs | {(becomes, code) for code, becomes in pairs}


def follow(code: str, pairs: set[tuple[str, str]]) -> set[str]:
    once = {code} | {becomes for first, becomes in pairs if first == code}
    return once | {becomes for first, becomes in pairs if first in once}


class Checker:
    def __init__(self) -> None:
        pairs = synonyms()
        self._same = {code: follow(code, pairs) for code, _ in pairs}

    def _is_among(self, path: str, value: Any, others: Leaves, texts: str) -> bool:
        """Return whether the other message has the value: a code in a field of the same name, any other anywhere."""
        name = path.split(".")[-2]
        is_unique = bool(re.search(r"\d{4}", str(value))) and not isinstance(value, bool)
        same = self._same.get(value, {value}) if isinstance(value, str) else {value}
        if any(other in same and (is_unique or f".{place}".endswith(f".{name}.")) for place, other in others):
            return True
        return is_unique and str(value) in texts

    def check(self, before: Leaves, after: Leaves, made: Converted, leaves_health: bool) -> None:
        lost, filled = (tuple(map(as_path, names)) for names in (made.lost, made.filled))
        sent, delivered = ("\n".join(str(value) for _, value in leaves) for leaves in (before, after))
        for path, value in before:
            is_told = path.startswith(lost) or f"state.{path}".startswith(lost) or path.removeprefix("state.") in lost
            assert is_told or self._is_among(path, value, after, delivered), f"{path} is dropped: {made.lost}"
            if leaves_health and PRIVATE.intersection(path.split(".")) and re.search(r"\d{4}", str(value)):
                assert str(value) not in delivered, f"{path} leaves the health force"
        for path, value in after:
            own = re.sub(r"^initialAlert\.(?=location|qualification)", "", path) if leaves_health else path
            if own.startswith(filled) or self._is_among(path, value, before, sent):
                continue
            if path.endswith(("freetext.", "operator.label.")):
                found = re.findall(r"t\d{4}x|\b\d{4}\.5\b", value)  # the hub's text has only values of the input
                assert made.lost and all(each in sent for each in found), f"{path} is invented"
            elif own == "medicalNote.patientId.":  # the hub's note names a patient whose id was folded
                assert "patient.patientId." in lost or "decision.patientId." in lost or path in lost
            else:  # a coarser code, or a folded id
                assert own.startswith(lost) or f"state.{own}" in lost, f"{path} is invented: {made}"


def name_refusal(cause: str) -> str:
    patterns = {name: re.sub(r"\\{\w+\\}", ".*", re.escape(french)) for name, (french, _) in SENTENCES.items()}
    return next(name for name, pattern in patterns.items() if re.match(pattern, cause))


def try_message(source: Side, target: Side, root: str, body: Any, checker: Checker) -> str:
    """Convert and check one message; return "delivered" or the kind of refusal."""
    parties = SDIS if source.is_fire else SAMU_A, SDIS if target.is_fire else SAMU_B
    text, way, fleet = whole({root: body}, *parties), conversion(source, target), None
    assert pack(source.generation).check_case(root, body, "$") == ()
    if root == "resourcesStatus" and target.is_fire:
        vehicle = {"datetime": "2000-01-01T00:00:00+01:00", "resourceId": body["resourceId"], "vehicleType": "SMUR"}
        older = {"mobilizedResource": [vehicle | {"resourceType": "SMUR"}]}
        listed = {"caseId": body["caseId"]} | (older if source.generation == "v1" else {"resource": [vehicle]})
        fleet = way.convert(whole({"resourcesInfo": listed}, *parties)).fleet
    try:
        made = way.convert(text, fleet)
    except NotConvertible as refused:
        return name_refusal(refused.cause)
    if not made.messages:
        return name_refusal(made.left_out)
    results = [next(iter(use_case_in(message).items())) for message in made.messages]
    for name, result in results:
        if faults := pack(target.generation).check_case(name, result, name):
            return re.sub(r"\[\d+\]", "", faults[0].path)
    if root != "customContent":  # the generator leaves it empty, and that has no form in XML
        write_xml(orjson.dumps(dict(results[:1])), pack(target.generation), is_whole=False)
    before = list(find_leaves(body))
    if fleet is not None:  # the RC-RI repeats what the list said
        before += [("datetime.", vehicle["datetime"]), ("vehicleType.", "SMUR")]
    after = [leaf for _, result in results for leaf in find_leaves(result)]
    checker.check(before, after, made, target.is_fire)
    return "delivered"


@pytest.mark.parametrize(("source", "target"), ROUTES, ids=lambda side: str(side).replace(" ", "_"))
def test_each_value_arrives_or_is_told_and_each_refusal_is_documented(source: Side, target: Side, scale: Scale) -> None:
    outcomes: Counter[str] = Counter()
    checker = Checker()
    for root, model in pack(source.generation).classes()[2].items():
        if source.is_fire and root not in BY_ROOT:
            continue
        with_all_fields = scale(2, count_codes(model))
        for number in range(with_all_fields + scale(6, 600)):
            body = Generator(number, 1.0 if number < with_all_fields else 0.5).make(model)
            outcome = try_message(source, target, root, body, checker)
            outcomes[outcome] += 1
            if outcome in ("no_conversion", "partial_update"):
                break
    print(f"\n{source} > {target}: {dict(outcomes.most_common())}")
    assert outcomes["delivered"] > outcomes.total() / 2
    refusals = PAGE.partition("## Refusals")[2].partition("\n## ")[0]
    assert [kind for kind in outcomes if kind != "delivered" and f"`{kind}`" not in refusals] == []


def test_each_field_that_becomes_text_has_a_french_label() -> None:
    cases = pack("v3").classes()[2]
    body = {root: Generator(0, 1.0).make(cases[root]) for root in ("createCase", "resourcesInfoCisu")}
    texts = body["createCase"]["newAlert"], body["resourcesInfoCisu"]["resource"][0]["position"]
    names = {name for path, _ in find_leaves(list(texts)) for name in path.split(".") if name}
    assert names - LABELS.keys() - UNREADABLE == set()
