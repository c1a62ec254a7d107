"""Tests of the periodic flush of a worker's log and metrics."""

import asyncio
import json
import time
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from unittest.mock import Mock

import pytest

from router.core.routing.decide import decide
from router.observe.events import Notice
from router.observe.recorder import Recorder
from router.process.worker import Worker
from router.settings.config import Config
from router.settings.sections import LogConfig
from tests.support.waiting import wait_until
from tests.unit.router.core.making import NOW, EasyPack, body, delivery, rules

FAILED = "the task for log and metrics failed, and is tried again"


def test_a_failure_in_deferred_events_does_not_stop_the_log_from_flushing(tmp_path: Path) -> None:
    log = tmp_path / "log"
    worker = Worker(Config(log=LogConfig(target=str(log))), 0)
    worker._recorders["v"] = Mock(write_deferred=Mock(side_effect=KeyError))
    worker._flush(time.time())
    worker._notice("info", "later", "a later line")
    worker._flush(time.time())
    wait_until("the line is written", lambda: log.exists() and "a later line" in log.read_text())
    worker._log.close()


def test_a_failure_in_sending_metrics_does_not_stop_the_log_from_flushing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    log = tmp_path / "log"
    worker = Worker(Config(log=LogConfig(target=str(log))), 0)

    def fail(_: object) -> None:
        raise RuntimeError

    def written(line: str) -> bool:
        return log.exists() and line in log.read_text()

    async def live() -> None:
        flusher = asyncio.create_task(
            worker._flush_often(Mock(unanswered_seconds=0.0, outage=None))
        )
        for line in ("first", "second"):
            worker._log.event(Notice(at=datetime.now(UTC), text=line))
            await asyncio.to_thread(wait_until, line, partial(written, line))
        flusher.cancel()

    monkeypatch.setattr(worker, "_count", fail)
    asyncio.run(live())
    worker._log.close()
    messages = [json.loads(line)["message"] for line in log.read_text().splitlines()]
    assert FAILED in messages
    assert [message for message in messages if message != FAILED] == [
        "first",
        "second",
    ]


def test_the_periodic_flush_logs_a_message_as_received_if_its_confirm_does_not_come(
    tmp_path: Path,
) -> None:
    log = tmp_path / "log"
    worker = Worker(Config(log=LogConfig(target=str(log))), 0)
    worker._recorders["v"] = Recorder(worker._log, worker._counts, 0, "v")
    taken = delivery(body())
    taken.decision = decide(taken, rules(EasyPack()), NOW)
    worker._recorders["v"].received(taken, time.time())

    def is_logged() -> bool:
        return log.exists() and '"event.action":"received"' in log.read_text()

    async def live() -> None:
        flusher = asyncio.create_task(
            worker._flush_often(Mock(unanswered_seconds=0.0, outage=None))
        )
        await asyncio.to_thread(wait_until, "the message is logged", is_logged)
        flusher.cancel()

    asyncio.run(live())
    worker._log.close()
