"""Three faults reach the pager through a real Prometheus and Alertmanager, and the command of each
one's runbook mends it. No systemd runs here: a shell function stands in for `systemctl start`, and
runs what the unit would.
"""

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator

import pytest

from deploy.local import LocalCluster
from router.core.directory.clients import Client
from router.settings.files import write_atomically
from tests.support.hub import CHECKOUT, HUBEX, A, Hub
from tests.support.monitoring import Alert, Receivers, monitoring
from tests.support.revocation import distribution_point, made_list, signer_of
from tests.unit.deploy.monitoring.deployed import DEPLOY, needs_monitoring

pytestmark = needs_monitoring
VHOST = "paging"
PATIENCE_SECONDS = 180
RUNBOOKS = (CHECKOUT / "docs" / "alerts.md").read_text(encoding="utf-8")


@pytest.fixture(scope="module")
def hub(three: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    three.up()
    with Hub(
        three, tmp_path_factory.mktemp("hub"), [Client(A)], vhost=VHOST, workers={"count": 1}
    ) as made:
        made.apply()
        made.start()
        yield made
        made.kill()
        three.up()
        made.remove()


@pytest.fixture(scope="module")
def receivers(hub: Hub, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Receivers]:
    folder, exporter = tmp_path_factory.mktemp("monitoring"), hub.cluster.nodes[0]
    with monitoring(folder, hub.http_port, exporter.ports.prometheus, exporter.address) as running:
        running.wait("watchdog", "Watchdog", "firing")
        yield running


def paged(receivers: Receivers, name: str, status: str, /, **labels: str) -> Alert:
    alert = receivers.wait("pager", name, status, PATIENCE_SECONDS, **labels)
    receivers.alerts.clear()
    return alert


def follow_runbook(hub: Hub, alert: Alert, started: str = "nothing) false") -> None:
    """Run the first command under "Fix" of the entry that the alert links to. `started`: the unit,
    as a case of sh."""
    heading = alert["annotations"]["runbook_url"].partition("#")[2].replace("-", " ")
    entry = RUNBOOKS[RUNBOOKS.lower().index(f"## {heading}\n") :]
    command = re.search(r"\*\*Fix:\*\*.*?`((?:hubex|start) [^`]+)`", entry, re.DOTALL)
    assert command and "\n##" not in entry[: command.end()]
    script = f"""hubex() {{ {shlex.join(HUBEX)} "$@"; }}
        systemctl() {{ case "$*" in {started} ;; *) false ;; esac; }}
        . {DEPLOY}/commands.sh systemd && {command[1]}"""
    environment = os.environ | {"HUBEX_CONFIG": str(hub.config)}
    done = subprocess.run(
        ["bash", "-c", script],
        cwd=CHECKOUT,
        env=environment,
        capture_output=True,
        text=True,
        timeout=PATIENCE_SECONDS,
    )
    assert done.returncode == 0, (command[1], done.stdout, done.stderr)


def test_an_expiring_revocation_list_fires_an_alert_that_its_runbook_command_resolves(
    hub: Hub, receivers: Receivers
) -> None:
    assert hub.cluster.certificates is not None
    authority = hub.cluster.certificates.authority
    (file,), signer = authority.crl_folder.glob("*.r0"), signer_of(authority)
    # Each list is issued now, because a node and the fetch refuse one that is older than theirs.
    write_atomically(file, made_list(signer, 0, 9))
    alert = paged(receivers, "HubRevocationListDay", "firing")
    assert "hubex CA 1" in alert["annotations"]["summary"]
    unit = (DEPLOY / "systemd" / "hubex-revocation-lists.service").read_text()
    (fetch,) = re.findall(r"^ExecStart=/opt/hubex/bin/(.*)$", unit, re.MULTILINE)
    with distribution_point({"/list": made_list(signer, 0, 168)}) as url:
        (authority.folder / "sources").mkdir()
        (authority.folder / "sources" / "urls").write_text(f"{url}/list\n")
        fetch = fetch.replace("/etc/rabbitmq/tls", str(authority.folder))
        follow_runbook(hub, alert, f'"start hubex-revocation-lists") {fetch}')
    paged(receivers, "HubRevocationListDay", "resolved")


def test_a_missing_queue_replica_fires_an_alert_that_its_runbook_command_resolves(
    hub: Hub, receivers: Receivers
) -> None:
    node = hub.cluster.nodes[1]
    node.tool("rabbitmq-queues", "delete_member", "-p", VHOST, f"dispatch.{A}", node.name)
    alert = paged(receivers, "HubUnhealthy", "firing", kind="members", name=node.name)
    assert (
        "is DEGRADED: queues and streams without their member here: 1"
        in alert["annotations"]["summary"]
    )
    follow_runbook(hub, alert)
    paged(receivers, "HubUnhealthy", "resolved", kind="members", name=node.name)
    assert len(node.api(f"queues/{VHOST}/dispatch.{A}")["members"]) == 3


def test_a_dead_broker_node_fires_an_alert_that_its_runbook_command_resolves(
    hub: Hub, receivers: Receivers
) -> None:
    cluster, node = hub.cluster, hub.cluster.nodes[2]
    node.kill9()
    alert = paged(receivers, "HubUnhealthy", "firing", kind="broker node", name=node.name)
    assert alert["annotations"]["summary"].startswith(f"broker node {node.name} is ")
    up = f"from deploy.local import *; LocalCluster.open(state_root(), {cluster.name!r}).up()"
    follow_runbook(hub, alert, f'"start rabbitmq-server") {sys.executable} -c "{up}"')
    paged(receivers, "HubUnhealthy", "resolved", kind="broker node", name=node.name)
