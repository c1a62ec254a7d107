"""Ratios of the micro-benchmarks: what is compared is never a time."""

from pathlib import Path

import pytest

from bench.micro import parts as module
from bench.micro.parts import (
    OBSERVED,
    PARTS,
    REFERENCE,
    Part,
    deliveries,
    measure,
    read_baseline,
    rules,
    write_baseline,
)
from bench.micro.parts import rows as rows_of

pytestmark = pytest.mark.covers("bench/micro")


def test_the_baseline_is_kept_and_compared_with(tmp_path: Path) -> None:
    path = tmp_path / "baseline.json"
    assert read_baseline(path) == {}
    write_baseline([Part(name="x", microseconds=10.0, ratio=2.0)], path)
    found = [Part(name="x", microseconds=9.0, ratio=3.0), Part(name=OBSERVED, microseconds=1.0, ratio=0.5)]
    assert rows_of(found, read_baseline(path)) == [
        ("x", "9.00", "", "3.00", "2.00", "1.50"),
        (OBSERVED, "1.00", "8", "0.50", "", ""),
    ]


def test_the_stored_baseline_has_every_part() -> None:
    assert read_baseline().keys() == {*PARTS, OBSERVED}


@pytest.mark.parametrize("part", PARTS)
def test_every_part_works(part: str) -> None:
    in_use = rules()
    assert PARTS[part](deliveries(3, in_use), in_use)() is not False


def test_a_part_is_a_multiple_of_the_reference_of_its_own_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "PART_SECONDS", 0.0)
    monkeypatch.setattr(module, "ROUNDS_MIN", 1)
    found = {part.name: part for part in measure().parts}
    assert found.keys() == {*PARTS, OBSERVED} and found[REFERENCE].ratio == 1.0
    for part in found.values():
        assert part.ratio == pytest.approx(part.microseconds / found[REFERENCE].microseconds)
