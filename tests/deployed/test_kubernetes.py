"""Day two on Kubernetes, by the commands of docs/how-to/ and under the ledger. The tests share one
cluster."""

import json
import re
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.deployed import images
from tests.deployed.box import RIG, fresh_box
from tests.deployed.documents import NEWER, RECIPIENT, SENDER, VERSION, VHOST, commands, first_looks
from tests.deployed.site import PAGES, REGISTRY, Site, eventually

GONE = "fr.health.gone"


@pytest.fixture(scope="module")
def site(image: Path, newer_image: Path) -> Iterator[Site]:
    hubs = images.archive(
        "hubs", {f"{REGISTRY}:{VERSION}": image, f"{REGISTRY}:{NEWER}": newer_image}
    )
    others = images.stand_ins()
    with fresh_box() as box:
        box.run(f'"{RIG}/kubernetes.sh" "{others}" "{hubs}"')
        made = Site(box)
        made.install()
        made.open_ingress()
        made.wait_whole()
        talk = made.run(commands("<sample.json"))
        assert re.findall(rf"sent ({SENDER}_\S+)", talk)[0] in talk.partition("confirmed in")[2], (
            talk
        )
        yield made


def enter(site: Site) -> None:
    token = site.run("hubex ihm invite --operator --for somebody").strip().partition("#")[2]
    site.page("/api/enter", f"--header 'Origin: https://{PAGES}' --data-raw '{token}'")


def has_verdicts(site: Site) -> bool:
    """Return whether the pages have both the broker's directory and a watch's answer."""
    return any(
        each["id"] == RECIPIENT and each["verdicts"]
        for each in site.page("/api/overview")["clients"]
    )


def active_watch(site: Site) -> str:
    """Return the pod that sends the notices, or nothing."""
    found = re.search(r"(watch-[\w-]+)/\d+ is active", str(site.health()))
    return found[1] if found else ""


def test_the_broker_on_kubernetes_has_the_right_memory_watermark_and_the_shovel_plugins(
    site: Site,
) -> None:
    status = json.loads(site.run("rabbitmq-diagnostics status --formatter json"))
    assert status["vm_memory_high_watermark_limit"] == int(0.6 * 4 * 2**30)
    assert {"rabbitmq_shovel", "rabbitmq_shovel_management"} <= set(status["active_plugins"])


def test_the_third_broker_pod_starts_only_after_the_first_two_have_formed_the_cluster(
    site: Site,
) -> None:
    def logged_at(pod: str, words: str) -> str:
        return site.run(f"kubectl logs {pod} --timestamps | grep '{words}'").split()[0]

    third_started_at = logged_at("broker-2", "Starting RabbitMQ")
    for pod in ("broker-0", "broker-1"):
        assert logged_at(pod, "Server startup complete") < third_started_at


def test_audit_entries_name_the_operator_and_appear_in_the_pod_log(site: Site) -> None:
    lines = [
        json.loads(line) for line in site.run("logs administration").splitlines() if line[:1] == "{"
    ]
    assert {line["user.name"] for line in lines if RECIPIENT in str(line.get("labels"))} == {
        "admin"
    }


def test_broker_nodes_on_kubernetes_refuse_rabbitmqctl_without_tls_and_have_no_guest(
    site: Site,
) -> None:
    users = json.loads(site.run("rabbitmqctl list_users --formatter json"))
    assert [each["user"] for each in users if "administrator" in each["tags"]] == ["hubex-admin"]
    assert site.run("rabbitmqctl version").startswith("4.3.")
    in_clear = site.run(
        "! on broker env RABBITMQ_CONF_ENV_FILE=/dev/null rabbitmqctl list_users 2>&1"
    )
    assert "TCP connection succeeded but Erlang distribution failed" in in_clear


def test_the_web_ui_and_watch_pods_work_without_the_administrator_or_router_secrets(
    site: Site,
) -> None:
    for file in ("admin.password", "tls/hubex-admin.pem", "tls/hubex-router.pem"):
        secret = max(site.run(f"on administration cat /etc/hubex/{file}").split()[-5:], key=len)
        search = (
            f"grep -RlsF -e {secret} /etc/hubex /run /var/lib/hubex /proc/1/environ || [ $? -le 2 ]"
        )
        assert site.run(f"on administration {search}") and not site.run(
            f"on ihm {search}; on watch {search}"
        )
    enter(site)
    eventually("the overview has verdicts", lambda: has_verdicts(site))


def test_the_ingress_under_traefik_serves_the_pages_to_invited_guests_and_to_no_other_site(
    site: Site,
) -> None:
    status = "--output /dev/null --write-out '%{http_code}'"
    site.run("rm -f jar")
    assert site.page("/api/me") is None
    assert site.curl("/", status) == "200"
    assert site.curl("/api/overview", status) == "401"
    enter(site)
    assert site.page("/api/me")["name"] == "somebody"
    foreign = "--header 'Origin: https://other.example.org' --data-raw token"
    assert site.curl("/api/enter", f"{status} {foreign}") == "403"
    assert site.curl("/", f"{status} --header 'Host: other.example.org'") == "404"


def test_prometheus_scrapes_both_delivery_watch_pods(site: Site) -> None:
    query = (
        "on prometheus promtool query instant http://127.0.0.1:9090 "
        """'sum(up{job="hubex-watch"})'"""
    )
    eventually("both are read", lambda: "=> 2 @" in site.run(query))


def test_the_other_watch_takes_over_and_web_ui_and_admin_pods_move_when_their_machine_dies(
    site: Site,
) -> None:
    replicas = {"pages": 1, "administration": 1}
    machine = site.machines("watch")[eventually("a watch is active", lambda: active_watch(site))]
    number = machine.removeprefix("node-")
    site.run(f"""kubectl cordon --selector 'kubernetes.io/hostname!={machine}'
        restart ihm; restart administration; kubectl rollout status deployment
        kubectl uncordon --selector kubernetes.io/hostname""")
    assert all([*site.machines(name).values()].count(machine) == 1 for name in replicas)
    enter(site)

    def are_replaced() -> bool:
        return replicas == {
            name: sum(each != machine for each in site.machines(name).values()) for name in replicas
        }

    with site.traffic() as passes:
        site.run(f'"{RIG}/power-off.sh" {number}')
        began = time.monotonic()
        eventually("both are replaced", are_replaced)
        print(f"replaced {time.monotonic() - began:.0f} s after the machine died")
        passes()
        eventually("another watch is active", lambda: active_watch(site) in site.machines("watch"))
        eventually("the same cookie shows verdicts", lambda: has_verdicts(site))
        assert RECIPIENT in site.run("on administration cat clients.toml")
        assert SENDER in site.run(f"hubex trace --from {SENDER}")
        site.run(f"MACHINE={machine}\n{commands('# it is off')}")
        eventually("the dead watch is replaced", lambda: len(site.machines("watch")) == 2)
        site.run(f'"{RIG}/node.sh" {number}; MACHINE={machine}\n{commands("# it is back")}')
        site.wait_whole()


@pytest.mark.parametrize("pod", ["broker-2", "broker-0"])
def test_a_broker_pod_with_an_empty_volume_rejoins_the_cluster(site: Site, pod: str) -> None:
    """Each of these tests, and the next one, begins with the stop of another pod."""
    other = "broker-1"
    with site.traffic():
        site.run(f"POD={pod}\n{commands('delete pvc')}")
        assert "has forgotten" in site.run(f"kubectl logs {pod} --container prepare")
        site.wait_whole()
        assert "is gone" not in site.run(f"kubectl logs {other}"), "the others kept their clients"
        site.run(f"BROKER={other} rabbitmq-queues check_if_node_is_quorum_critical")
        site.run(
            f"hubex clients add fr.health.{pod} --editor X --format json --naming flat "
            f"--vhost {VHOST}"
        )


def test_messages_keep_flowing_while_a_kubernetes_node_is_drained(site: Site) -> None:
    machine = site.run("kubectl get pod broker-1 --output 'jsonpath={.spec.nodeName}'")
    with site.traffic() as passes:
        site.run(f"MACHINE={machine}\n{commands('kubectl drain')}")
        eventually("health misses the node", lambda: site.health().get("health") == "DEGRADED")
        passes()
        site.run(f"MACHINE={machine}\n{commands('kubectl uncordon')}")
        site.wait_whole()


def test_an_upgrade_and_a_rollback_on_kubernetes_keep_messages_flowing(site: Site) -> None:
    with site.traffic() as passes:
        for version in (NEWER, VERSION):
            assert "nothing to change" in site.run(
                f"CHECKOUT={site.checkout_of(version)}\n{commands('carry-watch-files.sh')}"
            )
            for part in ("administration", "router", "watch", "ihm"):
                assert version in site.run(f"on {part} hubex --version")
            site.wait_whole()
            passes()


def test_the_revocation_list_cron_job_makes_the_broker_refuse_a_revoked_certificate(
    site: Site,
) -> None:
    made = "pilot"
    # Outside the cluster `revoke` cannot block the client, and fails for that: only the list can
    # shut it out.
    site.run(
        f"cd {made}; command hubex pki issue {GONE} --folder tls; "
        f"! command hubex pki revoke {GONE} --folder tls"
    )
    login = f"""address=$(kubectl get service broker --output 'jsonpath={{.spec.clusterIP}}')
        timeout 5 openssl s_client -quiet -connect $address:5671 \
            -cert {made}/tls/clients/{GONE}.pem 2>&1 || true"""
    assert "revoked" not in site.run(login)
    site.run(f"""daemon lists python -m http.server 8000 --directory {made}/tls/crl
        url=http://10.244.0.1:8000/$(ls {made}/tls/crl)
        curl -fsS --retry 100 --retry-delay 1 --retry-connrefused $url  # the job tries only once
        kubectl create configmap revocation-sources --from-literal url=$url
        start lists
        kubectl wait --for=condition=Complete job --all --timeout=300s""")
    assert ": new, until" in site.run("logs lists")
    eventually("the broker refuses it", lambda: "revoked" in site.run(login))


def test_the_logs_of_a_cron_job_show_earlier_runs_beside_a_run_that_has_not_started(
    site: Site,
) -> None:
    """The test before this one has made the earlier run."""
    site.run("""kubectl create job held --from cronjob/revocation-lists --dry-run=client -o yaml |
        sed 's/image: .*/&-absent/' | kubectl create --filename -""")
    eventually("the held run is named", lambda: "is waiting to start" in site.run("logs lists"))
    assert ": new, until" in site.run("logs lists")
    site.run("kubectl delete job held --cascade=foreground")


def test_health_is_down_while_the_routers_are_stopped_and_traffic_resumes_after_their_restart(
    site: Site,
) -> None:
    with site.traffic():
        site.run(
            "stop router; kubectl wait --for=delete pod --selector app.kubernetes.io/name=router "
            "--timeout=120s"
        )
        assert site.health()["health"] == "DOWN"
        site.run("start router; restart router; kubectl rollout status deployment/router")
        site.wait_whole()


def test_the_site_loss_runbook_restores_service_after_the_namespace_is_deleted(site: Site) -> None:
    site.run("hubex topology export >current.toml && mv current.toml clients.toml")
    site.run(commands("delete namespace"))
    began = time.monotonic()
    site.run(commands("create secret generic test-clients"))
    site.run(commands("# the first start"))
    with site.traffic():
        print(f"messages pass {time.monotonic() - began:.0f} s after the first command")
        site.wait_whole()


def test_the_diagnostic_commands_of_the_runbooks_work_on_kubernetes(site: Site) -> None:
    for command in first_looks():
        site.run(command)
