"""The local cluster: a private RabbitMQ with its own names, ports, cookie, epmd and data, on loopback or a bridge.

What runs is read from /proc (see `processes`), and `up` makes it what the files want. So `up` may be called at any
time, also after something was killed, and by two commands at once.
"""

import json
import shutil
import signal
import urllib.error
import urllib.parse
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final, Self

from deploy.local import broker_files, formation, maintenance, processes
from deploy.local.access import Access
from deploy.local.balancer import Balancer
from deploy.local.broker_command import VARIABLE, find_broker
from deploy.local.broker_files import install
from deploy.local.credentials import Certificates, Passwords
from deploy.local.epmd import Epmd
from deploy.local.layout import Layout, Shape
from deploy.local.network import Network
from deploy.local.node import Node
from deploy.local.ports import DEFAULT_BASE_PORT, Ports
from deploy.local.processes import LocalClusterError
from router.settings.files import locked

NODE_NAME: Final = "hubex"
HOME: Final = "home"
REGISTER_SECONDS: Final = 15.0
"""For a node to register with an epmd that was started again."""
END_SECONDS: Final = 10.0


class DataOfAnotherVersion(LocalClusterError):
    """Another version of RabbitMQ made the cluster's data. Nothing was started or changed."""

    def __init__(self, name: str, made_by: str, installed: str) -> None:
        maker = f"RabbitMQ {made_by}" if made_by else "an unknown RabbitMQ"
        super().__init__(
            f"{name} has data of {maker}, and this is {installed}: hubex local down --wipe --name {name} removes them "
            f"with their messages; or name the tools of that RabbitMQ in {VARIABLE}"
        )


@dataclass(frozen=True)
class Status:
    """What runs now. `pids`: node, "epmd" or "haproxy" -> its pid. `behind`: server -> its state, by the balancer."""

    name: str
    serving: bool
    pids: dict[str, int]
    behind: dict[str, str]
    address: str
    amqp_port: int
    management_url: str
    folder: Path


@dataclass(frozen=True)
class Parts:
    """What a cluster is made of. `network` and `balancer` are None where the layout has none."""

    network: Network | None
    epmds: list[Epmd]
    nodes: list[Node]
    balancer: Balancer | None

    @classmethod
    def of(
        cls,
        layout: Layout,
        ports: Ports,
        folder: Path,
        tag: str,
        secrets: Passwords,
        certificates: Certificates | None,
    ) -> Self:
        """All state is under `folder`; `tag` marks the processes. Nothing is read or written."""
        network = Network(ports.base, layout, tag) if layout.host else None
        # One epmd for all nodes, because each takes 127.0.0.1 too; or one in each network namespace.
        groups = [(address,) for address in layout.nodes] if network else [layout.nodes]
        epmds: list[Epmd] = []
        nodes: list[Node] = []
        names = _names(layout)
        for addresses in groups:
            environment = broker_files.erlang_environment(folder / HOME, addresses, ports)
            enter = network.enter(addresses[0]) if network else []
            epmds.append(Epmd(addresses, ports, folder / HOME, tag, environment, enter))
            for address in addresses:
                place = folder / f"node-{address}"
                own = Ports(ports.base, len(nodes))
                nodes.append(Node(names, address, own, place, tag, environment, secrets, certificates, enter))
        return cls(network, epmds, nodes, _balancer(layout, ports, folder, tag, network))

    @property
    def served(self) -> list[Node | Balancer]:
        """The parts that have files of their own."""
        return [*self.nodes, *([self.balancer] if self.balancer else [])]


def _names(layout: Layout) -> dict[str, str]:
    """Address -> name of the node there. An epmd knows only what is before the @, which must therefore differ."""
    if len(layout.nodes) == 1:
        return {layout.nodes[0]: f"{NODE_NAME}@{layout.nodes[0]}"}
    return {address: f"{NODE_NAME}{number}@{address}" for number, address in enumerate(layout.nodes, 1)}


def _balancer(layout: Layout, ports: Ports, folder: Path, tag: str, network: Network | None) -> Balancer | None:
    if not layout.balancer:
        return None
    enter = network.enter(layout.balancer) if network else []
    return Balancer(layout, ports, folder / "balancer", tag, enter)


class LocalCluster(Access):
    """A private broker: one node, or three with or without a balancer. Nothing is started, written or read before `up`.

    Methods block; none may be called on an event loop. All raise LocalClusterError and BrokerNotFound. `nodes`,
    `balancer` and `network` (None where there is none) are its parts.
    """

    def __init__(self, root: Path, *, base_port: int, layout: Layout | None = None, name: str = "default") -> None:
        """`root` holds a folder for each cluster; `base_port` is the first of 20 ports, the same on each address.
        Raises ValueError for a name that is no plain folder name."""
        if not name.replace("-", "").replace("_", "").isalnum():
            raise ValueError("the name of a cluster has letters, digits, - and _ only")
        self.name = name
        self.folder = root.resolve() / name
        layout = layout or Layout()
        certificates = Certificates(self.folder / "pki") if layout.tls else None
        super().__init__(layout, Ports(base_port), Passwords(self.folder / "secrets"), certificates)
        self._tag = str(self.folder)
        self._parts = Parts.of(self.layout, self.ports, self.folder, self._tag, self._secrets, certificates)
        self.nodes, self.balancer, self.network = self._parts.nodes, self._parts.balancer, self._parts.network

    @classmethod
    def open(
        cls, root: Path, name: str = "default", shape: Shape | None = None, *, otherwise: Shape | None = None
    ) -> Self:
        """The cluster of this name, on the ports that it was made with; a new one gets free ports, and when no shape is
        asked for, that of `otherwise`. Raises LocalClusterError when it was made with another shape than is asked
        for."""
        made = root / name / "ports.json"
        if made.is_file():
            kept = json.loads(made.read_text())
            base_port = int(kept.pop("base"))
            layout = Layout(**kept | {"nodes": tuple(kept.get("nodes", Layout.nodes))})
            if shape not in (None, layout.shape):
                raise LocalClusterError(
                    f"{name} was made with {layout.shape}: hubex local down --wipe --name {name} removes it with its "
                    f"messages; or give this one another name"
                )
            return cls(root, base_port=base_port, layout=layout, name=name)
        return cls.new(
            root, name, shape or otherwise or Shape(), preferred=DEFAULT_BASE_PORT if name == "default" else None
        )

    @classmethod
    def new(cls, root: Path, name: str, shape: Shape, *, preferred: int | None = None) -> Self:
        """A cluster on free ports, on `preferred` when they are."""
        base_port = shape.free_base_port(preferred)
        return cls(root, base_port=base_port, layout=shape.layout(base_port), name=name)

    # ---- the whole -------------------------------------------------------------------------------

    def up(self) -> None:
        """Returns when all of it serves. Starts or mends what is down, frozen, drained or cut off. Raises
        DataOfAnotherVersion."""
        with self._locked():
            self._check_data()
            install(self.folder / "ports.json", json.dumps({"base": self.ports.base, **asdict(self.layout)}) + "\n")
            home = self.folder / HOME
            home.mkdir(mode=0o700, exist_ok=True)
            self._secrets.make(home)
            if self.certificates:
                self.certificates.make({node.short_name: self._hosts(node) for node in self.nodes})
            self._ensure_network()
            if any([part.install() for part in self._parts.served]):
                self._stop_all()
            for epmd in self._parts.epmds:
                epmd.ensure_up()
            for node in self.nodes:
                node.sigcont()  # a frozen one does not register
            for node in self.nodes:
                node.ensure_registered(REGISTER_SECONDS)
            formation.bring_up(self.nodes)
            if self.balancer:
                self.balancer.ensure_up()

    def down(self) -> None:
        """Ends the cluster's processes and keeps its data."""
        if self.folder.is_dir():
            with self._locked():
                self._stop_all()
                if self.network:
                    self.network.remove()

    def delete_data(self) -> None:
        """End the cluster's processes and delete the nodes' data. Ports, passwords and certificates stay."""
        with self._locked():
            self._stop_all()
            for node in self.nodes:
                node.delete_data()

    def destroy(self) -> None:
        """Kills the cluster and removes everything that it made."""
        if self.folder.is_dir():
            with self._locked():
                for part in self._parts.served:
                    part.kill9()
                self._stop_all()
                if self.network:
                    self.network.remove()
                shutil.rmtree(self.folder)

    def status(self) -> Status:
        """Waits for nothing but answers of the broker."""
        machines = {part.name: part.processes() for part in (*self._parts.served, *self._parts.epmds)}
        pids = {name: found[0].pid for name, found in machines.items() if found}
        serving = len(pids) == len(machines) and all(part.serves() for part in self._parts.served)
        behind = self.balancer.servers() if self.balancer else {}
        where = (self.address, self.amqp_port, self.management_url, self.folder)
        return Status(self.name, serving, pids, behind, *where)

    def pids(self) -> list[int]:
        """Every living process of the cluster, helpers and tools included."""
        return [found.pid for found in processes.find(self._tag)]

    def kill9_epmd(self) -> None:
        """`kill -9` of every epmd; `up` brings them back."""
        for epmd in self._parts.epmds:
            epmd.kill9()

    def ctl(self, *arguments: str) -> str:
        """Output of rabbitmqctl on the first node. It takes a second or two: the management API is faster."""
        return self.nodes[0].tool("rabbitmqctl", *arguments)

    def depths(self, vhost: str) -> dict[str, int | None]:
        """Queue -> messages, None for a queue that does not answer; asked of the queues themselves by rabbitmqctl. The
        management API of RabbitMQ 3.10 may never again know those of queues that a killed or cut-off node leads."""
        rows = self.ctl("list_queues", "--silent", "-p", vhost, "name", "messages").splitlines()
        return {name: int(depth) if depth.isdigit() else None for name, depth in (row.split("\t") for row in rows)}

    def leaders(self, vhost: str) -> dict[str, str]:
        """Quorum queue -> the node that leads it, from the first node's own table. The management API's list of queues
        took longer than its timeout on three busy nodes, also without statistics (measured on 3.10.8)."""
        listed = self.ctl(
            "eval",
            '[io:format("~s\\t~s~n", [element(4, amqqueue:get_name(Q)), Node])'
            f' || Q <- rabbit_amqqueue:list(<<"{vhost}">>), {{_, Node}} <- [amqqueue:get_pid(Q)]], ok.',
        )
        return dict(row.split("\t") for row in listed.splitlines() if "\t" in row)

    # ---- one node --------------------------------------------------------------------------------

    def node(self, which: str) -> Node:
        """By its number, from 1, or by its name, with or without the address."""
        for number, node in enumerate(self.nodes, 1):
            if which in (str(number), node.short_name, node.name):
                return node
        raise LocalClusterError(f"{self.name} has no node {which!r}: {', '.join(node.name for node in self.nodes)}")

    def leader(self, vhost: str, queue: str) -> Node:
        """The node that leads a quorum queue or a stream, by the first node that answers."""
        path = "/".join(urllib.parse.quote(part, safe="") for part in (vhost, queue))
        for node in self.nodes:
            try:
                found = node.api(f"queues/{path}")
                return self.node(found.get("leader") or found["node"])  # of a stream, the API calls it its node
            except (urllib.error.URLError, OSError, ValueError, KeyError):
                continue
        raise LocalClusterError(f"no node of {self.name} tells who leads {queue}")

    def drain(self, node: Node) -> None:
        """Puts a node into maintenance (see `maintenance`)."""
        with self._locked():
            maintenance.drain(node, self.nodes)

    def revive(self, node: Node) -> None:
        """Takes it back into service."""
        with self._locked():
            maintenance.revive(node)

    # ---- inside ----------------------------------------------------------------------------------

    def _check_data(self) -> None:
        """Refuse data of another release series, on which RabbitMQ would crash or which it would convert for good."""
        installed = find_broker().version()
        for node in self.nodes:
            made_by = node.data_version()
            if made_by is not None and made_by.split(".")[:2] != installed.split(".")[:2]:
                raise DataOfAnotherVersion(self.name, made_by, installed)

    def _hosts(self, node: Node) -> tuple[str, ...]:
        """All names that clients may reach a node by, also through the balancer."""
        return tuple(host for host in (node.address, self.layout.balancer, self.layout.admin, "localhost") if host)

    def _ensure_network(self) -> None:
        if not self.network:
            return
        if self.network.whole():
            self.network.heal()
        else:
            # Processes may still run in namespaces that were deleted.
            self._stop_all()
            self.network.make()

    @contextmanager
    def _locked(self) -> Iterator[None]:
        """One change at a time."""
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        with locked(self.folder):
            yield

    def _stop_all(self) -> None:
        if self.balancer:
            self.balancer.stop()
        formation.stop(self.nodes)
        # Whatever is left: epmd, tools, helpers.
        for found in (left := processes.find(self._tag)):
            processes.send(found, self._tag, signal.SIGKILL)
        processes.wait_gone(left, self._tag, END_SECONDS)
