"""`--follow` shows each new event once: those of the followed messages and of their answers."""

from admin.trace.live import EventFilter
from tests.unit.admin.trace.making import acknowledged, passed


def test_trace_follow_does_not_repeat_events_already_shown() -> None:
    assert not any(map(EventFilter("a_1", passed("a_1")).accept, passed("a_1")))


def test_trace_follow_shows_replies_but_not_unrelated_messages() -> None:
    following = EventFilter("c_1", passed("a_1", case_id="c_1"))
    news = [
        *passed("b_1", 2.0),
        *acknowledged("a_1", 3.0),
        *passed("x", 4.0, references="ack-of-a_1"),
    ]
    assert list(filter(following.accept, news)) == news[2:]


def test_trace_follow_with_an_empty_id_matches_nothing() -> None:
    assert not any(map(EventFilter("", []).accept, passed("a_1")))
