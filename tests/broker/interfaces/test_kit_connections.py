"""The connections of the kit's clients: to several vhosts, to a machine that dies, and to a broker
that refuses."""

import json
import re
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path
from typing import Final

import pytest

from clientlib.send import with_recipient
from deploy.local import LocalCluster
from deploy.pki.authority import Authority
from deploy.pki.stores import key_store, split, trust_store
from router.core.directory.clients import Client, Format
from tests.support.hub import CHECKOUT, FENCE, A, Hub, removed_afterwards
from tests.support.kit import (
    SECONDS,
    Install,
    Kit,
    java,
    node,
    python,
    replace_once,
    running,
    written,
)
from tests.support.messages import inner, message, position
from tests.support.needs import installed, need_mounts
from tests.support.relay import Relay
from tests.support.waiting import wait_until
from web.sandbox.specs.kit import COMMANDS

HEALTH_VHOST, FIRE_VHOST = "kit-15-15", "kit-15-18"
FIRE: Final = "fr.fire.kit"
PORT: Final = r"""(?<=\(['"])\d+"""
"""The first number that a client's source reads from a text."""
HEARTBEAT_SECONDS: Final = {python: 4, node: 5, java: 5}
"""From docs/protocol.md. With these, each library notices a dead machine within 20 s."""
with_each_client = pytest.mark.parametrize("install", [python, node, java])


@pytest.fixture(scope="module")
def hub(tls_cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    """The second vhost has older models, whose RC-REF has no `step`."""
    clients = (
        Client(A, test=True, vhosts=(HEALTH_VHOST,)),
        Client(FENCE, test=True),
        Client(FIRE, test=True, format=Format.JSON, vhosts=(FIRE_VHOST,)),
    )
    others = [{"name": FIRE_VHOST, "pack": "v2", "perimeter": "15-18"}]
    with (
        Hub(
            tls_cluster,
            tmp_path_factory.mktemp("kit"),
            clients,
            vhost=HEALTH_VHOST,
            other_vhosts=others,
        ) as made,
        removed_afterwards(made),
    ):
        made.apply()
        made.start()
        yield made
        assert made.stop() == 0, made.tail()


@pytest.fixture(scope="module")
def installed_kit(hub: Hub) -> Callable[[Install], Kit]:
    """Return a function that installs, once, the kit of a client that receives on both vhosts."""

    @cache
    def make(install: Install) -> Kit:
        name = f"fr.health.two-{install.__name__}"
        folder = written(hub, name, "--test", "--vhost", FIRE_VHOST) / HEALTH_VHOST
        return Kit(name, folder, install(folder, False))

    return make


@pytest.fixture
def kit(hub: Hub, installed_kit: Callable[[Install], Kit], install: Install, tmp_path: Path) -> Kit:
    """A copy that the test may change."""
    original = installed_kit(install)
    hub.disconnect()
    return original._replace(
        folder=shutil.copytree(original.folder, tmp_path / "kit", symlinks=True)
    )


@with_each_client
def test_an_example_client_reads_two_vhosts_and_sends_ack_messages_in_the_schema_of_each(
    hub: Hub, kit: Kit
) -> None:
    assert f"`{FIRE_VHOST}`" in (kit.folder / "LISEZMOI.md").read_text()
    (kit.folder / "case.json").write_bytes(
        with_recipient((kit.folder / "exemples/RC-EDA.json").read_bytes(), FIRE)
    )
    with kit.run("case.json") as program:
        sent = json.loads(hub.party(FIRE).take("message", SECONDS).body)["distributionID"]
        answer = message(FIRE, kit.id, "Ack", about=sent)
        inner(answer)["reference"] = {"distributionID": sent}
        hub.party(FIRE).send(answer)
        program.wait(f"acquitté {sent}")
        sample = (hub.folder / kit.id / FIRE_VHOST / "exemples/RC-EDA.json").read_text()
        for sender, step in (FIRE, {}), (A, {"step": "RECU"}):
            case = with_recipient(sample.replace(kit.id, sender).encode(), kit.id)
            hub.party(sender).send(case)
            arrived = hub.party(sender).take("ack", SECONDS)
            about = {"distributionID": json.loads(case)["distributionID"]}
            assert inner(json.loads(arrived.body))["reference"] == about | step
            assert "x-hub-vhost" not in arrived.headers, "it was sent on the vhost of the case"
        assert len(program.wait("reçu message", 2)) == 2 and not program.said("non remis")


@with_each_client
def test_an_example_client_acknowledges_each_position_on_the_vhost_where_it_arrived(
    hub: Hub, kit: Kit
) -> None:
    """The connections of the two vhosts must not take each other's files.

    On a busy machine a connection may time out, and an acknowledgement may then come twice.
    """
    positions = {sender: [position(sender, kit.id) for _ in range(20)] for sender in (FIRE, A)}
    for body in positions[FIRE]:
        (place,) = inner(body)["geoPositionsUpdate"]["position"]
        place["coord"] = [place["coord"]]  # v2 has a list here
    with kit.run() as program:
        for sender, bodies in positions.items():
            for body in bodies:
                hub.party(sender).send(body)
                acknowledged = None
                while acknowledged != body["distributionID"]:
                    arrived = hub.party(sender).take("ack", SECONDS)
                    assert "x-hub-vhost" not in arrived.headers, "it came from the other vhost"
                    acknowledged = inner(json.loads(arrived.body))["reference"]["distributionID"]
        assert program.said("non remis") == []
        assert "fichier illisible" not in str(program.said("reconnexion"))
    folders = {folder.name for folder in (kit.folder / "boite").glob("positions-*")}
    assert folders == {"positions-a-envoyer", f"positions-a-envoyer-{FIRE_VHOST}"}


@with_each_client
def test_an_example_client_has_a_short_heartbeat_and_fails_over_when_its_address_goes_silent(
    hub: Hub, kit: Kit, install: Install
) -> None:
    """The silent machine keeps its connections open and accepts new ones. The name has two
    addresses, in a hosts file that only the client sees.
    """
    need_mounts()
    broker = hub.cluster.address
    with (
        Relay("127.0.99.1", target_host=broker) as first,
        Relay("127.0.99.2", first.port, target_host=broker) as second,
    ):
        first.target = second.target = hub.cluster.amqp_port
        (kit.folder / "hosts").write_text("127.0.99.1 localhost\n127.0.99.2 localhost\n")
        replace_once(kit.source, re.escape(broker), "localhost")
        replace_once(kit.source, PORT, str(first.port))
        with_hosts = (
            "unshare",
            "--mount",
            "sh",
            "-c",
            'mount --bind hosts /etc/hosts && exec "$@"',
            "sh",
        )
        with running(kit.folder, *with_hosts, *kit.command) as program:
            program.wait("à l'écoute", 2)
            program.wait("acquitté")
            assert first.is_used and not second.is_used
            listed = hub.cluster.ctl("-q", "list_connections", "user", "timeout")
            heartbeats = re.findall(rf"^{kit.id}\t(\d+)$", listed, re.MULTILINE)
            assert set(map(int, heartbeats)) == {HEARTBEAT_SECONDS[install]}
            first.is_silent, began = True, time.monotonic()
            hub.party(A).send(case := message(A, kit.id))
            acknowledgement = json.loads(hub.party(A).take("ack", SECONDS).body)
            seconds = time.monotonic() - began
    print(f"{kit.command[-1]}: acknowledged by the next address after {seconds:.1f} s")
    assert inner(acknowledgement)["reference"]["distributionID"] == case["distributionID"]


def test_the_python_example_of_the_starter_kit_installs_and_runs_with_the_system_python(
    hub: Hub,
) -> None:
    """Debian's Python refuses `pip install` outside of a virtual environment."""
    folder = written(hub, "fr.health.system-python", "--test")
    installed(["/usr/bin/python3", "-c", "import ensurepip"], "a virtual environment")
    install, _, run = COMMANDS["Python"].rpartition(" && ")
    subprocess.run(
        ["sh", "-c", f"PATH=/usr/bin:/bin; {install}"], cwd=folder, check=True, capture_output=True
    )
    with running(folder, *run.split()) as program:
        program.wait("acquitté")


# ---- the errors of the first day -----------------------------------------------------------------


def use_identity(kit: Kit, file: Path) -> None:
    certificate, key = split(file.read_bytes())
    (kit.folder / "certificat.pem").write_bytes(certificate)
    (kit.folder / "cle.pem").write_bytes(key)
    (kit.folder / "certificat.p12").write_bytes(key_store(file.read_bytes(), kit.id))


def make_mistake(mistake: str, hub: Hub, kit: Kit, relay: Relay) -> None:
    """`relay` leads to the broker from an address that is not in its certificate."""
    assert hub.cluster.certificates is not None
    stranger = Authority(kit.folder / "stranger")
    stranger.init()
    match mistake:
        case "authority":
            (kit.folder / "autorite.pem").write_bytes(stranger.bundle.read_bytes())
            (kit.folder / "autorite.p12").write_bytes(trust_store(stranger.bundle.read_bytes()))
        case "certificate":
            use_identity(kit, stranger.issue(kit.id))
        case "login":
            use_identity(kit, hub.cluster.certificates.client("fr.health.unknown"))
        case "vhost":
            replace_once(kit.source, f"{HEALTH_VHOST}, {FIRE_VHOST}", f"{HEALTH_VHOST}, 15-15_v0")
        case "queue":
            replace_once(kit.source, f"{kit.id}.in.ack", f"{A}.in.ack")
        case "key":
            replace_once(kit.source, f"{kit.id}.out.message", f"{A}.out.message")
        case "name":
            replace_once(kit.source, re.escape(hub.cluster.address), "127.0.99.1")
            replace_once(kit.source, PORT, str(relay.port))
        case "frame_max":
            replace_once(kit.source, "heartbeat: ", "frameMax: 4096, heartbeat: ")
        case "port":
            replace_once(kit.source, PORT, "1")


SECTION_OF_MISTAKE: Final = {
    "port": "Le hub est injoignable",
    "authority": "Échec TLS : vous ne reconnaissez pas le hub",
    "name": "Échec TLS : le nom ne correspond pas",
    "certificate": "Échec TLS : le hub ne vous reconnaît pas",
    "login": "ACCESS_REFUSED à la connexion",
    "vhost": "NOT_ALLOWED : le vhost",
    "queue": "ACCESS_REFUSED sur une file",
    "key": "ACCESS_REFUSED à l'envoi",
    "frame_max": "La connexion se ferme aussitôt",
}


@pytest.mark.parametrize(
    ("install", "mistake"),
    [
        (install, mistake)
        for install in (python, node, java)
        for mistake in SECTION_OF_MISTAKE
        # Only amqplib asks for frames that are too small.
        if mistake != "frame_max" or install is node
        # These texts are the broker's. "login" and "key" show that the slow JVM prints such texts.
        if mistake not in ("vhost", "queue") or install is not java
    ],
)
def test_the_getting_started_guide_quotes_the_real_error_output_of_an_example_client(
    hub: Hub, kit: Kit, mistake: str
) -> None:
    page = (CHECKOUT / "docs/fr/premier-jour.md").read_text("utf-8")
    first_paragraph = page.partition(f"## {SECTION_OF_MISTAKE[mistake]}")[2].split("\n\n")[1]
    quoted = re.findall("`([^`]+)`", first_paragraph)
    with Relay("127.0.99.1", target_host=hub.cluster.address) as relay:
        relay.target = hub.cluster.amqp_port
        make_mistake(mistake, hub, kit, relay)
        with kit.run() as program:

            def has_said_it() -> bool:
                return any(text in line for line in program.said("reconnexion") for text in quoted)

            # On a busy machine an attempt may time out before it meets the mistake.
            program.wait("reconnexion")
            try:
                wait_until(f"it says one of {quoted}", has_said_it)
            except AssertionError as error:
                raise AssertionError(f"{error}: {program.said('reconnexion')}") from None
