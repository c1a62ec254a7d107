"""Vhosts, moves, policy and reports together, on one running hub (docs/protocol.md#routes).

Each test has clients of its own, and changes the hub as an operator does: by commands, or by the
file and `apply`.
"""

import json
import shutil
import signal
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import cache
from typing import Any

import pytest
from msgspec.structs import replace

from admin.topology.apply import version_in_force
from deploy.local import LocalCluster
from router import names
from router.core.directory.clients import Client, Format
from router.core.directory.sharing import SharingPolicy, SharingRule
from router.core.directory.version import Version
from router.core.directory.vhosts import PartnerLink, Vhost
from router.directory.file import read_directory_file, write_directory_file
from router.settings.pack_folders import shipped_packs
from tests.support.amqp import Closed
from tests.support.conversions import SAMPLES, holding
from tests.support.hub import MIB, Hub
from tests.support.messages import Body, inner
from tests.support.party import KINDS, Party, error_of
from tests.support.shell import Shell
from tests.support.tls import secret_of
from tests.support.waiting import PATIENCE_SECONDS, wait_until
from validators import Pack, load_pack

V2, V3, FIRE, GPS, LATER = "one-v2", "one-v3", "one-15-18", "one-gps", "one-later"
PEER, OLD_PEER, SDIS, PARTNER = (
    "fr.health.one.peer",
    "fr.health.one.old",
    "fr.fire.one",
    "fr.fire.one-hub",
)
MOVES, LEAVES, BOTH, FULL, RULED = (
    f"fr.health.one.{name}" for name in ("moves", "leaves", "both", "full", "ruled")
)
CLIENTS = (
    *(Client(each, vhosts=(V2,)) for each in (OLD_PEER, MOVES, LEAVES, FULL)),
    *(Client(each, vhosts=(V3,)) for each in (PEER, RULED)),
    Client(BOTH, vhosts=(V2, GPS)),
    Client(SDIS, format=Format.JSON, vhosts=(FIRE,)),
    Client(PARTNER, format=Format.JSON, vhosts=(FIRE,), speaks_for=("fr.fire",)),
)


@cache
def pack_named(name: str) -> Pack:
    return load_pack(shipped_packs() / name)


@pytest.fixture(scope="module")
def running(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    others = (
        {"name": V3, "pack": "v3"},
        {"name": FIRE, "pack": "v3", "perimeter": "15-18"},
        {"name": GPS, "pack": "v3", "perimeter": "15-GPS"},
    )
    options: dict[str, Any] = {
        "topology": {"disk_budget_bytes": 4096 * MIB},
        "workers": {"count": 1},
    }
    with Hub(
        cluster,
        tmp_path_factory.mktemp("hub"),
        CLIENTS,
        vhost=V2,
        pack="v2",
        other_vhosts=others,
        **options,
    ) as hub:
        hub.bench.apply()
        hub.start()
        yield hub
        hub.remove()
        hub.management.delete_if_there("vhosts", LATER)


class Operator:
    """Changes the hub, and connects as its clients."""

    def __init__(self, hub: Hub, shell: Shell, stack: ExitStack) -> None:
        self.hub, self._shell, self._stack = hub, shell, stack
        self.file = hub.folder / "clients.toml"

    def run(self, *arguments: str, code: int = 0) -> str:
        """Run a command, and return all that it said once the router uses its version."""
        ended, out, err = self._shell(*arguments, "--config", str(self.hub.config))
        assert ended == code, (out, err)
        if arguments[0] != "route":
            self.hub.wait_directory()
        return "\n".join((*out, err))

    def version(self) -> Version:
        version = version_in_force(self.hub.bench.config, self.hub.management)
        assert version is not None
        return version

    def edit(
        self, client_id: str = "", client: dict[str, Any] | None = None, **tables: Any
    ) -> None:
        """Change keys of a client and other tables in the file."""
        file = read_directory_file(self.file)
        clients = tuple(
            replace(each, **client or {}) if each.id == client_id else each
            for each in file.content.clients
        )
        write_directory_file(
            self.file, replace(file, content=replace(file.content, clients=clients, **tables))
        )

    def party(self, client_id: str, vhost: str) -> Party:
        cluster, pack = self.hub.cluster, pack_named("v2" if vhost == V2 else "v3")
        address = cluster.address, cluster.amqp_port, vhost, secret_of(cluster, client_id)
        party = Party(Client(client_id, format=Format.JSON), address, pack)
        self._stack.callback(party.close)
        return party

    def directory_faults(self) -> list[str]:
        return [
            why
            for why in json.loads(self.hub.get("/health")[1])["why"]
            if why.startswith("directory")
        ]


@pytest.fixture
def operator(running: Hub, capsys: pytest.CaptureFixture[str]) -> Iterator[Operator]:
    with ExitStack() as stack:
        yield Operator(running, Shell(running.folder, capsys), stack)
    print(running.tail())


def case(sender: Party, recipient: Party) -> Body:
    """Return a case that is valid in v2 and v3."""
    if sender.id.startswith("fr.fire"):
        return holding(sender, recipient, SAMPLES["RC-EDA"])
    what = {"whatsHappen": {"code": "C02.11.00", "label": "Chute"}}
    fields = {
        "creation": "2026-01-12T08:00:00+01:00",
        "qualification": what,
        "location": {"freetext": "-"},
    }
    return holding(
        sender,
        recipient,
        {"createCaseHealth": {"caseId": f"{sender.id}.1", "owner": sender.id, **fields}},
    )


def send(sender: Party, body: Body) -> str:
    sender.send(body)
    return str(body["distributionID"])


def next_id(party: Party, kind: str = "message", settle: str = "ack") -> str:
    return str(json.loads(party.take(kind, settle=settle).body)["distributionID"])


def read_until(
    party: Party, seen: Counter[str], stop: threading.Event, subscribed: threading.Event
) -> None:
    """Read all three inboxes, and count each message by its id and each report by the id that it is
    about."""
    for kind in KINDS:
        party.amqp.consume(party.inbox(kind), 50)
    subscribed.set()
    while not stop.is_set():
        if (arrived := party.amqp.next(0.1)) is not None:
            whole = json.loads(arrived.body)
            seen[
                error_of(whole)["referencedDistributionID"]
                if "error" in inner(whole)
                else whole["distributionID"]
            ] += 1
            party.amqp.ack(arrived)


def test_moving_a_client_to_another_vhost_and_back_under_load_loses_no_message(
    operator: Operator,
) -> None:
    """The runbook's steps. The client also sends on its old vhost what the hub refuses, so reports
    are under way."""
    samu, sdis, mover = (
        operator.party(PEER, V3),
        operator.party(SDIS, FIRE),
        operator.party(MOVES, V2),
    )
    sent, seen = list[str](), {V2: Counter[str](), V3: Counter[str]()}
    stop_sending, stop_reading, threads = (
        threading.Event(),
        threading.Event(),
        list[threading.Thread](),
    )

    def start(work: Callable[..., None], *arguments: object) -> None:
        threads.append(threading.Thread(target=work, args=arguments))
        threads[-1].start()

    def subscribe(vhost: str) -> None:
        start(
            read_until,
            operator.party(MOVES, vhost),
            seen[vhost],
            stop_reading,
            subscribed := threading.Event(),
        )
        assert subscribed.wait(PATIENCE_SECONDS)

    def load() -> None:
        while not stop_sending.wait(0.05):
            sent.extend(send(sender, case(sender, mover)) for sender in (samu, sdis))
            sent.append(
                send(mover, {**case(mover, samu), "dateTimeExpires": "2020-01-01T00:00:00+00:00"})
            )

    def more_arrives_in(vhost: str) -> None:
        before = len(seen[vhost])
        wait_until(f"messages arrive in {vhost}", lambda: len(seen[vhost]) > before + 30)

    try:
        subscribe(V2)
        start(load)
        assert "receives there after" in operator.run("clients", "add", MOVES, "--vhost", V3)
        more_arrives_in(V2)
        assert "nobody reads" in operator.run("clients", "move", MOVES, "--to", V3, code=2)
        subscribe(V3)
        more_arrives_in(V2)
        assert not seen[V3], "a right changes no route"
        for vhost in (V3, V2):
            assert f"-> {vhost}" in operator.run("clients", "move", MOVES, "--to", vhost)
            more_arrives_in(vhost)
        stop_sending.set()
        threads[1].join()
        wait_until("all is read", lambda: set(sent) <= seen[V2].keys() | seen[V3].keys())
    finally:
        stop_sending.set()
        stop_reading.set()
        for thread in threads:
            thread.join()
    assert seen[V2] + seen[V3] == Counter(sent)
    print(f"{len(sent)} sent; read {len(seen[V2])} in v2 and {len(seen[V3])} in v3")


def test_a_client_must_read_its_reports_before_leaving_a_vhost_and_gets_later_ones_in_the_new_one(
    operator: Operator,
) -> None:
    leaves, peer = operator.party(LEAVES, V2), operator.party(OLD_PEER, V2)
    identifier = send(leaves, case(leaves, peer))
    wait_until("it is delivered", lambda: peer.amqp.depth(peer.inbox("message")))
    refused = send(leaves, {**case(leaves, peer), "dateTimeExpires": "2020-01-01T00:00:00+00:00"})
    wait_until("it is reported", lambda: leaves.amqp.depth(leaves.inbox("info")))
    operator.edit(LEAVES, {"vhosts": (V3,)})
    assert f"route of {LEAVES}, 15-15: {V2} -> {V3}" in operator.run("topology", "plan")
    assert "must read these reports" in operator.run("topology", "apply", "--force", code=2)
    leaves.reported(400, refused)
    operator.run("topology", "apply")
    next_id(peer, settle="reject")
    operator.party(LEAVES, V3).reported(500, identifier, "rejected", marked=True)
    with pytest.raises(Closed):
        operator.party(LEAVES, V2).amqp.look()


def test_a_moved_client_keeps_its_old_inboxes_until_empty_and_obeys_its_new_sharing_rules(
    operator: Operator,
) -> None:
    peer, ruled = operator.party(PEER, V3), operator.party(RULED, V3)
    waiting = send(peer, case(peer, ruled))
    wait_until("it is delivered", lambda: ruled.amqp.depth(ruled.inbox("message")))
    operator.edit(RULED, {"vhosts": (V2,)})
    assert "is kept" in operator.run("topology", "apply", code=2)
    assert send(peer, case(peer, ruled)) == next_id(operator.party(RULED, V2))
    assert next_id(ruled) == waiting
    rule = SharingRule(
        "no-patients", False, recipients=("group:restricted",), use_cases=("RS-EDA",)
    )
    operator.edit(RULED, {"groups": ("restricted",)}, sharing=SharingPolicy(rule=(rule,)))
    operator.run("topology", "apply")
    for sender in (peer, operator.party(OLD_PEER, V2)):
        sender.reported(501, send(sender, case(sender, ruled)), "no-patients")
    file = operator.hub.folder / "case.json"
    file.write_text(json.dumps(SAMPLES["RS-EDA"]))
    assert "no-patients" in operator.run("route", "--from", PEER, "--to", RULED, str(file), code=1)
    said = operator.run("route", "--from", PEER, "--to", SDIS, str(file))
    assert f"{SDIS}.in.message in {FIRE}" in said and "lost        patient" in said


def test_an_emergency_case_is_never_routed_to_the_vhost_reserved_for_vehicle_positions(
    operator: Operator,
) -> None:
    peer, on_gps = operator.party(PEER, V3), operator.party(BOTH, GPS)
    assert send(peer, case(peer, on_gps)) == next_id(operator.party(BOTH, V2))
    on_gps.reported(501, send(on_gps, case(on_gps, on_gps)), "15-GPS does not carry RS-EDA")


def test_a_fire_service_cannot_pose_as_a_sender_that_is_reached_through_a_partner_hub(
    operator: Operator,
) -> None:
    sdis, partner, peer = (
        operator.party(SDIS, FIRE),
        operator.party(PARTNER, FIRE),
        operator.party(PEER, V3),
    )
    sdis.reported(200, send(sdis, {**case(sdis, peer), "senderID": "fr.fire.other"}))
    assert send(partner, {**case(partner, peer), "senderID": "fr.fire.other"}) == next_id(peer)


def test_a_rejected_converted_message_is_logged_when_the_info_inbox_of_its_sender_is_full(
    operator: Operator,
) -> None:
    full, peer, api = operator.party(FULL, V2), operator.party(PEER, V3), operator.hub.management
    info = full.inbox("info")
    definition = api.get("queues", V2, info)["effective_policy_definition"] | {"max-length": 0}
    api.put(
        "policies",
        V2,
        info,
        body={"pattern": names.exactly(info), "definition": definition, "priority": 200},
    )
    identifiers: list[str] = []

    def recorded() -> set[str]:
        events = operator.hub.events("refused", unreported="inbox_full", unreported_to=FULL)
        return {each["distribution_id"] for each in events}

    def is_one_recorded() -> bool:
        """Reject one more. A queue takes some messages beyond its limit, so nobody knows how many
        are needed."""
        identifiers.append(send(full, case(full, peer)))
        next_id(peer, settle="reject")
        return bool(recorded())

    try:
        wait_until("the limit holds", lambda: api.get("queues", V2, info).get("policy") == info)
        wait_until("one is recorded", is_one_recorded)
        wait_until(
            "each has its end", lambda: len(recorded()) + full.amqp.depth(info) == len(identifiers)
        )
    finally:
        api.delete("policies", V2, info)
    errors = [
        error_of(json.loads(each.body))
        for each in full.take_many("info", len(identifiers) - len(recorded()))
    ]
    assert {error["referencedDistributionID"] for error in errors} | recorded() == set(identifiers)
    assert all("rejected in the queue" in error["errorCause"] for error in errors)
    assert not any(each["distribution_id"] in identifiers for each in operator.hub.events("parked"))


def test_an_invalid_directory_is_refused_with_all_its_errors_and_changes_nothing(
    operator: Operator,
) -> None:
    before, text = operator.version(), operator.file.read_text()
    operator.edit(PEER, {"vhosts": (V2, V3, "nowhere"), "receives": (V2, FIRE)})
    operator.file.write_text(
        operator.file.read_text()
        + f'\n[[vhost]]\nname = "{LATER}"\npack = "v9"\nperimeter = "15-X"\n'
    )
    said = operator.run("topology", "apply", code=2)
    operator.file.write_text(text)
    for fault in (
        "unknown vhost 'nowhere'",
        f"receives on {FIRE!r}",
        "unknown perimeter '15-X'",
        "'v9'",
    ):
        assert fault in said
    assert operator.version() == before and LATER not in {
        each["name"] for each in operator.hub.management.get("vhosts")
    }


def test_a_client_cannot_connect_to_the_internal_vhost_of_the_hub(operator: Operator) -> None:
    with pytest.raises(Closed):
        operator.party(PEER, operator.hub.bench.config.hub.vhost).amqp.look()


def test_an_outdated_directory_file_does_not_remove_a_partner_link_without_the_replace_option(
    operator: Operator,
) -> None:
    older = operator.file.read_text()
    operator.edit(
        links=(PartnerLink(PARTNER, "127.0.0.1", FIRE, "/no/ca.pem", "/no/link.pem", port=1),)
    )
    operator.run("topology", "apply")
    wait_until("health has the link", lambda: f"link {PARTNER}" in operator.hub.get("/health")[1])
    operator.file.write_text(older)
    operator.run("clients", "add", OLD_PEER, "--vhost", V2, "--editor", "another")
    assert "[[link]]" in operator.file.read_text() and "nothing to change" in operator.run(
        "topology", "apply"
    )
    operator.file.write_text(older)
    assert f"link {PARTNER} ({FIRE}) was added" in operator.run("topology", "apply", code=2)
    assert len(operator.hub.management.get("parameters", "shovel", FIRE)) == 6
    operator.run("topology", "apply", "--replace")


def test_a_new_vhost_is_served_without_a_restart_and_the_health_check_names_missing_schemas(
    operator: Operator,
) -> None:
    hub, peer = operator.hub, operator.party(PEER, V3)
    elsewhere = hub.folder / "another machine"
    shutil.copytree(shipped_packs() / "v3", elsewhere / "later")
    manifest = elsewhere / "later" / "manifest.json"
    manifest.write_text(json.dumps(json.loads(manifest.read_text()) | {"pack": "later"}))
    operator.edit(vhosts=(*hub.vhosts, Vhost(LATER, "later", "15-SMUR")))
    done = hub.hubex(
        "topology", "apply", "--config", str(hub.config), HUBEX_PACKS__FOLDER=str(elsewhere)
    )
    assert done.returncode == 0, done.stderr
    wait_until(
        "health says so",
        lambda: any("SIGHUP" in why and LATER in why for why in operator.directory_faults()),
    )
    assert send(peer, case(peer, peer)) == next_id(peer) and hub.get("/readyz")[0] == 200
    shutil.copytree(elsewhere, hub.folder / "packs")
    hub.signal(signal.SIGHUP)
    operator.run("clients", "add", PEER, "--vhost", LATER)
    smur = operator.party(PEER, LATER)
    assert send(smur, case(smur, smur)) == next_id(smur)
    wait_until("health has no fault of the directory", lambda: not operator.directory_faults())
    assert hub.metric("hubex_worker_restarts_total") == 0


def test_the_health_check_reports_a_deleted_directory_stream_and_topology_apply_restores_it(
    operator: Operator,
) -> None:
    hub, peer = operator.hub, operator.party(PEER, V3)
    hub.management.delete("queues", hub.bench.config.hub.vhost, names.DIRECTORY)
    wait_until(
        "health says so",
        lambda: any("topology apply" in why for why in operator.directory_faults()),
    )
    assert send(peer, case(peer, peer)) == next_id(peer)
    operator.run("topology", "apply")
    wait_until("health has no fault of the directory", lambda: not operator.directory_faults())
