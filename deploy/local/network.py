"""Gives each part of a cluster a network namespace on a bridge, so that links can be cut.

A cut is silent, like a failed switch: each side gets a false hardware address for the other, so
packets vanish without an error.
"""

import ipaddress
import os
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from deploy.local.layout import BRIDGE_BITS, Layout, bridge_exists, bridge_name
from deploy.local.processes import LocalClusterError, output_of

NAMESPACES: Final = Path("/run/netns")
NOBODY: Final = "02:00:00:00:00:00"
INSIDE: Final = "eth0"
COMMAND_SECONDS: Final = 20.0


def check_namespaces() -> None:
    """Raise LocalClusterError unless a network namespace with a bridge can be created.

    The check creates one, because in a container even root may not be allowed to.
    """
    if os.geteuid() != 0 or not shutil.which("ip") or not shutil.which("nsenter"):
        raise LocalClusterError(
            "network namespaces need root and the commands ip and nsenter (Debian: iproute2)"
        )
    name = f"hubex-try-{os.getpid()}"
    try:
        _ip("netns", "add", name)
        try:
            _ip("-n", name, "link", "add", "hubex-try", "type", "bridge")
        finally:
            _ip("netns", "delete", name)
    except LocalClusterError as error:
        raise LocalClusterError(f"network namespaces cannot be made here: {error}") from None


class Network:
    """The bridge and the namespaces of a cluster. Methods block and raise LocalClusterError.

    `tag` is written on the bridge last, so that a half-built network is never taken for a complete
    one. `host` is this machine's address on the bridge, from which routers and clients connect.
    """

    def __init__(self, base_port: int, layout: Layout, tag: str) -> None:
        self._tag = tag
        self.host = layout.host
        self.base_port = base_port
        self._bridge = bridge_name(base_port)
        # Each namespace has a node, or both frontends of the balancer.
        parts: list[tuple[str, ...]] = [(address,) for address in layout.nodes]
        if layout.balancer:
            parts.append((layout.balancer, layout.admin))
        self._parts = {self._name(number): addresses for number, addresses in enumerate(parts, 1)}

    def enter(self, address: str) -> list[str]:
        """Return the command prefix that runs a program in this address's namespace.

        The program keeps the pid of the prefix's process.
        """
        return ["nsenter", f"--net={NAMESPACES / self._where(address)}", "--"]

    def whole(self) -> bool:
        """Return whether all namespaces exist, and the bridge exists with this cluster's tag."""
        return self._alias() == self._tag and all(
            (NAMESPACES / name).exists() for name in self._parts
        )

    def make(self) -> None:
        """Create the network from scratch. No process may be running in it."""
        check_namespaces()
        if self._alias() not in (None, "", self._tag):
            raise LocalClusterError(
                f"the bridge {self._bridge} is another cluster's: take another port block"
            )
        self.remove()
        _ip("link", "add", self._bridge, "type", "bridge")
        _ip("address", "add", f"{self.host}/{BRIDGE_BITS}", "dev", self._bridge)
        _ip("link", "set", self._bridge, "up")
        for name, addresses in self._parts.items():
            self._make_part(name, addresses)
        _ip("link", "set", self._bridge, "alias", self._tag)

    def remove(self) -> None:
        """Remove whatever exists of the network, unless the bridge is another cluster's."""
        if self._alias() not in ("", self._tag):
            return
        # Links are deleted first: with its namespace, a link would go only after the last process
        # in it.
        for name in self._parts:
            _delete_link(name)
            if (NAMESPACES / name).exists():
                _ip("netns", "delete", name)
        _ip("link", "delete", self._bridge)

    def partition(self, one: str, other: str) -> None:
        """Cut the connection between two addresses in both directions, until `heal`."""
        for here, there in ((one, other), (other, one)):
            unreachable = ("lladdr", NOBODY, "nud", "permanent")
            self._neighbours(here, "replace", there, *unreachable, "dev", self._device(here))

    def heal(self) -> None:
        """Undo every partition."""
        for here, there in self._cuts():
            self._neighbours(here, "delete", there, "dev", self._device(here))

    # ---- inside ----------------------------------------------------------------------------------

    def _name(self, number: int) -> str:
        """Return the name of a namespace and of its link on the bridge: at most 15 characters."""
        return f"{self._bridge}-{number}"

    def _where(self, address: str) -> str:
        """Return the namespace of an address."""
        return next(name for name, addresses in self._parts.items() if address in addresses)

    def _alias(self) -> str | None:
        """Return the bridge's alias, or None if there is no bridge."""
        if not bridge_exists(self.base_port):
            return None
        return Path("/sys/class/net", self._bridge, "ifalias").read_text().rstrip("\n")

    def _make_part(self, name: str, addresses: tuple[str, ...]) -> None:
        _ip("netns", "add", name)
        peer = ("peer", "name", INSIDE, "netns", name)
        _ip("link", "add", name, "type", "veth", *peer)
        _ip("link", "set", name, "master", self._bridge, "up")
        for address in addresses:
            _ip("-n", name, "address", "add", f"{address}/{BRIDGE_BITS}", "dev", INSIDE)
        _ip("-n", name, "link", "set", "lo", "up")
        _ip("-n", name, "link", "set", INSIDE, "up")

    def _device(self, address: str) -> str:
        return self._bridge if address == self.host else INSIDE

    def _neighbours(self, here: str, *words: str) -> str:
        """Run `ip neighbour` in the namespace of the address `here`."""
        inside = () if here == self.host else ("-n", self._where(here))
        return _ip(*inside, "neighbour", *words)

    def _cuts(self) -> Iterator[tuple[str, str]]:
        for here in (self.host, *(addresses[0] for addresses in self._parts.values())):
            # A line each: "198.18.0.12 lladdr 02:00:00:00:00:00 PERMANENT"
            for line in self._neighbours(
                here, "show", "nud", "permanent", "dev", self._device(here)
            ).splitlines():
                words = line.split()
                if NOBODY in words and ipaddress.ip_address(words[0]).version == 4:
                    yield here, words[0]


def _delete_link(name: str) -> None:
    """Delete a link, if it exists.

    The link of a deleted namespace can vanish at any moment, because the kernel removes it later.
    """
    try:
        _ip("link", "delete", name)
    except LocalClusterError:
        if Path("/sys/class/net", name).exists():
            raise


def _ip(*words: str) -> str:
    return output_of(["ip", *words], f"ip {' '.join(words)}", COMMAND_SECONDS)
