"""Event time never runs ahead of real time, and never passes events that a worker still holds."""

from collections import Counter

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from router.observe.stream import ENDED
from watch.stream.event_time import SILENT_SECONDS, TICK_MAX_SECONDS, WORKERS_MAX, EventTime, Stamp

BOOTED = {"a.1": 500.0, "a.2": 7.0, "b.1": 90_000.0, "c.1": 20.0}
"""The clock of each process at second 0."""


class Stream:
    def __init__(self) -> None:
        self.time, self._numbers = EventTime(), Counter[str]()

    def beat(self, stream: str, second: float, complete: float | None = None) -> None:
        self._numbers[stream] += 1
        complete = second if complete is None else complete
        clock = BOOTED[stream]
        self.time.hear(
            Stamp(
                stream,
                self._numbers[stream],
                ENDED if complete == ENDED else clock + complete,
                clock + second,
            )
        )

    def beats(self, first: int, last: int, *streams: str) -> EventTime:
        for second in range(first, last):
            for stream in streams:
                self.beat(stream, second)
        return self.time


def test_event_time_advances_with_workers_whose_clocks_differ() -> None:
    time = Stream().beats(0, 101, "a.1", "b.1")
    assert (time.now, time.known_until) == (99, 98)


def test_a_silent_worker_holds_back_the_event_watermark_until_a_timeout() -> None:
    stream = Stream()
    before = stream.beats(0, 10, "a.1", "b.1").known_until
    assert stream.beats(10, 9 + int(SILENT_SECONDS), "a.1").known_until == before
    assert stream.beats(9 + int(SILENT_SECONDS), 40, "a.1").known_until == stream.time.now - 1


def test_the_event_watermark_does_not_wait_for_a_stopped_or_replaced_worker() -> None:
    stream = Stream()
    stream.beats(0, 10, "a.1", "b.1", "c.1")
    stream.beat("b.1", 10, ENDED)
    time = stream.beats(10, 20, "a.2", "c.1")
    assert time.known_until >= time.now - 2 and time.now >= 18 - TICK_MAX_SECONDS - 2


def test_the_event_watermark_pauses_while_no_worker_is_ready_and_then_waits_for_all() -> None:
    stream = Stream()
    before = stream.beats(0, 10, "a.1", "b.1").known_until
    for second in range(10, 300):
        stream.beat("a.1", second, 9)
        stream.beat("b.1", second, 9)
    time = stream.beats(300, 305, "a.1")
    assert time.known_until == before and time.now <= 8 + TICK_MAX_SECONDS + 4


def test_a_worker_with_unsent_events_holds_back_the_event_watermark() -> None:
    stream = Stream()
    for second in range(30):
        stream.beat("a.1", second)
        stream.beat("b.1", second, second - 8)
    assert stream.time.known_until == stream.time.now - 9


@given(
    st.lists(
        st.tuples(st.sampled_from(sorted(BOOTED)), st.floats(0, 6), st.booleans()), max_size=200
    )
)
def test_event_time_never_runs_ahead_of_real_time(
    steps: list[tuple[str, float, bool]],
) -> None:
    """A batch may be stored long after it was sent, but only then is the next batch sent."""
    stream, second, stored_at = Stream(), 0.0, dict.fromkeys(BOOTED, 0.0)
    for name, seconds, was_slow in steps:
        second += seconds
        stream.beat(name, stored_at[name] if was_slow else second)
        stored_at[name] = second
        assert stream.time.known_until <= stream.time.now <= second + 1e-6


def test_event_batch_numbers_reveal_duplicates_and_gaps() -> None:
    time = EventTime()
    assert [time.hear(Stamp("a.1", number, 0, 0)) for number in (70, 71, 70, 71, 72, 75)] == [
        1,
        1,
        0,
        0,
        1,
        3,
    ]


def test_the_delivery_watch_tracks_a_bounded_number_of_restarted_workers() -> None:
    time = EventTime()
    for number in range(2 * WORKERS_MAX):
        time.hear(Stamp(f"a.{number}", 1, 0, 0))
    assert len(time.workers) == WORKERS_MAX


def test_an_event_batch_routing_key_is_parsed_and_a_malformed_key_is_rejected() -> None:
    assert Stamp.of("host/0.a:7:1500:2000") == Stamp("host/0.a", 7, 1.5, 2.0)
    for key in ("", "a:1", "a:b:c"):
        with pytest.raises(ValueError):  # noqa: PT011
            Stamp.of(key)


@given(
    st.lists(st.tuples(st.integers(0, 5), st.booleans()), max_size=80),
    st.sets(st.integers(0, 5), min_size=1),
)
@example([(worker, False) for worker in (0, 1, 2)] * 3, {1, 2})
def test_the_event_watermark_keeps_advancing_with_the_remaining_workers(
    past: list[tuple[int, bool]], left: set[int]
) -> None:
    """Workers send and restart in any order. Then some send a heartbeat each second, strictly in
    turn."""
    hub_time, starts, numbers = EventTime(), Counter[int](), Counter[int]()

    def send(worker: int, restarts: bool = False) -> None:
        starts[worker] += restarts
        numbers[worker] += 1
        hub_time.hear(Stamp(f"host/{worker}.{starts[worker]}", *[numbers[worker]] * 3))

    for step in past:
        send(*step)
    began = hub_time.now
    for worker in sorted(left) * 60:
        send(worker)
    assert 50 <= hub_time.known_until - began <= 61
