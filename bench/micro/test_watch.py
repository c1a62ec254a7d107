"""Benchmarks a watch that reads a backlog. The file grows from round to round."""

from contextlib import closing

from pytest_benchmark.fixture import BenchmarkFixture

from bench.micro.data_path import BATCH_MESSAGES
from bench.micro.watch_path import WatchPath, make_event_batches

ROUNDS = 10
ROUND_BATCHES = 6
"""More would be a flood, of which the watch keeps only a part (docs/reference/logs.md#floods)."""


def test_benchmark_times_a_watch_that_stores_events(benchmark: BenchmarkFixture) -> None:
    batches = make_event_batches(ROUNDS * ROUND_BATCHES)
    rounds = (batches[at : at + ROUND_BATCHES] for at in range(0, len(batches), ROUND_BATCHES))
    benchmark.group = f"watch, {ROUND_BATCHES * BATCH_MESSAGES} messages"
    with closing(WatchPath()) as watch:
        benchmark.pedantic(  # type: ignore[no-untyped-call]
            watch.process, setup=lambda: ((next(rounds),), {}), rounds=ROUNDS
        )
        watch.check_outcomes(len(batches) * BATCH_MESSAGES)
