"""Tests that a conversion skips only checks that would pass, and parses a message only once."""

from itertools import permutations
from typing import Any

import orjson
import pytest

from docs.tables.conversions.messages import FIRE, address
from docs.tables.conversions.pack_building import like_release
from router.conversions.convert import Conversion, Converted, Side
from router.conversions.crossing import BY_ROOT
from router.conversions.field_checks import compile_check, compile_field_checks
from router.conversions.refusals import NotConvertible
from router.conversions.unchanged import ANYTHING, describe_whitelisted, describe_written
from router.conversions.vehicles import Fleet
from tests.support.scale import Scale
from tests.unit.router.conversions.generating import generate
from tests.unit.router.conversions.making import pack, rules
from validators import Pack
from validators.model import Array, Node, Object, Text

V2, V3 = Side("v2"), Side("v3")
ROUTES = [
    *((source, target, "") for source, target in permutations((Side("v1"), V2, V3, FIRE), 2)),
    (V3, V3, "3.3.2"),
    (V3, FIRE, "3.3.2"),
    (FIRE, V3, "3.3.2"),
]
CODE = Object("code", {"code": Text(("A", "B")), "label": Text()}, frozenset(("code",)))


def outcome(way: Conversion, text: bytes, fleet: Fleet | None, parsed: Any) -> Converted | str:
    try:
        return way.convert(text, fleet, parsed=parsed)
    except NotConvertible as refused:
        return refused.cause


@pytest.mark.parametrize(("source", "target", "release"), ROUTES, ids=str)
def test_a_conversion_gives_the_same_result_as_one_that_checks_every_field(
    source: Side, target: Side, release: str, scale: Scale, monkeypatch: pytest.MonkeyPatch
) -> None:
    packs: tuple[Pack, Pack] = (
        like_release(release) if release else pack(target.generation),
        pack(source.generation),
    )
    usual = Conversion(rules(), source, target, *packs)
    monkeypatch.setattr(Conversion, "_describe_unchanged", lambda *_: ANYTHING)
    thorough = Conversion(rules(), source, target, *packs)
    for root, model in packs[1].classes()[2].items():
        if source.is_fire and root not in BY_ROOT:
            continue
        for body in generate(model, scale(2, 400), scale(6, 600)):
            text, fleet = address(usual, root, body)
            made = outcome(usual, text, fleet, orjson.loads(text))
            assert made == outcome(thorough, text, fleet, None)
            if isinstance(made, Converted) and made.parsed is not None:
                assert (orjson.dumps(made.parsed),) == made.messages


def is_skipped(target: Node, known: Node) -> bool:
    unchecked, _ = compile_field_checks(Object("root", {"a": target}), Object("root", {"a": known}))
    return "a" in unchecked


@pytest.mark.parametrize(
    ("target", "known", "is_implied"),
    (
        (CODE, CODE, True),
        (Text(("A", "B")), Text(("A",)), True),
        (Text(("A",)), Text(("A", "B")), False),
        (Text(pattern="^A$"), Text(("A",)), True),
        (Text(pattern="^A$"), Text(pattern="^B$"), False),
        (Text(), Array(Text()), False),
        (Array(CODE, max_items=1), Array(CODE), False),
        (CODE, Object("open", CODE.fields, CODE.required, closed=False), False),
        (CODE, Object("optional", CODE.fields), False),
        (CODE, Object("wider", CODE.fields | {"more": Text()}, CODE.required), False),
        (Array(CODE), Array(describe_written(CODE, ["label"])), False),
        (CODE, describe_written(CODE, ["new"]), False),
        (CODE, describe_whitelisted(CODE, {"code": None}), True),
        (CODE, describe_whitelisted(CODE, {"label": None}), False),
    ),
)
def test_a_field_is_skipped_only_if_what_is_known_implies_that_it_fits(
    target: Node, known: Node, is_implied: bool
) -> None:
    assert is_skipped(target, known) is is_implied


def test_the_check_of_a_class_that_contains_itself_never_passes_a_wrong_value() -> None:
    model = Object("chain", {"code": Text(pattern="^A$")})
    model.fields["next"] = model
    check = compile_check(model, "chain")
    assert check({"code": "A", "next": {"code": "A"}})
    wrong: dict[str, Any] = {"code": "B"}
    for _ in range(12):
        wrong = {"next": wrong}
        assert not check(wrong)
