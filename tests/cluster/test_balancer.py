"""The deployed haproxy.cfg before nodes that are mere listeners: who is let in, and when a node is
out.

What real nodes answer in a cut is in loss/test_cluster.py.
"""

import contextlib
import re
import socket
import threading
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from admin.directory.capacity import TESTED_MAX_CLIENTS
from deploy.local.balancer import CONFIGURATION, Balancer
from deploy.local.broker_files import install
from deploy.local.layout import Layout
from deploy.local.ports import Ports, free_base_port
from tests.support.needs import HAPROXY, need
from tests.support.waiting import wait_until

LAYOUT = Layout(("127.0.0.21", "127.0.0.22", "127.0.0.23"), "127.0.0.20", "127.0.0.19")
INSIDE, OUTSIDE = "127.0.0.31", "127.0.0.32"
OK, LINK_CUT, NO_MAJORITY, SILENT = "up #ok\n", "up #link cut\n", "down #no majority\n", ""


class Nodes:
    """Listeners in the place of nodes. Each tells a client its number and the address that it knows
    the client by."""

    def __init__(self, stack: ExitStack) -> None:
        self._stack = stack
        self.ports = Ports(free_base_port(*LAYOUT.addresses))
        self.verdicts = [OK, OK, OK]
        self._listeners: dict[tuple[int, int], socket.socket] = {}
        for number, address in enumerate(LAYOUT.nodes, 1):
            for port in (self.ports.amqp, self.ports.management, self.ports.check):
                self._listeners[number, port] = stack.enter_context(
                    socket.create_server((address, port))
                )
                threading.Thread(target=self._serve, args=(number, port), daemon=True).start()
                stack.callback(self.close, number, port)

    def close(self, number: int, port: int) -> None:
        with contextlib.suppress(OSError):
            self._listeners[number, port].shutdown(socket.SHUT_RDWR)

    def connect(
        self, *, admin: bool = False, source: str = INSIDE
    ) -> tuple[socket.socket, int, str]:
        """Return a connection through the balancer, its node's number (0: refused), and who the
        node takes it for."""
        place = (
            (LAYOUT.admin, self.ports.management) if admin else (LAYOUT.balancer, self.ports.amqp)
        )
        client = self._stack.enter_context(socket.socket())
        client.settimeout(30)
        client.bind((source, 0))
        try:
            client.connect(place)
        except ConnectionResetError:  # the balancer may refuse before `connect` has returned
            return client, 0, ""
        number, _, peer = _received(client).partition(" ")
        return client, int(number or 0), peer

    def reached(self, *, admin: bool = False) -> int:
        client, number, _ = self.connect(admin=admin)
        client.close()
        return number

    def _serve(self, number: int, port: int) -> None:
        with ExitStack() as held, contextlib.suppress(OSError):
            while True:
                connection, (address, peer_port) = self._listeners[number, port].accept()
                held.enter_context(connection)
                said = (
                    self.verdicts[number - 1]
                    if port == self.ports.check
                    else f"{number} {address}:{peer_port}"
                )
                with contextlib.suppress(OSError):
                    connection.sendall(said.encode())


def _received(client: socket.socket) -> str:
    """Return the next bytes as text; "" when the connection was cut."""
    try:
        return client.recv(100).decode()
    except ConnectionResetError:
        return ""


@pytest.fixture
def nodes() -> Iterator[Nodes]:
    with ExitStack() as stack:
        yield Nodes(stack)


@pytest.fixture
def balancer(nodes: Nodes, tmp_path: Path) -> Iterator[Balancer]:
    need(HAPROXY)
    made = Balancer(LAYOUT, nodes.ports, tmp_path / "balancer", str(tmp_path), [])
    made.install()
    install(made.folder / "admin-networks", f"{INSIDE}/32\n")
    try:
        made.ensure_up()
        yield made
    finally:
        made.kill9()


def wait_out(balancer: Balancer, *numbers: int) -> None:
    wanted = {f"{side}/node{number}" for side in ("amqp", "admin") for number in numbers}
    wait_until(
        f"exactly {numbers} are out",
        lambda: (
            {name for name, state in balancer.servers().items() if state.startswith("DOWN")}
            == wanted
        ),
    )


def test_the_haproxy_admin_frontend_accepts_only_the_allowed_networks(
    balancer: Balancer, nodes: Nodes
) -> None:
    assert nodes.connect(admin=True, source=INSIDE)[1]
    assert not nodes.connect(admin=True, source=OUTSIDE)[1]


def test_haproxy_skips_a_node_whose_amqp_port_is_closed_and_marks_it_down(
    balancer: Balancer, nodes: Nodes
) -> None:
    nodes.close(2, nodes.ports.amqp)
    # Before the last failed check too.
    assert {nodes.connect()[1] for _ in range(4)} == {1, 3}
    wait_out(balancer, 2)
    assert not balancer.serves()


@pytest.mark.parametrize("verdict", [NO_MAJORITY, LINK_CUT, SILENT])
def test_haproxy_closes_only_the_connections_of_a_node_that_fails_its_health_check(
    balancer: Balancer, nodes: Nodes, verdict: str
) -> None:
    clients = {number: client for client, number, _ in (nodes.connect() for _ in LAYOUT.nodes)}
    administrator, victim, _ = nodes.connect(admin=True)
    nodes.verdicts[victim - 1] = verdict
    assert _received(clients.pop(victim)) == _received(administrator) == ""
    assert {nodes.reached(admin=admin) for admin in (False, False, False, True)} <= set(clients)
    nodes.verdicts[victim - 1] = OK
    wait_out(balancer)
    for client in clients.values():
        client.setblocking(False)
        with pytest.raises(BlockingIOError):
            client.recv(1)


def test_haproxy_falls_back_to_nodes_with_a_silent_health_check_until_one_passes_again(
    balancer: Balancer, nodes: Nodes
) -> None:
    nodes.verdicts = [SILENT, SILENT, NO_MAJORITY]
    wait_out(balancer, 1, 2, 3)
    connected = [nodes.connect() for _ in range(4)]
    assert {number for _, number, _ in connected} == {1, 2}
    wait_until("operators reach the node that answers", lambda: nodes.reached(admin=True) == 3)
    nodes.verdicts[2] = OK
    assert [_received(client) for client, _, _ in connected] == [""] * 4
    assert nodes.reached() == 3


def test_haproxy_admits_operators_but_no_clients_when_the_cluster_has_no_majority(
    balancer: Balancer, nodes: Nodes
) -> None:
    nodes.verdicts = [NO_MAJORITY] * 3
    wait_out(balancer, 1, 2, 3)
    wait_until("clients are refused", lambda: not nodes.reached())
    assert nodes.reached(admin=True)


def test_haproxy_serves_a_cluster_whose_nodes_have_no_health_check_port(
    balancer: Balancer, nodes: Nodes
) -> None:
    for number in (1, 2, 3):
        nodes.close(number, nodes.ports.check)
    wait_out(balancer, 1, 2, 3)
    assert nodes.reached() and nodes.reached(admin=True)


def test_the_haproxy_log_maps_the_address_that_a_node_sees_to_the_real_client(
    balancer: Balancer, nodes: Nodes
) -> None:
    client, number, peer = nodes.connect(source=OUTSIDE)
    line = rf"{re.escape(OUTSIDE)}:{client.getsockname()[1]} .+ amqp/node(\d) as (\S+) "
    told = wait_until(
        "it is told", lambda: re.search(line, (balancer.folder / "haproxy.log").read_text())
    )
    assert told.groups() == (str(number), peer)


def test_the_global_haproxy_connection_limit_covers_clients_and_administrators_together() -> None:
    """The clients' limit also allows four connections for each client of the tested hub size."""
    whole, clients, administrators = map(
        int, re.findall(r"(?m)^ +maxconn (\d+)", CONFIGURATION.read_text())
    )
    assert clients + administrators <= whole and clients >= 4 * TESTED_MAX_CLIENTS


def test_the_old_process_of_a_reloaded_haproxy_may_keep_its_clients_for_at_most_5_seconds() -> None:
    """This is the promise of docs/concepts/broker.md. loss/test_cluster.py makes a real reload."""
    (seconds,) = re.findall(r"(?m)^ +hard-stop-after (\d+)s$", CONFIGURATION.read_text())
    assert int(seconds) <= 5
