"""Compose and Kubernetes: each program takes what is mounted, and is where others look for it. No container runs."""

import os
import re
import signal
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

import kubernetes_validate
import pytest
from msgspec import structs

from admin.topology.directory_faults import directory_faults
from deploy.local.balancer import haproxy
from router.process.machine import UNSETTLED_MAX_BYTES, needed_bytes
from router.settings.config import Config, load_config
from router.settings.directory_file import read_directory_file
from tests.support.deployment import DEPLOY, Cluster, Container, built, compose_containers, pilot, shell
from tests.support.listening import free_port
from tests.support.needs import HAPROXY, KUSTOMIZE, MONITORING, need
from tests.support.network_policies import may_reach
from tests.support.pages import page
from tests.support.waiting import wait_until
from tests.unit.deploy.monitoring.deployed import PROMETHEUS, load, tool

pytestmark = pytest.mark.covers(
    "deploy/kubernetes",
    "deploy/compose.yaml",
    "deploy/rabbitmq",
    "deploy/haproxy",
    "deploy/prometheus",
    "router/settings",
)

VERSION: Final = tomllib.loads((DEPLOY.parent / "pyproject.toml").read_text())["project"]["version"]
KUBERNETES: Final = "1.37"
COMPONENTS: Final = ("broker", "monitoring", "logs", "pages")
PAGES: Final = {"run": "http", "watch": "watch", "ihm": "ihm"}
"""Command of hubex -> the section of the configuration that says where it serves its pages."""
FOREIGN: Final = {"prometheus": (9090,), "alertmanager": (9093,), "elasticsearch": (9200,), "kibana": (5601,)}
"""Where the programs of others listen by themselves."""
NAME: Final = "app.kubernetes.io/name"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, in_compose: list[Container]) -> Cluster:
    need(KUSTOMIZE)
    folder = tmp_path_factory.mktemp("kubernetes")
    made = next(of(in_compose, "hubex")).here("/etc/hubex")
    return Cluster(pilot(folder, made), folder / "pods")


@pytest.fixture(scope="module")
def in_compose(tmp_path_factory: pytest.TempPathFactory) -> list[Container]:
    return list(compose_containers(tmp_path_factory.mktemp("compose")))


@pytest.fixture(scope="module")
def in_cluster(cluster: Cluster) -> list[Container]:
    return list(cluster.containers())


@pytest.fixture(params=("in_compose", "in_cluster"))
def containers(request: pytest.FixtureRequest) -> list[Container]:
    found: list[Container] = request.getfixturevalue(request.param)
    return found


def of(containers: list[Container], program: str) -> Iterator[Container]:
    return (each for each in containers if each.program == program)


def environment(container: Container, **more: str) -> dict[str, str]:
    """The container's own, with the places where its files are on this machine."""
    values = {name: value for name, value in container.environment.items() if name.startswith("HUBEX_")}
    return {name: str(container.here(text)) if text[:1] == "/" else text for name, text in (values | more).items()}


def configuration(container: Container) -> Config:
    """As the program reads it: the mounted file, or in Compose the environment alone."""
    variables = environment(container)
    file = container.here("/etc/hubex/hubex.toml")
    return load_config(file if file.exists() else None, variables)


def test_each_object_is_one_that_kubernetes_takes(cluster: Cluster) -> None:
    """The example has every component, and the pilot's Secrets are with it."""
    assert len(cluster.objects) > 40
    for each in cluster.objects:
        kubernetes_validate.validate(each, KUBERNETES, strict=True)


@pytest.mark.parametrize("component", COMPONENTS)
def test_a_component_needs_no_other_and_is_the_same_twice(component: str, tmp_path: Path) -> None:
    need(KUSTOMIZE)
    assert built(tmp_path, component) == built(tmp_path, component)


def test_images_are_pinned_and_the_same_in_both(in_compose: list[Container], in_cluster: list[Container]) -> None:
    images = {each.program: set[str]() for each in (*in_compose, *in_cluster)}
    for each in (*in_compose, *in_cluster):
        images[each.program].add(each.image.rpartition(":")[2])
    assert images["hubex"] == {VERSION}
    for program, versions in images.items():
        (version,) = versions
        assert re.match(r"v?\d+\.\d+\.\d+", version), program


def test_every_key_of_the_hub_is_known_and_its_files_are_there(containers: list[Container]) -> None:
    for container in of(containers, "hubex"):
        config = configuration(container)
        for section in (config.broker, config.management, config.monitor, config.watch):
            files = {name: value for name, value in structs.asdict(section).items() if name.endswith("_file") and value}
            missing = {name for name, file in files.items() if not _file(container, file).is_file()}
            # None of them writes the directory, and only the watch logs in as such.
            others = section is config.management or (section is config.watch and container.command[0] != "watch")
            unused = {"password_file"} if section is config.management and container.command[0] == "run" else set()
            unused |= {"token_file"} if container.command[0] == "run" else set()
            assert missing <= ({"certificate_file"} if others else set()) | unused, container.name


def test_the_first_apply_finds_a_directory_without_faults(containers: list[Container]) -> None:
    (first,) = (each for each in of(containers, "hubex") if "topology apply" in " ".join(each.command))
    folder = first.here(first.folder)
    if first.command[0] == "sh":
        shell(f"hubex() {{ :; }}\n{first.command[-1]}", {"/etc/hubex": first.here("/etc/hubex")}, folder)
    content = read_directory_file(folder / "clients.toml").content
    assert list(directory_faults(configuration(first), content, ())) == []
    assert [(vhost.name, vhost.perimeter) for vhost in content.vhosts] == [("15-nexsis_v1.9", "15-18")]


def test_a_router_has_no_secret_but_its_own(containers: list[Container]) -> None:
    (router,) = (each for each in of(containers, "hubex") if each.name.startswith("router"))
    files = {name for _, _, names in os.walk(router.root, followlinks=True) for name in names}
    assert files - {"hubex.toml"} == {"ca.pem", "hubex-router.pem", "monitor.password"}


def _file(container: Container, file: str) -> Path:
    path = Path(file)
    return path if path.is_relative_to(container.root) else container.here(f"/etc/hubex/{path.relative_to(Path.cwd())}")


def test_a_router_has_the_memory_and_the_time_that_it_asks_for(cluster: Cluster, in_cluster: list[Container]) -> None:
    (router,) = (each for each in in_cluster if each.name == "router/hubex")
    config, directory = configuration(router), read_directory_file(DEPLOY / "kubernetes/example/clients.toml").content
    workers, in_hand = config.workers.count, config.workers.undecided_max_bytes + UNSETTLED_MAX_BYTES
    assert workers and needed_bytes(workers, len(directory.vhosts), in_hand) <= router.memory_bytes
    pod = cluster.get("Deployment", "router")["spec"]["template"]["spec"]
    assert pod["terminationGracePeriodSeconds"] > config.workers.drain_seconds + 5
    scaler = cluster.get("HorizontalPodAutoscaler", "router")["spec"]
    assert 2 <= scaler["minReplicas"] < scaler["maxReplicas"] * workers <= directory.shards


def serving(containers: list[Container]) -> list[Container]:
    return [each for each in of(containers, "hubex") if each.command[0] in PAGES and each.ports]


def test_the_hubs_pages_are_configured_where_they_are_looked_for(containers: list[Container]) -> None:
    served = serving(containers)
    assert {each.command[0] for each in served} == set(PAGES)
    for container in served:
        configured = getattr(configuration(container), PAGES[container.command[0]])
        assert {configured.port} == set(container.ports), container.name


def test_each_probe_finds_its_page_while_the_broker_is_away(in_cluster: list[Container]) -> None:
    """Each command is run as its container runs it, on another port."""
    served = serving(in_cluster)
    with ExitStack() as stack:
        ports = {each.name: stack.enter_context(running(each)) for each in served}
        for container in served:
            assert container.probes
            for port, path in container.probes:
                assert port in container.ports
                wait_until(f"{container.name}{path}", partial(_found, ports[container.name], path))
        assert page(ports["router/hubex"], "/livez")[0] == 200, "it waits"
        assert page(ports["router/hubex"], "/readyz")[0] == 503


def _found(port: int, path: str) -> bool:
    return page(port, path)[0] in (200, 503)


@contextmanager
def running(container: Container) -> Iterator[int]:
    """The command; gives its port."""
    section, port = PAGES[container.command[0]].upper(), free_port()
    told = {f"HUBEX_{section}__HOST": "127.0.0.1", f"HUBEX_{section}__PORT": str(port)}
    process = subprocess.Popen(
        [f"{sys.prefix}/bin/hubex", *container.command],
        cwd=container.here(container.folder),
        env=os.environ | environment(container, **told),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    try:
        yield port
    finally:
        process.terminate()
        # The test interface's server ends by the signal itself, once it has closed.
        assert process.wait(30) in (0, -signal.SIGTERM)


def test_prometheus_and_alertmanager_take_what_is_mounted(containers: list[Container]) -> None:
    need(MONITORING)
    (prometheus,), (alertmanager,) = (of(containers, name) for name in ("prometheus", "alertmanager"))
    said = tool("promtool", "check", "config", prometheus.here("/etc/prometheus/prometheus.yml"))
    assert len(re.findall(r"SUCCESS: \d+ rules found", said)) == len(list((DEPLOY / "prometheus/alerts").iterdir())) + 1
    tool("amtool", "check-config", alertmanager.here("/etc/alertmanager/alertmanager.yml"))


def test_the_broker_finds_its_files_and_listens_where_it_is_looked_for(containers: list[Container]) -> None:
    *before, broker = of(containers, "rabbitmq")
    for each in before:  # in Kubernetes it links what the broker reads to Secrets
        own = ("/run/secrets/cookie", "/var/lib/rabbitmq")
        mounted = ("/run/secrets/tls", "/run/revocation-lists", "/etc/rabbitmq/tls")
        places = {path: each.here(path) for path in own} | {path: broker.here(path) for path in mounted}
        shell(each.command[-1], places, each.root)
    texts = [broker.here(f"/etc/rabbitmq/{name}").read_text() for name in ("rabbitmq.conf", "advanced.config")]
    texts += [file.read_text() for file in broker.here("/etc/rabbitmq/conf.d").iterdir()]
    lines = [line for text in texts for line in text.splitlines() if line.strip()[:1] not in ("#", "%", "")]
    named = set(re.findall(r"/etc/rabbitmq/tls/\w+(?:\.pem)?", "\n".join(lines)))
    assert {Path(name).name for name in named} == {"server.pem", "ca.pem", "crl"}
    assert [name for name in named if not broker.here(name).exists()] == []
    ports = {
        int(port)
        for line in lines
        for port in re.findall(r"^(?:listeners|management|prometheus)\..* = (\d{4,5})$", line)
    }
    assert set(broker.ports) <= ports


def test_programs_of_others_listen_where_they_are_looked_for(containers: list[Container]) -> None:
    for program, ports in FOREIGN.items():
        for container in of(containers, program):
            # In Compose Alertmanager's port is published by Prometheus, whose network it shares.
            assert set(ports) <= set(container.ports) or not container.ports, container.name


def asked(cluster: Cluster, in_cluster: list[Container]) -> Iterator[tuple[str, str, int]]:
    """Pod, host and port of all that the configurations name."""
    for container in of(in_cluster, "hubex"):
        config, pod = configuration(container), container.name.partition("/")[0]
        yield pod, config.broker.host, config.broker.port
        for url in (config.management.url, config.elasticsearch.url):
            found = urlsplit(url)
            assert found.hostname and found.port
            yield pod, found.hostname, found.port
        if container.name.endswith("/test-interface"):
            yield pod, config.http.host, config.http.port
    for pod, variable in (("kibana/kibana", "ELASTICSEARCH_HOSTS"), ("filebeat/filebeat", "ELASTICSEARCH_URL")):
        (container,) = (each for each in in_cluster if each.name == pod)
        found = urlsplit(container.environment[variable])
        assert found.hostname and found.port
        yield container.program, found.hostname, found.port
    for job in load(PROMETHEUS / "prometheus.yml")["scrape_configs"]:
        for target in job.get("dns_sd_configs", ()):
            yield from (("monitoring", name, target["port"]) for name in target["names"])


def test_whoever_is_asked_is_there_and_may_be_reached_and_nobody_else(
    cluster: Cluster, in_cluster: list[Container]
) -> None:
    pods = {name: template["metadata"]["labels"] for name, template in cluster.pods()}
    questions = set(asked(cluster, in_cluster))
    assert len(questions) > 10
    for pod, host, port in questions:
        service = cluster.get("Service", host)["spec"]
        (name,) = (name for name, labels in pods.items() if service["selector"].items() <= labels.items())
        listening = {port for each in in_cluster if each.name.startswith(f"{name}/") for port in each.ports}
        assert port in listening and port in {each["port"] for each in service["ports"]}, (host, port)
        assert may_reach(cluster, pods[pod], pods[name], port), (pod, host, port)
        assert port == 5671 or not may_reach(cluster, {NAME: "stranger"}, pods[name], port), (host, port)
    assert all(may_reach(cluster, pods["broker"], pods["broker"], port) for port in (4369, 25672))
    for port in (5671, 15671, 15690):
        assert may_reach(cluster, pods["balancer"], pods["broker"], port)
        assert not may_reach(cluster, {NAME: "stranger"}, pods["broker"], port), "nobody passes by the balancer"


def test_the_balancer_takes_what_is_mounted_and_the_nodes_have_its_check(in_cluster: list[Container]) -> None:
    need(HAPROXY)
    (balancer,) = of(in_cluster, "haproxy")
    # A socket's path is short, and Kubernetes replaces $(NAME).
    told = environment(balancer, HUBEX_LB_SOCKET="socket")
    told = {name: text.replace("$(NODES)", "broker-nodes.invalid") for name, text in told.items()}
    command = [haproxy(), "-c", "-f", str(balancer.here("/usr/local/etc/haproxy/haproxy.cfg"))]
    done = subprocess.run(command, env=told, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
    *_, broker = of(in_cluster, "rabbitmq")
    assert f'"{told["HUBEX_CHECK_PORT"]}"' in broker.here("/etc/rabbitmq/hubex_check.erl").read_text()


def test_every_page_of_an_ingress_has_a_service_and_a_login(cluster: Cluster) -> None:
    for ingress in cluster.all("Ingress"):
        (rule,) = ingress["spec"]["rules"]
        (path,) = rule["http"]["paths"]
        service = path["backend"]["service"]
        ports = {port["name"] for port in cluster.get("Service", service["name"])["spec"]["ports"]}
        assert service["port"]["name"] in ports and ingress["spec"]["tls"][0]["hosts"] == [rule["host"]]
        assert service["name"] == "test-interface", "it lets in by its own invitations"
