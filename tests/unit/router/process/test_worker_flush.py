"""What a worker does a few times a second, beside its messages."""

import asyncio
import json
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from unittest.mock import Mock

import pytest

from router.observe.events import Notice
from router.process.worker import Worker
from router.settings.config import Config
from router.settings.sections import LogConfig
from tests.support.waiting import wait_until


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
        flusher = asyncio.create_task(worker._flush_often(Mock(unanswered_seconds=0.0)))
        for line in ("first", "second"):
            worker._log.event(Notice(at=datetime.now(UTC), text=line))
            await asyncio.to_thread(wait_until, line, partial(written, line))
        flusher.cancel()

    monkeypatch.setattr(worker, "_count", fail)
    asyncio.run(live())
    worker._log.close()
    messages = [json.loads(line)["message"] for line in log.read_text().splitlines()]
    assert "a callback failed" in messages
    assert [message for message in messages if message != "a callback failed"] == ["first", "second"]
