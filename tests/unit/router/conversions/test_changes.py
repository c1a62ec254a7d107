"""Tests that docs/reference/converted-values.md lists each value that is filled or changed."""

from collections import defaultdict
from itertools import permutations

import pytest

from docs.tables.conversions.changes import REPEATED, ConversionStep, step
from docs.tables.conversions.messages import FIRE
from docs.tables.conversions.paths import Leaves, as_path
from docs.tables.conversions.probing import ProbeResult, flatten, list_fields, locate, probe
from router.conversions.convert import FIRE_PERIMETER, TO_FIRE, TO_HEALTH, Side
from router.conversions.crossing import BY_ROOT
from router.conversions.refusals import NotConvertible
from tests.support.scale import Scale
from tests.unit.router.conversions.generating import generate
from tests.unit.router.conversions.making import conversion, pack
from validators.model import Text

pytestmark = pytest.mark.ci


def list_steps(source: Side, target: Side) -> list[ConversionStep]:
    """Return the steps of a route: one version at a time, and the change of force at v3."""

    def climb(start: int, end: int) -> list[str]:
        way = 1 if end > start else -1
        return [f"v{at}_v{at + way}" for at in range(start, end, way)]

    start, end = int(source.generation[1]), int(target.generation[1])
    if source.perimeter == target.perimeter:
        return list(map(step, climb(start, end)))
    return list(
        map(step, (*climb(start, 3), TO_FIRE if target.is_fire else TO_HEALTH, *climb(3, end)))
    )


class Reader:
    """Looks up a use case in the generated table step by step, as a human reader would."""

    def __init__(self, source: Side, target: Side, root: str) -> None:
        self._steps = []
        for each in list_steps(source, target):
            self._steps.append([row for row in each.rows if row.root == root])
            root = each.rename(root)

    def has_filled(self, path: str) -> bool:
        return any(
            row.path == path and "filled" in row.told for rows in self._steps for row in rows
        )

    def follow(self, path: str, code: str) -> tuple[str | None, bool]:
        """Return what the table says a code becomes, and whether a row covers its whole field."""
        is_named, own = False, code
        for rows in self._steps:
            is_named |= any(
                row.becomes is None and path.startswith(row.path) and "lost" in row.told
                for row in rows
            )
            found = (
                row.becomes[own]
                for row in rows
                if row.path == path and row.becomes and own in row.becomes
            )
            if (own := next(found, own)) is None:
                break
        return own, is_named


def check_message(reader: Reader, coded: set[str], sent: Leaves, made: ProbeResult) -> None:
    filled = tuple(map(as_path, made.filled))
    for path in filled:
        assert reader.has_filled(as_in_case(path)) or reader.has_filled(path), (
            f"{path} is filled, and has no row"
        )
    expected = defaultdict(set)
    for path, code in sent:
        if path in coded and not REPEATED(path):
            becomes, is_named = reader.follow(path, code)
            expected[path].add(becomes)
            is_left_out = "resource." in made.lost  # with its vehicle, whose type has a row
            assert becomes is None or is_named or is_left_out or becomes in made.find(path), (
                f"{path} {code} has no row"
            )
    for path, codes in expected.items():
        assert path.startswith(filled) or set(made.find(path)) <= codes, (
            f"{path} becomes a code that no row gives"
        )


def as_in_case(path: str) -> str:
    return path.removeprefix("newAlert.").removeprefix("initialAlert.")


SIDES = (Side("v1"), Side("v2"), Side("v3"), FIRE, Side("v1", FIRE_PERIMETER))


@pytest.mark.parametrize(
    ("source", "target"), list(permutations(SIDES, 2)), ids=lambda side: str(side).replace(" ", "_")
)
def test_each_field_or_code_that_a_conversion_fills_or_changes_is_documented(
    source: Side, target: Side, scale: Scale
) -> None:
    delivered = 0
    for root, model in pack(source.generation).classes()[2].items():
        if source.is_fire and root not in BY_ROOT:
            continue
        reader = Reader(source, target, root)
        closed = (way for way, node in list_fields(model) if isinstance(node, Text) and node.codes)
        coded = {locate(root, as_path(".".join(way))) for way in closed}
        for body in generate(model, scale(5, 300), scale(20, 100)):
            try:
                made = probe(conversion(source, target), root, body)
            except NotConvertible:
                break
            if made.root:
                delivered += 1
                check_message(reader, coded, flatten(body, root), made)
    assert delivered > 100
