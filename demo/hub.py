"""Starts and stops the demo's own hub: a private broker, its topology and a router.

Invariant: the demo ends only processes that a demo has started. They have the demo's tag in their
environment, so the next demo finds and ends those that a killed demo left behind.
"""

import fcntl
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from operator import attrgetter
from pathlib import Path
from typing import IO, Any, Final, Self

from msgspec import Struct

from admin.topology.file import Others, apply
from clientlib.connect import ClientError
from clientlib.language import translate
from demo import cutter
from demo.files import (
    CAST,
    EDITOR,
    MESSAGE,
    PAIR,
    ROBOTS,
    STORY_VHOST,
    VHOSTS,
    small_topology,
    write_message,
)
from demo.play import SAMU
from deploy.local import LocalCluster, Shape, processes
from deploy.local.broker_command import find_broker
from deploy.local.cluster import DataOfAnotherVersion
from deploy.local.hubex_process import HUBEX, HubexProcess
from deploy.local.ports import is_port_taken
from router.broker.management import management_of
from router.core.directory.clients import Client
from router.core.directory.vhosts import PartnerLink, Vhost
from router.directory.file import read_directory, read_directory_file, write_directory
from router.names import DEFAULT_HUB_ID
from router.settings.config import Config, load_config
from router.settings.pack_cache import PackCache
from router.settings.strict import SettingsError

ADDRESS: Final = "127.0.0.1"
LOCK: Final = "demo.lock"
READY_SECONDS: Final = 60.0
STOP_SECONDS: Final = 10.0
WORDS: Final = {"ihm": "web server", "watch": "watch", "run": "router"}
"""The `hubex` subcommands that the demo runs as child processes, and what an error calls each."""
STOP_SIGNALS: Final = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class Site(Struct, frozen=True):
    """The description of a demo hub.

    `name` names its folder and its broker. `workers` 0 means one worker for each core. Those
    of `robots` that are among `clients` answer by themselves.
    """

    name: str = "demo"
    hub_id: str = DEFAULT_HUB_ID
    clients: tuple[Client, ...] = (*PAIR, *CAST.values(), EDITOR, *ROBOTS)
    vhosts: tuple[Vhost, ...] = (*VHOSTS, STORY_VHOST)
    workers: int = 0
    robots: tuple[Client, ...] = ROBOTS


ALONE: Final = Site()
"""The hub of the ordinary demo, which has no partner hub."""


class DemoHub:
    """A context manager that sets a demo hub up on entry, and stops it on exit.

    Entering writes the hub's files and lets the broker boot, so that the caller can work meanwhile.
    `start` and `wait_ready` do the rest. All three raise ClientError, SettingsError,
    ManagementError, LocalClusterError, BrokerNotFound or OSError.
    """

    def __init__(
        self,
        root: Path,
        say: Callable[[str], None],
        *,
        tls: bool = True,
        site: Site = ALONE,
        partner: DemoHub | None = None,
    ) -> None:
        """Describe the hub without starting it.

        Without `tls`, logins use passwords. `partner` is a running demo hub to link with.
        """
        self.folder = root.resolve() / site.name
        self.config_path = self.folder / "hubex.toml"
        self.log_path = self.folder / "hub.log"
        self.message_path = self.folder / MESSAGE
        self.config: Config
        self.cluster: LocalCluster
        self.packs: PackCache
        self._root = root
        self._tls = tls
        self._site = site
        self._partner = partner
        self._say = say
        self._started = self.folder / "broker-started-by-demo"
        self._lock: IO[str] | None = None
        self._processes: list[HubexProcess] = []

    def __enter__(self) -> Self:
        self._lock = lock_folder(self.folder)
        try:
            self._set_up()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        try:
            with _uninterrupted():
                self._end_processes()
                if self._started.exists():
                    LocalCluster.open(self._root, self._site.name).down()
                    self._started.unlink(missing_ok=True)
        finally:
            if self._lock is not None:
                self._lock.close()

    def start(self) -> None:
        """Wait for the broker, apply the topology, and start the router without waiting for it."""
        self._wait_for_broker()
        self._apply_topology()
        self._start_router()

    def start_watch(self) -> None:
        """Start `hubex watch`, from which the pages get events. This does not wait for it."""
        self._start("watch", self.config.watch.port, "/readyz")

    def open_pages(self) -> None:
        """Start the web pages (`hubex ihm`). This does not wait for them: see `wait_ready`."""
        self._start("ihm", self.config.ihm.port, "/livez")

    def wait_ready(self) -> None:
        """Wait until each started process answers. Raises LocalClusterError."""
        for started in self._processes:
            started.wait_ready(READY_SECONDS)

    def check(self) -> None:
        """Raise LocalClusterError if a process of the hub has ended."""
        for started in self._processes:
            started.check()

    # ---- setting up ------------------------------------------------------------------------------

    def _set_up(self) -> None:
        self._end_processes()
        self.cluster = self._cluster()
        if not self.cluster.status().serving:
            starts = translate("Le broker privé démarre…", "The private broker starts…")
            self._say(f"{starts} (RabbitMQ {find_broker().version()})")
            self._started.touch()
        try:
            self.cluster.begin_up()
        except DataOfAnotherVersion:
            self._say(
                translate(
                    "Données d'un autre RabbitMQ effacées", "Deleting the data of another RabbitMQ"
                )
            )
            self._started.touch()
            self.cluster.delete_data()
            self.cluster.begin_up()
        self._write_files()
        clients = read_directory(self.config.directory.file, self.config.ids)
        if self.cluster.certificates:
            for login in (login for client in clients for login in client.users):
                self.cluster.certificates.client(login)
        self.packs = PackCache(self.config.packs.folder)

    def _wait_for_broker(self) -> None:
        # The topology needs the packs, and loading them costs no time while the broker boots.
        for vhost in self._site.vhosts:
            self.packs.load(vhost.pack)
        self.cluster.finish_up()

    def _apply_topology(self) -> None:
        self._say(translate("Échanges, files et droits…", "Exchanges, queues and rights…"))
        # The demo's file replaces whatever was applied before.
        apply(
            self.config,
            management_of(self.config),
            others=Others.REPLACE,
            force=True,
            say=lambda _: None,
            packs=self.packs,
        )

    def _start_router(self) -> None:
        self._say(translate("Le hub démarre…", "The hub starts…"))
        self.log_path.write_bytes(b"")
        self._start("run", self.config.http.port, "/readyz")

    def _start(self, word: str, port: int, ready_page: str) -> None:
        command: tuple[str, ...] = (*HUBEX, word, "--config")
        environment = {processes.TAG: self._tag(word)}
        if word == "ihm":  # a demo's pages may cut connections, which `hubex ihm` never does
            command = cutter.PAGES
            environment |= cutter.pages_environment()
        started = HubexProcess(
            self.config_path,
            self.folder,
            port,
            command,
            environment,
            name=word,
            title=WORDS[word],
            ready_page=ready_page,
        )
        self._processes.append(started)

    def _tag(self, word: str) -> str:
        return f"{self.folder}/{word}"

    def _cluster(self) -> LocalCluster:
        """Return the demo's broker on its previous ports, or on new ports if one is taken."""
        shape = Shape(tls=self._tls)
        cluster = LocalCluster.open(
            self._root, self._site.name, None if self._tls else shape, otherwise=shape
        )
        ports = cluster.ports
        wanted = (
            (ports.hub_http,) if cluster.pids() else (*ports.of_node, ports.epmd, ports.hub_http)
        )
        if any(is_port_taken(ADDRESS, port) for port in wanted):
            cluster.down()
            cluster = LocalCluster.new(self._root, self._site.name, cluster.layout.shape)
        return cluster

    def _settings(self) -> dict[str, dict[str, Any]]:
        """Return the sections of the configuration that differ from a local cluster's."""
        return {
            "hub": {"id": self._site.hub_id},
            "ihm": {
                "vhosts": [vhost.name for vhost in self._site.vhosts],
                "robots": [each.id for each in self._site.robots if each in self._site.clients],
            },
            "log": {"target": str(self.log_path)},
            "workers": {"count": self._site.workers, "drain_seconds": 5},
            "topology": small_topology(self.folder),
        }

    def _write_files(self) -> None:
        self.cluster.write_config(self.config_path, **self._settings())
        # Ignore the shell's environment variables, so that they cannot change the demo.
        self.config = load_config(self.config_path, {})
        path = self.config.directory.file
        kept = self._kept_clients()
        if kept is None:
            path.unlink(missing_ok=True)
        links = (self._partner.link_for(self._site.hub_id),) if self._partner else ()
        more = {"vhosts": self._site.vhosts} if kept is None else {}
        write_directory(path, kept or self._site.clients, self.config.ids, links=links, **more)
        write_message(self.folder, SAMU)

    def link_for(self, hub_id: str) -> PartnerLink:
        """Return the link with which the hub `hub_id` connects to this hub, which must use TLS.

        A client certificate is issued for `hub_id` if it has none.
        """
        certificates = self.cluster.certificates
        assert certificates is not None
        files = str(certificates.authority.bundle), str(certificates.client(hub_id))
        return PartnerLink(
            self._site.hub_id,
            "localhost",
            self._site.vhosts[0].name,
            *files,
            port=self.cluster.amqp_port,
        )

    def _kept_clients(self) -> tuple[Client, ...] | None:
        """Return the clients in the directory file, including any that the user has added.

        Returns None if the file is unreadable, lacks a client or vhost that the demo needs, or has
        changed a setting of such a client on which the demo depends.
        """
        try:
            content = read_directory_file(self.config.directory.file, self.config.ids).content
        except SettingsError:
            return None
        needed = attrgetter("test", "wire_format", "speaks_for", "real_peers")
        there = {client.id: needed(client) for client in content.clients}
        is_whole = set(self._site.vhosts) <= set(content.vhosts) and all(
            there.get(client.id) == needed(client) for client in self._site.clients
        )
        return content.clients if is_whole else None

    def _end_processes(self) -> None:
        """Send SIGTERM to each command's main process, and kill what is left after 10 s.

        Workers get no SIGTERM from here, because their supervisor drains them.
        """
        for tag in map(self._tag, WORDS):
            for oldest in processes.find(tag)[:1]:
                processes.send(oldest, tag, signal.SIGTERM)
        for tag in map(self._tag, WORDS):
            if not processes.wait_gone(processes.find(tag), tag, STOP_SECONDS):
                left = processes.find(tag)
                for process in left:
                    processes.send(process, tag, signal.SIGKILL)
                processes.wait_gone(left, tag, STOP_SECONDS)
        for started in self._processes:
            started.__exit__()


def lock_folder(folder: Path) -> IO[str]:
    """Create a demo's folder, and lock it until the returned file is closed.

    Raises ClientError if another demo is running in it.
    """
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    lock = (folder / LOCK).open("a")
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        lock.close()
        raise ClientError(
            f"another demo is running in {folder}: end it there by Ctrl-C, or give another --root"
        ) from None
    return lock


@contextmanager
def _uninterrupted() -> Iterator[None]:
    """Ignore stop signals inside the block, so that a second Ctrl-C leaves nothing running.

    Stopping takes only seconds, and has its own deadlines.
    """
    before = {number: signal.signal(number, signal.SIG_IGN) for number in STOP_SIGNALS}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
