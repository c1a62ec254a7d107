"""Real processes: a supervisor and its fake workers."""

import json
import os
import select
import signal
import time
from pathlib import Path

import pytest

from router.observe.logs import EventLog
from router.process.child import Supervision
from router.process.supervisor import SignalQueue, Supervisor
from router.status.health import WorkerStatus
from tests.support.fake_worker import WHY_REFUSED
from tests.support.running_hub import RunningHub, lives, wait_until

FAKE = "tests.support.fake_worker"


def test_the_supervisor_becomes_ready_and_drains_its_workers_cleanly_on_sigterm(
    tmp_path: Path,
) -> None:
    with RunningHub(tmp_path, "steady") as hub:
        hub.wait_ready()
        assert hub.get("/livez")[0] == 200
        assert hub.words(0) == ["born", "workers=2"]
        hub.signal(signal.SIGTERM)
        assert hub.wait() == 0
        assert hub.words(0)[-2:] == hub.words(1)[-2:] == ["term1", "ends"]
        assert [n["facts"]["exit_code"] for n in hub.notices("worker_ended")] == [0, 0]
        assert hub.notices("hub_stopped")[0]["text"] == "stopped"


def test_a_killed_worker_is_restarted_at_once_and_its_signal_is_logged(tmp_path: Path) -> None:
    with RunningHub(tmp_path, "steady") as hub:
        hub.wait_ready()
        os.kill(hub.pids(0)[0], signal.SIGKILL)
        wait_until("the restart", lambda: len(hub.pids(0)) == 2)
        ended = wait_until("the log line", lambda: hub.notices("worker_ended"))[0]
        assert ended["worker"] == 0 and ended["level"] == "error"
        assert ended["facts"]["signal"] == "SIGKILL"
        assert ended["facts"]["restart_in_seconds"] == 0
        hub.wait_ready()
        assert hub.metric('hubex_worker_restarts_total{cause="signal",worker="0"}') == 1
        assert hub.words(0).count("knows of a kill") == 1


def test_a_worker_that_crashes_at_boot_is_restarted_with_back_off(tmp_path: Path) -> None:
    with RunningHub(tmp_path, "steady,crashes", first_backoff_seconds=0.4) as hub:
        wait_until("three deaths", lambda: len(hub.notices("worker_ended")) >= 3)
        ended = hub.notices("worker_ended")[:3]
        assert [n["facts"]["exit_code"] for n in ended] == [3, 3, 3]
        assert [n["facts"]["restart_in_seconds"] for n in ended] == [0, 0.4, 0.8]
        assert "knows of a kill" not in hub.words(1)
        wait_until("the steady worker", lambda: hub.ready()["workers"][0]["ready"])
        answer = hub.ready()
        assert not answer["ready"] and answer["why"][0].startswith("worker 1: ")
        hub.signal(signal.SIGTERM)
        assert hub.wait() == 0, "a worker that waits for its restart does not hold up the stop"


def test_the_supervisor_exits_with_the_reason_when_its_first_workers_reject_the_configuration(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("FAKE_WORKER", "refuses")
    monkeypatch.setenv("FAKE_JOURNAL", str(tmp_path / "journal"))
    supervisor = Supervisor(
        Supervision(workers=2, worker_module=FAKE), EventLog(str(tmp_path / "log"))
    )
    supervisor.run()
    assert supervisor.refused == WHY_REFUSED
    assert (tmp_path / "journal").read_text().count("born") <= 2, "none is started again"


def test_the_hub_keeps_running_when_a_restarted_worker_rejects_the_configuration(
    tmp_path: Path,
) -> None:
    with RunningHub(tmp_path, "steady,refuses_later") as hub:
        hub.wait_ready()
        os.kill(hub.pids(1)[0], signal.SIGKILL)
        wait_until("two refusals", lambda: len(hub.notices("worker_ended")) >= 3)
        assert hub.notices("worker_ended")[1]["text"] == f"died (exit): {WHY_REFUSED}"
        assert hub.ready()["workers"][0]["ready"] and len(hub.pids(0)) == 1


def test_a_hung_worker_is_killed_and_restarted_with_its_stack_on_stderr(tmp_path: Path) -> None:
    with RunningHub(tmp_path, "steady,hangs", heartbeat_timeout_seconds=1.0) as hub:
        wait_until("the restart", lambda: len(hub.pids(1)) >= 2)
        assert len(hub.pids(0)) == 1
        assert hub.notices("worker_hangs")[0]["worker"] == 1
        ended = hub.notices("worker_ended")[0]
        assert ended["text"] == "died (hang)" and ended["facts"]["signal"] == "SIGKILL"
        assert "Current thread" in (tmp_path / "stderr").read_text()


def test_a_worker_that_sends_no_heartbeat_is_killed_after_the_startup_timeout(
    tmp_path: Path,
) -> None:
    with RunningHub(tmp_path, "silent", workers=1, startup_seconds=1.5) as hub:
        # On a busy machine the worker is killed before it has written to the journal.
        wait_until("the restart", lambda: len(hub.notices("worker_started")) >= 2)
        assert hub.notices("worker_ended")[0]["facts"]["alive_seconds"] >= 1.5
        wait_until("its reason", lambda: hub.ready()["why"] == ["worker 0: is starting"])
        hub.signal(signal.SIGTERM)
        hub.wait()


def test_a_worker_that_ignores_sigterm_is_killed_at_the_deadline(tmp_path: Path) -> None:
    with RunningHub(tmp_path, "stubborn,steady", drain_seconds=0.5) as hub:
        hub.wait_ready()
        began = time.monotonic()
        hub.signal(signal.SIGTERM)
        assert hub.wait() == 1
        assert time.monotonic() - began > 0.9
        assert hub.notices("worker_killed")[0]["worker"] == 0
        assert not any(map(lives, hub.pids(0) + hub.pids(1)))


def test_a_second_sigint_stops_the_workers_without_waiting_for_the_drain(tmp_path: Path) -> None:
    with RunningHub(tmp_path, "slow", workers=1) as hub:
        hub.wait_ready()
        hub.signal(signal.SIGINT)
        wait_until("the first", lambda: "term1" in hub.words(0))
        assert hub.get("/readyz")[0] == 503 and hub.ready()["why"] == ["the hub is stopping"]
        hub.signal(signal.SIGINT)
        assert hub.wait() == 1
        assert hub.words(0)[-2:] == ["term2", "ends"]


def test_the_supervisor_exits_with_a_failure_status_when_a_worker_fails_during_shutdown(
    tmp_path: Path,
) -> None:
    with RunningHub(tmp_path, "bad_end", workers=1) as hub:
        hub.wait_ready()
        hub.signal(signal.SIGTERM)
        assert hub.wait() == 1
        assert hub.notices("worker_ended")[0]["facts"]["exit_code"] == 4


def test_sigterm_during_startup_makes_the_supervisor_exit_with_a_success_status(
    tmp_path: Path,
) -> None:
    with RunningHub(tmp_path, "silent") as hub:
        wait_until("both to be born", lambda: hub.pids(0) and hub.pids(1))
        hub.signal(signal.SIGTERM)
        assert hub.wait() == 0


def test_the_supervisor_forwards_an_early_sighup_once_the_workers_can_handle_it(
    tmp_path: Path,
) -> None:
    with RunningHub(tmp_path, "steady") as hub:
        wait_until("started", lambda: len(hub.notices("worker_started")) == 2)
        hub.signal(signal.SIGHUP)  # while they still import: it must not end them
        wait_until("both to hear", lambda: "hup" in hub.words(0) and "hup" in hub.words(1))
        assert len(hub.pids(0)) == len(hub.pids(1)) == 1


def test_workers_exit_when_their_supervisor_is_killed(tmp_path: Path) -> None:
    with RunningHub(tmp_path, "steady") as hub:
        hub.wait_ready()
        hub.signal(signal.SIGKILL)
        pids = hub.pids(0) + hub.pids(1)
        wait_until("the orphans' end", lambda: not any(map(lives, pids)))
        assert "orphan" in hub.words(0) and "orphan" in hub.words(1)


def test_workers_run_in_a_process_group_apart_from_their_supervisor(tmp_path: Path) -> None:
    with RunningHub(tmp_path, "steady", workers=1) as hub:
        hub.wait_ready()
        assert os.getpgid(hub.pids(0)[0]) != os.getpgid(hub.process.pid)


def test_the_readiness_probe_returns_http_503_with_the_reason_why_a_worker_is_not_ready(
    tmp_path: Path,
) -> None:
    with RunningHub(tmp_path, "steady,unready") as hub:
        wait_until("its reason", lambda: hub.ready()["why"] == ["worker 1: vhost v: no connection"])
        code, body = hub.get("/readyz")
        assert code == 503
        assert [w["ready"] for w in json.loads(body)["workers"]] == [True, False]
        assert hub.get("/livez")[0] == 200


def test_the_metrics_endpoint_sums_the_metrics_of_all_workers(tmp_path: Path) -> None:
    with RunningHub(tmp_path, "steady") as hub:
        hub.wait_ready()
        assert hub.metric('hubex_messages_received_total{vhost="v"}') == 1 + 2
        assert hub.metric('hubex_unsettled_inputs{vhost="v"}') == 10 + 20
        assert hub.metric('hubex_delivery_seconds_count{vhost="v"}') == 2
        assert hub.metric('hubex_delivery_seconds_bucket{le="0.005",vhost="v"}') == 2
        assert hub.metric('hubex_delivery_seconds_bucket{le="0.002",vhost="v"}') == 0
        assert hub.metric("hubex_workers_live") == hub.metric("hubex_workers_ready") == 2
        assert (hub.metric('hubex_resident_bytes{process="worker1"}') or 0) > 1e6
        assert hub.metric('hubex_cpu_seconds_total{process="supervisor"}') is not None


def test_the_final_counts_of_a_worker_are_exported_before_its_exit_is_logged(
    tmp_path: Path,
) -> None:
    with RunningHub(tmp_path, "steady,stubborn") as hub:
        hub.wait_ready()
        assert hub.metric('hubex_messages_forwarded_total{vhost="v"}') is None
        hub.signal(signal.SIGTERM)
        wait_until("the end of one", lambda: hub.notices("worker_ended"))
        assert hub.metric('hubex_messages_forwarded_total{vhost="v"}') == 1


def test_the_metrics_endpoint_keeps_the_counters_of_a_dead_worker_but_drops_its_gauges(
    tmp_path: Path,
) -> None:
    with RunningHub(tmp_path, "steady", first_backoff_seconds=30.0) as hub:
        hub.wait_ready()
        os.kill(hub.pids(1)[0], signal.SIGKILL)
        wait_until("the restart", lambda: len(hub.pids(1)) == 2 and hub.ready()["ready"])
        assert hub.metric('hubex_messages_received_total{vhost="v"}') == 1 + 2 + 2
        assert hub.metric('hubex_unsettled_inputs{vhost="v"}') == 10 + 20
        os.kill(hub.pids(1)[1], signal.SIGKILL)
        wait_until("its death", lambda: hub.metric("hubex_workers_live") == 1)
        assert hub.metric('hubex_messages_received_total{vhost="v"}') == 1 + 2 + 2
        assert hub.metric('hubex_unsettled_inputs{vhost="v"}') == 10


def test_a_supervisor_resumed_after_a_pause_does_not_kill_its_workers_as_hung(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The test turns the supervisor's loop itself, and the pause is a jump of the clock."""
    monkeypatch.setenv("FAKE_WORKER", "steady")
    monkeypatch.setenv("FAKE_JOURNAL", str(tmp_path / "journal"))
    rules, now = Supervision(workers=1, worker_module=FAKE), 0.0
    log = EventLog(str(tmp_path / "log"))
    supervisor = Supervisor(rules, log, clock=lambda: now)
    (worker,) = supervisor._children

    def turn(seconds: float) -> WorkerStatus:
        nonlocal now
        began, now = now, now + seconds
        supervisor._check_workers(supervisor._next_turn(began))
        return supervisor.status.workers[0]

    try:
        wait_until("a heartbeat", lambda: turn(0.0).live)
        worker.signal(signal.SIGSTOP)
        os.waitpid(worker.status().pid, os.WUNTRACED)
        turn(1.0)  # reads the last heartbeats

        assert turn(3600.0).live
        for _ in range(int(rules.heartbeat_timeout_seconds)):
            if not turn(1.0).live:
                break
        assert worker.hung, "a silence counts while the supervisor runs"
    finally:
        worker.process.kill()
        worker.process.wait()
        worker.close_link()
        log.close()


def test_the_signal_queue_keeps_signals_in_order_and_restores_the_previous_handlers() -> None:
    former = signal.getsignal(signal.SIGHUP)
    with SignalQueue((signal.SIGHUP, signal.SIGUSR2)) as queue:
        assert queue.take() == []
        os.kill(os.getpid(), signal.SIGHUP)
        os.kill(os.getpid(), signal.SIGUSR2)
        os.kill(os.getpid(), signal.SIGHUP)
        assert select.select([queue.reader], [], [], 1.0)[0]
        assert queue.take() == [signal.SIGHUP, signal.SIGUSR2, signal.SIGHUP]
        assert queue.take() == []
    assert signal.getsignal(signal.SIGHUP) == former
