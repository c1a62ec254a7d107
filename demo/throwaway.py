"""The hub of `hubex demo --serve`, against which a vendor's CI runs its tests.

Invariant: a start keeps nothing of an earlier one: no key, no message and no invitation. Only AMQPS
and the pages can listen beyond loopback. See docs/reference/throw-away-hub.md.
"""

import ipaddress
import re
import shutil
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, override

from clientlib.connect import ClientError
from demo.hub import ADDRESS, LOCK, DemoHub, Site
from deploy.local import LocalCluster, LocalClusterError
from deploy.local.entrance import Entrance
from deploy.local.layout import Layout
from deploy.local.ports import Ports, free_base_port, is_port_taken
from router.settings.sections import host_and_port

EVERY_ADDRESS: Final = "0.0.0.0"  # noqa: S104
_HOST_NAME: Final = re.compile(r"(?!-)[\w-]{1,63}(\.[\w-]{1,63})*", re.ASCII)


@dataclass(frozen=True)
class Listening:
    """Where AMQP and the pages listen. A port of None means any free one.

    With `public_name`, both listen on every IPv4 address, and clients use that name. Raises
    ClientError if the values cannot work.
    """

    amqp_port: int | None = None
    pages_port: int | None = None
    public_name: str | None = None

    def __post_init__(self) -> None:
        if self.amqp_port is not None and self.amqp_port == self.pages_port:
            raise ClientError("--amqp-port and --pages-port are the same: give two ports")
        if self.public_name is not None and not _is_reachable_name(self.public_name):
            raise ClientError(
                f"clients cannot connect to {self.public_name!r}: "
                "give --expose this machine's name or IPv4 address, without a port"
            )

    @property
    def is_exposed(self) -> bool:
        return self.public_name is not None

    @property
    def address(self) -> str:
        """The address to listen on."""
        return EVERY_ADDRESS if self.is_exposed else ADDRESS

    @property
    def host(self) -> str:
        """The name that clients connect to."""
        return self.public_name or ADDRESS

    @property
    def fixed_ports(self) -> dict[str, int]:
        """The ports that the user has chosen, by their option."""
        ports = {"--amqp-port": self.amqp_port, "--pages-port": self.pages_port}
        return {option: port for option, port in ports.items() if port is not None}

    def check_ports(self) -> None:
        """Raise ClientError if a fixed port cannot be listened on."""
        for option, port in self.fixed_ports.items():
            try:
                if not is_port_taken(self.address, port):
                    continue
                problem = "is in use by another program"
            except PermissionError:
                problem = "is not allowed to this user"
            raise ClientError(f"port {port} {problem}: give another {option}, or leave it out")


def _is_reachable_name(name: str) -> bool:
    try:
        return not ipaddress.IPv4Address(name).is_unspecified
    except ValueError:
        return bool(_HOST_NAME.fullmatch(name))


class ThrowawayHub(DemoHub):
    """A demo hub that starts from an empty folder, and listens where it is told to."""

    def __init__(
        self, root: Path, say: Callable[[str], None], *, tls: bool, site: Site, listening: Listening
    ) -> None:
        """Describe the hub without starting it. Raises ClientError if it is exposed without TLS."""
        if listening.is_exposed and not tls:
            raise ClientError("--expose needs certificates: leave out --no-tls")
        super().__init__(root, say, tls=tls, site=site)
        self.listening = listening
        self.entrance: Entrance

    @override
    def start(self) -> None:
        """Start the router and the watch while the broker boots, and then apply the topology.

        Both wait for the first directory. The ordinary demo cannot start them so early, because
        its router would route by the directory of an earlier run.
        """
        # The pages come first and alone: on two cores, the broker's boot needs one for itself.
        self.wait_ready()
        self._start_router()
        self.start_watch()
        self._wait_for_broker()
        self._apply_topology()

    @override
    def check(self) -> None:
        """Raise LocalClusterError if the broker or a process of the hub has ended.

        Nothing starts them again, so a job must not go on waiting for its messages.
        """
        (node,) = self.cluster.nodes
        if not node.processes():
            raise LocalClusterError(f"the broker has ended: see {node.folder / 'log'}")
        super().check()

    @override
    def _cluster(self) -> LocalCluster:
        """Remove what an earlier start has left, and return a new broker."""
        # This comes first, because the broker of a killed demo may still hold the fixed ports.
        LocalCluster.open(self._root, self._site.name).down()
        self._empty_folder()
        listening = self.listening
        listening.check_ports()
        ports = Ports(free_base_port(listening.address, avoided=listening.fixed_ports.values()))
        amqp_port = listening.amqp_port or ports.amqp
        self.entrance = Entrance(listening.address, amqp_port, listening.host)
        return LocalCluster(
            self._root,
            base_port=ports.base,
            layout=Layout(tls=self._tls),
            name=self._site.name,
            entrance=self.entrance,
        )

    def _empty_folder(self) -> None:
        for path in self.folder.iterdir():
            if path.is_dir(follow_symlinks=False):
                shutil.rmtree(path)
            elif path.name != LOCK:
                path.unlink()

    @override
    def _settings(self) -> dict[str, dict[str, Any]]:
        host = self.listening.host
        pages_port = self.listening.pages_port or self.cluster.ports.ihm_http
        settings = super()._settings()
        settings["broker"] = {"public_address": host_and_port(host, self.entrance.port)}
        settings["ihm"] |= {
            "host": self.listening.address,
            "port": pages_port,
            "url": f"http://{host_and_port(host, pages_port)}",
        }
        return settings
