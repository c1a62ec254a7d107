"""Quick checks of deploy/kubernetes and deploy/compose.yaml, above all of what tests/deployed
cannot show: limits, network policies, and the components whose programs it lacks.
"""

import re
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

import kubernetes_validate
import pytest

from router.directory.file import read_directory_file
from router.process.machine import UNSETTLED_MAX_BYTES, needed_bytes
from router.settings.config import Config, load_config
from router.settings.sections import WatchConfig
from tests.support.deployment import DEPLOY, RUNBOOKS, Cluster, Object, built
from tests.support.needs import KUSTOMIZE, need
from tests.support.network_policies import may_reach
from tests.unit.deploy.monitoring.deployed import PROMETHEUS, load

pytestmark = pytest.mark.long

VERSION: Final = tomllib.loads((DEPLOY.parent / "pyproject.toml").read_text())["project"]["version"]
KUBERNETES: Final = "1.37"
EXAMPLE: Final = DEPLOY / "kubernetes" / "example"
OPTIONAL: Final = ("prometheus-operator", "grafana")
COMPONENTS: Final = ("broker", "monitoring", "pages", "backup", "revocation-lists", *OPTIONAL)
NAME: Final = "app.kubernetes.io/name"
JOBS: Final = [
    job for job in load(PROMETHEUS / "prometheus.yml")["scrape_configs"] if "dns_sd_configs" in job
]


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Cluster:
    need(KUSTOMIZE)
    return built(tmp_path_factory.mktemp("kubernetes"), "example", *OPTIONAL)


def environment(container: Object) -> dict[str, str]:
    return {each["name"]: each["value"] for each in container.get("env", ()) if "value" in each}


def configuration(container: Object) -> Config:
    variables = {name: value for name, value in environment(container).items() if "__" in name}
    return load_config(EXAMPLE / "hubex.toml", variables)


def ports(site: Cluster, pod: str) -> dict[str, int]:
    listed = (
        port for name, each in site.containers() if name == pod for port in each.get("ports", ())
    )
    return {port["name"]: port["containerPort"] for port in listed}


def test_every_kubernetes_manifest_passes_strict_schema_validation(site: Cluster) -> None:
    assert len(site.objects) > 40
    for each in site.objects:
        if not each["apiVersion"].startswith("monitoring.coreos.com/"):
            kubernetes_validate.validate(each, KUBERNETES, strict=True)


@pytest.mark.parametrize("component", COMPONENTS)
def test_each_kustomize_component_builds_on_its_own(component: str, tmp_path: Path) -> None:
    need(KUSTOMIZE)
    assert built(tmp_path, "base", component).objects


def test_kubernetes_and_compose_pin_the_same_image_versions(site: Cluster) -> None:
    versions: dict[str, set[str]] = {}
    for each in (
        *dict(load(DEPLOY / "compose.yaml")["services"]).values(),
        *(e for _, e in site.containers()),
    ):
        program, _, version = each["image"].rpartition("/")[2].partition(":")
        versions.setdefault(program, set()).add(version)
    assert versions["hubex"] == {VERSION} and min(versions["rabbitmq"]).startswith("4.3.")
    for program, (version,) in versions.items():
        assert re.match(r"v?\d+\.\d+\.\d+", version), program


def test_broker_peer_discovery_on_kubernetes_retries_without_limit(site: Cluster) -> None:
    (nodes,) = (
        each["data"]["nodes.conf"]
        for each in site.all("ConfigMap")
        if "nodes.conf" in each.get("data", ())
    )
    assert "cluster_formation.discovery_retry_limit = unlimited" in nodes.splitlines()


def test_router_containers_mount_only_their_own_secrets(site: Cluster) -> None:
    (volume,) = dict(site.pods())["router"]["spec"]["volumes"]
    secrets = [source["secret"] for source in volume["projected"]["sources"] if "secret" in source]
    files = {item["path"] for secret in secrets for item in secret["items"]}
    assert files == {"tls/ca.pem", "tls/hubex-router.pem", "monitor.password"}
    services = load(DEPLOY / "compose.yaml")["services"]
    assert services["router"]["volumes"] == ["router:/etc/hubex:ro", "packs:/packs:ro"]
    (copied,) = re.findall(
        r"cp (?:--parents )?(.*) /srv/router\n", services["certificates"]["entrypoint"][-1]
    )
    assert set(copied.split()) == files


def secrets_of(pod: Object) -> Iterator[str]:
    """Yield each Secret that a pod mounts; of the passwords, each key."""
    for volume in pod["volumes"]:
        sources = volume["projected"]["sources"] if "projected" in volume else [volume]
        for secret in (source["secret"] for source in sources if "secret" in source):
            name = secret.get("name") or secret["secretName"]
            yield from (
                (item["key"] for item in secret["items"]) if name == "hubex-passwords" else [name]
            )


def test_the_internet_facing_pod_has_no_administrator_secret_or_volume(site: Cluster) -> None:
    selector = site.get("Service", "test-interface")["spec"]["selector"]
    (pod,) = (
        each["spec"]
        for _, each in site.pods()
        if selector.items() <= each["metadata"]["labels"].items()
    )
    assert set(secrets_of(pod)) == {
        "hubex-watch",
        "monitor",
        "watch-token",
        "test-clients",
        "hubex-login",
    }
    assert not pod["automountServiceAccountToken"] and not re.search("secret(Key)?Ref", str(pod))
    assert [each["spec"] for _, each in site.pods() if "claimName" in str(each)] == [pod]
    holders = {
        name
        for name, each in site.pods()
        if {"admin", "hubex-admin"} & set(secrets_of(each["spec"]))
    }
    assert holders == {"administration", "broker"} and not ports(site, "administration")


@pytest.mark.parametrize("name", ["watch", "pages", "administration"])
def test_watch_pages_and_admin_pods_have_one_container_and_leave_a_dead_node_within_a_minute(
    site: Cluster, name: str
) -> None:
    pod = dict(site.pods())[name]["spec"]
    seconds = {each["key"]: each["tolerationSeconds"] for each in pod["tolerations"]}
    assert len(pod["containers"]) == 1 and seconds["node.kubernetes.io/unreachable"] < 60


def test_each_watch_keeps_its_file_on_a_volume_that_outlives_its_container(site: Cluster) -> None:
    watch = site.get("StatefulSet", "watch")["spec"]
    (claim,) = watch["volumeClaimTemplates"]
    assert claim["spec"]["storageClassName"] == "fast"
    pod = watch["template"]["spec"]
    for container in (*pod["initContainers"], *pod["containers"]):
        mounts = {each["mountPath"]: each["name"] for each in container["volumeMounts"]}
        assert mounts[str(configuration(container).watch.file.parent)] == claim["metadata"]["name"]
    assert site.get("Service", watch["serviceName"])["spec"]["publishNotReadyAddresses"], (
        "a pod that waits for its file must find itself in DNS"
    )
    # With Compose, the file is in the image's working directory.
    service = load(DEPLOY / "compose.yaml")["services"]["administration"]
    assert "HUBEX_WATCH__FILE" not in service["environment"] and "working_dir" not in service
    assert not WatchConfig().file.is_absolute() and "site:/etc/hubex" in service["volumes"]
    assert "\nWORKDIR /etc/hubex\n" in (DEPLOY.parent / "Dockerfile").read_text()


def test_the_backup_job_can_ask_a_watch_for_todays_counts_but_no_router(site: Cluster) -> None:
    job = site.get("CronJob", "backup")["spec"]["jobTemplate"]["spec"]["template"]
    settings = configuration(job["spec"]["containers"][0]).watch
    service = site.get("Service", settings.host)["spec"]
    labels = job["metadata"]["labels"]
    assert service["selector"] == {NAME: "watch"} and service["ports"][0]["port"] == settings.port
    assert may_reach(site, labels, service["selector"], settings.port)
    assert not may_reach(site, labels, {NAME: "router"}, 9419)
    assert f"'key': 'watch-token', 'path': '{Path(settings.token_file).name}'" in str(job)


def test_no_container_runs_as_root(site: Cluster) -> None:
    jobs = (each["spec"]["jobTemplate"]["spec"]["template"] for each in site.all("CronJob"))
    assert all(
        each["spec"]["securityContext"]["runAsNonRoot"]
        for each in (*dict(site.pods()).values(), *jobs)
    )
    assert not any("runAsNonRoot" in each["securityContext"] for _, each in site.containers())
    services = load(DEPLOY / "compose.yaml")["services"]
    users = {name: each["user"] for name, each in services.items() if "user" in each}
    assert users == {"broker": "999:999"}, "of the images, only RabbitMQ's would start as root"


def test_router_pods_have_enough_memory_and_termination_grace_for_their_configuration(
    site: Cluster,
) -> None:
    pod = dict(site.pods())["router"]["spec"]
    (router,) = pod["containers"]
    config, directory = configuration(router), read_directory_file(EXAMPLE / "clients.toml").content
    workers, in_hand = (
        config.workers.count,
        config.workers.undecided_max_bytes + UNSETTLED_MAX_BYTES,
    )
    limit_bytes = int(router["resources"]["limits"]["memory"].removesuffix("Mi")) * 2**20
    assert workers and needed_bytes(workers, len(directory.vhosts), in_hand) <= limit_bytes
    assert pod["terminationGracePeriodSeconds"] > config.workers.drain_seconds + 5
    scaler = site.get("HorizontalPodAutoscaler", "router")["spec"]
    assert 2 <= scaler["minReplicas"] < scaler["maxReplicas"]
    assert scaler["behavior"]["scaleDown"]["selectPolicy"] == "Disabled", (
        "each router that it removed would page"
    )


def asked(site: Cluster) -> Iterator[tuple[str, str | None, int | None]]:
    """Yield the pod, host and port of all that the configurations name."""
    for pod, container in site.containers():
        if "/hubex:" in container["image"] and pod != "monitoring":
            config = configuration(container)
            management = urlsplit(config.management.url)
            yield pod, management.hostname, management.port
            if pod != "revocation-lists":
                yield pod, config.broker.host, config.broker.port
            if pod in ("administration", "pages"):
                yield pod, config.watch.host, config.watch.port
                yield pod, config.http.host, config.http.port
    for job in JOBS:
        for target in job["dns_sd_configs"]:
            yield from (("monitoring", name, target["port"]) for name in target["names"])


def test_services_and_network_policies_allow_the_needed_connections_and_block_unknown_pods(
    site: Cluster,
) -> None:
    pods = {name: template["metadata"]["labels"] for name, template in site.pods()}
    questions = set(asked(site))
    assert len(questions) > 10
    for pod, host, port in questions:
        assert host and port
        service = site.get("Service", host)["spec"]
        (name,) = (
            name for name, labels in pods.items() if service["selector"].items() <= labels.items()
        )
        assert port in ports(site, name).values() and port in {
            each["port"] for each in service["ports"]
        }, host
        assert may_reach(site, pods[pod], pods[name], port), (pod, host, port)
        assert port == 5671 or not may_reach(site, {NAME: "stranger"}, pods[name], port), (
            host,
            port,
        )
    assert all(
        may_reach(site, pods["broker"], pods["broker"], port)
        for port in (4369, 6000, 6500, 25672, 35682)
    )
    for port in (5671, 15671, 15690):
        assert may_reach(site, pods["balancer"], pods["broker"], port)
        assert not may_reach(site, {NAME: "stranger"}, pods["broker"], port), (
            "nobody passes by the balancer"
        )


def test_every_ingress_uses_tls_and_leads_to_a_service_with_a_login(site: Cluster) -> None:
    for ingress in site.all("Ingress"):
        (rule,) = ingress["spec"]["rules"]
        (path,) = rule["http"]["paths"]
        service = path["backend"]["service"]
        named = {port["name"] for port in site.get("Service", service["name"])["spec"]["ports"]}
        assert service["port"]["name"] in named and ingress["spec"]["tls"][0]["hosts"] == [
            rule["host"]
        ]
        assert service["name"] == "test-interface", "it has a login of its own"


def test_the_pod_monitors_scrape_the_same_targets_as_the_prometheus_configuration(
    site: Cluster,
) -> None:
    monitored = {
        each["relabelings"][0]["replacement"]: (
            ports(site, monitor["spec"]["selector"]["matchLabels"][NAME])[each["port"]],
            each.get("path"),
            each.get("params"),
        )
        for monitor in site.all("PodMonitor")
        for each in monitor["spec"]["podMetricsEndpoints"]
    }
    assert monitored == {
        job["job_name"]: (
            job["dns_sd_configs"][0]["port"],
            job.get("metrics_path"),
            job.get("params"),
        )
        for job in JOBS
    }


def test_the_kubernetes_rules_and_dashboards_match_the_shipped_files(site: Cluster) -> None:
    for file in {PROMETHEUS / "recording.yml", *PROMETHEUS.glob("alerts/*")} - {
        PROMETHEUS / "alerts/monitoring.yml"
    }:
        wanted = load(file)
        for rule in (
            rule for group in wanted["groups"] for rule in group["rules"] if "alert" in rule
        ):
            told = rule["annotations"]
            told["runbook_url"] = told["runbook_url"].replace(
                "{{ $externalLabels.runbooks }}", RUNBOOKS
            )
        assert site.get("PrometheusRule", f"hubex-{file.stem}")["spec"] == wanted
    dashboards = {file.name: file.read_text() for file in (DEPLOY / "grafana").glob("*.json")}
    assert site.get("ConfigMap", "hubex-dashboards")["data"] == dashboards


def test_merging_alertmanager_configs_keeps_the_shipped_routes_and_takes_the_sites_receivers(
    tmp_path: Path,
) -> None:
    release, merged = DEPLOY / "alertmanager" / "alertmanager.yml", tmp_path / "merged.yml"
    script = DEPLOY / "kubernetes/components/monitoring/merge.py"
    subprocess.run(
        [sys.executable, script, release, EXAMPLE / "alertmanager.yml", merged], check=True
    )
    assert load(merged)["route"] == load(release)["route"]
    assert load(merged)["receivers"] == load(EXAMPLE / "alertmanager.yml")["receivers"]
    assert [each["name"] for each in load(merged)["receivers"]] == [
        each["name"] for each in load(release)["receivers"]
    ]
    assert load(merged)["global"].keys() == load(release)["global"].keys()


def test_compose_builds_the_hubs_image_once_and_never_pulls_it() -> None:
    services = load(DEPLOY / "compose.yaml")["services"]
    assert [name for name, service in services.items() if "build" in service] == ["certificates"]
    ours = [service for service in services.values() if service["image"] == f"hubex:{VERSION}"]
    assert {service["pull_policy"] for service in ours} == {"never"}
