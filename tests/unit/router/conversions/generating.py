"""Generated valid messages, and the values in them, for the property tests of this folder."""

import re
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime, timedelta
from functools import cache
from itertools import count
from pathlib import Path
from typing import Any, NamedTuple

from router.conversions.convert import FIRE_PERIMETER, Conversion, Side
from router.conversions.ids import KINDS
from router.conversions.refusals import SENTENCES, NotConvertible
from router.conversions.vehicles import Fleet
from tests.support import seeds
from tests.unit.router.conversions.making import SAMU_A, SAMU_B, SDIS, use_case_in, whole
from tests.unit.validators.generate import text_of
from validators.model import Array, Boolean, Node, Number, Object, Text
from validators.patterns import matcher

FIRE = Side("v3", FIRE_PERIMETER)
PAGE = Path(__file__).parents[4] / "docs/reference/conversion-rules.md"
RENAMED = {
    "mobilizedResource": "resource",
    "vehiculeType": "vehicleType",
    "teamCare": "medicalLevel",
    "idPat": "patientId",
    "idObs": "medicalNoteId",
    "obsDatime": "datetime",
    "operationId": "missionId",
}
"""The fields that have another name in another version.

`lost` and `filled` use the name that a field has in the step that changes it.
"""
RENAMED_PATHS = {
    "position.id.": "position.resourceId.",
    "resource.id.": "resource.resourceId.",
    "resource.type.": "resource.resourceType.",
}
TEXTS = (
    "freetext.",
    "FREETEXT.",
    "operator.label.",
    "errorCause.",
    "statusString.",
    "customMap.key.",
    "customMap.label.",
    "customMap.value.",
)
"""The fields for free text, in which the hub may write."""
START = datetime.fromisoformat("2025-03-02T10:00:00+01:00")
"""The earliest generated time. All generated times precede the message's send time."""
ANNOUNCED = {"datetime": "2000-01-01T00:00:00+01:00", "vehicleType": "SIS"}
"""The vehicle's description in the list that precedes a generated RS-SR."""
Leaves = list[tuple[str, Any]]


class Generator:
    """Generates valid values of a model.

    `chance` is the probability of an optional field. When all fields are present, message `number`
    has code `number` of each list; otherwise codes are random too.
    """

    def __init__(self, number: int, chance: float) -> None:
        self._number, self._chance, self._random, self._serial = (
            number,
            chance,
            seeds.chance(number),
            count(1000),
        )

    def make(self, node: Node, name: str = "") -> Any:
        match node:
            case Object():
                names = [
                    each
                    for each in node.fields
                    if each in node.required or self._random.random() < self._chance
                ]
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
            return (
                codes[self._number % len(codes)]
                if self._chance == 1
                else self._random.choice(codes)
            )
        if node.date_time:
            return (START + timedelta(minutes=serial)).isoformat()
        usual = f"fr.health.samu{serial}" + (
            "" if name == "owner" else f".{KINDS.get(name)}n{serial}"
        )
        if name in KINDS and self._random.random() < 0.7 and matcher(node.pattern or ".")(usual):
            return usual
        return text_of(node.pattern, self._random) if node.pattern else f"t{serial}x"


def generate(model: Object, with_all_fields: int, by_chance: int, first: int = 0) -> Iterator[Any]:
    """Yield bodies with all fields, then bodies with randomly chosen fields.

    There is at most one full body for each code of the longest code list.
    """
    for number in range(min(with_all_fields, count_codes(model))):
        yield Generator(first + number, 1.0).make(model)
    for number in range(by_chance):
        yield Generator(first + number, (0.5, 0.8)[number % 2]).make(model)


def count_codes(node: Node) -> int:
    """Return the length of the longest list of codes in a model."""
    if isinstance(node, Object):
        return max(map(count_codes, node.fields.values()), default=1)
    if isinstance(node, Array):
        return count_codes(node.items)
    return len(node.codes or node.nomenclature_codes or "x") if isinstance(node, Text) else 1


class Sent(NamedTuple):
    """A whole message, and the vehicle state that the hub has when the message arrives."""

    text: bytes
    fleet: Fleet | None


def address(way: Conversion, root: str, body: Any) -> Sent:
    """Wrap a body in an envelope for this conversion.

    An RS-SR for the fire service also gets the state of a list that announced its vehicle.
    """
    parties = SDIS if way.source.is_fire else SAMU_A, SDIS if way.target.is_fire else SAMU_B
    fleet = None
    if root == "resourcesStatus" and way.target.is_fire and way.changes_perimeter:
        vehicle = {"resourceId": body["resourceId"], **ANNOUNCED}
        listed: dict[str, Any] = {"resource": [vehicle]}
        if way.source.generation == "v1":
            vehicle["resourceType"] = vehicle["vehiculeType"] = vehicle.pop("vehicleType")
            listed = {"mobilizedResource": [vehicle]}
        with suppress(NotConvertible):  # a fire service of v1 or v2 has no RC-RI
            fleet = way.convert(
                whole({"resourcesInfo": {"caseId": body["caseId"], **listed}}, *parties)
            ).fleet
    return Sent(whole({root: body}, *parties), fleet)


@cache
def extend_path(path: str, name: str) -> str:
    """Return the path of a field inside `path`, as v3 names it. A path ends with a dot."""
    own = f"{path}{RENAMED.get(name, name)}."
    return RENAMED_PATHS.get(own, own)


def as_path(told: str) -> str:
    """Return the path of a name in `lost` or `filled`."""
    path = ""
    for name in told.split("."):
        path = extend_path(path, name)
    return path


def find_leaves(value: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from find_leaves(inner, extend_path(path, name))
    elif isinstance(value, list):
        for inner in value:
            yield from find_leaves(inner, path)
    else:
        yield path, value


def find_node(model: Object, path: str) -> Node | None:
    """Return the node at a path, or None if the model lacks it."""
    node: Node | None = model
    at = ""
    while isinstance(node, Object) and at != path:
        fields = {extend_path(at, name): inner for name, inner in node.fields.items()}
        at = next((own for own in fields if path.startswith(own)), "")
        node = fields.get(at)
        node = node.items if isinstance(node, Array) else node
    return node if at == path else None


def is_text(path: str) -> bool:
    # That one is a code.
    return path.endswith(TEXTS) and not path.endswith("externalInfo.freetext.")


def read_use_case(message: bytes) -> tuple[str, Any]:
    """Return the root element and the body of a whole message."""
    return next(iter(use_case_in(message).items()))


def name_refusal(cause: str) -> str:
    patterns = {
        name: re.sub(r"\\{\w+\\}", ".*", re.escape(french))
        for name, (french, _) in SENTENCES.items()
    }
    return next(name for name, pattern in patterns.items() if re.match(pattern, cause))


def is_documented(refusal: str) -> bool:
    """Return whether the documentation lists this kind of refusal, or this field as its reason."""
    return (
        f"`{refusal}`" in PAGE.read_text("utf-8").partition("## Refusals")[2].partition("\n## ")[0]
    )
