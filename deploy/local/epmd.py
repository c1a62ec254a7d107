"""Runs epmd, the port mapper through which Erlang nodes find each other.

A cluster has one epmd for all nodes, or one in each network namespace.
"""

import socket
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from deploy.local import processes
from deploy.local.broker_command import find_broker
from deploy.local.ports import Ports
from deploy.local.processes import LocalClusterError, Process, Service, wait_free

EPMD: Final = "epmd"
NAMES_REQUEST: Final = b"\x00\x01n"
PORT_BYTES: Final = 4


class Epmd(Service):
    """The epmd that listens on these addresses.

    `enter` is the command prefix that runs a program in their network namespace.
    """

    stop_seconds = 10.0

    def __init__(
        self,
        addresses: Sequence[str],
        ports: Ports,
        folder: Path,
        tag: str,
        environment: Mapping[str, str],
        enter: Sequence[str],
    ) -> None:
        super().__init__(tag)
        self.addresses = addresses
        self.port = ports.epmd
        self._folder = folder
        self._enter = enter
        self.name = f"{EPMD}@{addresses[0]}" if enter else EPMD
        self._environment = {
            **environment,
            processes.TAG: tag,
            processes.ROLE: f"{EPMD}@{addresses[0]}",
        }

    def processes(self) -> list[Process]:
        """Return the epmd processes on these addresses, even if a node or a tool started them."""
        return [
            found
            for found in processes.find(self._tag)
            if found.program == EPMD and found.role.rpartition("@")[2] in self.addresses
        ]

    def ensure_up(self) -> None:
        """Start epmd unless it answers. A frozen epmd is resumed, and a silent one is replaced."""
        self.sigcont()
        if self.processes() and self._answers():
            return
        self.kill9()
        wait_free((address, self.port) for address in self.addresses)
        epmd = find_broker().command(EPMD)
        command = [
            *self._enter,
            *epmd,
            "-port",
            str(self.port),
            "-address",
            ",".join(self.addresses),
        ]
        log = self._folder / "epmd.log"
        processes.spawn(command, self._environment, folder=self._folder, log=log)
        deadline = time.monotonic() + self.stop_seconds
        while not self._answers():
            if time.monotonic() > deadline:
                raise LocalClusterError(f"epmd does not start: see {log}")
            time.sleep(processes.POLL_SECONDS)

    def _answers(self) -> bool:
        return registered_names(self.addresses[0], self.port) is not None


def registered_names(address: str, port: int) -> set[str] | None:
    """Return the node names (without `@host`) that an epmd knows, or None if it does not answer."""
    try:
        with socket.create_connection((address, port), timeout=2) as connection:
            connection.sendall(NAMES_REQUEST)
            answer = b""
            while piece := connection.recv(4096):
                answer += piece
    except OSError:
        return None
    # A line each: "name hubex at port 25603"
    lines = answer[PORT_BYTES:].decode(errors="replace").splitlines()
    return {words[1] for line in lines if len(words := line.split()) > 1}
