"""Tests that a soak detects leaks and exited processes, but ignores noise."""

from collections.abc import Callable, Iterator
from random import Random

from bench.private_hub.soak import ResourceSample, find_growth
from router.settings.sections import MIB


def samples(
    memory: Callable[[float], float], files: Callable[[float], float] = lambda _: 20
) -> Iterator[ResourceSample]:
    """Yield a sample every ten seconds for an hour. The functions take the elapsed hours."""
    for second in range(0, 3600, 10):
        yield ResourceSample(
            float(second), 7, int(memory(second / 3600) * MIB), int(files(second / 3600))
        )


def test_the_leak_detector_ignores_noise_and_warm_up_growth() -> None:
    chance = Random(1)
    assert list(find_growth(samples(lambda hours: 50 + chance.uniform(-3, 3)))) == []
    assert list(find_growth(samples(lambda hours: 50 if hours > 0.1 else 500 * hours))) == []
    assert (
        list(find_growth(samples(lambda hours: 50, lambda hours: 20 + chance.choice((0, 0, 0, 3)))))
        == []
    )


def test_the_leak_detector_finds_steady_growth_of_memory_or_file_descriptors() -> None:
    chance = Random(1)
    (told,) = find_growth(samples(lambda hours: 50 + 5 * hours + chance.uniform(-3, 3)))
    assert told.startswith("process 7 grew by ")
    (told,) = find_growth(samples(lambda hours: 50, lambda hours: 20 + 6 * hours))
    assert told.startswith("process 7 opened ")


def test_the_leak_detector_tolerates_slight_growth_of_a_small_process() -> None:
    assert list(find_growth(samples(lambda hours: 10 + 1.5 * hours))) == []


def test_the_leak_detector_reports_processes_that_exited_or_started_during_the_run() -> None:
    gone = [sample for sample in samples(lambda _: 50) if sample.seconds < 2000]
    other = [
        ResourceSample(s.seconds, 8, s.rss_bytes, 20)
        for s in samples(lambda _: 50)
        if s.seconds >= 2000
    ]
    assert [text.split(" was ")[0] for text in find_growth(gone + other)] == [
        "process 7",
        "process 8",
    ]
    assert list(find_growth([])) == ["no samples"]
