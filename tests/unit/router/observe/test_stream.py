"""The event stream without a broker: asked for, batched, bounded, counted."""

from datetime import UTC, datetime

import pytest

from router.observe import stream as stream_module
from router.observe.events import MessageEvent, decode_events, message_event
from router.observe.stream import ASK_SECONDS, BATCH_EVENTS, QUESTION, EventStream

AT = datetime(2026, 1, 2, tzinfo=UTC)


class Channel:
    """Takes note of what is published."""

    def __init__(self) -> None:
        self.published: list[tuple[str, bytes, bool]] = []

    def write(self, key: str, body: bytes, mandatory: bool) -> None:
        self.published.append((key, body, mandatory))


def forwarded(number: int) -> MessageEvent:
    return message_event("forwarded", at=AT, worker=1, vhost="v", distribution_id=f"a_{number}", queue="b.in.message")


def opened(*, listened: bool = True) -> tuple[EventStream, Channel]:
    """A stream on a fresh channel that has asked once; the question is confirmed."""
    stream, channel = EventStream(), Channel()
    stream.opened(channel.write)
    stream.ask(0.0)
    if not listened:
        stream.returned()
    stream.confirmed(1, False, True)
    channel.published.clear()
    return stream, channel


def told(channel: Channel) -> list[str]:
    """The ids of the events published, in their order."""
    return [event.distribution_id for _, body, _ in channel.published for event in decode_events(body)]


def test_it_asks_whether_somebody_listens_one_question_at_a_time() -> None:
    stream, channel = EventStream(), Channel()
    stream.ask(0.0)
    stream.opened(channel.write)
    stream.ask(0.0)
    stream.ask(10.0)
    assert channel.published == [(QUESTION, b"", True)] and not stream.listened
    stream.confirmed(1, False, True)
    assert stream.listened
    stream.ask(ASK_SECONDS / 2)
    assert len(channel.published) == 1
    stream.ask(11.0)
    assert len(channel.published) == 2
    stream.returned()
    stream.confirmed(2, False, True)
    assert not stream.listened


def test_batches_have_one_stage_each_and_received_comes_first() -> None:
    stream, channel = opened()
    stream.offer([forwarded(1), message_event("received", at=AT, vhost="v", distribution_id="a_2"), forwarded(3)])
    assert [(key, mandatory) for key, _, mandatory in channel.published] == [("received", False), ("forwarded", False)]
    assert [event.distribution_id for event in decode_events(channel.published[1][1])] == ["a_1", "a_3"]
    stream.offer([forwarded(number) for number in range(BATCH_EVENTS + 1)])
    assert [len(decode_events(body)) for _, body, _ in channel.published[2:]] == [BATCH_EVENTS, 1]


def test_what_the_broker_took_and_what_it_refused_is_counted() -> None:
    stream, _ = opened()
    for number in range(4):
        stream.offer([forwarded(number)])
    stream.confirmed(3, False, False)
    stream.confirmed(4, True, True)
    assert (stream.published, stream.dropped) == (2, 1)
    stream.confirmed(4, True, True)  # numbers that are not open
    stream.confirmed(3, False, True)
    assert (stream.published, stream.dropped) == (2, 1)
    stream.closed()
    assert (stream.published, stream.dropped) == (2, 2), "lost with its channel"


def test_a_broker_that_does_not_confirm_costs_events_never_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stream_module, "BUFFER_MAX_BYTES", 1000)
    stream, channel = opened()
    for number in range(100):
        stream.offer([forwarded(number)])
    taken = len(channel.published)
    assert 0 < taken < 100 and stream.dropped == 100 - taken
    assert sum(len(body) for _, body, _ in channel.published) < 2000
    stream.confirmed(1 + taken, True, True)
    stream.offer([forwarded(100)])
    assert len(channel.published) == taken + 1, "there is room again"


def test_what_happens_while_the_connection_is_gone_is_told_afterwards(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stream_module, "KEPT_MAX_EVENTS", 3)
    stream, channel = opened()
    stream.closed()
    stream.offer([forwarded(1), forwarded(2)])
    stream.offer([forwarded(3), forwarded(4)])
    assert stream.dropped == 1 and not channel.published, "bounded, and counted at once"
    stream.opened(channel.write)
    stream.offer([forwarded(5)])
    assert told(channel) == ["a_1", "a_2", "a_3", "a_5"], "whoever listened is still served"
    stream.confirmed(2, True, True)
    assert stream.published == 4, "numbers begin anew"


@pytest.mark.parametrize("listened", [True, False])
def test_a_worker_that_has_just_started_keeps_its_events_until_it_knows_who_listens(
    monkeypatch: pytest.MonkeyPatch, listened: bool
) -> None:
    monkeypatch.setattr(stream_module, "KEPT_MAX_EVENTS", 2)
    stream, channel = EventStream(), Channel()
    stream.offer([forwarded(1)])
    stream.opened(channel.write)
    stream.ask(0.0)
    stream.offer([forwarded(2), forwarded(3)])
    if not listened:
        stream.returned()
    assert channel.published == [(QUESTION, b"", True)] and not stream.dropped
    stream.confirmed(1, False, True)
    assert told(channel) == (["a_1", "a_2"] if listened else [])
    assert stream.dropped == (1 if listened else 0), "lost only where somebody would have heard it"
    stream.closed()
    stream.opened(channel.write)
    assert len(told(channel)) == (2 if listened else 0), "told once"


def test_an_id_that_cannot_be_written_costs_its_batch_only() -> None:
    stream, channel = opened()
    stream.offer(
        [
            message_event("forwarded", at=AT, vhost="v", distribution_id="bad \ud800"),
            message_event("received", at=AT, vhost="v"),
        ]
    )
    assert stream.dropped == 1 and [key for key, _, _ in channel.published] == ["received"]
