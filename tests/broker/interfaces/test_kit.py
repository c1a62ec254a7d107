"""The editor's kit: written for a new client, its three programs run as they stand, by mutual TLS."""

import io
import json
import re
import zipfile
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Final

import pytest
from cryptography import x509

from deploy.local import LocalCluster
from deploy.local.ports import free_base_port
from router.core.clients import Client
from router.settings.config import load_config
from tests.support.amqp import Properties
from tests.support.hub import FENCE, A, Hub, started
from tests.support.kit import SECONDS, Install, Program, java, node, python, running
from tests.support.messages import Body, encoded, inner, message
from tests.support.pages import Guest, page
from tests.support.waiting import wait_until
from tests.unit.validators.support import pack
from validators.documents import judge

NEW, FIRE = "fr.health.kit", "fr.fire.kit"


@pytest.fixture(scope="module")
def hub(tls_cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    ihm = {"port": free_base_port("127.0.0.1"), "vhosts": ["kit"]}
    clients = Client(A, test=True), Client(FENCE, test=True)
    with Hub(tls_cluster, tmp_path_factory.mktemp("kit"), clients, vhost="kit", ihm=ihm) as made:
        made.apply()
        made.start()
        yield made
        assert made.stop() == 0, made.tail()


@pytest.fixture(scope="module")
def folder(hub: Hub) -> Path:
    """The kit of a client that was not on the hub."""
    return written(hub, NEW)


def written(hub: Hub, client_id: str, *options: str) -> Path:
    target = hub.folder / client_id
    where = ("--vhost", hub.vhost, "--kit", str(target), "--config", str(hub.config))
    command = ("clients", "add", client_id, *options, *where)
    done = hub.hubex(*command)
    assert done.returncode == 0 and "LISEZMOI.md" in done.stdout, done.stderr
    return target


LONG: Final = pytest.mark.covers("examples")


@pytest.mark.parametrize("install", [python, pytest.param(node, marks=LONG), pytest.param(java, marks=LONG)])
def test_a_client_gets_its_sample_acknowledged_and_prints_the_cause_of_a_refusal(hub: Hub, install: Install) -> None:
    """With the newest libraries, for a client that reads XML and has the flat names."""
    folder = written(hub, f"fr.health.kit-{install.__name__}", "--format", "xml", "--naming", "flat")
    sample = (folder / "exemples" / "RC-EDA.xml").read_text()
    (folder / "wrong.xml").write_text(re.sub("<caseId>[^<]*</caseId>", "", sample, count=1))
    with running(folder, *install(folder, False), "exemples/RC-EDA.xml", "wrong.xml") as program:
        good, wrong = program.wait("envoyé", 2)[:2]
        assert program.wait("acquitté") == [good] and program.wait("non remis") == [wrong]
        assert "caseId : champ obligatoire absent" in program.wait("300")[0]
        wait_until("nothing is left to acknowledge", lambda: not any((folder / "boite/sans-acquittement").iterdir()))


def awkward(body: Body, is_xml: bool) -> bytes:
    """Return a valid message that only a real parser reads: prefixes and references in XML, escapes in JSON."""
    if not is_xml:
        text = json.dumps(dict(reversed(body.items())), indent=1)
        return text.replace('"distributionID"', '"\\u0064istributionID"').replace("/", "\\/").encode()
    text = pack().xml.write_message(encoded(body)).decode()
    text = re.sub("<(/?)(distributionID|senderID|distributionKind)>", r"<\1e:\2>", text)
    prefix = 'xmlns:e="urn:oasis:names:tc:emergency:EDXL:DE:2.0"'
    decoy = "<!-- <distributionID>decoy</distributionID> -->"
    return text.replace("<edxlDistribution ", f"{decoy}<edxlDistribution {prefix} ").replace("é", "&#233;").encode()


@LONG
def test_each_client_processes_200_messages_once_through_a_restart_of_the_broker(hub: Hub) -> None:
    """The conformance test, with the oldest libraries. The messages are put into the inboxes, to mix both formats."""
    ids = {f"fr.health.{each.__name__}": each for each in (python, node, java)}
    folders = {name: written(hub, name, "--test") for name in ids}
    commands = {name: install(folders[name], True) for name, install in ids.items()}
    sent = {name: [f'{A}_{name}/{number} "é" <&>' for number in range(200)] for name in ids}

    def send(numbers: range) -> None:
        for name in ids:
            for number in numbers:
                form = ("json", "xml")[number % 2]
                body = awkward(message(A, name) | {"distributionID": sent[name][number]}, form == "xml")
                assert not judge(pack(), body).faults
                properties = Properties(content_type=f"application/{form}", delivery_mode=2)
                hub.admin.publish("", f"{name}.in.message", body, properties)
        assert hub.admin.confirm(SECONDS)

    def reports(program: Program) -> list[str]:
        return sorted(each for each in program.said("reçu Report") if each.startswith(A))

    send(range(120))
    with ExitStack() as stack:
        programs = {name: stack.enter_context(running(folders[name], *commands[name])) for name in ids}
        for program in programs.values():
            program.wait(f"reçu Report {A}")
        hub.disconnect()
        hub.cluster.ctl("stop_app")
        try:
            for name, program in programs.items():
                program.wait("reconnexion", 2)
                unsent = encoded(message(name, A) | {"distributionID": f"{name}_while-away"})
                (folders[name] / "boite/draft").write_bytes(unsent)
                (folders[name] / "boite/draft").rename(folders[name] / "boite/a-envoyer/0")
        finally:
            hub.cluster.ctl("start_app")
        hub.wait_ready(SECONDS)
        send(range(100, 200))
        for name, program in programs.items():
            program.wait(f"reçu Report {A}", 200)
            program.wait("doublon", 20)
            program.wait(f"envoyé {name}_while-away")
            assert reports(program) == sorted(sent[name])
        unacknowledged = {each for all_of_one in sent.values() for each in all_of_one}
        for program in programs.values():
            program.wait("envoyé", 220)
        while unacknowledged:
            for ack in hub.party(A).take_many("ack", len(unacknowledged)):
                unacknowledged.discard(inner(json.loads(ack.body))["reference"]["distributionID"])
        arrived: set[str] = set()
        while len(arrived) < len(ids):
            arrived.add(json.loads(hub.party(A).take("message", SECONDS).body)["distributionID"])
        assert arrived == {f"{name}_while-away" for name in ids}

    # Killed and started again, each one still knows what it has processed, and what nobody has acknowledged.
    send(range(1))
    for name, folder in folders.items():
        (folder / "silent.json").write_bytes(encoded(message(name, A)))
        with running(folder, *commands[name], "silent.json") as program:
            program.wait(f"doublon {sent[name][0]}")
            assert reports(program) == []
        with running(folder, *commands[name]) as program:
            assert program.wait("sans acquittement")[0].startswith(f"{name}_")


def test_samples_are_valid_and_only_those_that_the_client_may_send(hub: Hub, folder: Path) -> None:
    own = sorted((folder / "exemples").iterdir())
    assert len(own) == len(pack().manifest.use_cases)
    for path in own:
        assert pack().check_message(path.read_bytes()) == (), path.name
    asked = hub.hubex("asyncapi", "--client", NEW, "--config", str(hub.config)).stdout
    assert json.loads(asked)["channels"]["ack-in"]["address"] == f"{NEW}.in.ack"
    others = [path.name for path in (written(hub, FIRE) / "exemples").iterdir()]
    assert "RC-EDA.xml" in others and "RS-EDA.xml" not in others
    assert (folder / "cle.pem").stat().st_mode & 0o777 == 0o600
    steps = (folder / "LISEZMOI.md").read_text()
    for told in (f"`{NEW}.in.message`", "403 `ACCESS_REFUSED`", "530 `NOT_ALLOWED`", "`--naming flat`"):
        assert told in steps


def test_the_test_interface_gives_the_specifications_to_all_and_the_kit_to_whoever_is_invited(hub: Hub) -> None:
    assert hub.cluster.certificates is not None
    hub.cluster.certificates.client(A)  # made, as for a pilot
    address = load_config(hub.config, {}).ihm.address
    invited = hub.hubex("ihm", "invite", A, "--for", "essai", "--config", str(hub.config)).stdout
    with started("ihm", "--config", str(hub.config)):
        port = int(address.rpartition(":")[2])
        wait_until("the pages are served", lambda: page(port, "/specs/")[0] == 200, SECONDS)
        assert "Spécifications" in page(port, "/specs/")[1] and page(port, "/specs")[0] == 307
        assert page(port, "/specs/data/v3/RC-REF.xsd")[0] == 200
        assert page(port, "/specs/nothing")[0] == 404
        assert page(port, f"/api/c/{A}/kit")[0] == 401
        kit = zipfile.ZipFile(io.BytesIO(Guest(invited).ask(f"/api/c/{A}/kit")))
        assert {"LISEZMOI.md", "cle.pem", "certificat.p12", "client.py"} <= set(kit.namelist())
        assert f"Raccorder {A}" in kit.read("LISEZMOI.md").decode()
        serial = x509.load_pem_x509_certificate(kit.read("certificat.pem")).serial_number
        assert (
            f"{A}\n    serial {serial:x}\n" in hub.hubex("ihm", "revoke", "essai", "--config", str(hub.config)).stdout
        )
