"""Runs `hubex bench soak`: hours of load on one router, to detect memory and descriptor leaks.

The load comes in segments, each with its own ledger, so that the bench's own memory and disk use
stay bounded.
"""

import os
import shutil
import threading
import time
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from statistics import linear_regression, median
from typing import Final, Self

import psutil
from msgspec import Struct
from msgspec.structs import replace

from bench.failure import BenchFailure, describe
from bench.private_hub.forwarders import RouterForwarder
from bench.private_hub.rounds import Bench, Finished, Say
from bench.reports.benchmark_result import Result, ResultFile, Round, RunOptions
from bench.resource_usage import tree
from deploy.local import LocalCluster
from router.settings.sections import MIB

SEGMENT_SECONDS: Final = 300.0
RUN_UP_SHARE: Final = 0.1
"""The share of the samples to ignore at the start, while caches fill."""
GROWTH_SHARE: Final = 0.05
GROWTH_BYTES: Final = 2 * MIB
"""Memory growth below this or below `GROWTH_SHARE` over the whole soak is allocator noise."""
GROWTH_DESCRIPTORS: Final = 2.0


class ResourceSample(Struct, frozen=True):
    """The resource use of one router process, `seconds` after the soak began."""

    seconds: float
    pid: int
    rss_bytes: int
    descriptors: int


class Soak(ResultFile, frozen=True, kw_only=True):
    """The result of a soak: one round for each segment, the samples, and any growth found."""

    result: Result
    samples: tuple[ResourceSample, ...]
    growing: tuple[str, ...]


def soak(
    cluster: LocalCluster,
    folder: Path,
    options: RunOptions,
    seconds: float,
    say: Say,
    finished: Finished,
) -> Soak:
    """Run a load at `options.rate` for `seconds`, sampling the router's processes."""
    begun = time.monotonic()
    segments = max(1, round(seconds / SEGMENT_SECONDS))
    bench = Bench(
        cluster,
        folder,
        replace(options, seconds=seconds / segments),
        lambda text, _: say(text, min(1.0, (time.monotonic() - begun) / seconds)),
    )
    samples: list[ResourceSample] = []

    def rounds() -> Iterator[Round]:
        with RouterForwarder(bench.hub, folder, bench.options) as router:
            router.start()
            with Sampler(router.pids()[0], max(0.5, min(10.0, seconds / 100)), samples) as sampler:
                for number in range(1, segments + 1):
                    each = bench.load_round(number, router)
                    finished(each)
                    sampler.check()
                    yield each
                    os.truncate(router.log_file(0), 0)
                    shutil.rmtree(folder / "load")
            router.stop()

    result = bench.measured("soak", rounds)
    return Soak(
        command="soak",
        started=result.started,
        result=result,
        samples=tuple(samples),
        growing=tuple(find_growth(samples)),
    )


class Sampler:
    """A context manager whose thread samples the memory and descriptors of a process tree."""

    def __init__(self, pid: int, every_seconds: float, samples: list[ResourceSample]) -> None:
        self._pid = pid
        self._every_seconds = every_seconds
        self._samples = samples
        self._error: Exception | None = None
        self._end = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._end.set()
        self._thread.join()

    def check(self) -> None:
        """Raise BenchFailure if the thread has crashed."""
        if self._error is not None:
            raise BenchFailure(f"the sampler crashed: {describe(self._error)}")

    def _run(self) -> None:
        try:
            self._sample_until_end()
        except Exception as error:
            self._error = error

    def _sample_until_end(self) -> None:
        begun = time.monotonic()
        while not self._end.wait(self._every_seconds):
            now = time.monotonic() - begun
            for process in tree(self._pid):
                with suppress(psutil.Error):  # it has just ended
                    count = psutil.Process(process.pid).num_fds()
                    self._samples.append(ResourceSample(now, process.pid, process.rss_bytes, count))


def find_growth(samples: Iterable[ResourceSample]) -> Iterable[str]:
    """Yield a line for each process that grew (by linear regression) or did not run throughout.

    Growth is that of memory or of open descriptors, after the first `RUN_UP_SHARE` of the time. If
    there are too few samples to judge, the only line is "no samples".
    """
    found = list(samples)
    last = max((sample.seconds for sample in found), default=0.0)
    late = [sample for sample in found if sample.seconds >= last * RUN_UP_SHARE]
    moments = len({sample.seconds for sample in late})
    if moments < 2:
        yield "no samples"
        return
    for pid in sorted({sample.pid for sample in late}):
        own = [sample for sample in late if sample.pid == pid]
        if len(own) < moments:
            yield f"process {pid} was there in {len(own)} of {moments} samples"
            continue
        times = [sample.seconds for sample in own]
        span = times[-1] - times[0]
        sizes = [sample.rss_bytes for sample in own]
        counts = [sample.descriptors for sample in own]
        memory, files = (
            linear_regression(times, values).slope * span for values in (sizes, counts)
        )
        if memory > max(GROWTH_BYTES, GROWTH_SHARE * median(sizes)):
            yield f"process {pid} grew by {memory / MIB:.1f} MiB in {span / 3600:.2f} h"
        if files > GROWTH_DESCRIPTORS:
            yield f"process {pid} opened {files:.1f} more descriptors in {span / 3600:.2f} h"
