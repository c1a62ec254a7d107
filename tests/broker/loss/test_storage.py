"""When hubex_storage.erl ends a single node (docs/concepts/broker.md#a-failed-disk).

The tests with real faults of disks are in tests/cluster/loss/test_disks.py.
"""

import time
from collections.abc import Iterator

import msgspec
import psutil
import pytest

from deploy.local import state_root, temporary_cluster
from deploy.local.node import Node
from router.broker.monitor import ListedNode
from tests.support.disks import reasons_for_ends
from tests.support.needs import RABBITMQ, need
from tests.support.waiting import PATIENCE_SECONDS, wait_until

OVER_LOG_GONE_ROUNDS_SECONDS = 7
"""Longer than the 5 rounds of rule 1, and than the pause before the node's exit."""


@pytest.fixture
def node() -> Iterator[Node]:
    need(RABBITMQ)
    with temporary_cluster(state_root(), "test-storage") as cluster:
        (only,) = cluster.nodes
        wait_until(
            "the module runs", lambda: evaluate(only, "is_pid(whereis(hubex_storage))") == "true"
        )
        yield only


def evaluate(node: Node, expressions: str) -> str:
    return node.tool("rabbitmqctl", "eval", f"{expressions}.").strip()


def end_log(name: str) -> str:
    """Return the Erlang expressions that make a write-ahead log's supervisor end it for good."""
    return (
        f"{{dictionary, Facts}} = process_info(whereis({name}), dictionary), "
        "[Supervisor | _] = proplists:get_value('$ancestors', Facts), "
        "ok = supervisor:terminate_child(Supervisor, ra_log_wal)"
    )


def exit_code_after(node: Node, expressions: str) -> int:
    machine = psutil.Process(node.processes()[0].pid)
    evaluate(node, expressions)
    return int(machine.wait(PATIENCE_SECONDS))


def why_broken(node: Node) -> str | None:
    """Return the reason that `hubex health` gives for the module, or None if it works."""
    guard = msgspec.convert(node.api("nodes")[0], ListedNode).guard()
    return guard.broken.get("hubex_storage") if guard else "it has not reported"


def test_a_node_outlives_stop_app_and_a_restarted_log_but_ends_with_a_log_that_stays_gone(
    node: Node,
) -> None:
    node.tool("rabbitmqctl", "stop_app")
    time.sleep(OVER_LOG_GONE_ROUNDS_SECONDS)
    node.tool("rabbitmqctl", "start_app")
    evaluate(node, "exit(whereis(ra_log_wal), kill)")
    time.sleep(OVER_LOG_GONE_ROUNDS_SECONDS)
    assert node.serves() and not reasons_for_ends(node)

    assert exit_code_after(node, end_log("ra_log_wal")) == 1
    assert reasons_for_ends(node) == {
        f"{node.name} ends itself, because its write-ahead log ra_log_wal has ended"
    }
    assert not list(node.folder.rglob("erl_crash.dump"))


@pytest.mark.long
def test_an_unopened_probe_file_is_reported_and_retried_and_a_lost_log_still_ends_the_node(
    node: Node,
) -> None:
    """The module also restarts just as the log ends, and must remember that the node had it."""
    obstacle = node.folder / "data" / "node" / "hubex-probe"
    restart_module = "exit(whereis(hubex_storage), kill)"
    unopened = "it cannot open the file hubex-probe in the node's data folder"

    wait_until("the probe has deleted its file's name", lambda: not obstacle.exists())
    obstacle.mkdir()
    evaluate(node, restart_module)
    wait_until("health names the module", lambda: why_broken(node) == unopened)
    obstacle.rmdir()
    wait_until("the module works again", lambda: why_broken(node) is None)

    obstacle.mkdir()
    assert exit_code_after(node, f"{restart_module}, {end_log('ra_log_wal')}") == 1


@pytest.mark.long
def test_a_log_that_the_module_has_never_seen_is_reported_and_ends_no_node(node: Node) -> None:
    source = node.folder / "hubex" / "hubex_storage.erl"
    source.write_text(source.read_text().replace("[ra_log_wal,", "[renamed_wal,"))
    node.stop()
    node.start()
    assert node.wait_serving()
    unseen = "it has never seen the write-ahead log renamed_wal"
    wait_until("health names the module", lambda: why_broken(node) == unseen)
    time.sleep(OVER_LOG_GONE_ROUNDS_SECONDS)
    assert node.serves()

    assert exit_code_after(node, end_log("ra_coordination_log_wal")) == 1
