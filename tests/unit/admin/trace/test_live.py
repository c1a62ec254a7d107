"""`--follow` shows each new event once: those of the followed messages and of their answers."""

from admin.trace.live import Following
from tests.unit.admin.trace.making import acknowledged, passed


def test_what_the_history_has_is_not_shown_again() -> None:
    assert not any(map(Following("a_1", passed("a_1")).accept, passed("a_1")))


def test_answers_are_followed_and_strangers_are_not() -> None:
    following = Following("c_1", passed("a_1", case_id="c_1"))
    news = [*passed("b_1", 2.0), *acknowledged("a_1", 3.0), *passed("x", 4.0, references="ack-of-a_1")]
    assert list(filter(following.accept, news)) == news[2:]


def test_nobody_is_followed_by_an_empty_id() -> None:
    assert not any(map(Following("", []).accept, passed("a_1")))
