"""Tests that each published sample converts to a valid message or is refused for a reason."""

import json
from collections import Counter
from collections.abc import Iterator
from typing import Any

import pytest

from router.conversions.convert import PERIMETERS, Side
from router.conversions.refusals import NotConvertible
from tests.support.conversions import SAMPLES
from tests.unit.router.conversions.making import (
    SAMU_A,
    SAMU_B,
    SDIS,
    conversion,
    pack,
    use_case_in,
    whole,
)
from tests.unit.validators.support import REFERENCE, needs_reference

FIRE = Side("v3", PERIMETERS[1])
SIDES = (Side("v1"), Side("v2"), Side("v3"), FIRE)
UNANNOUNCED = "Send an RS-RI that announces it"
PUBLISHED = sorted(
    path for kind in ("examples", "valid") for path in REFERENCE.glob(f"samples/{kind}/*/*.json")
)


def _every_way(use_case: dict[str, Any]) -> Iterator[tuple[str, str]]:
    """Try every conversion of a use case and its converted forms; yield each with its outcome."""
    is_fire = next(iter(use_case)) in ("createCase", "resourcesInfoCisu")
    first = FIRE if is_fire else Side("v3")
    forms = {first: whole(use_case, *((SDIS, SAMU_A) if is_fire else (SAMU_A, SAMU_B)))}
    waiting = [first]
    for source in waiting:
        for target in SIDES:
            if target == source:
                continue
            try:
                made = conversion(source, target).convert(forms[source]).messages
            except NotConvertible as refused:
                yield (
                    f"{source} -> {target}",
                    "without announcement" if UNANNOUNCED in refused.cause else refused.cause,
                )
                continue
            faults = [
                fault
                for body in made
                for fault in pack(target.generation).validate_message(body).faults
            ]
            assert not faults, f"{source} -> {target}: {faults[:3]}"
            yield f"{source} -> {target}", "valid"
            if target not in forms and made:
                forms[target] = made[0]
                waiting.append(target)


@pytest.mark.parametrize("model", SAMPLES)
def test_each_sample_message_converts_to_a_message_that_is_valid_in_schema_version_2(
    model: str,
) -> None:
    reached = {way for way, outcome in _every_way(SAMPLES[model]) if outcome == "valid"}
    assert "v3 15-15 -> v2 15-15" in reached or "v3 15-18 -> v2 15-15" in reached


@needs_reference
def test_every_published_sample_converts_to_a_valid_message_or_is_refused_for_a_known_reason() -> (
    None
):
    outcomes: Counter[str] = Counter()
    for path in PUBLISHED:
        found = json.loads(text := path.read_bytes())
        use_case = use_case_in(text) if "senderID" in found else found
        for _, outcome in _every_way(use_case):
            outcomes[
                "without a way"
                if " has no conversion " in outcome or "RS-EDA-MAJ" in outcome
                else outcome
            ] += 1
    print(
        f"{len(PUBLISHED)} samples: "
        + ", ".join(f"{count} {name}" for name, count in outcomes.most_common())
    )
    assert outcomes.keys() == {"valid", "without a way", "without announcement"}
