import os
from pathlib import Path

import pytest

from router.process.child import RestartPauses, Supervision, hang_deadline, supervision_of
from router.process.machine import worker_count
from router.settings.config import Config, from_bytes
from router.settings.sections import WorkersConfig
from tests.support.machine import Machine

PLAN = Supervision(workers=1)


def test_the_first_restart_is_immediate_then_the_pause_doubles_up_to_thirty_seconds() -> None:
    backoff = RestartPauses(PLAN)
    assert [backoff.after(1.0) for _ in range(9)] == [0, 0.5, 1, 2, 4, 8, 16, 30, 30]


def test_a_worker_that_lived_for_a_minute_begins_anew() -> None:
    backoff = RestartPauses(PLAN)
    assert [backoff.after(s) for s in (1, 1, 1, 60, 59)] == [0, 0.5, 1, 0, 0.5]


def test_ten_thousand_failures_do_not_overflow() -> None:
    backoff = RestartPauses(PLAN)
    assert {backoff.after(0.0) for _ in range(10_000)} == {0, 0.5, 1, 2, 4, 8, 16, 30}


def test_a_worker_has_longer_until_its_first_beat() -> None:
    assert hang_deadline(PLAN, 100.0, None) == 160.0
    assert hang_deadline(PLAN, 100.0, 130.0) == 140.0


def test_the_plan_of_a_configuration() -> None:
    config = Config(workers=WorkersConfig(count=3, heartbeat_timeout_seconds=7, drain_seconds=11))
    plan = supervision_of(config)
    assert (plan.workers, plan.heartbeat_timeout_seconds, plan.drain_seconds) == (3, 7, 11)
    assert from_bytes(plan.config) == config
    assert supervision_of(Config()).workers >= 1


@pytest.mark.parametrize(
    ("quota", "workers"), [("max", 4), ("50000", 1), ("199000", 1), ("200000", 2), ("390000", 3), ("800000", 4)]
)
def test_a_worker_a_core_and_no_more_than_the_cpu_quota(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, quota: str, workers: int
) -> None:
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: {0, 1, 2, 3})
    machine = Machine(tmp_path)
    assert worker_count(Config(), machine.proc) == 4
    machine.version_2("/system.slice/hubex.service")
    machine.limit("system.slice/cpu.max", f"{quota} 100000")
    assert worker_count(Config(), machine.proc) == workers
    assert worker_count(Config(workers=WorkersConfig(count=7)), machine.proc) == 7
