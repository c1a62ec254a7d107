"""A message forwarded at its first attempt logs one event; all others also log `received`."""

from collections.abc import Iterator
from hashlib import sha256
from math import inf
from pathlib import Path

import pytest

from router import names
from router.core.routing.decide import decide
from router.core.routing.delivery import Delivery
from router.observe.events import MessageEvent, decode_events
from router.observe.logs import EventLog
from router.observe.metrics import Counts
from router.observe.recorder import DEFERRED_SECONDS, Recorder
from tests.unit.router.core.making import NOW, SAMU, EasyPack, body, delivery, rules
from tests.unit.router.session.stage import Stage, message


class Logged:
    """A recorder, and the file that it writes."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self.log = EventLog(str(path))
        self.recorder = Recorder(self.log, Counts(), 0, "v")

    def events(self) -> list[MessageEvent]:
        self.log.write_now()
        return decode_events(self._path.read_bytes()) if self._path.exists() else []

    def actions(self) -> list[str]:
        return [event.action for event in self.events()]

    def receive(self, taken: Delivery) -> Delivery:
        taken.decision = decide(taken, rules(EasyPack()), NOW)
        self.recorder.received(taken, NOW)
        return taken


@pytest.fixture
def logged(tmp_path: Path) -> Iterator[Logged]:
    made = Logged(tmp_path / "log")
    yield made
    assert made.log.close()


def test_a_message_confirmed_promptly_logs_one_event_with_the_hash_of_its_body(
    logged: Logged,
) -> None:
    taken = logged.receive(delivery(body()))
    logged.recorder.write_deferred(NOW + DEFERRED_SECONDS / 2)
    logged.recorder.settled(taken, 0.6)
    logged.recorder.write_deferred(inf)
    (event,) = logged.events()
    assert (event.action, event.body_sha256) == ("forwarded", sha256(taken.body).hexdigest())


@pytest.mark.parametrize("wall", (NOW + DEFERRED_SECONDS, NOW - 3600, inf))
def test_a_message_whose_confirm_is_late_logs_a_separate_received_event(
    logged: Logged,
    wall: float,
) -> None:
    prompt = logged.receive(delivery(body()))
    late = logged.receive(delivery(prompt.body))
    logged.recorder.settled(prompt, 0.001)
    logged.recorder.write_deferred(wall)
    logged.recorder.write_deferred(wall)
    logged.recorder.settled(late, 5.0)
    alone, received, forwarded = logged.events()
    assert alone.steps() == [received, alone]
    assert forwarded.steps() == [forwarded]


@pytest.mark.parametrize(
    ("field", "value"),
    (("attempt", 1), ("redelivered", True), ("replayed", True), ("queue", "dispatch.03")),
)
def test_a_retried_redelivered_or_replayed_message_is_logged_as_received_at_once(
    logged: Logged, field: str, value: object
) -> None:
    taken = delivery(body())
    setattr(taken, field, value)
    logged.receive(taken)
    (event,) = logged.events()
    assert (event.action, getattr(event, field)) == ("received", value)


def test_a_message_whose_publish_is_returned_is_logged_as_received_and_then_as_refused(
    logged: Logged,
) -> None:
    stage = Stage(observer=logged.recorder)
    pipeline = stage.pipeline(SAMU.dispatch_queue)
    stage.deliver(pipeline, message("a"))
    assert logged.actions() == []
    stage.give_back(stage.last)
    stage.confirm_all()
    assert logged.actions() == ["received", "refused"]


def test_a_message_whose_channel_is_lost_before_the_confirm_is_logged_only_as_received(
    logged: Logged,
) -> None:
    stage = Stage(observer=logged.recorder)
    pipeline = stage.pipeline(SAMU.dispatch_queue)
    stage.deliver(pipeline, message("a"))
    stage.abandon(pipeline)
    logged.recorder.write_deferred(stage.wall + DEFERRED_SECONDS)
    (event,) = logged.events()
    assert (event.action, event.queue) == ("received", names.dispatch_queue(SAMU.id))
    assert event.distribution_id and event.body_bytes
