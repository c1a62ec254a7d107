"""A real hub for end-to-end tests: `hubex topology apply`, then `hubex run` as a child process, on
the shared broker.

The law: a hub lives in a vhost of its own, and ends nothing but the processes that it started. When
it is stopped no input may be left in any of its queues: every message that a test sent was settled.
"""

import json
import os
import signal
import subprocess
import sys
import tomllib
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from admin.topology.apply import version_in_force
from bench.generator.jobs import ring
from bench.generator.load_run import LoadRun
from bench.private_hub.hub import NO_DEADLINES, BenchHub
from deploy.local import LocalCluster
from deploy.local.access import settings_toml
from deploy.local.hubex_process import HUBEX as HUBEX
from deploy.local.hubex_process import ROUTER, HubexProcess
from router.broker.management import Management
from router.broker.monitor import Monitor
from router.broker.queue_consumers import group_by_queue
from router.broker.queues import own_max_bytes
from router.core.assignment import QueueConsumers
from router.core.directory.clients import Client, Format, Naming
from router.core.directory.vhosts import HEALTH, PartnerLink, Vhost
from router.core.protocol.overdue import Deadline
from router.directory.file import write_directory
from router.names import client_of_dispatch_queue
from router.settings.config import load_config
from router.settings.pack_folders import pack_folder
from router.settings.sections import TopologyConfig
from tests.support import log_lines
from tests.support.amqp import Amqp
from tests.support.listening import free_port
from tests.support.pages import page
from tests.support.party import KINDS, Party
from tests.support.tester import log_in_as_tester
from tests.support.tls import secret_of
from tests.support.waiting import PATIENCE_SECONDS, wait_until
from validators import load_pack

CHECKOUT = Path(__file__).parents[2]
SHARED_INPUT_QUEUES = (
    "dispatch.unknown",
    "hub.retry.1s",
    "hub.retry.10s",
    "hub.retry.60s",
    "hub.dead.inbox",
    "hub.dead.shard",
    "hub.dead.parked",
    "hub.overdue",
)
"""Whatever the hub must settle, besides the clients' own dispatch queues: empty when it has."""
MIB = 1024 * 1024
SMALL_LIMITS = {"inbox_max_bytes": 512 * MIB, "disk_budget_bytes": 2560 * MIB}
"""One sender may leave an eighth of an inbox unread: 64 MiB."""

A = "fr.health.hub.samu050"
A2 = "fr.health.samu770"
B = "fr.health.samu330"
S = "fr.fire.nexsis.sdis-50"
PARTNER = "fr.fire.nexsis"
BEHIND_PARTNER = ("fr.fire.nexsis.sdis-77", "fr.fire.sdis33")
POLICE = "fr.police.hub.pn75"
FENCE = "fr.health.fence"
TWIN = "fr.health.twin"
"""Another client like A."""
CLIENTS = (
    Client(A, editor="essai"),
    Client(A2, naming=Naming.FLAT),
    Client(B, format=Format.XML),
    Client(S, format=Format.JSON),
    Client(PARTNER, format=Format.JSON, speaks_for=BEHIND_PARTNER),
    Client(POLICE, format=Format.JSON),
    Client(FENCE),
    Client(TWIN),
    *(Client(f"fr.health.samu{number:03d}") for number in range(1, 9)),
)
"""A and A2 health clients in JSON (one of each naming), S a fire-service client, PARTNER a partner
hub."""


def budget_for(dispatch_bytes: int) -> dict[str, int]:
    """Return the `topology` that gives this limit to the dispatch queues of a hub with one
    vhost."""
    budget_bytes = own_max_bytes(dispatch_bytes, 1)
    return {
        "disk_budget_bytes": budget_bytes,
        "inbox_max_bytes": min(TopologyConfig().inbox_max_bytes, budget_bytes),
    }


@contextmanager
def started(*arguments: str) -> Iterator[subprocess.Popen[str]]:
    """A `hubex` command that goes on; killed at the end, if it still does."""
    pipe = subprocess.PIPE
    with subprocess.Popen(
        [*HUBEX, *arguments],
        cwd=CHECKOUT,
        stdin=subprocess.DEVNULL,
        stdout=pipe,
        stderr=pipe,
        text=True,
    ) as running:
        try:
            yield running
        finally:
            running.kill()


class Hub:
    """A hub with its configuration in `folder`. Get one from the fixture `make_hub`, or use it in
    `with`."""

    def __init__(
        self,
        cluster: LocalCluster,
        folder: Path,
        clients: Sequence[Client] = CLIENTS,
        *,
        vhost: str,
        pack: str = "v3",
        perimeter: str = HEALTH,
        other_vhosts: Sequence[dict[str, str]] = (),
        links: Sequence[dict[str, Any]] = (),
        deadlines: Sequence[Deadline] = NO_DEADLINES,
        **sections: dict[str, Any],
    ) -> None:
        """`pack`: one that ships with the hub, or one in `folder`/packs. `other_vhosts` and `links`
        are tables of the directory; a vhost's perimeter is 15-15 unless it says another. A client
        without vhosts is on all of them, and receives on the first of each perimeter.
        """
        self.cluster, self.folder, self.vhost = cluster, folder, vhost
        self.log = folder / "hub.log"
        self.output = folder / "output.txt"
        self.http_port = cluster.ports.hub_http
        fitting: dict[str, dict[str, Any]] = {
            "topology": SMALL_LIMITS,
            "workers": {"count": 2, "drain_seconds": 10},
            "log": {"target": str(self.log)},
        }
        fitting |= {"hub": {"vhost": f"{vhost}-hub"}, "directory": {}}
        merged = fitting | {
            name: fitting.get(name, {}) | section for name, section in sections.items()
        }
        self.vhosts = (
            Vhost(vhost, pack, perimeter),
            *(Vhost(**({"perimeter": HEALTH} | each)) for each in other_vhosts),
        )
        self.links = tuple(
            msgspec.convert(json.loads(json.dumps(each, default=str)), PartnerLink)
            for each in links
        )
        self._packs = {
            each.name: load_pack(pack_folder(each.pack, folder / "packs")) for each in self.vhosts
        }
        self.bench = BenchHub(
            cluster,
            folder,
            (),
            vhost=vhost,
            vhosts=self.vhosts,
            deadlines=deadlines,
            sections=merged,
        )
        """The same hub as the bench sees it: the loaded configuration, the management API, the
        target of a load."""
        self.bench.api = self.management
        self.config = self.bench.config_file
        self.pack = self._packs[vhost]
        self.process: subprocess.Popen[bytes] | None = None
        self._parties: dict[str, Party] = {}
        self._admin: Amqp | None = None
        self.write_clients(clients)

    def __enter__(self) -> Hub:
        return self

    def __exit__(self, *_: object) -> None:
        self.disconnect()
        self.kill()

    # ---- the hub's own life ----------------------------------------------------------------------

    def write_clients(self, clients: Sequence[Client]) -> None:
        self.clients = self.bench.clients = tuple(clients)
        everywhere = tuple(vhost.name for vhost in self.vhosts)
        firsts = tuple({vhost.perimeter: vhost.name for vhost in reversed(self.vhosts)}.values())
        receives = () if len(firsts) == len(everywhere) else firsts
        listed = [
            each if each.vhosts else replace(each, vhosts=everywhere, receives=receives)
            for each in clients
        ]
        file = self.folder / "clients.toml"
        first = {} if file.exists() else {"vhosts": self.vhosts}
        write_directory(file, listed, load_config(self.config, {}).ids, links=self.links, **first)

    def apply(self, **environment: str) -> str:
        """`hubex topology apply`; what it said."""
        done = self.hubex("topology", "apply", "--config", str(self.config), **environment)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def hubex(self, *arguments: str, **environment: str) -> subprocess.CompletedProcess[str]:
        """A command of hubex, to its end."""
        return subprocess.run(
            [*HUBEX, *arguments],
            cwd=CHECKOUT,
            env=os.environ | environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            # Only against a hang: `topology apply` makes each queue on three nodes, one by one.
            timeout=5 * PATIENCE_SECONDS,
        )

    def start(self, *, ready: bool = True, sabotage: str = "", within: Sequence[str] = ()) -> None:
        """`hubex run`; back when it is ready, unless told otherwise. `sabotage`: a module of
        tests/support/sabotage. `within`: a command that runs it and is replaced by it.
        """
        command = ["-m", "tests.support.sabotage", sabotage, str(self.config)]
        with self.output.open("ab") as output:
            self.process = subprocess.Popen(
                [sys.executable, *command]
                if sabotage
                else [*within, *HUBEX, "run", "--config", str(self.config)],
                cwd=CHECKOUT,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                # A group of its own: the end of the hub is the end of this group, and of nothing
                # else.
                start_new_session=True,
            )
        if ready:
            self.wait_ready()

    def wait_ready(self, patience_seconds: float = PATIENCE_SECONDS) -> None:
        try:
            wait_until(
                "the hub is ready",
                lambda: self.running() and self.get("/readyz")[0] == 200,
                patience_seconds,
            )
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.get('/readyz')}\n{self.tail()}") from None

    def running(self) -> bool:
        assert self.process is not None
        assert self.process.poll() is None, (
            f"the hub ended with {self.process.returncode}\n{self.tail()}"
        )
        return True

    @property
    def running_pid(self) -> int:
        """Of its supervisor."""
        assert self.process is not None
        return self.process.pid

    def signal(self, number: signal.Signals) -> None:
        assert self.process is not None
        self.process.send_signal(number)

    def stop(self, patience_seconds: float = PATIENCE_SECONDS) -> int:
        """SIGTERM, and its exit code."""
        self.signal(signal.SIGTERM)
        return self.wait(patience_seconds)

    def wait(self, patience_seconds: float = PATIENCE_SECONDS) -> int:
        assert self.process is not None
        try:
            return self.process.wait(patience_seconds)
        finally:
            self.kill()

    def kill(self) -> None:
        """Nothing of it is left afterwards."""
        if self.process is not None:
            try:
                os.killpg(self.process.pid, signal.SIGKILL)
            except ProcessLookupError:
                pass
            self.process.wait()
            self.process = None

    # ---- replicas and load -----------------------------------------------------------------------

    def run(self, sabotage: str = "") -> HubexProcess:
        """Start a router that the caller ends. `sabotage` names a module of
        tests/support/sabotage."""
        command = (sys.executable, "-m", "tests.support.sabotage", sabotage) if sabotage else ROUTER
        return HubexProcess(self.config, self.folder, self.bench.config.http.port, command)

    def replica(self, name: str, within: Sequence[str] = ()) -> HubexProcess:
        """Start another router of the same hub, with its log in `<name>.log`. The caller ends
        it."""
        table = tomllib.loads(self.config.read_text())
        table["log"]["target"] = str(self.folder / f"{name}.log")
        table["http"]["port"] = port = free_port()
        config_file = self.folder / f"{name}.toml"
        config_file.write_text(settings_toml(table))
        return HubexProcess(config_file, self.folder, port, (*within, *ROUTER))

    def load(self, clients: Sequence[Client] = (), **options: Any) -> LoadRun:
        """Prepare a load in which each client sends to the next one."""
        # The bench's thousands of different bodies take a second of CPU to make.
        options.setdefault("bodies", 100)
        return LoadRun(self.bench.target, ring(clients or self.clients), self.folder, **options)

    def idle(self) -> bool:
        return self.bench.is_idle()

    def subscriptions(self) -> dict[str, QueueConsumers]:
        """Return the workers of each queue. The management API is a second late."""
        return group_by_queue(
            Monitor(self.bench.api).consumers(self.vhost), self.bench.config.broker.user
        )

    def consumers(self) -> dict[str, str]:
        """Return the active worker of each client's dispatch queue."""
        return {
            queue: seen.active
            for queue, seen in self.subscriptions().items()
            if seen.active is not None and client_of_dispatch_queue(queue) is not None
        }

    def log_lines(self, replica: str = "hub") -> list[bytes]:
        return (self.folder / f"{replica}.log").read_bytes().splitlines()

    # ---- what it shows ---------------------------------------------------------------------------

    def get(self, path: str) -> tuple[int, str]:
        """A page of the hub: status and text; (0, reason) when it does not answer."""
        return page(self.http_port, path)

    def metric(self, name: str, /, **labels: str) -> float:
        """The sum of a metric's series that carry these labels."""
        total = 0.0
        for line in self.get("/metrics")[1].splitlines():
            series, _, value = line.rpartition(" ")
            if series.partition("{")[0] == name and all(
                f'{label}="{text}"' in series for label, text in labels.items()
            ):
                total += float(value)
        return total

    def wait_metric(self, name: str, value: float, /, **labels: str) -> None:
        """Until a metric has this value (workers send theirs every 200 ms)."""
        wait_until(f"{name}{labels or ''} is {value}", lambda: self.metric(name, **labels) == value)

    def events(self, event: str | None = None, **fields: Any) -> list[dict[str, Any]]:
        """The log lines of a kind with these fields, in the order of the file."""
        text = self.log.read_bytes() if self.log.exists() else b""
        return [
            line
            for line in log_lines.read(text)
            if (event is None or line["event"] == event)
            and all(line.get(name) == fields[name] for name in fields)
        ]

    def wait_event(self, event: str, **fields: Any) -> dict[str, Any]:
        """The first such log line, waited for."""
        return wait_until(f"log line {event} {fields}", lambda: self.events(event, **fields))[0]

    def wait_directory(self) -> None:
        """Wait until a worker routes by the version of the directory that is in force."""
        version = version_in_force(self.bench.config, self.management)
        assert version is not None
        text = f"version {version.number} "
        wait_until(
            f"a worker uses {text}",
            lambda: any(text in line["text"] for line in self.events(name="directory_used")),
        )

    @property
    def ends_before_its_alert(self) -> bool:
        """Whether the end of a refused TLS 1.2 connection may overtake the alert that says why:
        4.0's does."""
        return self._broker_major >= 4

    @property
    def _broker_major(self) -> int:
        version: str = self.management.get("overview")["rabbitmq_version"]
        return int(version.partition(".")[0])

    def tail(self, since: int = 0, most: int = 30) -> str:
        """The end of what it logged and said; long lines are cut."""
        text = self.log.read_bytes()[since:].decode("utf-8", "replace") if self.log.exists() else ""
        said = self.output.read_text() if self.output.exists() else ""
        lines = [
            "--- the hub's log",
            *text.splitlines()[-most:],
            "--- its output",
            *said.splitlines()[-most:],
        ]
        return "\n".join(line[:400] for line in lines)

    def remove(self) -> None:
        """Its vhost and its clients' users, all that it made on the broker."""
        self.kill()
        self.disconnect()
        api = self.management
        users = {user["name"] for user in api.get("users")}
        for vhost in {*self._packs, self.bench.config.hub.vhost} & {
            vhost["name"] for vhost in api.get("vhosts")
        }:
            api.delete("vhosts", vhost)
        for login in users & {login for client in self.clients for login in client.users}:
            api.delete("users", login)

    # ---- the broker's side -----------------------------------------------------------------------

    @property
    def admin(self) -> Amqp:
        """A connection that may do everything."""
        if self._admin is None:
            self._admin = log_in_as_tester(self.cluster, self.management, self._address)
        return self._admin

    @property
    def management(self) -> Management:
        cluster = self.cluster
        ca_file = cluster.management_ca_file
        return Management(
            cluster.management_url,
            cluster.admin_user,
            cluster.admin_password,
            ca_file=ca_file,
            timeout_seconds=PATIENCE_SECONDS,
        )

    def party(self, client_id: str) -> Party:
        """A client of the directory, connected when first used."""
        if client_id not in self._parties:
            self._parties[client_id] = self.another_party(client_id)
        return self._parties[client_id]

    def another_party(self, client_id: str) -> Party:
        """The same client with the certificate that it has now; the caller's to close."""
        client = next(client for client in self.clients if client.id == client_id)
        host, port, vhost = self._address
        vhost = client.vhosts[0] if client.vhosts else vhost
        return Party(
            client,
            (host, port, vhost, secret_of(self.cluster, client.users[0])),
            self._packs[vhost],
        )

    @property
    def _address(self) -> tuple[str, int, str]:
        return self.cluster.address, self.cluster.amqp_port, self.vhost

    def disconnect(self) -> None:
        """All connections of the tests; what they had not settled goes back."""
        for party in self._parties.values():
            party.close()
        self._parties.clear()
        if self._admin is not None:
            self._admin.close()
            self._admin = None

    def quiet(self, *parties: Party) -> None:
        """Nothing (else) came to any inbox of these clients, nor will of what they have sent so
        far, and no input waits.

        A fence proves it without waiting: a message through each one's dispatch queue, behind
        whatever it sent before; then one to each inbox, which must be the next thing there.
        """
        fence = self.party(FENCE)
        for party in parties:
            fence.receives(party.send(party.message(fence)))
        for party in parties:
            sent = {kind: fence.send(fence.message(party, kind=_ANY[kind])) for kind in KINDS}
            for kind in KINDS:
                in_xml = party.client.wire_format is Format.XML
                party.receives(
                    self.pack.xml.write_message(sent[kind]) if in_xml else sent[kind], kind
                )
        self.nothing_waits()

    def nothing_waits(self) -> None:
        """No input is left in any queue of the hub."""
        wait_until("the hub's queues are empty", lambda: not self.waiting())

    def clear(self) -> dict[str, int]:
        """Empties every inbox and the parking queue; what was in them."""
        queues = [
            "hub.parked",
            *(self.party(client.id).inbox(kind) for client in self.clients for kind in KINDS),
        ]
        left = {queue: depth for queue in queues if (depth := self.admin.depth(queue))}
        for queue in left:
            self.admin.call("queue_purge", queue=queue)
        return left

    def dispatch_queues(self) -> list[str]:
        """Return the clients' dispatch queues that are on the broker now, including those of former
        clients."""
        queues = (queue["name"] for queue in self.management.get("queues", self.vhost))
        return sorted(queue for queue in queues if client_of_dispatch_queue(queue) is not None)

    def waiting(self) -> dict[str, int]:
        """Inputs that no worker has taken. After the end of the hub: that were not settled."""
        depths = {
            queue: self.admin.depth(queue)
            for queue in (*self.dispatch_queues(), *SHARED_INPUT_QUEUES)
        }
        return {queue: depth for queue, depth in depths.items() if depth}


_ANY = {"message": "Report", "ack": "Ack", "info": "Error"}


@contextmanager
def removed_afterwards(hub: Hub) -> Iterator[None]:
    """For a vhost that is one test's own."""
    try:
        yield
    finally:
        hub.remove()
