"""Follows docs/how-to/change-a-secret.md on a running hub, under the ledger."""

import json
import secrets
from collections.abc import Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from bench.generator.jobs import ring
from bench.generator.load_run import LoadRun
from bench.private_hub.hub import make_clients
from deploy.local import state_root, temporary_cluster
from router.broker.management import Management, Unauthorized
from tests.support.amqp import Amqp, Closed, Lost
from tests.support.bench_load import wait_more
from tests.support.hub import Hub, wait_until
from tests.support.needs import RABBITMQ, need
from tests.support.pages import page
from tests.support.watch import Watch

MESSAGES_PER_STEP = 20


@pytest.fixture
def hub(tmp_path: Path) -> Iterator[Hub]:
    """A hub on a broker of its own. Without TLS, each of its users has a password."""
    need(RABBITMQ)
    with (
        temporary_cluster(state_root(), "test-secrets") as cluster,
        Hub(cluster, tmp_path, make_clients(4), vhost="secrets") as made,
    ):
        made.apply()
        made.start()
        yield made


def replace_secret(file: str, new: str = "") -> str:
    """Write a new secret into a file, and return the old one."""
    old = Path(file).read_text().strip()
    Path(file).write_text(new or secrets.token_hex(24))
    return old


def apply_password(hub: Hub, user: str) -> None:
    assert f"~ password of {user}" in hub.apply()


def assert_refused(hub: Hub, user: str, password: str) -> None:
    cluster = hub.cluster
    with pytest.raises((Closed, Lost)):
        Amqp(cluster.address, cluster.amqp_port, hub.vhost, user, password)
    with pytest.raises(Unauthorized):
        Management(cluster.management_url, user, password).get("whoami")


def wait_health(hub: Hub, wanted: str) -> None:
    wait_until(f"health is {wanted}", lambda: json.loads(hub.get("/health")[1])["health"] == wanted)


def test_changing_every_password_and_token_loses_nothing_and_each_old_one_is_refused(
    hub: Hub,
) -> None:
    config = hub.bench.config
    # At its end, the bench logs in as the router to mark the end of each inbox.
    target = replace(hub.bench.target, router_password=secrets.token_hex(24))
    load = LoadRun(target, ring(hub.clients), hub.folder, rate=10.0, bodies=100)
    with Watch(hub) as watch, load:
        watch.start()
        load.start()
        wait_health(hub, "UP")

        old = replace_secret(config.management.password_file)
        refused = hub.hubex("topology", "apply", "--config", str(hub.config))
        assert "change-a-secret.md" in refused.stderr
        hub.cluster.ctl("change_password", config.management.user, config.management.secret())
        hub.bench.api = hub.management
        assert_refused(hub, config.management.user, old)
        wait_more(load, MESSAGES_PER_STEP)

        old = replace_secret(config.monitor.password_file)
        wait_health(hub, "DEGRADED")
        apply_password(hub, config.monitor.user)
        wait_health(hub, "UP")
        assert_refused(hub, config.monitor.user, old)

        old = replace_secret(config.watch.token_file)
        assert watch.verdicts()
        assert page(watch.port, "/summary", old)[0] == 401

        old = replace_secret(config.broker.password_file, target.router_password)
        apply_password(hub, config.broker.user)
        assert hub.stop() == 0
        hub.start()
        assert_refused(hub, config.broker.user, old)
        wait_more(load, MESSAGES_PER_STEP)

        old = replace_secret(config.watch.password_file)
        apply_password(hub, config.watch.user)
        watch.kill()
        watch.start()
        assert_refused(hub, config.watch.user, old)

        wait_health(hub, "UP")
        wait_more(load, MESSAGES_PER_STEP)
        verdict = load.finish(hub.idle)
    assert verdict.ok, verdict.faults
    assert verdict.delivered == verdict.confirmed > 0
