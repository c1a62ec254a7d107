"""A pilot of the last release on Kubernetes is upgraded, and then backed up and restored, by the
commands of docs/how-to/. The tests share one cluster, and run in this order."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from router.directory.release import own_release
from tests.deployed import images
from tests.deployed.box import RIG, ROOT, fresh_box
from tests.deployed.documents import (
    BROKEN,
    LAST_RELEASE,
    NEWER,
    RECIPIENT,
    SENDER,
    VHOST,
    commands,
    unpack_last_release,
)
from tests.deployed.site import REGISTRY, Site, eventually
from tests.deployed.traffic import unread_messages

STOLEN = "fr.health.hub.samu440"


@pytest.fixture(scope="module")
def site(newer_image: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    old = unpack_last_release(tmp_path_factory.mktemp("old"))
    tags = {LAST_RELEASE: images.build("last", old), NEWER: newer_image}
    hubs = images.archive("hubs", {f"{REGISTRY}:{tag}": built for tag, built in tags.items()})
    others = images.stand_ins()
    with fresh_box() as box:
        box.run(f'"{RIG}/kubernetes.sh" "{others}" "{hubs}"')
        made = Site(box)
        made.install(old)
        made.run(commands("<sample.json", old))
        made.wait_whole()
        yield made


def test_the_upgrade_updates_pods_broker_and_alert_rules_and_keeps_unread_messages(
    site: Site,
) -> None:
    """Only the link `release` changes in the site's folder."""
    assert LAST_RELEASE in site.run("on router hubex --version")
    with unread_messages(site.start_clients("--unread"), site.run), site.traffic():
        said = site.run(f"CHECKOUT={site.checkout_of(NEWER)}\n{commands('ln -sfn')}")
        assert "nothing to change" in said
        site.wait_whole()
    for part in ("administration", "router", "watch", "ihm"):
        assert NEWER in site.run(f"on {part} hubex --version")
    for number in range(3):
        facts = site.run(
            f"BROKER=broker-{number} rabbitmqctl eval 'ets:lookup(hubex_node, {{fact, modules}}).'"
        )
        assert own_release().modules in facts
    rules = site.run("on prometheus sh -c 'cat /etc/prometheus/alerts/*.yml'")
    assert all(file.read_text() in rules for file in ROOT.glob("deploy/prometheus/alerts/*.yml"))


def test_a_new_router_that_fails_to_start_leaves_the_old_ones_routing(site: Site) -> None:
    routers = site.machines("router")
    with site.traffic() as passes:
        site.run(f"kubectl set image deployment/router hubex={REGISTRY}:{BROKEN}")
        eventually("the new router fails", lambda: "Image" in site.run("kubectl get pods"))
        passes()
        assert site.machines("router") == routers
        site.run("kubectl apply -k .; kubectl rollout status deployment/router")


def is_refused_as_revoked(site: Site) -> bool:
    return "revoked" in site.run("""address=$(kubectl get service broker \
            --output 'jsonpath={.spec.clusterIP}')
        timeout 5 openssl s_client -quiet -connect $address:5671 -cert ~/stolen.pem 2>&1 || true""")


def test_the_guides_commands_issue_and_revoke_a_certificate_of_a_pilot(site: Site) -> None:
    site.run(f"""hubex clients add {STOLEN} --vhost {VHOST}
        {commands(f"hubex pki issue {STOLEN}")}
        cp pilot/tls/clients/{STOLEN}.pem ~/stolen.pem""")
    assert not is_refused_as_revoked(site)
    assert "1 certificates revoked" in site.run(f"hubex pki revoke {STOLEN}")
    eventually("the broker refuses it", lambda: is_refused_as_revoked(site))


def test_the_backup_cron_job_saves_enough_to_restore_the_clients_and_the_certificate_authority(
    site: Site,
) -> None:
    said = site.run(f"""daemon backups rclone serve restic --addr 10.244.0.1:8002 ~/backups
        curl --silent --retry 6 --retry-connrefused http://10.244.0.1:8002/  # until it listens
        echo RESTIC_REPOSITORY=rest:http://10.244.0.1:8002/ >backup.env
        echo RESTIC_PASSWORD=invented >>backup.env
        {commands("restic init")}
        mv pilot ~/lost
        {commands("restore.sh")}""")
    assert re.search(r"restored the keys from the backup of \d{4}-\d\d-\d\d \d\d:\d\d", said)
    health = "on router hubex health || true"
    eventually("health has it", lambda: "the last one succeeded" in site.run(health))
    assert STOLEN in (site.folder / "clients.toml").read_text()
    assert "revoked" in site.run(". release/commands.sh kubernetes; hubex pki list")
    differences = site.run("diff -rq ~/lost pilot || true").splitlines()
    assert {line.rpartition(": ")[2] for line in differences} == {
        *(f"{client}.pem" for client in (SENDER, RECIPIENT, STOLEN)),
        *("audit.log", "hubex.toml", "repository"),
    }
    site.run(f"""command hubex pki renew {SENDER} --folder pilot/tls
        test -e pilot/tls/clients/{SENDER}.pem
        kubectl apply -k .""")
