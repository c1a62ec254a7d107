"""The broker that the whole suite shares."""

import json
import os
import re
import urllib.request
from base64 import b64encode
from pathlib import Path
from typing import Any

import pytest

from deploy.local import LocalCluster
from router.settings.config import load_config
from tests.support.http_client import opener
from tests.support.waiting import PATIENCE_SECONDS

pytestmark = pytest.mark.ci


def _get(cluster: LocalCluster, path: str) -> list[dict[str, Any]]:
    credentials = b64encode(f"{cluster.admin_user}:{cluster.admin_password}".encode()).decode()
    request = urllib.request.Request(
        cluster.management_url + path, headers={"Authorization": f"Basic {credentials}"}
    )
    with opener().open(request, timeout=PATIENCE_SECONDS) as response:
        found: list[dict[str, Any]] = json.load(response)
        return found


def test_local_up_changes_nothing_on_a_running_cluster(cluster: LocalCluster) -> None:
    before = cluster.status()
    cluster.up()
    assert before.serving
    assert cluster.status() == before


def test_the_local_broker_has_the_hub_users_but_no_guest_and_no_default_vhost(
    cluster: LocalCluster,
) -> None:
    users = {user["name"]: user["tags"] for user in _get(cluster, "/api/users")}
    assert (users["hubex-admin"], users["hubex-router"]) == (["administrator"], [])
    assert users["hubex-monitor"] == ["monitoring"]
    assert "guest" not in users
    vhosts = [vhost["name"] for vhost in _get(cluster, "/api/vhosts")]
    assert "/" not in vhosts


def test_the_local_broker_runs_the_management_prometheus_and_shovel_plugins(
    cluster: LocalCluster,
) -> None:
    plugins = cluster.ctl("eval", "rabbit_plugins:active().")
    for name in ("rabbitmq_management", "rabbitmq_prometheus", "rabbitmq_shovel"):
        assert re.search(rf"\b{name}\b", plugins), plugins


def test_local_broker_secrets_are_private_files_and_appear_on_no_command_line(
    cluster: LocalCluster,
) -> None:
    secrets = [cluster.admin_password, cluster.router_password, cluster.clients_password]
    cookie = cluster.folder / "home" / ".erlang.cookie"
    for file in (cookie, *(cluster.folder / "secrets").iterdir()):
        assert file.stat().st_mode & 0o077 == 0, file
    shown = b"".join(
        Path(f"/proc/{pid}/{what}").read_bytes()
        for pid in cluster.pids()
        for what in ("cmdline", "environ")
    )
    for secret in [*secrets, cookie.read_text()]:
        assert len(secret) >= 32
        assert secret.encode() not in shown
    assert len(set(secrets)) == len(secrets)


def test_the_local_cluster_writes_a_valid_hub_configuration_that_points_to_it(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    path = cluster.write_config(
        tmp_path / "deep" / "hubex.toml",
        workers={"count": 2},
        broker={"heartbeat_seconds": 5},
        ihm={"vhosts": ['a "quoted" é', "b"]},
    )
    config = load_config(path, {})
    assert (config.broker.host, config.broker.port) == ("127.0.0.1", cluster.amqp_port)
    assert config.broker.secret() == cluster.router_password
    assert config.broker.heartbeat_seconds == 5
    assert config.management.url == cluster.management_url
    assert config.management.secret() == cluster.admin_password
    assert config.directory.clients_password() == cluster.clients_password
    assert config.directory.file == tmp_path / "deep" / "clients.toml"
    assert config.workers.count == 2
    assert list(config.ihm.vhosts) == ['a "quoted" é', "b"]


def test_local_broker_processes_run_in_their_own_session(cluster: LocalCluster) -> None:
    for pid in cluster.status().pids.values():
        assert os.getsid(pid) == pid != os.getsid(0)


def test_the_local_broker_runs_with_erlang_crash_dumps_disabled(cluster: LocalCluster) -> None:
    """It would hold bodies. The deployed rabbitmq-env.conf says so."""
    environment = Path(
        "/proc", str(cluster.status().pids[cluster.nodes[0].name]), "environ"
    ).read_bytes()
    assert b"ERL_CRASH_DUMP_SECONDS=0" in environment.split(b"\0")
