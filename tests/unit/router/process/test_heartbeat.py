import asyncio
import json
import socket
import threading
import time
from collections.abc import Iterator

import pytest

from router.observe.metrics import Counts
from router.process.heartbeat import SupervisorLink, supervised_workers
from tests.support.virtual_time import run_in_virtual_time
from tests.support.waiting import PATIENCE_SECONDS


@pytest.fixture
def ends() -> Iterator[tuple[socket.socket, int]]:
    """Create a link: the supervisor's socket, and the descriptor that a worker would inherit."""
    ours, theirs = socket.socketpair()
    ours.settimeout(PATIENCE_SECONDS)
    with ours:
        yield ours, theirs.detach()


def lines(ours: socket.socket) -> list[dict[str, object]]:
    return [json.loads(line) for line in ours.recv(65536).splitlines()]


def test_worker_heartbeats_stop_while_the_event_loop_is_blocked(
    ends: tuple[socket.socket, int],
) -> None:
    ours, fd = ends
    link = SupervisorLink(fd)

    async def live() -> None:
        link.start(lambda: None, beat_seconds=0.05)
        await asyncio.sleep(0.3)
        before = lines(ours)
        assert [line["beat"] for line in before] == list(range(1, len(before) + 1)) and len(
            before
        ) >= 3
        time.sleep(0.3)  # noqa: ASYNC251 (a loop that hangs is what is tested)
        ours.setblocking(False)
        with pytest.raises(BlockingIOError):
            ours.recv(1)
        await asyncio.sleep(0.02)
        assert link.lag_seconds > 0.2
        assert len(lines(ours)) == 1, "missed beats are not made up for"
        link.close()

    run_in_virtual_time(live())


def test_a_worker_reports_each_readiness_change_to_its_supervisor_once(
    ends: tuple[socket.socket, int],
) -> None:
    ours, fd = ends
    link = SupervisorLink(fd)
    link.ready(False, "no broker")
    link.ready(False, "no broker")
    link.ready(True)
    assert lines(ours) == [{"ready": False, "why": "no broker"}, {"ready": True}]
    link.close()


def test_a_worker_is_notified_once_when_its_supervisor_exits(
    ends: tuple[socket.socket, int],
) -> None:
    ours, fd = ends

    async def live() -> list[str]:
        told: list[str] = []
        link = SupervisorLink(fd)
        link.start(lambda: told.append("gone"), beat_seconds=0.02)
        ours.close()
        await asyncio.sleep(0.1)
        link.ready(True)
        link.close()
        return told

    assert run_in_virtual_time(live()) == ["gone"]


def test_a_worker_that_closes_its_supervisor_link_does_not_report_the_supervisor_as_gone(
    ends: tuple[socket.socket, int],
) -> None:
    async def live() -> None:
        link = SupervisorLink(ends[1])
        link.start(lambda: pytest.fail("on_gone was called"), beat_seconds=0.02)
        link.close()
        await asyncio.sleep(0.1)

    run_in_virtual_time(live())
    assert b"beat" in ends[0].recv(100) and ends[0].recv(100) == b""


def test_readiness_reports_do_not_block_on_a_stalled_supervisor_and_the_latest_arrives(
    ends: tuple[socket.socket, int],
) -> None:
    ours, fd = ends
    link = SupervisorLink(fd)
    began = time.thread_time()
    for number in range(20_000):
        link.ready(number % 2 == 0, f"reason {number}")
    assert time.thread_time() - began < 5
    said = b""

    async def live() -> None:
        nonlocal said
        link.start(lambda: None, beat_seconds=0.02)
        ours.setblocking(False)
        for _ in range(10):
            await asyncio.sleep(0.02)
            while True:
                try:
                    said += ours.recv(1 << 20)
                except BlockingIOError:
                    break
        link.close()

    run_in_virtual_time(live())
    heard = [json.loads(line) for line in said.splitlines()]
    assert [line for line in heard if "ready" in line][-1]["why"] == "reason 19999"
    assert any("beat" in line for line in heard)


def counted(series: int) -> Counts:
    """Return as many metric counts as the clients of a large directory produce."""
    counts = Counts()
    for number in range(series):
        metric = ("hubex_sender_bytes_total", "hubex_dead_letters_total")[number % 2]
        counts.cell(metric, "v", f"fr.health.client{number:05}.in.message").n += 1
    return counts


def told(said: bytes) -> int:
    """Return the number of messages that the metric changes in these complete lines count."""
    lines = [json.loads(line) for line in said.splitlines()]
    return sum(values[0] for line in lines for _, values in line.get("changes", ()))


def test_metric_updates_neither_block_nor_get_lost_while_the_supervisor_is_stalled(
    ends: tuple[socket.socket, int],
) -> None:
    ours, fd = ends
    link, counts = SupervisorLink(fd), counted(8000)
    began = time.thread_time()
    for _ in range(50):
        link.count(counts.changes())
        counts.cell("hubex_messages_received_total", "v").n += 1
    assert time.thread_time() - began < 5
    said = b""
    while told(said[: said.rfind(b"\n") + 1]) < 8050:
        said += ours.recv(1 << 20)  # fails when nothing more comes
        link.count(counts.changes())
    link.close()
    assert ours.recv(1) == b""


def test_a_worker_heartbeat_is_not_queued_behind_a_backlog_of_metric_updates(
    ends: tuple[socket.socket, int],
) -> None:
    ours, fd = ends
    link, counts = SupervisorLink(fd), counted(8000)
    link.count(counts.changes())
    said = ours.recv(1 << 20)  # all that there was room for

    async def live() -> None:
        link.start(lambda: None)
        link.close()

    run_in_virtual_time(live())
    said += ours.recv(1 << 20)
    assert json.loads(said.splitlines()[-1]) == {"beat": 1} and told(said) < 4000


def test_an_exiting_worker_sends_all_its_remaining_metrics_to_the_supervisor(
    ends: tuple[socket.socket, int], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("router.process.heartbeat.LAST_METRICS_SECONDS", PATIENCE_SECONDS)
    ours, fd = ends
    said = bytearray()

    def supervise() -> None:
        while more := ours.recv(4096):
            said.extend(more)

    supervisor = threading.Thread(target=supervise)
    supervisor.start()
    SupervisorLink(fd).finish(counted(8000).changes())
    supervisor.join()
    assert told(bytes(said)) == 8000


def test_an_exiting_worker_does_not_wait_long_for_a_stalled_supervisor(
    ends: tuple[socket.socket, int],
) -> None:
    began = time.monotonic()
    SupervisorLink(ends[1]).finish(counted(8000).changes())
    assert time.monotonic() - began < PATIENCE_SECONDS


def test_reporting_to_the_supervisor_does_nothing_when_a_worker_runs_unsupervised() -> None:
    async def live() -> None:
        link = SupervisorLink.from_environment({})
        link.start(lambda: pytest.fail("on_gone was called"))
        link.ready(True)
        link.count(counted(1).changes())
        await asyncio.sleep(0)
        link.close()
        link.finish(counted(1).changes())

    run_in_virtual_time(live())
    assert supervised_workers({}) == 1
    assert supervised_workers({"HUBEX_WORKERS": "4"}) == 4
