"""A rehearsal of docs/how-to/replace-the-national-hub.md: the switch and the way back, under
traffic and the ledger.

One RabbitMQ with the national queue names stands in for the national hub, and another for NexSIS. A
TCP relay is the hub's address. The clients know only that address, their certificate, their vhost,
their key and their inbox.
"""

import itertools
import json
import os
import re
import shutil
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import yaml

from bench.accounting.ledger import Ledger
from deploy.local import LocalCluster, Shape, state_root, temporary_cluster
from router.directory.file import read_directory
from tests.support.amqp import Amqp, Closed, Lost, Properties
from tests.support.conversions import SAMPLES
from tests.support.hub import MIB, Hub, removed_afterwards
from tests.support.messages import encoded, inner, message
from tests.support.national import NEXSIS, RC, V3, entry
from tests.support.party import is_marked
from tests.support.relay import Relay
from tests.support.tls import secret_of
from tests.support.waiting import wait_until

FIRST, SECOND, DIRECT, SDIS = (
    "fr.health.samu010",
    "fr.health.samu020",
    "fr.health.samu030",
    "fr.fire.nexsis.sdis-01",
)
VHOST_OF = {FIRST: V3, SECOND: V3, DIRECT: RC, NEXSIS: RC}
NEXSIS_KEY, FAR_VHOST, FAR_QUEUE, FAR_USER = "fr.fire.sga", "sga", "to-health", "health-at-nexsis"
ALL_RIGHTS = dict.fromkeys(("configure", "write", "read"), ".*")
PERSISTENT_JSON = Properties(content_type="application/json", delivery_mode=2)
PAUSE_SECONDS = 0.1
NEVER_EMPTY = ("hub.cases", "hub.probe", "hub.events", "hub.history", "hub.history.today")
NUMBERED_ID = re.compile(rb"([\w.-]+)_rehearsal-(\d+)")


@contextmanager
def stand_in(name: str, like: LocalCluster, folder: Path) -> Iterator[Hub]:
    """Run a broker that trusts the same authority as another. The `Hub` only gives access: it is
    never applied."""
    shutil.copytree(like.folder / "pki", state_root() / f"{name}-{os.getpid()}" / "pki")
    with temporary_cluster(state_root(), name, Shape(tls=True)) as cluster:
        yield Hub(cluster, folder / name, (), vhost="unused")


def connect(cluster: LocalCluster, vhost: str, user: str = "", port: int = 0) -> Amqp:
    user = user or cluster.admin_user
    return Amqp(cluster.address, port or cluster.amqp_port, vhost, user, secret_of(cluster, user))


def make_vhost(broker: Hub, vhost: str, users: list[str], queues: list[str]) -> None:
    api = broker.management
    api.put("vhosts", vhost, body={})
    for user in users:
        api.put("users", user, body={"password_hash": "", "tags": ""})
    for user in (*users, broker.cluster.admin_user):
        api.put("permissions", vhost, user, body=ALL_RIGHTS)
    for queue in queues:
        api.put(
            "queues", vhost, queue, body={"durable": True, "arguments": {"x-queue-type": "quorum"}}
        )


def make_national_hub(broker: Hub) -> None:
    for vhost in (V3, RC):
        clients = [client for client, own in VHOST_OF.items() if own == vhost]
        make_vhost(
            broker, vhost, clients, ["dispatch", *(f"{client}.message" for client in clients)]
        )
        broker.management.put(
            "exchanges", vhost, "hubsante", body={"type": "topic", "durable": True}
        )
        broker.management.post(
            "bindings", vhost, "e", "hubsante", "q", "dispatch", body={"routing_key": "#"}
        )
    allow_publishing(broker)


def allow_publishing(national: Hub) -> None:
    for client, vhost in VHOST_OF.items():
        rights = {"exchange": "hubsante", "write": f"^{client}$", "read": ".*"}
        national.management.put("topic-permissions", vhost, client, body=rights)


def stop_publishing(cluster: LocalCluster) -> None:
    """Run the commands of docs/how-to/move-to-a-new-broker.md, and wait until the queues are
    empty."""
    for vhost in (V3, RC):
        for line in cluster.ctl("-s", "list_topic_permissions", "-p", vhost).splitlines():
            cluster.ctl(
                "set_topic_permissions", "-p", vhost, line.split()[0], "hubsante", "(?!)", "(?!)"
            )
        cluster.ctl("close_all_connections", "-p", vhost, "the hub moves")

    def is_empty(vhost: str) -> bool:
        depths = cluster.depths(vhost).items()
        return all(depth == 0 for name, depth in depths if not name.startswith(NEVER_EMPTY))

    wait_until("the queues are empty", lambda: is_empty(V3) and is_empty(RC))


class Traffic:
    """Threads that publish, read and dispatch. Each connects again after every failure."""

    def __init__(self) -> None:
        self.ledger, self._lock = Ledger(), threading.Lock()
        self.is_sending = True
        self.arrived_at: defaultdict[str, list[float]] = defaultdict(list)
        """By sender."""
        self._numbers = itertools.count(1)
        self._stop = threading.Event()
        self._threads: list[threading.Thread] = []

    def keep(self, open_connection: Callable[[], Amqp], work: Callable[[Amqp], None]) -> None:
        def run() -> None:
            while not self._stop.wait(0.5):
                with suppress(OSError, Lost, Closed), open_connection() as amqp:
                    work(amqp)

        self._threads.append(threading.Thread(target=run, daemon=True))
        self._threads[-1].start()

    def end(self) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join()

    def send(self, sender: str, recipient: str, exchange: str, key: str, amqp: Amqp) -> None:
        while not self._stop.wait(PAUSE_SECONDS) and self.is_sending:
            number = next(self._numbers)
            body = message(sender, recipient, identifier=f"{sender}_rehearsal-{number}")
            if SDIS not in (sender, recipient):
                del inner(body)["createCase"]
                inner(body).update(SAMPLES["RS-EDA"])
            with self._lock:
                self.ledger.published(sender, number, recipient)
            amqp.publish(exchange, key, encoded(body), PERSISTENT_JSON)
            if amqp.confirm():
                with self._lock:
                    self.ledger.confirmed(sender, number)

    def read(self, client: str, amqp: Amqp) -> None:
        amqp.consume(f"{client}.message", prefetch=20)
        while not self._stop.is_set():
            if arrived := amqp.next(0.5):
                found = NUMBERED_ID.search(arrived.body)
                assert found is not None
                sender, recipient = found[1].decode(), SDIS if client == NEXSIS else client
                with self._lock:
                    self.ledger.received(
                        sender, int(found[2]), is_marked(arrived), recipient, 0, arrived.redelivered
                    )
                    self.arrived_at[sender].append(time.monotonic())
                amqp.ack(arrived)

    def dispatch(self, amqp: Amqp) -> None:
        """Do the least that the national dispatcher does: move each message to its recipient's
        inbox."""
        amqp.consume("dispatch", prefetch=20)
        while not self._stop.is_set():
            if arrived := amqp.next(0.5):
                recipient = json.loads(arrived.body)["descriptor"]["explicitAddress"][
                    "explicitAddressValue"
                ]
                amqp.publish(
                    "",
                    f"{NEXSIS if recipient == SDIS else recipient}.message",
                    arrived.body,
                    PERSISTENT_JSON,
                )
                assert amqp.confirm()
                amqp.ack(arrived)

    def longest_pauses_seconds(self, since: float) -> dict[str, int]:
        """Wait until all four senders get through again, and return the longest gap of each since
        that time."""
        began = time.monotonic()

        def passes(sender: str) -> bool:
            return sum(at > began for at in self.arrived_at[sender]) > 30

        wait_until("messages pass", lambda: all(map(passes, (FIRST, SECOND, DIRECT, SDIS))))
        return {
            sender: round(
                max(
                    later - earlier for earlier, later in itertools.pairwise(times) if later > since
                )
            )
            for sender, times in self.arrived_at.items()
        }

    def missing(self) -> int:
        with self._lock:
            return self.ledger.missing()


def import_national_files(hub: Hub) -> None:
    """Make the directory from a national file alone."""
    clients = [entry(client, vhost) for client, vhost in VHOST_OF.items()]
    file, directory = hub.folder / "clients.yaml", hub.folder / "clients.toml"
    file.write_text(
        yaml.safe_dump({"clients": clients, "vhostTargetPerHubexPartner": {"fire": RC}})
    )
    directory.write_text("")
    done = hub.hubex("clients", "import", str(file), "--config", str(hub.config))
    assert done.returncode == 0, done.stderr
    hub.clients = read_directory(directory)


def test_migrating_clients_from_the_existing_national_hub_and_back_loses_no_message(
    tls_cluster: LocalCluster, tmp_path: Path
) -> None:
    assert tls_cluster.certificates is not None
    ca_file, far_certificate = (
        tls_cluster.certificates.authority.bundle,
        tls_cluster.certificates.client(FAR_USER),
    )
    for client in VHOST_OF:
        tls_cluster.certificates.client(client)
    sections: dict[str, Any] = {
        "topology": {"disk_budget_bytes": 4096 * MIB},
        "workers": {"count": 1},
    }
    with ExitStack() as stack:
        national, nexsis = (
            stack.enter_context(stand_in(name, tls_cluster, tmp_path)) for name in ("nat", "sga")
        )
        make_national_hub(national)
        make_vhost(nexsis, FAR_VHOST, [FAR_USER], [FAR_QUEUE])
        tls = {
            "cacertfile": ca_file,
            "certfile": far_certificate,
            "keyfile": far_certificate,
            "verify": "verify_peer",
        }
        query = urlencode(
            {**tls, "server_name_indication": "localhost", "auth_mechanism": "external"}
        )
        national_shovel = {
            "src-uri": f"amqps://localhost:{nexsis.cluster.amqp_port}/{FAR_VHOST}?{query}",
            "src-queue": FAR_QUEUE,
            "dest-uri": f"amqp:///{RC}",
            "dest-exchange": "hubsante",
            "dest-exchange-key": NEXSIS_KEY,
        }
        national.management.put(
            "parameters", "shovel", RC, "nexsis", body={"value": national_shovel}
        )

        others = [{"name": RC, "pack": "v3"}]
        hub = stack.enter_context(
            Hub(tls_cluster, tmp_path / "hubex", (), vhost=V3, other_vhosts=others, **sections)
        )
        stack.enter_context(removed_afterwards(hub))
        import_national_files(hub)
        hub.apply()
        hub.start()
        link = f"""
            [[link]]
            client = "{NEXSIS}"
            host = "localhost"
            port = {nexsis.cluster.amqp_port}
            vhost = "{RC}"
            ca_file = "{ca_file}"
            certificate_file = "{far_certificate}"
            way = "fetch"
            far_vhost = "{FAR_VHOST}"
            far_queues = ["{FAR_QUEUE}"]
        """
        directory = hub.folder / "clients.toml"

        address, traffic = stack.enter_context(Relay()), Traffic()
        stack.callback(traffic.end)
        address.target = national.cluster.amqp_port
        for vhost in (V3, RC):
            traffic.keep(partial(connect, national.cluster, vhost), traffic.dispatch)
        for client, vhost in VHOST_OF.items():
            traffic.keep(
                partial(connect, tls_cluster, vhost, client, address.port),
                partial(traffic.read, client),
            )
        for sender, recipient in ((FIRST, SECOND), (SECOND, FIRST), (DIRECT, SDIS)):
            at_the_address = partial(connect, tls_cluster, VHOST_OF[sender], sender, address.port)
            traffic.keep(
                at_the_address, partial(traffic.send, sender, recipient, "hubsante", sender)
            )
        traffic.keep(
            partial(connect, nexsis.cluster, FAR_VHOST),
            partial(traffic.send, SDIS, DIRECT, "", FAR_QUEUE),
        )
        traffic.longest_pauses_seconds(0.0)

        began = time.monotonic()
        national.management.delete("parameters", "shovel", RC, "nexsis")
        stop_publishing(national.cluster)
        address.target = tls_cluster.amqp_port
        address.cut()
        directory.write_text(directory.read_text() + link)
        hub.apply()
        print("pauses of the switch, in seconds:", traffic.longest_pauses_seconds(began))
        assert hub.metric("hubex_messages_forwarded_total") > 0

        began = time.monotonic()
        directory.write_text(directory.read_text().partition("[[link]]")[0])
        hub.apply()
        stop_publishing(tls_cluster)
        assert hub.stop() == 0 and not hub.waiting()
        allow_publishing(national)
        address.target = national.cluster.amqp_port
        address.cut()
        national.management.put(
            "parameters", "shovel", RC, "nexsis", body={"value": national_shovel}
        )
        print("pauses of the way back, in seconds:", traffic.longest_pauses_seconds(began))

        traffic.is_sending = False
        time.sleep(1.0)  # for the last publish of each sender
        wait_until("every confirmed message has arrived", lambda: traffic.missing() == 0)
    verdict = traffic.ledger.verdict()
    print(verdict)
    assert verdict.confirmed > 300 and verdict.lost == 0
