"""When hubex_storage.erl ends a single node (docs/concepts/broker.md#a-failed-disk).

The tests with real faults of disks are in tests/cluster/loss/test_disks.py.
"""

import time
from collections.abc import Iterator

import psutil
import pytest

from deploy.local import state_root, temporary_cluster
from deploy.local.node import BOOT_SECONDS, Node
from tests.support.disks import (
    MODULE,
    reasons_for_ends,
    unopened_probe_file,
    wait_module_runs,
)
from tests.support.modules import evaluate, restart_with_edited_module, why_broken
from tests.support.needs import RABBITMQ, RABBITMQ_4_2, need
from tests.support.waiting import PATIENCE_SECONDS, wait_until

OVER_LOG_FAILED_ROUNDS_SECONDS = 7
"""Longer than the 5 rounds of rule 1, and than the pause before the node's exit."""
OVER_LOG_STEADY_ROUNDS_SECONDS = 35
"""Longer than the 30 rounds without a failure that set a log's count to 0."""


@pytest.fixture
def node() -> Iterator[Node]:
    need(RABBITMQ)
    with temporary_cluster(state_root(), "test-storage") as cluster:
        (only,) = cluster.nodes
        wait_module_runs(only)
        yield only


def end_log(name: str) -> str:
    """Return the Erlang expressions that make a write-ahead log's supervisor end it for good."""
    return (
        f"{{dictionary, Facts}} = process_info(whereis({name}), dictionary), "
        "[Supervisor | _] = proplists:get_value('$ancestors', Facts), "
        "ok = supervisor:terminate_child(Supervisor, ra_log_wal)"
    )


def kill_log(times: int) -> str:
    """Return an Erlang expression that kills the quorum queues' log, and pauses after each kill."""
    # The log's supervisor must not give up. It allows two restarts in 5 s, but on 4.2 only one.
    pause_ms = 7000 if RABBITMQ_4_2.is_there() else 4000
    kill_once = f"exit(whereis(ra_log_wal), kill), timer:sleep({pause_ms})"
    return f"[begin {kill_once} end || _ <- lists:seq(1, {times})]"


def stop_app_for_some_rounds(node: Node) -> None:
    node.tool("rabbitmqctl", "stop_app")
    time.sleep(OVER_LOG_FAILED_ROUNDS_SECONDS)
    node.tool("rabbitmqctl", "start_app")


def exit_code_after(node: Node, expressions: str) -> int:
    machine = psutil.Process(node.processes()[0].pid)
    evaluate(node, expressions)
    return int(machine.wait(PATIENCE_SECONDS))


def pid_of_judge(node: Node) -> str:
    return evaluate(node, "pid_to_list(whereis(hubex_storage))")


def assert_stays(node: Node) -> None:
    time.sleep(OVER_LOG_FAILED_ROUNDS_SECONDS)
    assert not reasons_for_ends(node)
    assert node.serves()


def assert_ended_for_log(node: Node, name: str) -> None:
    why = f"its write-ahead log {name} has ended or keeps restarting"
    assert reasons_for_ends(node) == {f"{node.name} ends itself, because {why}"}


def test_a_node_outlives_stop_app_and_a_restarted_log_but_ends_with_a_log_that_stays_gone(
    node: Node,
) -> None:
    stop_app_for_some_rounds(node)
    evaluate(node, kill_log(times=1))
    assert_stays(node)

    assert exit_code_after(node, end_log("ra_log_wal")) == 1
    assert_ended_for_log(node, "ra_log_wal")
    assert not list(node.folder.rglob("erl_crash.dump"))


def test_a_log_that_keeps_restarting_ends_its_node_although_no_supervisor_gives_up(
    node: Node,
) -> None:
    # The first kill may come before the judge's first round, and then does not count.
    assert exit_code_after(node, f"spawn(fun() -> {kill_log(times=6)} end)") == 1
    assert_ended_for_log(node, "ra_log_wal")
    assert "reached_max_restart_intensity" not in (node.folder / "log" / "node.log").read_text()


def test_a_log_that_has_ended_before_the_module_starts_ends_its_node(node: Node) -> None:
    start = "start() ->"
    restart_with_edited_module(node, "hubex_node", start, f"{start} {end_log('ra_log_wal')},")
    wait_until("the node has exited", lambda: not node.processes(), BOOT_SECONDS)
    assert_ended_for_log(node, "ra_log_wal")


def test_a_logs_count_returns_to_zero_after_steady_rounds_and_after_stop_app(node: Node) -> None:
    """Any two of the three series of kills would end the node if they were added up."""
    evaluate(node, kill_log(times=3))
    time.sleep(OVER_LOG_STEADY_ROUNDS_SECONDS)
    evaluate(node, kill_log(times=3))
    stop_app_for_some_rounds(node)
    evaluate(node, kill_log(times=3))
    assert_stays(node)


def test_an_unopened_probe_file_is_reported_and_retried_and_a_lost_log_still_ends_the_node(
    node: Node,
) -> None:
    with unopened_probe_file(node):
        assert node.serves()
    wait_until("the module works again", lambda: why_broken(node, MODULE) is None)

    with unopened_probe_file(node):
        assert exit_code_after(node, end_log("ra_log_wal")) == 1


def test_a_system_that_ra_does_not_know_is_reported_and_only_the_other_log_ends_the_node(
    node: Node,
) -> None:
    restart_with_edited_module(node, MODULE, "[quorum_queues,", "[renamed,")
    assert node.wait_serving()
    unnamed = "it cannot find the write-ahead log of renamed"
    wait_until("health names the module", lambda: why_broken(node, MODULE) == unnamed)
    assert_stays(node)

    assert exit_code_after(node, end_log("ra_coordination_log_wal")) == 1
    assert_ended_for_log(node, "ra_coordination_log_wal")


@pytest.mark.parametrize(
    "names",
    ["Names#{wal := undefined}", "Names#{wal := {global, wal}}", "maps:remove(wal, Names)"],
    ids=["undefined", "a tuple", "an exception"],
)
def test_an_answer_of_ra_that_is_no_name_is_reported_and_ends_neither_node_nor_judge(
    node: Node, names: str
) -> None:
    judge = pid_of_judge(node)
    evaluate(
        node,
        "#{names := Names} = System = ra_system:fetch(quorum_queues), "
        f"ra_system:store(System#{{names := {names}}})",
    )
    unnamed = "it cannot find the write-ahead log of quorum_queues"
    wait_until("health names the module", lambda: why_broken(node, MODULE) == unnamed)
    assert_stays(node)
    assert pid_of_judge(node) == judge


def test_a_ra_that_lacks_the_lookup_is_reported_and_ends_neither_node_nor_judge(node: Node) -> None:
    restart_with_edited_module(node, MODULE, "lookup_name", "renamed")
    assert node.wait_serving()
    lacking = "this RabbitMQ lacks ra_system:renamed/2"
    wait_until("health names the module", lambda: why_broken(node, MODULE) == lacking)
    judge = pid_of_judge(node)
    assert_stays(node)
    assert pid_of_judge(node) == judge
