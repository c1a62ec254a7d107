"""Assigns each cluster its own block of consecutive ports."""

import errno
import random
import socket
from collections.abc import Collection
from dataclasses import dataclass
from typing import Final

BLOCK: Final = 20
DEFAULT_BASE_PORT: Final = 25_600
# Below the ports that Linux gives to outgoing connections (32768 on).
LOWEST = 20_000
HIGHEST = 32_000
CONNECT_SECONDS: Final = 2.0


@dataclass(frozen=True)
class Ports:
    """The ports of the block that begins at `base`, for node number `node` (from 0)."""

    base: int
    node: int = 0

    @property
    def amqp(self) -> int:
        return self.base

    @property
    def management(self) -> int:
        return self.base + 1

    @property
    def prometheus(self) -> int:
        return self.base + 2

    @property
    def distribution(self) -> int:
        """The Erlang distribution port.

        Each node has its own, because epmd refuses the same port twice, even on different
        addresses.
        """
        return self.base + (3, 6, 7)[self.node]

    @property
    def epmd(self) -> int:
        return self.base + 4

    @property
    def hub_http(self) -> int:
        """The hub's `http.port` in configurations for this cluster."""
        return self.base + 5

    @property
    def watch_http(self) -> int:
        """The `watch.port` in configurations for this cluster."""
        return self.base + 8

    @property
    def ihm_http(self) -> int:
        """The web server's port (`ihm.port`) in configurations for this cluster."""
        return self.base + 9

    @property
    def check(self) -> int:
        """The port of the balancer's health check (deploy/rabbitmq/hubex/hubex_check.erl)."""
        return self.base + 10

    @property
    def tools(self) -> tuple[int, int]:
        """The first and last port on which tools such as rabbitmqctl may listen."""
        return self.base + 11, self.base + BLOCK - 1

    @property
    def of_node(self) -> tuple[int, ...]:
        return self.amqp, self.management, self.prometheus, self.distribution, self.check


def is_port_taken(address: str, port: int) -> bool:
    """Return whether a port is in use. For another network namespace, test by connecting."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((address, port))
            probe.listen(1)
        except OSError as error:
            if error.errno == errno.EADDRINUSE:
                return True
            if error.errno == errno.EADDRNOTAVAIL:
                return _answers(address, port)
            raise
    return False


def _answers(address: str, port: int) -> bool:
    try:
        with socket.create_connection((address, port), timeout=CONNECT_SECONDS):
            return True
    except OSError:
        return False


def free_base_port(
    *addresses: str, preferred: int | None = None, avoided: Collection[int] = ()
) -> int:
    """Return the first port of a block that is free on every address, and has no `avoided`.

    This is `preferred` if that block is free, or else a random one. Raises OSError if none of 100
    random blocks is free.
    """
    candidates = random.sample(range(LOWEST, HIGHEST, BLOCK), 100)
    for base in [preferred, *candidates] if preferred else candidates:
        if not any(
            base + offset in avoided or is_port_taken(address, base + offset)
            for address in addresses
            for offset in range(BLOCK)
        ):
            return base
    raise OSError(errno.EADDRINUSE, f"no {BLOCK} free ports in a row on {', '.join(addresses)}")
