"""What a running hub shows of itself: one address of its own, and no secret anywhere."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from bench.resource_usage import tree
from deploy.local import LocalCluster
from router.core.directory.clients import Client
from tests.support.hub import A, Hub, removed_afterwards
from tests.support.listening import listeners

pytestmark = pytest.mark.ci


@pytest.fixture(scope="module")
def hub(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    with (
        Hub(cluster, tmp_path_factory.mktemp("hub"), [Client(A)], vhost="exposure") as made,
        removed_afterwards(made),
    ):
        made.bench.apply()
        made.start()
        yield made


def processes(hub: Hub) -> list[int]:
    """The supervisor and its workers."""
    assert hub.process is not None
    found = [process.pid for process in tree(hub.process.pid)]
    assert len(found) >= 3
    return found


def test_the_router_listens_only_on_its_status_port_on_loopback(hub: Hub) -> None:
    assert listeners(processes(hub)) == {("127.0.0.1", hub.http_port)}


def test_no_password_appears_in_the_routers_command_line_environment_files_or_status_endpoints(
    hub: Hub,
) -> None:
    cluster = hub.cluster
    secrets = [cluster.admin_password, cluster.clients_password, cluster.router_password]
    assert all(len(secret) > 8 for secret in secrets)
    a = hub.party(A)
    assert a.send(a.message(a)) == a.take("message").body
    shown = {
        f"/proc/{pid}/{name}": Path(f"/proc/{pid}/{name}").read_bytes()
        for pid in processes(hub)
        for name in ("cmdline", "environ")
    }
    shown |= {
        page: hub.get(page)[1].encode() for page in ("/metrics", "/livez", "/readyz", "/nothing")
    }
    shown |= {
        str(file): file.read_bytes() for file in (hub.log, hub.output, hub.config) if file.exists()
    }
    assert any(b"hubex" in text for text in shown.values())
    for where, text in shown.items():
        assert not [secret for secret in secrets if secret.encode() in text], where
