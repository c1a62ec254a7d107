"""The monitor's list of inboxes, its comparison of clocks, and its use by several threads."""

import subprocess
import sys
import time
from typing import Any

import pytest

from router.broker.management import Management, ManagementError
from router.broker.monitor import PAGE_SIZE, Monitor


class Api(Management):
    """Has `count` inboxes, and deletes the first one after each of the first `deletions`
    requests."""

    def __init__(self, count: int, deletions: int = 0) -> None:
        self.names, self._deletions = (
            [f"c{number:04d}.message" for number in range(count)],
            deletions,
        )

    def get(self, *path: str, **query: str) -> Any:
        first, count = (int(query["page"]) - 1) * PAGE_SIZE, len(self.names)
        items = [{"name": name} for name in self.names[first : first + PAGE_SIZE]]
        if self._deletions:
            self._deletions -= 1
            del self.names[0]
        return {"items": items, "filtered_count": count, "page_count": -(-count // PAGE_SIZE)}


@pytest.mark.parametrize(
    "count, deletions", [(0, 0), (PAGE_SIZE, 0), (2 * PAGE_SIZE + 1, 0), (PAGE_SIZE + 9, 1)]
)
def test_the_list_of_inbox_queues_is_complete_when_a_queue_is_deleted_during_pagination(
    count: int, deletions: int
) -> None:
    api = Api(count, deletions)
    inboxes = Monitor(api).inboxes("v")
    assert [inbox.name for inbox in inboxes] == api.names
    assert all(inbox.messages is None for inbox in inboxes), "not counted is not empty"


def test_the_list_of_inbox_queues_fails_when_the_queues_change_on_every_attempt() -> None:
    with pytest.raises(ManagementError, match="changed each time"):
        Monitor(Api(PAGE_SIZE + 99, 99)).inboxes("v")


@pytest.mark.parametrize(
    "ahead, request_seconds, said",
    [(4, 0, 0), (-4, 0, 0), (6, 0, 6), (-3600, 0, -3600), (12, 9, 0), (60, 9, 60)],
)
def test_clock_skew_with_the_broker_is_reported_only_beyond_tolerance_and_request_time(
    monkeypatch: pytest.MonkeyPatch, ahead: int, request_seconds: int, said: int
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(Api, "clock", lambda _: 10_000.0 - ahead)
        patch.setattr(time, "time", lambda: 10_000.0)
        patch.setattr(time, "monotonic", iter((0, request_seconds)).__next__)
        found = Monitor(Api(0)).clock_ahead_seconds()
    assert found == said


TWO_THREADS = """
import sys
from concurrent.futures import ThreadPoolExecutor
from router.broker.listings import Named
from router.broker.monitor import Monitor

class Api:
    def get(self, *path, **query):
        return [{"queue": {"name": "q"}, "consumer_tag": "t", "active": True}]

def switch_threads(frame, event, argument):
    # msgspec is halfway through the fields of Consumer when it reads those of Named.
    if frame.f_code.co_name == "get_class_annotations" and frame.f_locals["obj"] is Named:
        sys.setprofile(None)
        print(len(ThreadPoolExecutor().submit(Monitor(Api()).consumers, "second").result()))

sys.setprofile(switch_threads)
print(len(Monitor(Api()).consumers("first")))
"""


def test_a_process_survives_when_two_threads_list_consumers_for_the_first_time() -> None:
    """A worker with two vhosts does so at its start. With msgspec 0.22, it could die of SIGSEGV."""
    ended = subprocess.run(
        [sys.executable, "-c", TWO_THREADS], capture_output=True, text=True, timeout=60
    )
    assert (ended.returncode, ended.stdout.split()) == (0, ["1", "1"]), ended.stderr
