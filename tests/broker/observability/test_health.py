"""The hub's health at its endpoint and by the command."""

import json
import os
import re
import signal
import socket
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from bench.resource_usage import tree
from deploy.local import LocalCluster
from router.broker.management import Unauthorized, monitor_api
from router.broker.monitor import monitor_of
from router.core.directory.clients import Client, Format
from router.names import DIRECTORY, UNREADABLE, dispatch_queue
from router.settings.config import load_config
from router.status.broker_reader import BrokerReader
from router.status.health import DirectorySummary, Health, PartKind
from router.status.watches import WatchState
from tests.support.amqp import Amqp, Properties
from tests.support.hub import FENCE, A, Hub, S, wait_until
from tests.support.listening import free_port
from tests.support.secret_files import secret_file
from tests.support.tester import TESTER
from tests.support.waiting import PATIENCE_SECONDS

CLIENTS = (Client(A), Client(S, format=Format.JSON), Client(FENCE))


@pytest.fixture(scope="module")
def hub(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    with Hub(cluster, tmp_path_factory.mktemp("hub"), CLIENTS, vhost="health") as running:
        running.apply()
        running.start(within=("env", "HUBEX_MANAGEMENT__PASSWORD_FILE=/nowhere/admin.password"))
        yield running
        running.remove()


def report(hub: Hub) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(hub.get("/health")[1])
    return found


def wait_up(hub: Hub) -> None:
    """Wait until health is UP. A failure names the reasons why it is not."""
    try:
        wait_until("the hub is UP", lambda: report(hub)["health"] == "UP")
    except AssertionError as error:
        raise AssertionError(f"{error}: {report(hub)['why']}") from None


@pytest.mark.ci
def test_the_health_endpoint_and_command_report_up_and_list_every_component(hub: Hub) -> None:
    """The router cannot read the administrator's password."""
    wait_up(hub)
    assert hub.get("/health")[0] == 200
    wait_until(
        "the directory's pack is checked", lambda: report(hub)["parts"][-1]["kind"] == "pack"
    )
    kinds = [part["kind"] for part in report(hub)["parts"]]
    assert kinds == [
        "hub",
        "replica",
        "replica",
        "directory",
        "broker node",
        "queues",
        "policies",
        "clock",
        "balancer",
        "log",
        "file",
        "file",
        "pack",
    ]
    done = hub.hubex("health", "--config", str(hub.config))
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.splitlines()[0] == "UP" and len(done.stdout.splitlines()) == 14
    assert (
        json.loads(hub.hubex("health", "--json", "--config", str(hub.config)).stdout)["health"]
        == "UP"
    )


@pytest.mark.ci
def test_the_monitoring_user_reads_no_message_and_changes_no_queue_or_policy(hub: Hub) -> None:
    api, inbox = monitor_api(load_config(hub.config, {})), f"{A}.in.message"
    assert api is not None
    with pytest.raises(Unauthorized):
        api.post(
            "queues",
            hub.vhost,
            inbox,
            "get",
            body={"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"},
        )
    for path in (("queues", hub.vhost, inbox, "contents"), ("policies", hub.vhost, "hub-inbox")):
        with pytest.raises(Unauthorized):
            api.delete(*path)


def test_client_consumers_with_forged_worker_tags_are_not_listed_as_router_replicas(
    hub: Hub,
) -> None:
    config, inbox = load_config(hub.config, {}), f"{A}.in.info"
    monitor = monitor_of(config)
    assert monitor is not None
    with closing(hub.another_party(A)) as poser:
        poser.amqp.consume(inbox, consumer_tag="hubex.ghost-00000000-0.x")
        wait_until(
            "it is listed",
            lambda: any(each.queue.name == inbox for each in monitor.consumers(hub.vhost)),
        )
        reader = BrokerReader(config, monitor, "", lambda: DirectorySummary(vhosts=hub.vhosts))
        reader.check()
        (replica,) = [part for part in reader.parts() if part.kind is PartKind.REPLICA]
        assert "ghost" not in replica.name


def test_the_health_check_shows_the_state_of_a_delivery_watch_until_it_disconnects(
    hub: Hub,
) -> None:
    def said() -> dict[str, tuple[str, str]]:
        parts = (part for part in report(hub)["parts"] if part["name"] in ("hubex watch", "far"))
        return {part["kind"]: (part["health"], part["why"]) for part in parts}

    config = load_config(hub.config, {})
    address = config.broker.host, config.broker.port, config.hub.vhost
    with closing(Amqp(*address, config.watch.user, config.watch.secret())) as watch:
        watch.consume(DIRECTORY, consumer_tag=WatchState("far/1", True, 40, -3600).tag())
        assert wait_until("both are said", said) == {
            "watch": ("DEGRADED", "far/1 is active, 40 s behind"),
            "clock": ("DEGRADED", "the watch's clock is 3600 s behind the broker's"),
        }
        watch.consume(DIRECTORY, consumer_tag=WatchState("far/1", True, number=1).tag())
        wait_until(
            "it has caught up", lambda: said() == {"watch": ("UP", "far/1 is active, 0 s behind")}
        )
    wait_until("it is gone", lambda: not said())


def test_the_broker_monitor_reads_the_clock_of_the_broker_and_the_counts_of_message_inboxes(
    hub: Hub, monkeypatch: pytest.MonkeyPatch
) -> None:
    monitor, now = monitor_of(load_config(hub.config, {})), time.time
    assert monitor is not None and monitor.clock_ahead_seconds() == 0
    with monkeypatch.context() as patch:
        patch.setattr(time, "time", lambda: now() - 3600)
        assert monitor.clock_ahead_seconds() == pytest.approx(-3600, abs=PATIENCE_SECONDS)
    monkeypatch.setattr("router.broker.monitor.PAGE_SIZE", 2)
    assert [each.name for each in monitor.inboxes(hub.vhost)] == sorted(
        each.inbox("message") for each in CLIENTS
    )
    a, s = hub.party(A), hub.party(S)

    def figures() -> list[tuple[int | None, int]]:
        inboxes = monitor.inboxes(hub.vhost)
        return [
            (each.messages, each.message_stats.ack)
            for each in inboxes
            if each.name == a.inbox("message")
        ]

    sent = s.send(s.message(a))
    wait_until("the message is counted", lambda: figures() == [(1, 0)])
    a.receives(sent)
    wait_until("its acknowledgement is counted", lambda: figures() == [(0, 1)])
    hub.disconnect()


def test_the_health_check_names_a_consumer_that_never_acks_until_its_connection_is_closed(
    hub: Hub,
) -> None:
    """As in docs/alerts.md#queues. The alert's own story is in the tests of the rules."""
    queue, a, s = dispatch_queue(S), hub.party(A), hub.party(S)
    hub.stop()
    hub.admin.consume(queue)
    sent = s.send(s.message(a))
    hub.start()
    why = wait_until(
        "it is named", lambda: [why for why in report(hub)["why"] if "stands still" in why], 180
    )
    holder = (
        rf"a foreign consumer \(user {TESTER}, connection (.+), "
        rf"node {hub.cluster.nodes[0].name}\)"
    )
    found = re.fullmatch(
        rf"queues health: {queue} stands still: 1 waiting, none settled for \d+ s, "
        rf"held by ({holder})",
        *why,
    )
    assert found and report(hub)["health"] == "DEGRADED", why
    assert hub.metric("hubex_health", kind="queues", name=hub.vhost) == 1
    listed = hub.cluster.ctl("-q", "list_connections", "pid", "name").splitlines()
    (pid,) = (line.split("\t")[0] for line in listed if found[2] in line)
    hub.cluster.ctl("close_connection", pid, "it holds a queue of the hub")
    a.receives(sent, marked=True)
    wait_up(hub)
    assert hub.metric("hubex_health", kind="queues") == 0
    hub.disconnect()


def test_health_is_degraded_while_the_queue_for_unreadable_messages_is_not_empty(hub: Hub) -> None:
    hub.admin.publish(UNREADABLE, "", b"", Properties(delivery_mode=2))
    wait_until(
        "it is said",
        lambda: any(f"{UNREADABLE} holds messages" in why for why in report(hub)["why"]),
    )
    hub.admin.call("queue_purge", queue=UNREADABLE)
    wait_up(hub)


def test_the_health_check_reports_up_on_a_broker_with_tls(
    tls_cluster: LocalCluster, tmp_path: Path
) -> None:
    with Hub(tls_cluster, tmp_path, CLIENTS, vhost="health-tls") as hub:
        hub.apply()
        hub.start()
        wait_up(hub)
        assert hub.get("/health")[0] == 200
        done = hub.hubex("health", "--config", str(hub.config))
        assert (done.returncode, done.stdout.splitlines()[0]) == (0, "UP"), (
            done.stdout + done.stderr
        )
        assert hub.stop() == 0
    hub.remove()


def test_health_and_commands_name_an_operator_policy_that_would_lose_messages(hub: Hub) -> None:
    """A hosting team's, for every queue of its broker. The harm is a day away here."""
    policy = {"pattern": ".*", "apply-to": "queues", "definition": {"expires": 86_400_000}}
    hub.management.put("operator-policies", hub.vhost, "housekeeping", body=policy)
    try:
        sets = "operator policy housekeeping"
        wait_until(
            "it is DEGRADED",
            lambda: any(sets in why and "expires" in why for why in report(hub)["why"]),
        )
        for command in ("plan", "apply"):
            done = hub.hubex("topology", command, "--config", str(hub.config))
            assert done.returncode == 2 and f"{sets}: sets expires=86400000 for" in done.stderr, (
                done
            )
        done = hub.hubex("clients", "block", S, "--config", str(hub.config))
        assert done.returncode == 0, "to shut a client out waits for nobody"
    finally:
        hub.management.delete("operator-policies", hub.vhost, "housekeeping")
    assert hub.hubex("clients", "unblock", S, "--config", str(hub.config)).returncode == 0
    wait_up(hub)


def test_the_health_check_still_names_a_harmful_policy_after_the_policy_has_deleted_an_inbox(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    with Hub(cluster, tmp_path, CLIENTS, vhost="health-gone") as hub:
        hub.apply()
        inbox, api = f"{A}.in.message", hub.management
        policy = {"pattern": f"^{inbox}$", "apply-to": "queues", "definition": {"expires": 100}}
        config = load_config(hub.config, {})
        reader = BrokerReader(
            config, monitor_of(config), "", lambda: DirectorySummary(vhosts=hub.vhosts)
        )
        reader.check()
        api.put("operator-policies", hub.vhost, "one", body=policy)
        wait_until(
            "the inbox is gone",
            lambda: inbox not in {queue["name"] for queue in api.get("queues", hub.vhost)},
        )
        reader.check()
        (part,) = [part for part in reader.parts() if part.kind is PartKind.POLICIES]
        assert (
            part.health is Health.DEGRADED
            and f"operator policy one sets expires=100 for {inbox}:" in part.why
        )
        hub.bench.remove()  # not `hub.remove`: its clients are users of the other tests


def test_the_health_check_lists_a_second_router_replica_and_is_degraded_when_it_stops(
    hub: Hub, tmp_path: Path
) -> None:
    """Elsewhere is another supervisor here: what it is called by is its machine."""
    machine = socket.gethostname().partition(".")[0]
    port = free_port()
    other = Hub(hub.cluster, tmp_path, CLIENTS, vhost="health", http={"port": port})
    other.http_port = port

    def elsewhere(of: Hub) -> tuple[str, str] | None:
        found = [
            p
            for p in report(of)["parts"]
            if p["kind"] == "replica" and not p["name"].startswith("worker ")
        ]
        assert all(part["name"].startswith(machine) for part in found), found
        return (found[0]["health"], found[0]["why"]) if found else None

    with other:
        other.start()
        wait_until(
            "each sees the other",
            lambda: {elsewhere(hub), elsewhere(other)} == {("UP", "2 of 2 workers read")},
        )
        assert report(hub)["health"] == "UP"
    gone = wait_until(
        "it is missed", lambda: found if (found := elsewhere(hub)) and found[0] == "DOWN" else None
    )
    assert gone[1].startswith("none of its workers has read anything for ")
    assert report(hub)["health"] == "DEGRADED" and hub.get("/health")[0] == 200
    hub.stop()
    hub.start()  # which remembers nobody


def test_health_is_degraded_with_a_reason_when_the_monitoring_login_is_refused(
    hub: Hub, tmp_path: Path
) -> None:
    """The management API is only asked; messages pass without it."""
    other = Hub(
        hub.cluster,
        tmp_path,
        CLIENTS,
        vhost="health",
        monitor={"password_file": secret_file(tmp_path, "wrong")},
    )
    hub.stop()
    try:
        with other:
            other.start()
            found = wait_until(
                "it is degraded",
                lambda: r if (r := report(other))["health"] == "DEGRADED" else None,
            )
            assert other.get("/health")[0] == 200, "messages pass: no platform shall restart it"
            (node,) = [part for part in found["parts"] if part["kind"] == "broker node"]
            assert node["why"].startswith("not known: the management API refuses user")
            assert other.hubex("health", "--config", str(other.config)).returncode == 0
            assert other.stop() == 0
        silent = hub.hubex("health", "--config", str(hub.config))
        assert (
            silent.returncode == 1
            and silent.stdout.startswith("DOWN\n")
            and "no answer at" in silent.stdout
        )
    finally:
        hub.start()


def test_after_the_configuration_file_breaks_killed_workers_still_restart_and_health_is_degraded(
    hub: Hub,
) -> None:
    """Workers that die take the configuration that the hub runs with, and messages still pass."""
    right = hub.config.read_text(encoding="utf-8")
    a, s = hub.party(A), hub.party(S)
    try:
        hub.config.write_text(f"{right}\n[workres]\ncount = 1\n", encoding="utf-8")
        for worker in tree(hub.running_pid)[1:]:
            os.kill(worker.pid, signal.SIGKILL)
        wait_until("the fault is said", lambda: any("workres" in why for why in report(hub)["why"]))
        hub.wait_ready()
        a.receives(s.send(s.message(a)))
        wait_until("it is DEGRADED, not DOWN", lambda: report(hub)["health"] == "DEGRADED")
    finally:
        hub.config.write_text(right, encoding="utf-8")
    wait_up(hub)
