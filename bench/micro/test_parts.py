"""The cost of each part of the data path. One round handles `BATCH` different messages."""

import pytest
from pytest_benchmark.fixture import BenchmarkFixture

from bench.micro.parts import PARTS, deliveries, rules

BATCH = 200


@pytest.mark.parametrize("part", PARTS)
def test_benchmark_times_each_stage_of_routing_a_batch_of_messages(
    benchmark: BenchmarkFixture, part: str
) -> None:
    in_use = rules()
    benchmark.group = f"data path, {BATCH} messages"
    benchmark.name = part
    benchmark(PARTS[part](deliveries(BATCH, in_use), in_use))
