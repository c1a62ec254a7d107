"""Tests that the micro-benchmarks still run against the current code."""

import pytest

from bench.micro.parts import PARTS, deliveries, rules

pytestmark = pytest.mark.long


@pytest.mark.parametrize("part", PARTS)
def test_every_micro_benchmark_runs_against_the_current_code(part: str) -> None:
    in_use = rules()
    assert PARTS[part](deliveries(3, in_use), in_use)() is not False
