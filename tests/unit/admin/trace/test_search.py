"""Where `hubex trace` looks for the events of a message."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from admin.trace import search
from admin.trace.story import describe_messages
from router.observe.events import MessageEvent, message_event
from router.settings.config import Config
from tests.unit.admin.trace.making import BEGAN, Remembered, common, passed, write
from watch.api import Summary, WatchClient


def use_watch(monkeypatch: pytest.MonkeyPatch, *events: MessageEvent, hears: bool = True) -> None:
    monkeypatch.setattr(WatchClient, "find", Remembered(*events).find)
    monkeypatch.setattr(WatchClient, "summary", lambda _: Summary(hears, None, [], [], []))


def test_the_trace_command_completes_partial_delivery_watch_events_from_the_local_log(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    received = passed("a_1")[0]
    write(
        tmp_path / "log",
        [received, message_event("refused", at=BEGAN, unreported="inbox_full", **common("a_1"))],
    )
    use_watch(monkeypatch, received)
    settings = replace(Config(), log=replace(Config().log, target=str(tmp_path / "log")))
    (message,) = describe_messages(search.find_events(settings, "a_1", pytest.fail))
    assert message.outcome == "refused" and message.unreported


def test_the_trace_command_warns_when_the_delivery_watch_is_not_up_to_date(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    use_watch(monkeypatch, *passed("a_1"), hears=False)
    notes: list[str] = []
    assert search.find_events(Config(), "a_1", notes.append)
    assert notes == ["`hubex watch` runs, but is not up to date: the last events may be missing"]
