"""Benchmarks the event stream. One round turns a busy worker's log lines into batches."""

import time
from pathlib import Path

from pytest_benchmark.fixture import BenchmarkFixture

from bench.micro.parts import deliveries, observe, rules
from router.observe.logs import EventLog
from router.observe.metrics import Counts
from router.observe.recorder import Recorder
from router.observe.stream import EventStream

BATCH = 500


def test_benchmark_times_batching_log_lines_for_the_event_stream(
    benchmark: BenchmarkFixture, tmp_path: Path
) -> None:
    lines: list[bytes] = []
    log = EventLog(str(tmp_path / "log"), worker=0, tee=lines.extend)
    observe(Recorder(log, Counts(), 0, "v"), deliveries(BATCH, rules()), time.time())
    log.close()
    stream = EventStream()
    stream.opened(lambda number, body: None)

    def one_flush() -> None:
        stream.offer(lines)
        while stream.is_sending:
            stream.answered(True)

    benchmark.group = f"event stream, {BATCH} messages"
    benchmark(one_flush)
    assert stream.published and not stream.dropped
