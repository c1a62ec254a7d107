"""Checks that the reference library, the fast path and the slow path agree.

The short run has 2 000 cases of each model family (a model in all packs) and some hundred whole
messages of each pack; the nightly run has 200 000 for each family. No disagreement is allowed: the
generators do not write the JSON texts that `docs/reference/validation.md` lists as exceptions.
"""

import copy
from collections import Counter
from collections.abc import Callable
from functools import cache
from random import Random
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from examples import MESSAGES
from tests.support import seeds
from tests.unit.validators.generate import DATES, mutate, mutated, value_of
from tests.unit.validators.published_strategy import strategy_of
from tests.unit.validators.reference import reference
from tests.unit.validators.support import (
    PACKS,
    REFERENCE,
    accept,
    dumped,
    faults_of,
    own_bodies,
    pack,
    read,
    slow,
    valid,
)
from validators import Fault
from validators.manifest import UseCase
from validators.reading import parse

pytestmark = pytest.mark.ci

Scale = Callable[[int, int], int]

CASES = [(name, case) for name in PACKS for case in pack(name).manifest.use_cases]
CONVERTED = MESSAGES / "tests/conversions.json"
FAMILIES = sorted({case.model for _, case in CASES})


def content_of(message: Any) -> list[Any]:
    return [{"jsonContent": {"embeddedJsonContent": {"message": message}}}]


@cache
def header(name: str) -> dict[str, Any]:
    """Return a valid header that the fast path accepts: no unknown field, no 29 February."""
    node = pack(name)._header.node
    drawn = (value_of(node, Random(seed)) for seed in range(1_000))
    found: dict[str, Any] = next(value for value in drawn if "beside" not in str(value))
    return {**found, "sentAt": DATES[0]}


@cache
def samples(name: str, root: str) -> list[Any]:
    """Return the hand-written sample bodies, ours and the published ones. All are v3."""
    if name != "v3":
        return []
    bodies = [read(path) for path in sorted((REFERENCE / "samples" / "examples").rglob("*.json"))]
    return [
        body[root] for body in (own_bodies(), *read(CONVERTED).values(), *bodies) if root in body
    ]


# ---- one model -----------------------------------------------------------------------------------


def judge(name: str, case: UseCase, value: Any) -> str:
    """Return the result on which all validators agree: "accepted" (fast), "valid" or "refused"."""
    text = dumped(value)
    expected = reference(name, case.file).is_valid(value)
    faults = pack(name).use_cases[case.root].validate(parse(text)).faults
    assert (faults == ()) == expected, faults
    assert all(fault.rule != "model" for fault in faults), (
        "the verdict refused and no fault was found"
    )
    message = {**(header(name) if case.header else {}), case.root: value}
    accepted = accept(dumped(content_of(message)), name)
    if accepted is None:
        return "valid" if expected else "refused"
    assert expected and accepted == (case.model,), "the accept path took what the reference refuses"
    return "accepted"


@pytest.mark.long
@pytest.mark.parametrize("family", FAMILIES)
def test_fast_and_full_validation_agree_with_the_jsonschema_library_on_each_message_type(
    family: str, scale: Scale
) -> None:
    cases = [(name, case) for name, case in CASES if case.model == family]
    count = scale(2_000, 200_000) // len(cases)
    for name, case in cases:
        node = pack(name).use_cases[case.root].node
        bases = samples(name, case.root)
        seen: Counter[str] = Counter()
        for seed in range(count):
            rnd = seeds.chance(f"{name} {family} {seed}")
            base = (
                copy.deepcopy(rnd.choice(bases))
                if bases and rnd.random() < 0.3
                else value_of(node, rnd)
            )
            # Of an open class only the root can be wrong.
            value = mutated(
                base, rnd, rnd.choice((0, 0, 1, 1, 2, 3) if node.fields else (0, 2, 3, 4))
            )
            try:
                seen[judge(name, case, value)] += 1
            except AssertionError as error:
                raise AssertionError(
                    f"{name} {case.model}, seed {seed}: {error}; {value!r}"
                ) from None
        assert seen["refused"] >= 0.2 * count, seen
        assert seen["valid"] + seen["accepted"] >= 0.2 * count, seen
        assert seen["accepted"] >= 0.1 * count or not node.fields, seen


@pytest.mark.parametrize("name", PACKS)
def test_fast_and_full_validation_agree_with_jsonschema_on_values_generated_from_the_schemas(
    name: str, scale: Scale
) -> None:
    """hypothesis-jsonschema draws the values from the schema files, independently of our code."""
    count = scale(15, 3_000)
    for case in pack(name).manifest.use_cases:
        seen = suggested(name, case, count)
        assert seen["accepted"] + seen["valid"] > 0, (case.model, seen)


def suggested(name: str, case: UseCase, count: int) -> Counter[str]:
    seen: Counter[str] = Counter()

    @settings(max_examples=count, suppress_health_check=list(HealthCheck))
    @given(strategy_of(name, case.file), st.integers(0, 2**32), st.integers(0, 2))
    def one(value: Any, seed: int, times: int) -> None:
        seen[judge(name, case, mutated(copy.deepcopy(value), Random(seed), times))] += 1

    one()
    return seen


# ---- whole messages ------------------------------------------------------------------------------


def some_message(name: str, rnd: Random) -> Any:
    checks = pack(name)
    root, model = rnd.choice(list(checks.use_cases.items()))
    body = value_of(model.node, rnd)
    message: dict[str, Any] = {**(header(name) if root in checks._headed else {}), root: body}
    if rnd.random() < 0.05:
        message[rnd.choice(list(checks.use_cases))] = {}
    elif rnd.random() < 0.1:
        message["beside"] = 1
    whole = value_of(checks._envelope.node, rnd)
    whole["content"] = content_of(copy.deepcopy(message))
    if rnd.random() < 0.1:
        whole["content"][0]["jsonContent"]["embeddedJsonContent"]["beside"] = [1]
    if rnd.random() < 0.1:
        whole["content"] *= 2
    # Most mutations aim below the message, where the models are.
    for _ in range(rnd.choice([0, 0, 1, 1, 2, 3])):
        mutates_whole = rnd.random() < 0.3 or "content" not in whole
        mutate(whole if mutates_whole else whole["content"], rnd)
    return whole


def agree(name: str, whole: Any, seen: Counter[str]) -> None:
    expected = reference(name).is_valid(whole)
    seen["valid" if expected else "refused"] += 1
    faults = pack(name).validate_message(dumped(whole)).faults
    assert (faults == ()) == expected, faults
    assert all(fault.rule != "model" for fault in faults), (
        "the verdict refused and no fault was found"
    )
    if not isinstance(whole, dict) or "content" not in whole:
        return
    content = dumped(whole["content"])
    accepted, judged = accept(content, name), slow(content, name)
    refused = any(isinstance(part, Fault) for part in judged)
    assert refused == bool(faults_of(content, name))
    if accepted is not None:
        assert judged == accepted, "the accept path took what the slow path refuses"
        seen["accept path"] += 1
    if expected:
        assert not refused
    if refused:
        assert set(judged) <= set(faults), (
            "the faults of the content are among those of the message"
        )


@pytest.mark.parametrize("name", PACKS)
def test_fast_and_full_validation_agree_with_the_jsonschema_library_on_whole_messages(
    name: str, scale: Scale
) -> None:
    seen: Counter[str] = Counter()

    @settings(max_examples=scale(600, 60_000))
    @given(st.integers(0, 2**64 - 1))
    def one(seed: int) -> None:
        agree(name, some_message(name, Random(seed)), seen)

    one()
    total = seen["valid"] + seen["refused"]
    assert min(seen["valid"], seen["refused"]) >= 0.2 * total, seen
    assert seen["accept path"] >= 0.1 * total, seen


@pytest.mark.parametrize(("name", "case"), CASES, ids=lambda part: getattr(part, "model", part))
def test_a_generated_message_of_every_message_type_is_valid(name: str, case: UseCase) -> None:
    checks, rnd = pack(name), Random(7)
    for _ in range(2):
        body = value_of(checks.use_cases[case.root].node, rnd)
        whole = {**value_of(checks._envelope.node, rnd)}
        whole["content"] = content_of({**(header(name) if case.header else {}), case.root: body})
        assert pack(name).validate_message(dumped(whole)).faults == ()
        assert valid(dumped(whole["content"]), pack(name)).models == (case.model,)
        agree(name, whole, Counter())
