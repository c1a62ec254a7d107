"""Runs HAProxy in front of the nodes, with the configuration of deploy/haproxy.

The local addresses and ports are passed in environment variables. HAProxy runs as a single process,
so that one signal reaches all of it.
"""

import csv
import os
import shutil
import socket
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from deploy.local import processes
from deploy.local.broker_files import install
from deploy.local.layout import Layout
from deploy.local.ports import Ports, is_port_taken
from deploy.local.processes import LocalClusterError, Process, Service, wait_free

HAPROXY: Final = "haproxy"
CONFIGURATION: Final = Path(__file__).parents[1] / HAPROXY / "haproxy.cfg"
BACKENDS: Final = ("amqp", "admin")
SERVING_SECONDS: Final = 30.0
"""How long to wait until HAProxy uses a node. That needs three good checks, or three seconds."""


def haproxy() -> str:
    """Return the path of HAProxy. Raises LocalClusterError."""
    # Debian installs it in a folder that only root's PATH has.
    found = shutil.which(
        HAPROXY, path=f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/usr/local/sbin"
    )
    if not found:
        raise LocalClusterError(
            "HAProxy is not installed (apt-get install --no-install-recommends haproxy)"
        )
    return found


class Balancer(Service):
    """The load balancer of a cluster, which keeps all its state under `folder`.

    Methods block and raise LocalClusterError.
    """

    name = HAPROXY
    stop_seconds = 10.0

    def __init__(
        self, layout: Layout, ports: Ports, folder: Path, tag: str, enter: Sequence[str]
    ) -> None:
        super().__init__(tag)
        self.address = layout.balancer
        self.admin_address = layout.admin
        self.folder = folder
        self._layout = layout
        self._ports = ports
        self._enter = enter

    def install(self) -> bool:
        """Write HAProxy's files. Return whether any changed, in which case HAProxy must restart."""
        self.folder.mkdir(exist_ok=True)
        changed = [
            install(self.folder / "haproxy.cfg", CONFIGURATION.read_text(encoding="utf-8")),
            install(self._allowed, f"{self._layout.network}\n"),
        ]
        return any(changed)

    def processes(self) -> list[Process]:
        return [found for found in processes.find(self._tag) if found.role == self.name]

    def start(self) -> None:
        """Start HAProxy if it is down, or resume it if it is frozen.

        Do not wait for its health checks of the nodes.
        """
        if not self.processes():
            self._start()
        self.sigcont()

    def ensure_up(self) -> None:
        """Start HAProxy, and wait until it uses every node for AMQP and management.

        If that does not happen in time, restart HAProxy once. After a second failure, leave it
        stopped and raise LocalClusterError.
        """
        # A node's check listens a moment after the node serves. HAProxy would take that node out,
        # and cut its clients.
        deadline = time.monotonic() + SERVING_SECONDS
        while time.monotonic() < deadline and not all(
            is_port_taken(node, self._ports.check) for node in self._layout.nodes
        ):
            time.sleep(2 * processes.POLL_SECONDS)
        for _ in range(2):
            self.start()
            deadline = time.monotonic() + SERVING_SECONDS
            while time.monotonic() < deadline and self.processes():
                if self.serves():
                    return
                time.sleep(2 * processes.POLL_SECONDS)
            self.kill9()
        tail = self._log.read_text(encoding="utf-8", errors="replace").splitlines()[-1:]
        raise LocalClusterError(f"HAProxy does not start: see {self._log}, which ends with {tail}")

    def serves(self) -> bool:
        """Return whether HAProxy uses every node."""
        found = self.servers()
        return len(found) == 2 * len(self._layout.nodes) and all(
            state.startswith("UP") for state in found.values()
        )

    def servers(self) -> dict[str, str]:
        """Return the state of each server, like `{"amqp/node1": "UP"}`.

        Return {} if HAProxy does not answer. A server that is failing its checks is "UP 1/2".
        Backup servers are left out.
        """
        try:
            table = self._ask("show stat")
        except OSError:
            return {}
        rows = (
            row
            for row in csv.DictReader(table.removeprefix("# ").splitlines())
            if row["pxname"] in BACKENDS
        )
        return {
            f"{row['pxname']}/{row['svname']}": row["status"]
            for row in rows
            if row["svname"].startswith("node")
        }

    # ---- inside ----------------------------------------------------------------------------------

    @property
    def _allowed(self) -> Path:
        return self.folder / "admin-networks"

    @property
    def _log(self) -> Path:
        return self.folder / "haproxy.log"

    def _start(self) -> None:
        wait_free(((self.address, self._ports.amqp), (self.admin_address, self._ports.management)))
        command = [*self._enter, haproxy(), "-db", "-f", str(self.folder / "haproxy.cfg")]
        processes.spawn(command, self._environment(), folder=self.folder, log=self._log)

    def _environment(self) -> dict[str, str]:
        nodes = {
            f"HUBEX_NODE_{number}": address for number, address in enumerate(self._layout.nodes, 1)
        }
        return {
            **nodes,
            "HUBEX_LB": self.address,
            "HUBEX_AMQP_PORT": str(self._ports.amqp),
            "HUBEX_LB_ADMIN": self.admin_address,
            "HUBEX_ADMIN_PORT": str(self._ports.management),
            "HUBEX_CHECK_PORT": str(self._ports.check),
            "HUBEX_LB_ADMIN_ALLOW": self._allowed.name,
            # Both are in its working directory: the path of a socket has at most 107 bytes.
            "HUBEX_LB_SOCKET": "socket",
            "HUBEX_LB_UNPRIVILEGED": "yes",
            processes.TAG: self._tag,
            processes.ROLE: self.name,
        }

    def _ask(self, command: str) -> str:
        """Send a command to the statistics socket and return the answer. Raises OSError."""
        folder = os.open(self.folder, os.O_PATH)
        try:
            with socket.socket(socket.AF_UNIX) as connection:
                connection.settimeout(2)
                connection.connect(f"/proc/self/fd/{folder}/socket")
                connection.sendall(f"{command}\n".encode())
                with connection.makefile("r", encoding="utf-8") as answer:
                    return answer.read()
        finally:
            os.close(folder)
