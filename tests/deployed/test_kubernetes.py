"""Day two on Kubernetes, by the commands of deploy/README.md and under the ledger. The tests share one cluster."""

import json
import re
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.deployed import images
from tests.deployed.box import RIG, fresh_box
from tests.deployed.documents import NEWER, RECIPIENT, SENDER, VERSION, VHOST, commands, first_looks
from tests.deployed.site import Site, eventually

REGISTRY = "registry.example.org/hubex"
GONE = "fr.health.gone"
SITE_LOSS = "docs/site-loss.md"


@pytest.fixture(scope="module")
def site(image: Path, newer_image: Path) -> Iterator[Site]:
    hubs = images.archive("hubs", {f"{REGISTRY}:{VERSION}": image, f"{REGISTRY}:{NEWER}": newer_image})
    others = images.stand_ins()
    with fresh_box() as box:
        box.run(f'"{RIG}/kubernetes.sh" "{others}" "{hubs}"')
        made = Site(box)
        made.install()
        made.wait_whole()
        talk = made.run(commands("hubex recv"))
        assert re.findall(rf"sent ({SENDER}_\S+)", talk)[0] in talk.partition("confirmed in")[2], talk
        yield made


def test_the_broker_knows_its_memory_and_has_shovels(site: Site) -> None:
    status = json.loads(site.run("rabbitmq-diagnostics status --formatter json"))
    assert status["vm_memory_high_watermark_limit"] == int(0.6 * 4 * 2**30)
    assert {"rabbitmq_shovel", "rabbitmq_shovel_management"} <= set(status["active_plugins"])


def test_the_audit_line_names_who_acted_and_is_in_the_pods_log(site: Site) -> None:
    lines = [json.loads(line) for line in site.run("kubectl logs administration-0").splitlines() if line[:1] == "{"]
    assert {line["user.name"] for line in lines if RECIPIENT in str(line.get("labels"))} == {"admin"}


@pytest.mark.parametrize("pod", ["broker-2", "broker-0"])
def test_a_node_comes_back_with_an_empty_volume(site: Site, pod: str) -> None:
    """Each of these tests, and the next one, begins with the stop of another pod."""
    other = "broker-1"
    with site.traffic():
        site.run(f"POD={pod}\n{commands('delete pvc')}")
        assert "has forgotten" in site.run(f"kubectl logs {pod} --container prepare")
        site.wait_whole()
        assert "is gone" not in site.run(f"kubectl logs {other}"), "the others kept their clients"
        site.run(f"BROKER={other} rabbitmq-queues check_if_node_is_quorum_critical")
        site.run(f"hubex clients add fr.health.{pod} --editor X --format json --naming flat --vhost {VHOST}")


def test_a_machine_is_drained(site: Site) -> None:
    machine = site.run("kubectl get pod broker-1 --output 'jsonpath={.spec.nodeName}'")
    with site.traffic() as passes:
        site.run(f"MACHINE={machine}\n{commands('kubectl drain')}")
        eventually("health misses the node", lambda: site.health().get("health") == "DEGRADED")
        passes()
        site.run(f"MACHINE={machine}\n{commands('kubectl uncordon')}")
        site.wait_whole()


def test_an_update_and_the_way_back(site: Site) -> None:
    with site.traffic() as passes:
        for version in (NEWER, VERSION):
            assert "nothing to change" in site.run(f"VERSION={version}\n{commands('newTag')}")
            for pod in ("administration-0", "deployment/router"):
                assert version in site.run(f"kubectl exec {pod} -- hubex --version")
            site.wait_whole()
            passes()


def test_the_cron_job_brings_a_revocation_to_the_broker(site: Site) -> None:
    made = "../components/pilot/made"
    site.edit("kustomization.yaml", "components/pilot", "components/pilot, ../components/revocation-lists")
    site.run("kubectl apply -k .")
    # Outside the cluster `revoke` cannot block the client, and fails for that: only the list can shut it out.
    site.run(f"cd {made}; command hubex pki issue {GONE} --folder tls; ! command hubex pki revoke {GONE} --folder tls")
    login = f"""address=$(kubectl get service broker --output 'jsonpath={{.spec.clusterIP}}')
        timeout 5 openssl s_client -quiet -connect $address:5671 -cert {made}/tls/clients/{GONE}.pem 2>&1 || true"""
    assert "revoked" not in site.run(login)
    site.run(f"""daemon lists python -m http.server 8000 --directory {made}/tls/crl
        url=http://10.244.0.1:8000/$(ls {made}/tls/crl)
        curl -fsS --retry 100 --retry-delay 1 --retry-connrefused $url  # the job tries only once
        kubectl create configmap revocation-sources --from-literal url=$url
        start lists
        kubectl wait --for=condition=Complete job --all --timeout=300s""")
    assert ": new, until" in site.run("logs lists")
    eventually("the broker refuses it", lambda: "revoked" in site.run(login))


def test_routers_are_stopped_started_and_restarted_as_the_runbooks_say(site: Site) -> None:
    with site.traffic():
        site.run("stop router; kubectl wait --for=delete pod --selector app.kubernetes.io/name=router --timeout=120s")
        assert site.health()["health"] == "DOWN"
        site.run("start router; restart router; kubectl rollout status deployment/router")
        site.wait_whole()


def test_the_whole_site_is_lost(site: Site) -> None:
    site.run(commands("cat clients.toml", SITE_LOSS))
    site.run(commands("delete namespace"))
    began = time.monotonic()
    site.run(commands("create secret"))
    site.run(commands("# the first start"))
    with site.traffic():
        print(f"messages pass {time.monotonic() - began:.0f} s after the first command")
        site.wait_whole()


def test_the_runbooks_first_looks_work(site: Site) -> None:
    for command in first_looks():
        site.run(command)
