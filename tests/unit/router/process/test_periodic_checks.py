"""Tests of the supervisor's periodic checks, including when the management API is down."""

import threading
from typing import Any

import pytest

from router.broker.management import Management, Unreachable
from router.broker.monitor import Monitor
from router.core.directory.vhosts import Vhost
from router.observe.events import Notice
from router.process.periodic_checks import PeriodicChecks, StuckDeadLetters
from router.status.health import DirectorySummary


class Api(Management):
    """A fake management API with two queues, which can be made unreachable."""

    def __init__(self) -> None:
        self.stuck: int | None = 2

    def get(self, *path: str, **query: str) -> Any:
        if self.stuck is None:
            raise Unreachable("away")
        assert path == ("queues", "15-18")
        queues: list[dict[str, Any]] = [
            {"messages_dlx": self.stuck},
            {"messages_dlx": 1},
            {"messages_dlx": None},
            {},
        ]
        return [{"name": "a", "vhost": "15-18"} | each for each in queues]


def test_stuck_dead_letters_are_counted_periodically_and_the_count_survives_an_api_outage(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    api, layout = Api(), DirectorySummary()
    stuck = StuckDeadLetters(Monitor(api), lambda: layout)
    stuck.check()
    layout = DirectorySummary(1, (Vhost("15-18", "v3"),))
    assert stuck.messages() == {}, "not asked yet is not 0"
    stuck.check()
    assert stuck.messages() == {"15-18": 3}
    api.stuck = 7
    stuck.check()
    assert stuck.messages() == {"15-18": 3}, "it is asked once a minute"
    monkeypatch.setattr("router.process.periodic_checks.SLOW_PERIOD_SECONDS", 0.0)
    api.stuck = None
    stuck.check()
    assert stuck.messages() == {"15-18": 3}
    api.stuck = 0
    stuck.check()
    assert stuck.messages() == {"15-18": 1}


def test_hurried_checks_do_not_wait_for_their_period(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("router.process.periodic_checks.QUICK_PERIOD_SECONDS", 0.0)
    looked = threading.Semaphore(0)
    checks = PeriodicChecks(print, 3600.0, looked.release, is_hurried=lambda: True)
    checks.start()
    try:
        assert all(looked.acquire(timeout=10) for _ in range(3))
    finally:
        checks.stop()


def test_a_failing_periodic_check_is_logged_without_values_and_runs_again() -> None:
    told: list[Notice] = []
    failed, looked = threading.Semaphore(0), threading.Semaphore(0)

    def fails() -> None:
        failed.release()
        raise KeyError("somebody's name")

    lookout = PeriodicChecks(told.append, 0.01, fails, looked.release)
    lookout.start()
    try:
        assert all(each.acquire(timeout=10) for each in (failed, looked, failed, looked))
    finally:
        lookout.stop()
    facts = told[0].facts
    assert (told[0].level, told[0].action, facts["error"]) == (
        "error",
        "internal_error",
        "KeyError",
    )
    assert str(facts["place"]).startswith("fails:") and "somebody" not in repr(told)
