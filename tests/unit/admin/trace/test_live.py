"""What is told of what comes: each stage once, of the messages that are followed and of their answers."""

from collections.abc import Iterable
from pathlib import Path

from msgspec.structs import replace

from admin.trace.live import Following
from admin.trace.story import Stage
from admin.watch.reading import line_of
from router.observe.events import MessageEvent
from router.observe.log_reader import LogLine, read_line
from router.observe.stages import STAGES, decoded, encoded
from tests.unit.admin.trace.making import acknowledged, at, passed, write


def streamed(events: Iterable[MessageEvent]) -> list[LogLine]:
    """As they come by the event stream."""
    return [line_of(heard) for event in events for heard in decoded(encoded(STAGES[type(event)], [event]))]


def logged(tmp_path: Path, events: Iterable[MessageEvent]) -> list[LogLine]:
    write(tmp_path / "hub.log", events)
    return [line for text in (tmp_path / "hub.log").read_bytes().splitlines() if (line := read_line(text))]


def test_a_line_and_its_event_tell_the_same(tmp_path: Path) -> None:
    events = [*passed("a_1", message_id="m_1", case_id="c_1"), *acknowledged("a_1")]
    lines = logged(tmp_path, events)
    # The stream has neither the text nor the facts about the body.
    assert streamed(events) == [replace(line, text="", body_sha256="", body_bytes=0) for line in lines]


def test_what_the_log_has_already_is_not_told_again(tmp_path: Path) -> None:
    events = passed("a_1")
    following = Following("a_1", logged(tmp_path, events))
    assert [following.new(line) for line in streamed(events)] == [None, None]


def test_answers_are_followed_and_strangers_are_not(tmp_path: Path) -> None:
    following = Following("c_1", logged(tmp_path, passed("a_1", case_id="c_1")))
    told: list[Stage] = []
    news = [*passed("b_1", 2.0), *acknowledged("a_1", 3.0), *passed("x", 4.0, references="ack-of-a_1")]
    told += filter(None, map(following.new, streamed(news)))
    assert [stage.at.second for stage in told] == [8, 8, 9, 9]
    # What became of it has its true time: that of its delivery and how long it took.
    assert (told[1].at - at(3.0)).total_seconds() == 0.0025
    assert [stage.what for stage in told[:2]] == ["received and checked", "forwarded and confirmed"]


def test_nobody_is_followed_by_an_empty_id() -> None:
    following = Following("", [])
    assert [following.new(line) for line in streamed(passed("a_1"))] == [None, None]
