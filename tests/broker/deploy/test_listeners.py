"""Loopback means all of it: every listener of the broker, at every moment of its life."""

import ipaddress
import os
import socket
import threading
from pathlib import Path

import pytest

from deploy.local import LocalCluster, temporary_cluster
from deploy.local.broker_files import common_files
from deploy.local.ports import free_base_port
from tests.support.listening import Listener, has_ipv6_loopback, listeners
from tests.support.needs import RABBITMQ, optional
from tests.support.waiting import wait_until

pytestmark = pytest.mark.needs(RABBITMQ)


def _foreign(found: set[Listener]) -> set[Listener]:
    return {place for place in found if not ipaddress.ip_address(place[0]).is_loopback}


@pytest.mark.ci
def test_the_local_broker_listens_only_on_loopback(cluster: LocalCluster) -> None:
    ports = cluster.ports
    wait_until(
        "the check, which starts last, listens",
        lambda: ("127.0.0.1", ports.check) in listeners(cluster.pids()),
    )
    found = listeners(cluster.pids())
    wanted = (*ports.of_node, ports.epmd)
    assert _foreign(found) == set()
    # epmd takes both loopbacks where there are two.
    assert found - {("::1", ports.epmd)} == {("127.0.0.1", port) for port in wanted}


def test_a_local_broker_serves_in_a_folder_with_an_apostrophe_and_a_hash(tmp_path: Path) -> None:
    """No backslash here: if that mend broke, this broker would listen on all addresses."""
    with temporary_cluster(tmp_path / "banc d'essai" / "C#", "odd") as own:
        own.ctl("status")
        found = listeners(own.pids())
        assert ("127.0.0.1", own.ports.amqp) in found
        assert _foreign(found) == set()


def test_the_local_broker_listens_only_on_loopback_during_startup_and_rabbitmqctl_calls(
    tmp_path: Path,
) -> None:
    own = LocalCluster(tmp_path, base_port=free_base_port("127.0.0.1"), name="watched")
    seen: set[Listener] = set()
    over = threading.Event()

    def watch() -> None:
        while not over.wait(0.02):
            seen.update(listeners(own.pids()))

    watcher = threading.Thread(target=watch)
    watcher.start()
    try:
        own.up()
        own.ctl("status")
    finally:
        own.destroy()
        over.set()
        watcher.join()
    assert _foreign(seen) == set()
    assert {port for _, port in seen} >= {own.ports.amqp, own.ports.epmd}


def test_the_shipped_rabbitmq_conf_binds_the_prometheus_exporter_to_loopback() -> None:
    """It has neither TLS nor passwords. A node of ours has its own address from a later file."""
    assert "prometheus.tcp.ip = 127.0.0.1\n" in common_files(None)["rabbitmq.conf"]


@pytest.mark.parametrize(
    "family, host",
    [
        (socket.AF_INET, "127.0.0.1"),
        pytest.param(
            socket.AF_INET6, "::1", marks=optional(has_ipv6_loopback(), "IPv6 on loopback")
        ),
        (socket.AF_INET, ""),
    ],
)
def test_the_socket_listing_helper_detects_loopback_and_wildcard_listeners(
    family: socket.AddressFamily, host: str
) -> None:
    """Control: an empty list would pass every test above."""
    with socket.socket(family) as listener:
        listener.bind((host, 0))
        listener.listen()
        port = listener.getsockname()[1]
        place = (host or "0.0.0.0", port)
        assert place in listeners([os.getpid()])
        assert (place in _foreign({place})) == (host == "")
