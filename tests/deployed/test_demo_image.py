"""The Dockerfile's target `demo` on a real Docker engine: a throw-away hub in one container."""

import json
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.deployed import images
from tests.deployed.box import RIG, ROOT, Box, fresh_box
from tests.deployed.site import eventually

IMAGE = "hubex-demo:1"
FILE = "/hubex/demo-serve/hub.json"
CLIENT = "fr.health.samu380"


@pytest.fixture(scope="module")
def box(sources: Path) -> Iterator[Box]:
    archive = images.archive("demo", {IMAGE: images.build("demo", sources, "--target=demo")})
    with fresh_box() as made:
        made.run(f'"{RIG}/docker.sh" "{archive}"')
        yield made


def description_once_healthy(box: Box, name: str) -> dict:
    def is_healthy() -> bool:
        state = json.loads(box.run(f"docker inspect --format '{{{{json .State}}}}' {name}"))
        assert state["Running"], box.run(f"docker logs {name} 2>&1")
        return state["Health"]["Status"] == "healthy"

    eventually("the container is healthy", is_healthy)
    return json.loads(box.run(f"docker exec {name} cat {FILE}"))


def test_a_client_outside_the_container_exchanges_a_case_with_the_robot(box: Box) -> None:
    ports = "-p 127.0.0.1:5671:5671 -p 127.0.0.1:9449:9449"
    box.run(f"docker run --detach --name hub {ports} {IMAGE} --client {CLIENT}")
    hub = description_once_healthy(box, "hub")
    box.run(f"""docker cp hub:{hub["clients"][0]["kit"]} kit
        python -u kit/client.py >said 2>&1 & client=$!
        trap 'kill $client' EXIT
        until grep -q '^acquitté {CLIENT}_' said && grep -q '^reçu message fr.health.robot_' said
        do kill -0 $client || {{ cat said; exit 1; }}; sleep 1; done
        docker exec hub hubex recette run --client {CLIENT} --case 'Coupure au milieu' >played""")
    assert "2 cases" in box.run("cat played"), "the broker's tools cut in the container too"
    me = box.run(f"curl -fsS -H 'Authorization: Bearer {hub['token']}' {hub['pages']}/api/me")
    assert not json.loads(me)["is_operator"]
    box.run("docker stop --time 120 hub")
    assert box.run("docker inspect --format '{{.State.ExitCode}}' hub") == "0\n"


def test_the_container_needs_no_network_and_makes_new_keys_at_each_start(box: Box) -> None:
    def secrets() -> set[str]:
        hub = description_once_healthy(box, "alone")
        files = hub["amqp"]["ca_file"], f"{hub['clients'][0]['kit']}/cle.pem"
        return {hub["token"], *(box.run(f"docker exec alone cat {file}") for file in files)}

    box.run(f"docker run --detach --name alone --network none {IMAGE}")
    first = secrets()
    box.run("docker restart --time 0 alone")
    assert first.isdisjoint(secrets())


def test_the_legacy_builder_passes_the_brokers_stage_without_a_download(box: Box) -> None:
    """That builder runs this stage for the hub's own image too. The box has no network."""
    (stage,) = re.findall(
        r"(?ms)^FROM build AS demo-broker$.*?^$", (ROOT / "Dockerfile").read_text()
    )
    built = f"FROM {IMAGE} AS build\nUSER 0\nRUN rm -r /opt/cache\n"
    (box.checkout / "legacy.Dockerfile").write_text(built + stage)
    box.run("DOCKER_BUILDKIT=0 docker build --tag legacy:1 - <legacy.Dockerfile")
    assert box.run("docker run --rm --entrypoint ls legacy:1 -A /opt/cache") == ""
