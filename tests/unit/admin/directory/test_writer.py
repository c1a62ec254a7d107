"""When a command stops waiting for the directory's lock. tests/cluster loses real nodes."""

import asyncio
import threading
from typing import Any
from unittest.mock import Mock

import pytest

from admin.directory.writer import DirectoryWriter, _check_node_of_lock
from router.broker.management import Management, ManagementError, Unreachable
from router.names import DIRECTORY, DIRECTORY_LOCK
from router.settings.config import Config


def api_with(queue: str, state: str, running: tuple[bool, ...]) -> Any:
    """Return an API that lists one queue on the last node, and then the nodes."""
    queues = [{"name": queue, "node": f"rabbit@mq{len(running)}", "state": state}]
    nodes = [{"name": f"rabbit@mq{n}", "running": each} for n, each in enumerate(running, 1)]
    api: Any = Management("http://127.0.0.1:1", "user", "password")
    api.get = Mock(side_effect=[queues, nodes])
    return api


def test_a_lock_on_a_node_that_is_down_fails_with_the_node_and_the_way_out() -> None:
    with pytest.raises(ManagementError, match="rabbit@mq3") as raised:
        _check_node_of_lock(api_with(DIRECTORY_LOCK, "down", (True, True, False)), "my hub")
    assert str(raised.value).endswith("rabbitmqctl delete_queue -p 'my hub' hub.directory.lock")


@pytest.mark.parametrize(
    "api",
    [
        pytest.param(api_with(DIRECTORY_LOCK, "running", (False, True, True)), id="alive"),
        pytest.param(api_with(DIRECTORY, "down", (True, True, False)), id="another queue"),
        pytest.param(api_with(DIRECTORY_LOCK, "down", (True, False, False)), id="in a minority"),
        pytest.param(Mock(read=Mock(side_effect=Unreachable("away"))), id="no answer"),
    ],
)
def test_a_lock_whose_command_may_be_alive_is_waited_for(api: Any) -> None:
    _check_node_of_lock(api, "hub")


def test_a_writer_ends_the_tasks_that_are_left_on_its_loop(monkeypatch: pytest.MonkeyPatch) -> None:
    """asyncio would print "Task was destroyed" for each, after the command's own error."""
    monkeypatch.setattr("admin.directory.writer.management_context", lambda _: None)
    has_begun = threading.Event()

    async def left_behind() -> None:
        has_begun.set()
        await asyncio.Future()

    with DirectoryWriter(Mock(Config()), print) as writer:
        result = asyncio.run_coroutine_threadsafe(left_behind(), writer._loop)
        has_begun.wait()
    assert result.cancelled()
