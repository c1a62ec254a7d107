"""A pilot of the last release on Kubernetes is upgraded, backed up, restored and taken back, by
the commands of docs/how-to/. The tests share one cluster, and run in this order."""

import json
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from router.directory.release import own_release
from router.names import EVENTS
from router.settings.sections import HubConfig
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
from tests.deployed.traffic import UNREAD, unread_messages

STOLEN = "fr.health.hub.samu440"
WATCHES = ("watch-0", "watch-1")
CARRY = "release/kubernetes/carry-watch-files.sh"
WATCH_VOLUME = """
  - path: watch-volume.yaml
    target: {kind: StatefulSet, name: watch}"""


@pytest.fixture(scope="module")
def old(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return unpack_last_release(tmp_path_factory.mktemp("old"))


@pytest.fixture(scope="module")
def site(newer_image: Path, old: Path) -> Iterator[Site]:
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


def ask(site: Site, pod: str, command: str) -> str:
    """Return what a command prints when it asks the watch of this pod. It may find nothing."""
    return site.run(f"""address=$(kubectl get pod {pod} --output 'jsonpath={{.status.podIP}}')
        on administration env HUBEX_WATCH__HOST=$address hubex {command} || [ $? = 1 ]""")


def is_traced(site: Site, pod: str, identifier: str) -> bool:
    """Return whether a watch knows of the message's delivery.

    The id alone proves nothing, because an overdue notice brings it into the stream again.
    """
    return "forwarded and confirmed" in ask(site, pod, f"trace {identifier} --json")


def delivered(site: Site, pod: str) -> dict[str, int]:
    """Return a watch's count for each of the two clients as sender, also across midnight."""
    rows = json.loads(ask(site, pod, "report --since 1d --by sender --json"))["rows"]
    counts = {row["sender"]: row["delivered"] for row in rows}
    return {client: counts.get(client, 0) for client in (SENDER, RECIPIENT)}


def agreed_counts(site: Site) -> dict[str, int]:
    """Wait until both watches have the same counts, twice in a row, and return them."""

    def agreed() -> dict[str, int] | None:
        first, *others = (delivered(site, pod) for pod in [*site.machines("watch")] * 2)
        return first if others == [first] * 3 else None

    return eventually("the watches agree", agreed)


def leave_a_trace_only_in_the_files(site: Site) -> str:
    """Send a message, and empty the stream once both watches have it. Return its id."""
    said = site.run(f"hubex send - --as {SENDER} --to {RECIPIENT} --fresh <sample.json")
    identifier: str = re.findall(rf"sent ({SENDER}_\S+)", said)[0]
    eventually(
        "both have the trace",
        lambda: sum(is_traced(site, pod, identifier) for pod in site.machines("watch")) == 2,
    )
    site.run(f"""rabbitmqctl delete_queue -p {HubConfig().vhost} {EVENTS}
        hubex topology apply
        echo {identifier} >traced""")
    site.wait_whole()
    return identifier


def has_old_watches(site: Site) -> bool:
    return bool(site.run("kubectl get deployment watch --ignore-not-found"))


def test_the_upgrade_updates_pods_broker_and_rules_and_keeps_unread_messages_traces_and_counts(
    site: Site,
) -> None:
    assert LAST_RELEASE in site.run("on router hubex --version")
    checkout = site.checkout_of(NEWER)
    site.run(f"cp {checkout}/deploy/kubernetes/example/watch-volume.yaml .")
    site.edit("kustomization.yaml", "patches:", f"patches:{WATCH_VOLUME}")
    with unread_messages(site.start_clients("--unread"), site.run):
        identifier = leave_a_trace_only_in_the_files(site)
        before = agreed_counts(site)
        with site.traffic():
            said = site.run(f"CHECKOUT={checkout}\n{commands(CARRY)}")
            assert "nothing to change" in said
            site.wait_whole()
    assert not has_old_watches(site)
    assert len({site.machines("watch")[pod] for pod in WATCHES}) == 2
    assert all(is_traced(site, pod, identifier) for pod in WATCHES)
    after = agreed_counts(site)
    print(f"delivered: {before} before, {after} after")
    assert after[RECIPIENT] == before[RECIPIENT] >= UNREAD, "it has sent nothing meanwhile"
    assert after[SENDER] > before[SENDER] > 0
    for part in ("administration", "router", "watch", "ihm"):
        assert NEWER in site.run(f"on {part} hubex --version")
    for number in range(3):
        facts = site.run(
            f"BROKER=broker-{number} rabbitmqctl eval 'ets:lookup(hubex_node, {{fact, modules}}).'"
        )
        assert own_release().modules in facts
    rules = site.run("on prometheus sh -c 'cat /etc/prometheus/alerts/*.yml'")
    assert all(file.read_text() in rules for file in ROOT.glob("deploy/prometheus/alerts/*.yml"))


def test_a_rollout_keeps_traces_and_counts_and_always_has_a_ready_watch(site: Site) -> None:
    identifier = (site.folder / "traced").read_text().strip()
    before = agreed_counts(site)
    uids = "kubectl get pod watch-0 watch-1 --output 'jsonpath={.items[*].metadata.uid}'"
    old_pods = set(site.run(uids).split())
    site.run("restart watch")
    while "complete" not in site.run("kubectl rollout status statefulset/watch --watch=false"):
        assert site.machines("watch")
    assert old_pods.isdisjoint(site.run(uids).split())
    assert all(is_traced(site, pod, identifier) for pod in WATCHES)
    assert agreed_counts(site) == before
    assert site.run(f"sh {CARRY}") == "", "nothing is left to carry"


def test_a_watch_with_an_empty_volume_starts_by_itself_and_lacks_the_carried_trace(
    site: Site,
) -> None:
    """So the stream cannot have given that trace to the tests above."""
    identifier = (site.folder / "traced").read_text().strip()
    site.run("kubectl delete pvc data-watch-1 --wait=false; kubectl delete pod watch-1")
    eventually("it is ready", lambda: "watch-1" in site.machines("watch"))
    assert [is_traced(site, pod, identifier) for pod in WATCHES] == [True, False]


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
    assert "does not answer" not in site.run("logs backup"), "a watch has given today's counts"
    health = "on router hubex health || true"
    eventually("health has it", lambda: "the last one succeeded" in site.run(health))
    assert STOLEN in (site.folder / "clients.toml").read_text()
    assert "revoked" in site.run(". release/commands.sh kubernetes; hubex pki list")
    differences = site.run("diff -rq ~/lost pilot || true").splitlines()
    assert {line.rpartition(": ")[2] for line in differences} == {
        *(f"{client}.pem" for client in (SENDER, RECIPIENT, STOLEN)),
        *("audit.log", "history-restored.jsonl", "hubex.toml", "repository"),
    }
    site.run(f"""command hubex pki renew {SENDER} --folder pilot/tls
        test -e pilot/tls/clients/{SENDER}.pem
        kubectl apply -k .""")


def test_the_way_back_leaves_only_the_last_releases_watches(site: Site, old: Path) -> None:
    # The restored folder has no key of this client.
    site.run(f"cp ~/lost/tls/clients/{RECIPIENT}.pem pilot/tls/clients")
    site.wait_whole()
    with site.traffic():
        site.run(f"CHECKOUT={old}\n{commands('delete statefulset/watch')}")
        site.wait_whole()
    for part in ("administration", "router", "watch", "ihm"):
        assert LAST_RELEASE in site.run(f"on {part} hubex --version")
    assert len(site.machines("watch")) == 2
    assert "watch" not in site.run("kubectl get statefulset,pvc --output name")


def test_new_watches_wait_for_the_files_until_an_interrupted_carrying_is_run_again(
    site: Site,
) -> None:
    """The operator first runs only `kubectl apply`."""

    def waits(pod: str) -> bool:
        return CARRY in site.run(f"kubectl logs {pod} --container await-file || true")

    identifier = leave_a_trace_only_in_the_files(site)
    old_pods = site.machines("watch")
    site.run(f"ln -sfn {site.checkout_of(NEWER)}/deploy release; kubectl apply -k .")
    eventually("both say what to do", lambda: all(map(waits, WATCHES)))
    assert site.machines("watch") == old_pods

    interrupted = 'kubectl() { [ $1 != wait ] && command kubectl "$@"; }; . $0'
    assert "run again" in site.run(f"sh -c '{interrupted}' {CARRY} 2>&1 && exit 1; true")
    eventually("the first starts", lambda: "watch-0" in site.machines("watch"))
    assert site.machines("watch").keys() == {"watch-0", *old_pods}

    assert "watch-0 has its file already" in site.run(f"sh {CARRY}")
    site.run("kubectl rollout status statefulset/watch deployment/administration")
    assert not has_old_watches(site)
    assert all(is_traced(site, pod, identifier) for pod in WATCHES)
