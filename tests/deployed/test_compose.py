"""deploy/compose.yaml on a real Docker engine."""

import json
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.deployed import images
from tests.deployed.box import RIG, Box, fresh_box
from tests.deployed.documents import VHOST, first_looks
from tests.deployed.site import eventually
from tests.unit.deploy.monitoring.deployed import tile_queries

EXEC = "docker compose exec -T administration"
CLIENT = "fr.health.hub.samu052"


def is_up(box: Box) -> bool:
    return box.run(f"{EXEC} hubex health || true").startswith("UP\n")


def shown_by_tiles(box: Box) -> dict[str, str]:
    """Return the number of each tile of the dashboards that has one."""
    shown = {}
    for title, query in tile_queries().items():
        ask = f"curl -fsS 127.0.0.1:9090/api/v1/query --data-urlencode query={shlex.quote(query)}"
        for sample in json.loads(box.run(ask))["data"]["result"]:
            shown[title] = sample["value"][1]
    print(shown)
    return shown


@pytest.fixture(scope="module")
def box(image: Path) -> Iterator[Box]:
    hub, others = images.archive("hub", {"prebuilt:1": image}), images.stand_ins()
    with fresh_box() as made:
        made.environment["COMPOSE_FILE"] = "deploy/compose.yaml"
        # Compose must build the tag itself, but the box has no network and no BuildKit.
        (made.checkout / "Dockerfile").write_text("FROM prebuilt:1\n")
        made.environment["DOCKER_BUILDKIT"] = "0"
        made.run(
            f'"{RIG}/docker.sh" "{others}" "{hub}"; docker compose --profile monitoring up --detach'
        )
        eventually("health says UP", lambda: is_up(made))
        yield made


def test_docker_compose_serves_the_web_ui_and_prometheus_scrapes_all_targets(box: Box) -> None:
    def jobs() -> set[tuple[str, str]]:
        targets = json.loads(box.run("curl -fsS 127.0.0.1:9090/api/v1/targets"))["data"][
            "activeTargets"
        ]
        return {(each["labels"]["job"], each["health"]) for each in targets}

    box.run("curl -fsS --retry 20 --retry-all-errors 127.0.0.1:9449/ 127.0.0.1:9419/readyz")
    eventually(
        "all are read",
        lambda: {(job, "up") for job in ("hubex", "hubex-watch", "rabbitmq")} <= jobs(),
    )


def test_the_dashboards_tiles_show_an_idle_hub_as_ready_and_empty(box: Box) -> None:
    # A rate needs two scrapes.
    eventually("all have a number", lambda: shown_by_tiles(box).keys() == tile_queries().keys())
    # Prometheus has started before the hub.
    eventually("no alert fires", lambda: shown_by_tiles(box)["Alerts firing"] == "0")
    shown = shown_by_tiles(box)
    assert int(shown.pop("Workers ready")) > 0
    assert int(shown.pop("Connections")) > 0
    assert shown.pop("Nodes up") == "1"
    assert shown.pop("Refused, 15 minutes") == shown.pop("p99 through the router") == "NaN"
    assert set(shown.values()) == {"0"}


def test_docker_compose_runs_no_container_as_root_and_the_broker_has_tls_and_no_guest(
    box: Box,
) -> None:
    users = box.run(
        "docker inspect --format '{{.Config.User}}' $(docker ps --all --quiet)"
    ).splitlines()
    assert set(users) == {"10001", "999:999", "65534"}
    tool = "docker compose exec -T broker rabbitmqctl"
    assert "guest" not in box.run(f"{tool} list_users")
    assert "inet_tls" in box.run(f"{tool} eval 'init:get_argument(proto_dist).'")


def test_the_diagnostic_commands_of_the_runbooks_work_on_docker_compose(box: Box) -> None:
    for command in first_looks():
        box.run(f". deploy/commands.sh compose; {command}")


def test_a_revoked_certificate_is_refused_also_when_its_client_is_not_blocked(box: Box) -> None:
    send = (
        f"{EXEC} env HUBEX_DIRECTORY__CLIENTS_CERTIFICATES=old hubex send - --as {CLIENT} "
        "--fresh <sample.json"
    )
    box.run(f"""{EXEC} hubex clients add {CLIENT} --editor X --format json --naming in-out \
            --vhost {VHOST} --test |
            grep '^{{' >sample.json
        {EXEC} sh -ec 'hubex pki issue {CLIENT}; mkdir old; cp tls/clients/{CLIENT}.pem old'
        {send}
        {EXEC} sh -ec 'hubex pki revoke {CLIENT}; hubex clients unblock {CLIENT}'""")
    assert "revoked" in box.run(f"! {send} 2>&1").lower()


def test_docker_compose_restarts_a_killed_broker_with_the_right_memory_watermark(box: Box) -> None:
    started = "docker inspect --format '{{.State.StartedAt}}' hubex-broker-1"
    before = box.run(started)
    box.run("kill -KILL $(docker inspect --format '{{.State.Pid}}' hubex-broker-1)")
    eventually("it is started again", lambda: box.run(started) != before)
    box.run("until docker compose exec -T broker rabbitmqctl await_startup; do sleep 2; done")
    eventually("health says UP", lambda: is_up(box))
    status = json.loads(
        box.run("docker compose exec -T broker rabbitmq-diagnostics status --formatter json")
    )
    assert status["vm_memory_high_watermark_limit"] == int(0.6 * 4 * 2**30)


def test_the_dashboards_tiles_show_nothing_good_about_a_dead_hub(box: Box) -> None:
    """This test comes last."""

    def show_the_outage() -> bool:
        shown = shown_by_tiles(box)
        has_alerts = int(shown.pop("Alerts firing")) > 0
        return has_alerts and shown == {"Workers ready": "0", "Nodes up": "0"}

    box.run("docker compose stop --timeout 0 broker router administration test-interface")
    eventually("the tiles show the outage", show_the_outage)
