import os
from pathlib import Path

import pytest

from router.process.child import RestartPauses, Supervision, hang_deadline, supervision_of
from router.process.machine import worker_count
from router.settings.config import Config, from_bytes
from router.settings.sections import WorkersConfig
from tests.support.machine import Machine

PLAN = Supervision(workers=1)


def test_worker_restart_backoff_starts_at_zero_and_doubles_up_to_thirty_seconds() -> None:
    backoff = RestartPauses(PLAN)
    assert [backoff.after(1.0) for _ in range(9)] == [0, 0.5, 1, 2, 4, 8, 16, 30, 30]


def test_restart_backoff_resets_after_a_worker_has_run_for_a_minute() -> None:
    backoff = RestartPauses(PLAN)
    assert [backoff.after(s) for s in (1, 1, 1, 60, 59)] == [0, 0.5, 1, 0, 0.5]


def test_restart_backoff_stays_capped_after_ten_thousand_failures() -> None:
    backoff = RestartPauses(PLAN)
    assert {backoff.after(0.0) for _ in range(10_000)} == {0, 0.5, 1, 2, 4, 8, 16, 30}


def test_a_starting_worker_gets_a_longer_timeout_for_its_first_heartbeat() -> None:
    assert hang_deadline(PLAN, 100.0, None) == 160.0
    assert hang_deadline(PLAN, 100.0, 130.0) == 140.0


def test_supervisor_settings_are_taken_from_the_configuration() -> None:
    config = Config(workers=WorkersConfig(count=3, heartbeat_timeout_seconds=7, drain_seconds=11))
    plan = supervision_of(config)
    assert (plan.workers, plan.heartbeat_timeout_seconds, plan.drain_seconds) == (3, 7, 11)
    assert from_bytes(plan.config) == config
    assert supervision_of(Config()).workers >= 1


@pytest.mark.parametrize(
    ("quota", "workers"),
    [("max", 4), ("50000", 1), ("199000", 1), ("200000", 2), ("390000", 3), ("800000", 4)],
)
def test_the_default_worker_count_is_one_per_core_within_the_cpu_quota(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, quota: str, workers: int
) -> None:
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: {0, 1, 2, 3})
    machine = Machine(tmp_path)
    assert worker_count(Config(), machine.proc) == 4
    machine.version_2("/system.slice/hubex.service")
    machine.limit("system.slice/cpu.max", f"{quota} 100000")
    assert worker_count(Config(), machine.proc) == workers
    assert worker_count(Config(workers=WorkersConfig(count=7)), machine.proc) == 7
