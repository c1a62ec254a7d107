"""Commands that die between two of their requests to the broker: nobody else notices, and the next
command finishes.

The law: whoever was on the hub before and is not the command's subject sends and receives as ever,
from the same connections; the same command once more does the rest, and leaves nothing to change;
whatever was confirmed meanwhile arrives or is reported.
"""

import itertools
import json
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path

import pytest
from msgspec.structs import replace

from admin.directory.writer import DirectoryWriter
from deploy.local import LocalCluster
from router.core.directory.clients import Client, Naming
from router.directory.file import read_directory
from router.names import DISPATCH_PREFIX, all_inboxes
from router.settings.config import load_config
from tests.support.amqp import Amqp, Closed, Lost
from tests.support.cutting import CUT, VERSION_WRITTEN, Cutter, Ended
from tests.support.hub import MIB, Hub, removed_afterwards, wait_until
from tests.support.messages import Body
from tests.support.party import Party, error_of, is_marked
from tests.support.tester import log_in_as_tester
from tests.support.tls import secret_of

ONE, TWO = "cut", "cut/two"
VHOSTS = (ONE, TWO)
NEIGHBOUR, OTHER, WITNESS = (Client(f"fr.health.cut.{name}") for name in ("a", "b", "witness"))
RESIDENTS = (NEIGHBOUR, replace(OTHER, naming=Naming.FLAT), WITNESS)

SUBJECTS = "fr.health.cut.n"
"""As the ids of all others begin."""

_numbers = itertools.count(1)


def arrives(payload: bytes, recipient: Party) -> None:
    """Only copies with the duplicate flag may come before this message."""
    while (arrived := recipient.take("message")).body != payload:
        assert is_marked(arrived), arrived.body


class Stage:
    """A hub with two vhosts and a running router. `sent` has what the witness and the subjects sent
    to each other, by vhost and distributionID, until it is found.
    """

    def __init__(self, hub: Hub, cutter: Cutter) -> None:
        self.hub, self._cutter = hub, cutter
        self.sent: dict[str, str] = {}
        self._subjects: list[str] = []
        self._residents = {
            (vhost, client.id): self._party(client, vhost)
            for vhost in VHOSTS
            for client in RESIDENTS
        }

    def close(self) -> None:
        for party in self._residents.values():
            party.close()

    def run(self, *arguments: str, after: int = 0) -> Ended:
        return self._cutter.run(*arguments, "--config", str(self.hub.config), after=after)

    def succeeds(self, *arguments: str) -> Ended:
        ended = self.run(*arguments)
        assert ended.code == 0, ended.text
        return ended

    def write(self, *changed: Client, without: str = "") -> None:
        """These clients into the file, in their places or at its end."""
        new = {client.id: client for client in changed}
        there = [
            new.pop(client.id, client)
            for client in read_directory(self.hub.folder / "clients.toml")
        ]
        self.hub.write_clients(
            [client for client in (*there, *new.values()) if client.id != without]
        )

    def forget(self) -> None:
        """Takes all but the residents off the hub, with what a client leaves for a day."""
        config, api = load_config(self.hub.config, {}), self.hub.management
        with DirectoryWriter(config, print) as writer:
            writer.lock()
            now = writer.read()
            assert now is not None
            clients = tuple(
                client for client in now.content.clients if not client.id.startswith(SUBJECTS)
            )
            content = replace(now.content, clients=clients)
            writer.write(
                replace(now, number=now.number + 1, content=content, former=(), changes=())
            )
            for vhost in VHOSTS:
                for queue in api.get("queues", vhost):
                    if queue["name"].removeprefix(DISPATCH_PREFIX).startswith(SUBJECTS):
                        api.delete("queues", vhost, queue["name"])
        self._subjects.clear()
        self.hub.write_clients(RESIDENTS)
        self.succeeds("topology", "apply", "--replace")

    def _party(self, client: Client, vhost: str) -> Party:
        cluster = self.hub.cluster
        return Party(
            client,
            (cluster.address, cluster.amqp_port, vhost, secret_of(cluster, client.id)),
            self.hub.pack,
        )

    # ---- what becomes of messages ----------------------------------------------------------------

    def residents_work(self) -> None:
        """From connections that are open since the beginning. They send on both vhosts, and receive
        on the first."""
        for vhost, (one, other) in itertools.product(VHOSTS, itertools.permutations(RESIDENTS[:2])):
            sender = self._residents[vhost, one.id]
            arrives(sender.send(sender.message(other.id)), self._residents[ONE, other.id])

    def to_and_fro(self, *subjects: Client) -> None:
        """The witness writes to each of them on each vhost, and each to the witness, as far as the
        broker lets it."""
        for vhost, subject in itertools.product(VHOSTS, subjects):
            self._subjects.append(subject.id)
            witness = self._residents[vhost, WITNESS.id]
            body = witness.message(subject.id)
            witness.send(body)
            self._note(vhost, body, f"to {subject.id}")
            party = self._party(subject, vhost)
            try:
                body = party.message(witness)
                party.send(body)
                self._note(vhost, body, f"from {subject.id}")
            except Closed, Lost:
                pass  # it is locked out, or not there yet
            finally:
                party.close()

    def _note(self, vhost: str, body: Body, what: str) -> None:
        self.sent[body["distributionID"]] = f"{vhost}: {what}"

    def all_found(self, removed: Sequence[Client] = ()) -> None:
        """Each message is in an inbox that somebody may read, or its sender has a report about
        it."""
        gone = {client.id for client in removed}
        clients = [
            WITNESS.id,
            *(client for client in dict.fromkeys(self._subjects) if client not in gone),
        ]
        cluster = self.hub.cluster
        with ExitStack() as stack:
            inboxes = []
            for vhost in VHOSTS:
                address = cluster.address, cluster.amqp_port, vhost
                amqp = log_in_as_tester(cluster, self.hub.management, address)
                stack.enter_context(amqp)
                queues = {queue["name"] for queue in self.hub.management.get("queues", vhost)}
                inboxes += [
                    (amqp, name)
                    for client in clients
                    for name in all_inboxes(client)
                    if name in queues
                ]
            wait_until("all is found", lambda: self._found(inboxes))

    def _found(self, inboxes: Sequence[tuple[Amqp, str]]) -> bool:
        """In either vhost: whoever is on the other one gets it there."""
        for amqp, inbox in inboxes:
            while (arrived := amqp.get(inbox)) is not None:
                body = json.loads(arrived.body)
                is_report = body["senderID"] == "fr.health.hub"
                reference = (
                    error_of(body)["referencedDistributionID"]
                    if is_report
                    else body["distributionID"]
                )
                self.sent.pop(reference, None)
                amqp.ack(arrived)
        return not self.sent


@pytest.fixture(scope="module")
def stage(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stage]:
    folder = tmp_path_factory.mktemp("cut")
    others, room = [{"name": TWO, "pack": "v3"}], {"disk_budget_bytes": 4096 * MIB}
    with (
        Hub(
            cluster,
            folder,
            RESIDENTS,
            vhost=ONE,
            other_vhosts=others,
            topology=room,
            workers={"count": 1},
        ) as hub,
        Cutter() as cutter,
    ):
        made = Stage(hub, cutter)
        made.succeeds("topology", "apply")
        try:
            hub.start()
            yield made
        finally:
            made.close()
            hub.remove()
            for user in hub.management.get("users"):
                if user["name"].startswith("fr.health.cut."):
                    hub.management.delete("users", user["name"])


class Cuts:
    """After which requests a command is to be cut, when it has been seen to its end once."""

    def __init__(self, nightly: bool) -> None:
        self._nightly = nightly

    def of(self, whole: Ended, most: int = 3, most_by_night: int = 100) -> list[int]:
        """So many of them; as a rule, each one by night."""
        last = len(whole.requests)
        if self._nightly:
            return list(range(1, last + 1, -(-last // most_by_night)))
        written = whole.requests.index(VERSION_WRITTEN) + 1
        return sorted(
            {written, (written + last) // 2, written // 2}, key=lambda cut: cut < written
        )[:most]


@pytest.fixture
def cuts(nightly: bool) -> Cuts:
    return Cuts(nightly)


def new(count: int = 1, **more: object) -> list[Client]:
    return [Client(f"{SUBJECTS}{next(_numbers)}", **more) for _ in range(count)]  # type: ignore[arg-type]


def cut_and_finished(stage: Stage, after: int, command: Sequence[str], *subjects: Client) -> None:
    """The whole play for one cut."""
    cut = stage.run(*command, after=after)
    assert cut.code == CUT, f"after {after}: {cut.text}"
    stage.residents_work()
    stage.to_and_fro(*subjects)
    again = stage.run(*command)
    if "is kept" in again.text:  # it had got a message by then
        again = stage.run(*command, "--force")
    assert again.code == 0, f"after {after}: {again.text}"
    plan = stage.succeeds("topology", "plan").text
    assert plan.startswith("nothing to change\n"), f"after {after}: {plan}"
    stage.residents_work()
    stage.to_and_fro(*subjects)


COMMANDS: dict[str, Callable[[str], Sequence[str]]] = {
    "add": lambda client: ("clients", "add", client, "--vhost", ONE, "--vhost", TWO),
    "remove": lambda client: ("clients", "remove", client),
    "remove by force": lambda client: ("clients", "remove", client, "--force"),
    "block": lambda client: ("clients", "block", client),
    "unblock": lambda client: ("clients", "unblock", client),
}


@pytest.mark.parametrize("name", COMMANDS)
def test_an_interrupted_client_command_harms_no_other_client_and_can_be_completed(
    stage: Stage, cuts: Cuts, name: str
) -> None:
    command = COMMANDS[name]

    def subject() -> Client:
        (made,) = new(blocked=name == "unblock")
        if name != "add":
            stage.write(made)
            stage.succeeds("topology", "apply")
        return made

    for after in cuts.of(stage.succeeds(*command(subject().id))):
        client = subject()
        if name != "remove":  # a client with messages would be kept
            stage.to_and_fro(client)
        cut_and_finished(stage, after, command(client.id), client)
        stage.all_found(removed=[client] if "remove" in name else ())
        stage.forget()
    stage.hub.nothing_waits()


def test_an_interrupted_topology_apply_harms_no_other_client_and_can_be_completed(
    stage: Stage, cuts: Cuts
) -> None:
    """A client added, one removed, one renamed, one blocked, one taken off a vhost."""

    def changed() -> list[Client]:
        added, removed, renamed, blocked, moved = clients = new(5)
        stage.write(removed, renamed, blocked, moved)
        stage.succeeds("topology", "apply")
        renamed, blocked = replace(renamed, naming=Naming.FLAT), replace(blocked, blocked=True)
        stage.write(added, renamed, blocked, replace(moved, vhosts=(ONE,)), without=removed.id)
        return clients

    changed()
    for after in cuts.of(stage.succeeds("topology", "apply")):
        clients = changed()
        cut_and_finished(stage, after, ("topology", "apply"), *clients)
        stage.all_found(removed=[clients[1]])
        stage.forget()
    stage.hub.nothing_waits()


class Fresh:
    """A vhost that is made anew for each cut."""

    def __init__(self, cluster: LocalCluster, folder: Path, cutter: Cutter) -> None:
        clients = [Client(f"fr.health.fresh.{name}") for name in "ab"]
        port = cluster.ports.watch_http  # the other hub has its own
        self.hub, self._cutter = (
            Hub(cluster, folder, clients, vhost="fresh", http={"port": port}, workers={"count": 1}),
            cutter,
        )
        self.hub.http_port = port

    def run(self, after: int = 0) -> Ended:
        return self._cutter.run("topology", "apply", "--config", str(self.hub.config), after=after)

    def clean(self) -> None:
        """No vhost, no client, and a file that was never applied."""
        self.hub.remove()
        (self.hub.folder / "clients.toml").unlink()
        self.hub.write_clients(self.hub.clients)

    def state(self) -> dict[str, list[str]]:
        """All that the broker has for it, but for the numbers."""
        api, vhost = self.hub.management, self.hub.vhost
        paths: list[tuple[str, ...]] = [
            (kind, vhost) for kind in ("exchanges", "queues", "bindings", "policies")
        ]
        paths += [("vhosts", vhost, kind) for kind in ("permissions", "topic-permissions")]
        kept = (
            "name",
            "arguments",
            "source",
            "destination",
            "routing_key",
            "definition",
            "user",
            "write",
            "read",
        )
        return {
            "/".join(path): sorted(
                json.dumps([each.get(key) for key in kept]) for each in api.get(*path)
            )
            for path in paths
        }


def test_an_interrupted_first_topology_apply_is_completed_by_the_next(
    cluster: LocalCluster, tmp_path: Path, cuts: Cuts
) -> None:
    with Cutter() as cutter:
        fresh = Fresh(cluster, tmp_path, cutter)
        with fresh.hub, removed_afterwards(fresh.hub):
            fresh.run()  # the first one on this broker makes the hub's own users too, which stay
            fresh.clean()
            whole = fresh.run()
            assert whole.code == 0, whole.text
            wanted = fresh.state()
            for after in cuts.of(whole):
                fresh.clean()
                assert fresh.run(after).code == CUT
                again = fresh.run()
                assert again.code == 0, f"after {after}: {again.text}"
                assert fresh.state() == wanted, f"after {after}"
                assert fresh.run().text == "nothing to change\n"
            fresh.hub.start()
            one, other = (fresh.hub.party(client.id) for client in fresh.hub.clients)
            arrives(one.send(one.message(other)), other)
