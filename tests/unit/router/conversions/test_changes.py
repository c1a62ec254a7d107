"""The table of docs/conversions.md#values is made from the rules. Run this module to write it."""

from collections import defaultdict
from collections.abc import Iterator
from functools import cache
from itertools import permutations

import pytest

from router.conversions.convert import FIRE_PERIMETER, TO_FIRE, TO_HEALTH, Side
from router.conversions.crossing import BY_ROOT
from router.conversions.refusals import NotConvertible
from tests.support.scale import Scale
from tests.unit.router.conversions.altering import RELEASES, like_release
from tests.unit.router.conversions.changes import A_NOTE, REPEATED, Row, Step, models
from tests.unit.router.conversions.generating import FIRE, PAGE, Leaves, as_path, generate
from tests.unit.router.conversions.making import conversion, pack
from tests.unit.router.conversions.probing import Probe, flatten, list_fields, locate, probe
from validators.model import Text

BEGIN = "<!-- Made from the rules: .venv/bin/python -m tests.unit.router.conversions.test_changes -->\n"
END = "<!-- End of what is made from the rules. -->\n"
STEPS = (TO_FIRE, TO_HEALTH, "v3_v2", "v2_v1", "v1_v2", "v2_v3")
IDS = "| each | Identifiants | an id that the target would refuse | the [folded](#ids) id | lost |"


@cache
def step(name: str) -> Step:
    return Step(name)


def name_fields(own: Step, rows: list[Row]) -> str:
    """Name the fields of equal rows in French, behind the models that have them."""
    holders: dict[str, dict[str, None]] = defaultdict(dict)
    for row in rows:
        field = own.list_fields(row.root)[row.path]
        way = field.path[:-1] if field.path[-1] == "code" and len(field.path) > 1 else field.path
        french = own.list_fields(row.root)[locate(row.root, as_path(".".join(way)))].french
        short = way if way[:2] == ("initialAlert", "location") else way[-2:]
        holders[f"{french} (`{'.'.join(short)}`)"][models(own.source.generation).entries[row.root].model] = None
    fields = defaultdict(list)
    for name, found in holders.items():
        fields[", ".join(found)].append(name)
    return "<br>".join(f"{found}: {', '.join(names)}" for found, names in fields.items())


def write_rows(way: str, own: Step, rows: list[Row]) -> Iterator[str]:
    equal = defaultdict(list)
    for row in rows:
        if row.sent != A_NOTE:
            equal[row.sent, row.read, row.told].append(row)
    for (sent, read, told), same in equal.items():
        yield f"| {way} | {name_fields(own, same)} | {sent} | {read} | {told or '–'} |"


def build_table() -> str:
    lines = ["| way | model and field | the sender wrote | the recipient reads | told as |", "|---|---|---|---|---|"]
    for name in STEPS:
        way = name.replace("_", " → ").replace("15-15", "SAMU").replace("15-18", "fire")
        lines += write_rows(way, step(name), step(name).rows)
        said = {(row.root, *pair) for row in step(name).rows for pair in (row.becomes or {}).items()}
        for release in RELEASES if name in (TO_FIRE, TO_HEALTH) else ():
            own = Step(name, like_release(release))
            rows = [row for row in own.rows if {(row.root, *pair) for pair in (row.becomes or {}).items()} - said]
            lines += write_rows(way.replace("fire", f"fire {release}"), own, rows)
    notes = {(row.path, row.read): None for name in STEPS for row in step(name).rows if row.sent == A_NOTE}
    for path, read in notes:
        field = name_fields(step(TO_FIRE), [Row("createCaseHealth", path, "", "", "")])
        lines.append(f"| each | {field.replace('RS-EDA', 'RS-EDA, RS-EDA-MAJ')} | {A_NOTE} | {read} | filled |")
    return "\n".join(("", *lines, IDS, "", ""))


def list_steps(source: Side, target: Side) -> list[Step]:
    """Return the steps of a route: one version at a time, and the change of force at v3."""

    def climb(start: int, end: int) -> list[str]:
        way = 1 if end > start else -1
        return [f"v{at}_v{at + way}" for at in range(start, end, way)]

    start, end = int(source.generation[1]), int(target.generation[1])
    if source.perimeter == target.perimeter:
        return list(map(step, climb(start, end)))
    return list(map(step, (*climb(start, 3), TO_FIRE if target.is_fire else TO_HEALTH, *climb(3, end))))


class Reader:
    """Reads the table as a person would for one use case on one route: step by step."""

    def __init__(self, source: Side, target: Side, root: str) -> None:
        self._steps = []
        for each in list_steps(source, target):
            self._steps.append([row for row in each.rows if row.root == root])
            root = each.rename(root)

    def has_filled(self, path: str) -> bool:
        return any(row.path == path and "filled" in row.told for rows in self._steps for row in rows)

    def follow(self, path: str, code: str) -> tuple[str | None, bool]:
        """Return what a code becomes by the rows of codes, and whether a row is about its whole field."""
        is_named, own = False, code
        for rows in self._steps:
            is_named |= any(row.becomes is None and path.startswith(row.path) and "lost" in row.told for row in rows)
            found = (row.becomes[own] for row in rows if row.path == path and row.becomes and own in row.becomes)
            if (own := next(found, own)) is None:
                break
        return own, is_named


def check_message(reader: Reader, coded: set[str], sent: Leaves, made: Probe) -> None:
    filled = tuple(map(as_path, made.filled))
    for path in filled:
        assert reader.has_filled(as_in_case(path)) or reader.has_filled(path), f"{path} is filled, and has no row"
    expected = defaultdict(set)
    for path, code in sent:
        if path in coded and not REPEATED(path):
            becomes, is_named = reader.follow(path, code)
            expected[path].add(becomes)
            is_left_out = "resource." in made.lost  # with its vehicle, whose type has a row
            assert becomes is None or is_named or is_left_out or becomes in made.find(path), f"{path} {code} has no row"
    for path, codes in expected.items():
        assert path.startswith(filled) or set(made.find(path)) <= codes, f"{path} becomes a code that no row gives"


def as_in_case(path: str) -> str:
    return path.removeprefix("newAlert.").removeprefix("initialAlert.")


SIDES = (Side("v1"), Side("v2"), Side("v3"), FIRE, Side("v1", FIRE_PERIMETER))


@pytest.mark.parametrize(
    ("source", "target"), list(permutations(SIDES, 2)), ids=lambda side: str(side).replace(" ", "_")
)
def test_each_field_that_a_conversion_fills_and_each_code_it_changes_is_documented(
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


def test_the_table_of_converted_values_in_the_docs_matches_the_conversion_rules() -> None:
    assert PAGE.read_text("utf-8").partition(BEGIN)[2].partition(END)[0] == build_table()


if __name__ == "__main__":
    before, _, rest = PAGE.read_text("utf-8").partition(BEGIN)
    table = build_table()
    PAGE.write_text(before + BEGIN + table + END + rest.partition(END)[2], "utf-8")
