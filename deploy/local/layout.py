"""Assigns an address to each part of a cluster. The ports are the same on every address.

No part can be reached from outside this machine: the addresses are on loopback, or on a bridge to
which no physical interface is attached.
"""

import ipaddress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final, Self

from deploy.local.ports import BLOCK, LOWEST, free_base_port

NODES: Final = 3
"""The size of a cluster: the fewest nodes that keep a majority when one is down."""
BRIDGES: Final = ipaddress.IPv4Network("198.18.0.0/15")
"""The addresses for the clusters' bridges. RFC 2544 reserves this range for benchmarks."""
BRIDGE_BITS: Final = 28
"""The prefix length of a cluster's network, which so has 14 usable addresses."""


@dataclass(frozen=True)
class Layout:
    """The addresses of a cluster with one node or three.

    `balancer` and `admin` are HAProxy's addresses for AMQP and management, if it has one. `host` is
    this machine's address on the bridge, if each part has its own network namespace. With `tls`,
    users log in by certificate.
    """

    nodes: tuple[str, ...] = ("127.0.0.1",)
    balancer: str = ""
    admin: str = ""
    host: str = ""
    tls: bool = False

    def __post_init__(self) -> None:
        if len(self.nodes) not in (1, NODES):
            raise ValueError(f"a cluster has one node or {NODES}")
        if bool(self.balancer) != bool(self.admin) or (self.balancer and len(self.nodes) != NODES):
            raise ValueError(f"the balancer has two addresses, and {NODES} nodes behind it")
        if len(set(self.addresses)) != len(self.addresses):
            raise ValueError("each part has an address of its own")
        for address in self.addresses:
            if not _private(ipaddress.IPv4Address(address), bool(self.host)):
                raise ValueError(
                    f"{address} is not {'on the bridge' if self.host else 'a loopback address'}"
                )

    @classmethod
    def loopback(cls, *, balancer: bool = False) -> Self:
        """Place three nodes on 127.0.0.11 to 127.0.0.13.

        The load balancer gets 127.0.0.10, and its admin frontend 127.0.0.9.
        """
        return cls(
            ("127.0.0.11", "127.0.0.12", "127.0.0.13"),
            *(("127.0.0.10", "127.0.0.9") if balancer else ()),
        )

    @classmethod
    def bridged(cls, base_port: int, *, balancer: bool = False) -> Self:
        """Place three nodes in network namespaces, on the bridge that belongs to `base_port`."""
        first = BRIDGES.network_address + (base_port - LOWEST) // BLOCK * 2 ** (32 - BRIDGE_BITS)
        host, *nodes = (str(first + offset) for offset in (1, 11, 12, 13))
        return cls(
            tuple(nodes), *((str(first + 10), str(first + 9)) if balancer else ("", "")), host=host
        )

    @property
    def addresses(self) -> tuple[str, ...]:
        return tuple(
            address for address in (*self.nodes, self.balancer, self.admin, self.host) if address
        )

    @property
    def network(self) -> str:
        """The network that may use the balancer's admin frontend."""
        if not self.host:
            return "127.0.0.0/8"
        return str(ipaddress.IPv4Interface(f"{self.host}/{BRIDGE_BITS}").network)

    @property
    def shape(self) -> Shape:
        shape = Shape(len(self.nodes), lb=bool(self.balancer), netns=bool(self.host), tls=self.tls)
        usual = self.host or shape.layout(LOWEST).nodes == self.nodes
        return shape if usual else replace(shape, addresses=self.nodes)


@dataclass(frozen=True)
class Shape:
    """The options with which a cluster is created.

    `lb` puts HAProxy in front of the nodes. `netns` gives each part a network namespace. `tls`
    makes users log in by certificate instead of password. `addresses` replaces the usual addresses
    of the nodes.
    """

    nodes: int = 1
    lb: bool = False
    netns: bool = False
    tls: bool = False
    addresses: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        if self.nodes not in (1, NODES) or (self.nodes == 1 and (self.lb or self.netns)):
            raise ValueError(
                f"a cluster has one node or {NODES}; a balancer and namespaces are for {NODES}"
            )
        if self.addresses and (self.netns or len(self.addresses) != self.nodes):
            raise ValueError("there is an address for each node, and none to choose in namespaces")

    def __str__(self) -> str:
        options = ((self.lb, " --lb"), (self.netns, " --netns"), (not self.tls, " --no-tls"))
        extras = "".join(text for given, text in options if given)
        addresses = "".join(f" --address {address}" for address in self.addresses)
        return f"--nodes {self.nodes}{extras}{addresses}"

    def layout(self, base_port: int) -> Layout:
        """Return the layout for this shape.

        Raises ValueError if one of `addresses` is not on loopback.
        """
        if self.netns:
            layout = Layout.bridged(base_port, balancer=self.lb)
        else:
            layout = Layout() if self.nodes == 1 else Layout.loopback(balancer=self.lb)
        return replace(layout, nodes=self.addresses or layout.nodes, tls=self.tls)

    def free_base_port(self, preferred: int | None = None) -> int:
        """Return the start of a block of ports that is free on all addresses of this shape."""
        if not self.netns:
            # epmd is on 127.0.0.1 too, and the hub.
            return free_base_port(
                *{"127.0.0.1", *self.layout(LOWEST).addresses}, preferred=preferred
            )
        while bridge_exists(base := free_base_port("127.0.0.1", preferred=preferred)):
            preferred = None
        return base


def bridge_name(base_port: int) -> str:
    """Derive the bridge's name from the base port, which makes it unique on this machine."""
    return f"hubex{base_port}"


def bridge_exists(base_port: int) -> bool:
    return Path("/sys/class/net", bridge_name(base_port)).exists()


def _private(address: ipaddress.IPv4Address, bridged: bool) -> bool:
    return address in BRIDGES if bridged else address.is_loopback
