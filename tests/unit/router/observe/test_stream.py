"""Event batches are sent in order and repeated until stored, from a buffer of bounded size."""

import pytest

from router.observe import stream as stream_module
from router.observe.stream import (
    CATCH_UP_SECONDS,
    ENDED,
    HEARTBEAT_SECONDS,
    HELD_MAX_SECONDS,
    RETRY_SECONDS,
    EventStream,
    Progress,
)

Written = list[tuple[int, bytes]]


def opened(stream: EventStream) -> Written:
    written: Written = []
    stream.opened(lambda number, body: written.append((number, body)))
    return written


def test_the_event_stream_keeps_one_batch_in_flight_and_buffers_the_next(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(stream_module, "BATCH_MAX_BYTES", 2)
    stream = EventStream()
    stream.offer([b"a"])
    written = opened(stream)
    stream.offer([b"b"])
    stream.offer([b"c", b"d"])
    assert written == [(1, b"a")] and stream.is_sending
    for _ in range(4):  # one confirm too many
        stream.answered(True)
    stream.offer([])
    assert (
        written == [(1, b"a"), (2, b"bc"), (3, b"d")]
        and stream.published == 4
        and not stream.is_sending
    )


def test_an_event_batch_is_resent_after_a_nack_or_a_lost_connection() -> None:
    stream = EventStream()
    stream.offer([b"a"])
    written = opened(stream)
    stream.answered(False)
    stream.offer([b"b"])
    stream.tick(RETRY_SECONDS / 2)
    assert written == [(1, b"a")]
    stream.tick(RETRY_SECONDS)
    stream.tick(100 * RETRY_SECONDS)
    assert written == [(1, b"a")] * 2, "not while its confirm is awaited"
    stream.closed()
    written = opened(stream)
    stream.answered(True)
    assert written == [(1, b"a"), (2, b"b")] and (stream.published, stream.dropped) == (1, 0)


def test_a_full_event_buffer_drops_the_oldest_events_and_skips_a_batch_number(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(stream_module, "BUFFER_MAX_BYTES", 2)
    stream = EventStream()
    written = opened(stream)
    stream.offer([b"a", b"b", b"c", b"d", b"e"])
    stream.answered(True)
    assert written == [(1, b""), (3, b"de")] and stream.dropped == 3


def test_an_event_batch_carries_the_time_up_to_which_events_are_complete(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(stream_module, "BATCH_MAX_BYTES", 2)
    stream, written = EventStream(), []
    for at, lines in ((10, b"abc"), (11, b"d"), (12, b"efg"), (13, b"hi"), (14, b"")):
        stream.progress.complete_until = at
        stream.offer([bytes([each]) for each in lines])
    stream.opened(lambda _, body: written.append((body, stream.complete_until)))
    for _ in range(4):
        stream.answered(True)
    assert written == [(b"ab", 0), (b"cd", 11), (b"ef", 0), (b"gh", 12), (b"i", 14)]


def test_an_idle_worker_publishes_a_heartbeat_to_the_event_stream() -> None:
    stream = EventStream()
    written = opened(stream)
    stream.answered(True)
    stream.tick(HEARTBEAT_SECONDS / 2)
    assert written == [(1, b"")]
    stream.tick(HEARTBEAT_SECONDS)
    assert written == [(1, b""), (2, b"")]


def test_a_stopping_worker_marks_its_last_event_batch_as_final() -> None:
    stream = EventStream()
    written = opened(stream)
    stream.answered(True)
    stream.end()
    assert written == [(1, b""), (2, b"")] and stream.complete_until == ENDED


def advanced(progress: Progress, first: float, last: float, *are_ready: bool) -> float:
    for now in range(int(first), int(last) + 1):
        progress.advance(now, are_ready)
    return progress.complete_until


@pytest.mark.parametrize("is_stalled", (False, True))
def test_the_event_watermark_does_not_advance_until_the_worker_has_caught_up(
    is_stalled: bool,
) -> None:
    progress = Progress()
    assert advanced(progress, 90, 100, True) == 100
    assert is_stalled or advanced(progress, 101, 300, False) == 100
    assert advanced(progress, 300, 299 + CATCH_UP_SECONDS, True) == 100
    assert advanced(progress, 300 + CATCH_UP_SECONDS, 310, True) == 310


def test_a_disconnected_vhost_holds_back_the_event_watermark_for_a_limited_time() -> None:
    progress = Progress()
    advanced(progress, 90, 100, True, True)
    assert advanced(progress, 101, 100 + HELD_MAX_SECONDS, True, False) == 100
    assert advanced(progress, 101 + HELD_MAX_SECONDS, 200, True, False) == 200


def test_a_worker_routes_since_any_session_became_ready_or_since_its_last_stall() -> None:
    progress = Progress()
    advanced(progress, 90, 100, True, False)
    assert progress.routing_seconds(100) == 10
    assert progress.routing_seconds(110) == 0  # it has stalled
    advanced(progress, 110, 112, True)
    assert progress.routing_seconds(112) == 2
    advanced(progress, 113, 120, False)
    assert progress.routing_seconds(120) == 0
