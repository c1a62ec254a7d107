"""Where `hubex trace` looks for the events of a message."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from admin.trace import search
from admin.trace.story import describe_messages
from router.observe.events import message_event
from router.settings.config import Config
from tests.unit.admin.trace.making import BEGAN, Remembered, common, passed, write


def test_the_log_gives_the_end_of_a_message_of_which_the_watch_has_only_the_beginning(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    received = passed("a_1")[0]
    write(tmp_path / "log", [received, message_event("refused", at=BEGAN, unreported="inbox_full", **common("a_1"))])
    monkeypatch.setattr(search, "WatchClient", lambda _: Remembered(received))
    settings = replace(Config(), log=replace(Config().log, target=str(tmp_path / "log")))
    (message,) = describe_messages(search.find_events(settings, "a_1", pytest.fail))
    assert message.outcome == "refused" and message.unreported
