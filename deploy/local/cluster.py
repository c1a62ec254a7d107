"""The local cluster: a private RabbitMQ for trying, testing and measuring.

It has its own node names, ports, cookie, epmd and data, and listens on loopback or on a bridge.
Only an `Entrance` listens elsewhere.

`up` reads from /proc which parts are running (see `processes`), and starts or restarts whatever
does not match the cluster's files. So `up` may be called at any time: after a process was killed,
or by two commands at once.
"""

import json
import shutil
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final, Self

from deploy.local import broker_files, formation, processes
from deploy.local.access import ClusterAccess
from deploy.local.balancer import Balancer
from deploy.local.broker_command import VARIABLE, find_broker
from deploy.local.broker_files import install
from deploy.local.credentials import Certificates, Passwords
from deploy.local.entrance import Entrance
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
"""The time that a node has to register with a restarted epmd."""
END_SECONDS: Final = 10.0


class DataOfAnotherVersion(LocalClusterError):
    """Another version of RabbitMQ made the cluster's data. Nothing was started or changed."""

    def __init__(self, name: str, made_by: str, installed: str) -> None:
        maker = f"RabbitMQ {made_by}" if made_by else "an unknown RabbitMQ"
        super().__init__(
            f"{name} has data of {maker}, and this is {installed}: hubex local down --wipe --name "
            f"{name} removes them with their messages; or name the tools of that RabbitMQ in "
            f"{VARIABLE}"
        )


@dataclass(frozen=True)
class ClusterStatus:
    """The state of a cluster.

    `pids` has the pid of each running node, epmd and HAProxy, by name. `behind` has the state of
    each node as the balancer sees it, and is empty if no balancer answers.
    """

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
    """The parts of a cluster. `network` and `balancer` are None if the layout has none."""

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
        entrance: Entrance | None,
    ) -> Self:
        """Create the objects for the parts, without touching the disk.

        The parts keep their state under `folder`, and `tag` identifies their processes.
        """
        network = Network(ports.base, layout, tag) if layout.host else None
        # One epmd for all nodes, because every epmd also binds 127.0.0.1. With network
        # namespaces, each node has its own.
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
                nodes.append(
                    Node(
                        names=names,
                        address=address,
                        ports=own,
                        folder=place,
                        tag=tag,
                        environment=environment,
                        secrets=secrets,
                        certificates=certificates,
                        enter=enter,
                        entrance=entrance,
                    )
                )
        return cls(network, epmds, nodes, _balancer(layout, ports, folder, tag, network))

    @property
    def served(self) -> list[Node | Balancer]:
        """The nodes and the balancer, which are the parts with configuration files."""
        return [*self.nodes, *([self.balancer] if self.balancer else [])]


def _names(layout: Layout) -> dict[str, str]:
    """Return the node name for each address.

    The names differ before the @, because epmd knows only that part.
    """
    if len(layout.nodes) == 1:
        return {layout.nodes[0]: f"{NODE_NAME}@{layout.nodes[0]}"}
    return {
        address: f"{NODE_NAME}{number}@{address}" for number, address in enumerate(layout.nodes, 1)
    }


def _balancer(
    layout: Layout, ports: Ports, folder: Path, tag: str, network: Network | None
) -> Balancer | None:
    if not layout.balancer:
        return None
    enter = network.enter(layout.balancer) if network else []
    return Balancer(layout, ports, folder / "balancer", tag, enter)


class LocalCluster(ClusterAccess):
    """A private broker: one node, or three with or without a balancer.

    Nothing is started, written or read before `up`. Methods block, so none may be called on an
    event loop. All raise LocalClusterError and BrokerNotFound. The cluster's parts are `nodes`,
    `epmds`, `balancer` and `network`; the last two may be None.
    """

    def __init__(
        self,
        root: Path,
        *,
        base_port: int,
        layout: Layout | None = None,
        name: str = "default",
        entrance: Entrance | None = None,
    ) -> None:
        """Describe a cluster in `root/name` that uses 20 ports from `base_port`.

        `entrance` is for a single node. Raises ValueError if the name is not safe as the name of a
        folder.
        """
        if not name.replace("-", "").replace("_", "").isalnum():
            raise ValueError("the name of a cluster has letters, digits, - and _ only")
        self.name = name
        self.folder = root.resolve() / name
        layout = layout or Layout()
        certificates = Certificates(self.folder / "pki") if layout.tls else None
        super().__init__(layout, Ports(base_port), Passwords(self.folder / "secrets"), certificates)
        self._tag = str(self.folder)
        self._entrance = entrance
        self._parts = Parts.of(
            self.layout, self.ports, self.folder, self._tag, self._secrets, certificates, entrance
        )
        self.nodes = self._parts.nodes
        self.epmds = self._parts.epmds
        self.balancer = self._parts.balancer
        self.network = self._parts.network

    @classmethod
    def open(
        cls,
        root: Path,
        name: str = "default",
        shape: Shape | None = None,
        *,
        otherwise: Shape | None = None,
    ) -> Self:
        """Return the existing cluster of this name, or else a new one on free ports.

        A new cluster gets `shape`, or else `otherwise`. Raises LocalClusterError if `shape` is
        given and the existing cluster has a different one.
        """
        ports_file = root / name / "ports.json"
        if ports_file.is_file():
            kept = json.loads(ports_file.read_text())
            base_port = int(kept.pop("base"))
            layout = Layout(**kept | {"nodes": tuple(kept.get("nodes", Layout.nodes))})
            if shape not in (None, layout.shape):
                raise LocalClusterError(
                    f"{name} was made with {layout.shape}: "
                    f"hubex local down --wipe --name {name} removes it with its "
                    f"messages; or give this one another name"
                )
            return cls(root, base_port=base_port, layout=layout, name=name)
        return cls.new(
            root,
            name,
            shape or otherwise or Shape(),
            preferred=DEFAULT_BASE_PORT if name == "default" else None,
        )

    @classmethod
    def new(cls, root: Path, name: str, shape: Shape, *, preferred: int | None = None) -> Self:
        """Return a new cluster on free ports, starting at `preferred` if possible."""
        base_port = shape.free_base_port(preferred)
        return cls(root, base_port=base_port, layout=shape.layout(base_port), name=name)

    # ---- the whole -------------------------------------------------------------------------------

    def up(self) -> None:
        """Start or repair every part that is down, frozen or cut off.

        If a configuration file has changed, the whole cluster is restarted. Return when all parts
        serve. Raises DataOfAnotherVersion.
        """
        with self._locked():
            self._prepare()
            self._finish()

    def begin_up(self) -> None:
        """Do the first half of `up`: return as soon as the credentials exist and the boot begins.

        A node's boot takes seconds and uses one core, so the caller can work until `finish_up`.
        """
        with self._locked():
            self._prepare()
            formation.begin(self.nodes)

    def finish_up(self) -> None:
        """After `begin_up`, return when all parts serve."""
        with self._locked():
            self._finish()

    def down(self) -> None:
        """Stop the cluster's processes and remove its network namespaces, but keep its data."""
        if self.folder.is_dir():
            with self._locked():
                self._stop_all()
                if self.network:
                    self.network.remove()

    def delete_data(self) -> None:
        """Stop the cluster and delete the nodes' data. Ports and credentials stay."""
        with self._locked():
            self._stop_all()
            for node in self.nodes:
                node.delete_data()

    def destroy(self) -> None:
        """Kill the cluster and remove everything that it created."""
        if self.folder.is_dir():
            with self._locked():
                for part in self._parts.served:
                    part.kill9()
                self._stop_all()
                if self.network:
                    self.network.remove()
                shutil.rmtree(self.folder)

    def status(self) -> ClusterStatus:
        """Return the cluster's current state, without waiting for it to come up."""
        machines = {part.name: part.processes() for part in (*self._parts.served, *self.epmds)}
        pids = {name: found[0].pid for name, found in machines.items() if found}
        serving = len(pids) == len(machines) and all(part.serves() for part in self._parts.served)
        behind = self.balancer.servers() if self.balancer else {}
        where = (self.address, self.amqp_port, self.management_url, self.folder)
        return ClusterStatus(self.name, serving, pids, behind, *where)

    def pids(self) -> list[int]:
        """Return the pid of every process of the cluster, including helpers and tools."""
        return [found.pid for found in processes.find(self._tag)]

    def ctl(self, *arguments: str) -> str:
        """Run rabbitmqctl on the first node, and return its output.

        This takes seconds; the management API is faster.
        """
        return self.nodes[0].tool("rabbitmqctl", *arguments)

    def depths(self, vhost: str) -> dict[str, int | None]:
        """Return the message count of each queue, or None for a queue that does not answer.

        This uses rabbitmqctl, which asks the queues. The management API has only their last
        statistics, which are stale after a leader was killed or cut off.
        """
        rows = self.ctl("list_queues", "--silent", "-p", vhost, "name", "messages").splitlines()
        return {
            name: int(depth) if depth.isdigit() else None
            for name, depth in (row.split("\t") for row in rows)
        }

    def leaders(self, vhost: str) -> dict[str, str]:
        """Return the leader node of each quorum queue, from the first node's own table.

        This uses rabbitmqctl, because the management API's list of queues can time out on busy
        nodes, even without statistics.
        """
        listed = self.ctl(
            "eval",
            '[io:format("~s\\t~s~n", [element(4, amqqueue:get_name(Q)), Node])'
            f' || Q <- rabbit_amqqueue:list(<<"{vhost}">>), '
            f"{{_, Node}} <- [amqqueue:get_pid(Q)]], ok.",
        )
        return dict(row.split("\t") for row in listed.splitlines() if "\t" in row)

    # ---- one node --------------------------------------------------------------------------------

    def node(self, which: str) -> Node:
        """Find a node by its number, counted from 1, or by its name with or without the address."""
        for number, node in enumerate(self.nodes, 1):
            if which in (str(number), node.short_name, node.name):
                return node
        raise LocalClusterError(
            f"{self.name} has no node {which!r}: {', '.join(node.name for node in self.nodes)}"
        )

    # ---- inside ----------------------------------------------------------------------------------

    def _prepare(self) -> None:
        """Write the cluster's files, and repair all that the nodes need for their start."""
        self._check_data()
        install(
            self.folder / "ports.json",
            json.dumps({"base": self.ports.base, **asdict(self.layout)}) + "\n",
        )
        home = self.folder / HOME
        home.mkdir(mode=0o700, exist_ok=True)
        self._secrets.make(home)
        if self.certificates:
            self.certificates.make({node.short_name: self._hosts(node) for node in self.nodes})
        self._ensure_network()
        if any([part.install() for part in self._parts.served]):
            self._stop_all()
        for epmd in self.epmds:
            epmd.ensure_up()
        for node in self.nodes:
            node.sigcont()  # A frozen node cannot register with epmd.
        for node in self.nodes:
            node.ensure_registered(REGISTER_SECONDS)

    def _finish(self) -> None:
        formation.bring_up(self.nodes)
        if self.balancer:
            self.balancer.ensure_up()

    def _check_data(self) -> None:
        """Raise DataOfAnotherVersion if the nodes' data come from another release series.

        RabbitMQ would crash on such data, or convert them irreversibly.
        """
        installed = find_broker().version()
        for node in self.nodes:
            made_by = node.data_version()
            if made_by is not None and made_by.split(".")[:2] != installed.split(".")[:2]:
                raise DataOfAnotherVersion(self.name, made_by, installed)

    def _hosts(self, node: Node) -> tuple[str, ...]:
        """Return all host names by which clients may reach a node, including the balancer's."""
        public = self._entrance.host if self._entrance else ""
        hosts = (node.address, self.layout.balancer, self.layout.admin, "localhost", public)
        return tuple(dict.fromkeys(host for host in hosts if host))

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
        """Hold the cluster's lock, so that only one command changes it at a time."""
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        with locked(self.folder):
            yield

    def _stop_all(self) -> None:
        if self.balancer:
            self.balancer.stop()
        formation.stop(self.nodes)
        # Whatever is left: epmd, tools, helpers.
        left = processes.find(self._tag)
        for process in left:
            processes.send(process, self._tag, signal.SIGKILL)
        processes.wait_gone(left, self._tag, END_SECONDS)
