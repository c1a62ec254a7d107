import os
import re
import subprocess
import time
from collections.abc import Iterator

import pytest
from prometheus_client import CollectorRegistry, generate_latest

from router.broker.node_report import RevocationList, Revocations
from router.observe.catalogue import METRICS, Home
from router.observe.metrics import Counts, MetricUpdate
from router.process.machine import cpu_seconds, resident_bytes
from router.process.supervisor_metrics import SupervisorMetrics, WorkerMetrics
from router.status.health import ExitCause, Health, HubStatus, Part, PartKind, Phase, WorkerStatus
from tests.support.counting import added_up


def test_every_metric_of_the_supervisor_is_exported() -> None:
    worker = WorkerStatus(0, os.getpid(), True, True, "", time.monotonic(), {ExitCause.HANG: 2})
    dead = WorkerStatus(1, None, False, False, "died (exit)", None, {})
    parts = [
        Part(PartKind.LOG, "hub.log", Health.UP, "shipped"),
        Part(PartKind.NODE, "a", Health.DOWN, "stopped"),
        Part(PartKind.QUEUES, "15-18", Health.DEGRADED, "one"),
        Part(PartKind.QUEUES, "15-18", Health.DEGRADED, "two"),
    ]
    vitals = SupervisorMetrics(
        lambda: HubStatus(0.0, Phase.RUNNING, (worker, dead)),
        lambda: 7,
        lambda: {("client", "a"): 5.0},
        lambda: {"15-18": 3},
        lambda: parts,
        lambda: {"a": Revocations((RevocationList("1.r0", "CA", 9),), "")},
        lambda: [("a", "client", 5)],
    )
    registry = CollectorRegistry()
    registry.register(vitals)
    text = generate_latest(registry).decode()
    for metric in METRICS:
        if metric.home is Home.SUPERVISOR:
            assert f"\n{metric.name}" in text or text.startswith(metric.name)
            assert f"# HELP {metric.name} {metric.meaning}" in text
    assert "hubex_workers_wanted 2.0" in text and "hubex_workers_live 1.0" in text
    assert 'hubex_worker_restarts_total{cause="hang",worker="0"} 2.0' in text
    assert 'hubex_worker_restarts_total{cause="exit",worker="1"} 0.0' in text
    assert "hubex_supervisor_log_lines_lost_total 7.0" in text
    assert re.findall(r"^hubex_health(.*)$", text, re.MULTILINE) == [
        '{kind="log",name="hub.log"} 0.0',
        '{kind="broker node",name="a"} 2.0',
        '{kind="queues",name="15-18"} 1.0',
        '_reason_info{kind="broker node",name="a",why="stopped"} 1.0',
        '_reason_info{kind="queues",name="15-18",why="one; two"} 1.0',
    ]
    assert 'process="worker1"' not in text


def test_memory_and_cpu_usage_are_read_for_a_live_process_and_are_none_for_a_dead_one() -> None:
    assert (resident_bytes(os.getpid()) or 0) > 1_000_000
    before = cpu_seconds(os.getpid())
    end = time.process_time() + 0.05
    while time.process_time() < end:
        pass
    after = cpu_seconds(os.getpid())
    assert before is not None and after is not None and 0.02 < after - before < 1
    process = subprocess.Popen(["true"])
    process.wait()
    assert resident_bytes(process.pid) is None and cpu_seconds(process.pid) is None


def shown(totals: WorkerMetrics) -> set[str]:
    return {
        line for line in generate_latest(totals).decode().splitlines() if not line.startswith("#")
    }


@pytest.fixture
def totals() -> Iterator[WorkerMetrics]:
    """Return the combined metrics of two workers."""
    totals = WorkerMetrics()
    for worker in (0, 1):
        added_up(counted(worker + 1), totals, worker)
    return totals


def counted(times: int) -> Counts:
    counts = Counts()
    counts.cell("hubex_messages_received_total", "v").n = times
    counts.cell("hubex_unsettled_inputs", "v").n = 10 * times
    counts.cell("hubex_loop_lag_seconds").n = times / 10
    for _ in range(times):
        counts.latency("hubex_delivery_seconds", "v").observe(0.25)
    return counts


def test_worker_metrics_are_summed_except_for_gauges_that_take_the_maximum(
    totals: WorkerMetrics,
) -> None:
    assert {
        'hubex_messages_received_total{vhost="v"} 3.0',
        'hubex_unsettled_inputs{vhost="v"} 30.0',
        "hubex_loop_lag_seconds 0.2",
        'hubex_delivery_seconds_bucket{le="0.2",vhost="v"} 0.0',
        'hubex_delivery_seconds_bucket{le="0.5",vhost="v"} 3.0',
        'hubex_delivery_seconds_bucket{le="+Inf",vhost="v"} 3.0',
        'hubex_delivery_seconds_count{vhost="v"} 3.0',
        'hubex_delivery_seconds_sum{vhost="v"} 0.75',
    } <= shown(totals)


def test_metric_totals_keep_the_counters_of_an_exited_worker_and_drop_its_gauges(
    totals: WorkerMetrics,
) -> None:
    totals.ended(1)
    assert {
        'hubex_messages_received_total{vhost="v"} 3.0',
        'hubex_unsettled_inputs{vhost="v"} 10.0',
        "hubex_loop_lag_seconds 0.1",
        'hubex_delivery_seconds_count{vhost="v"} 3.0',
    } <= shown(totals)
    # The next one in its place begins at zero, and the totals go on.
    added_up(counted(1), totals, 1)
    assert {
        'hubex_messages_received_total{vhost="v"} 4.0',
        'hubex_unsettled_inputs{vhost="v"} 20.0',
        'hubex_delivery_seconds_count{vhost="v"} 4.0',
    } <= shown(totals)


def test_the_supervisor_ignores_unknown_metrics_from_a_newer_worker(totals: WorkerMetrics) -> None:
    before = shown(totals)
    changes = [
        MetricUpdate(("hubex_from_tomorrow_total", "v"), (1,)),
        MetricUpdate(("hubex_messages_received_total", "v", "another label"), (1,)),
        MetricUpdate(("hubex_delivery_seconds", "v"), (1, 1, 0.1)),
    ]
    totals.take(0, changes)
    assert shown(totals) == before
