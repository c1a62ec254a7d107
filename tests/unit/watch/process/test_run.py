"""Tests of the watch's main loop, also as a standby and just after a start."""

import asyncio
from contextlib import closing
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest
from aiormq.exceptions import ChannelLockedResource

from router.core.protocol.overdue import Reason
from router.settings.config import Config
from router.settings.sections import WatchConfig
from tests.unit.watch.making import CONTENT, HUB, SAMU, answer, entry, event, take
from watch.process import run
from watch.process.run import Watch
from watch.process.store import Store
from watch.status.client_status import RECOVERED_SECONDS, ClientObservation
from watch.stream import listening
from watch.stream.listening import Listener, StreamEntry

SEEN = {
    ("v", client.id): ClientObservation(is_connected=True, has_consumer=True, messages=0)
    for client in (SAMU, HUB)
}


def started(file: Path) -> closing[Watch]:
    return closing(Watch(Config(watch=WatchConfig(file=file))))


def test_a_standby_watch_reports_after_a_delay_the_lost_messages_that_the_active_watch_did_not(
    store: Store, file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(run, "publish_requests", publish := AsyncMock())
    take(store, event("unknown to the other"), event("reported by the other"))
    store.take([], directory_origin=1)
    store.leave_stream(directory_origin=2)
    store.take(
        [entry(0, event("reported by the other", action="lost"), event("overdue"), number=2)]
    )

    def asked_at(hub_time: float) -> list[str]:
        publish.reset_mock()
        with started(file) as watch:
            asyncio.run(watch._judge(CONTENT, SEEN, hub_time))
        return [message.id for call in publish.call_args_list for message, _ in call.args[1]]

    assert (asked_at(10.0), asked_at(90.0)) == ([], ["unknown to the other"])


def test_a_recovered_client_is_still_shown_as_healthy_after_a_delivery_watch_restart(
    file: Path,
) -> None:
    later = int(RECOVERED_SECONDS) + 9
    with started(file) as watch:
        watch.take([entry(0, event("never acknowledged")), *map(entry, range(1, later))])
        watch.take([entry(later, event("next"), answer("next"))])
    with started(file) as watch:
        asyncio.run(watch._judge(CONTENT, SEEN, later))
        (status,) = (each for each in watch.findings.judgement.statuses if each.client == SAMU.id)
    assert (status.reason, status.overdue) == (Reason.SERVED, 1)


def test_a_standby_delivery_watch_logs_its_role_once_after_connecting(
    file: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(run, "ROUND_SECONDS", 0.0)
    listener = AsyncMock(is_active=False, catch_up=AsyncMock(side_effect=[None, None, EOFError]))
    with started(file) as watch, pytest.raises(EOFError):
        asyncio.run(watch._judge_forever(listener, Mock()))
    assert capsys.readouterr().err == "hubex watch: stands by\n"


def test_the_last_stored_stream_entry_is_not_processed_again_after_resubscribing(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """That entry needs no write, so a watch with a full disk would report a working file."""
    read = AsyncMock(side_effect=[[entry(7)], [entry(8)], EOFError])
    monkeypatch.setattr(listening, "subscribe", AsyncMock(return_value=read))
    taken: list[StreamEntry] = []
    with pytest.raises(EOFError):
        asyncio.run(Listener(AsyncMock()).read(7, taken.extend))
    assert taken == [entry(8)]


def test_a_standby_watch_takes_over_from_a_silent_lock_holder_until_an_active_watch_appears(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The broker does not free the lock while the node of its holder is down."""
    monkeypatch.setattr(listening, "TAKE_OVER_SECONDS", 0.0)
    read = AsyncMock(side_effect=[[StreamEntry(0, "mark/active/other", b"")], EOFError])
    monkeypatch.setattr(listening, "subscribe", AsyncMock(return_value=read))
    channel = AsyncMock(queue_declare=AsyncMock(side_effect=ChannelLockedResource))
    listener = Listener(AsyncMock(channel=AsyncMock(return_value=channel)))

    def is_active_after_trying() -> bool:
        asyncio.run(listener.try_lock())
        return listener.is_active

    assert [is_active_after_trying() for _ in range(4)] == [False, False, True, True]
    with pytest.raises(EOFError):
        asyncio.run(listener.read(-1, lambda _: None))
    assert (listener.is_active, is_active_after_trying()) == (False, False)
