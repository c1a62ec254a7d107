"""The editor's kit: written for a new client, its three programs run as they stand, by mutual TLS."""

import io
import json
import os
import shutil
import subprocess
import sys
import zipfile
from collections.abc import Iterator
from pathlib import Path
from threading import Timer
from typing import Final

import pytest
from cryptography import x509

from deploy.local import LocalCluster
from deploy.local.ports import free_base_port
from router.core.clients import Client
from router.settings.config import load_config
from tests.support.hub import FENCE, A, Hub, started
from tests.support.needs import in_java, in_node, installed
from tests.support.pages import Guest, page
from tests.support.waiting import wait_until
from tests.unit.validators.support import pack

NEW, FIRE = "fr.health.kit", "fr.fire.kit"
SECONDS: Final = 60


@pytest.fixture(scope="module")
def hub(tls_cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    ihm = {"port": free_base_port("127.0.0.1"), "vhosts": ["kit"]}
    clients = Client(A, test=True), Client(FENCE)
    with Hub(tls_cluster, tmp_path_factory.mktemp("kit"), clients, vhost="kit", ihm=ihm) as running:
        running.apply()
        running.start()
        yield running
        assert running.stop() == 0, running.tail()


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


def run(folder: Path, *command: str, **environment: str) -> None:
    """Until the client has sent its sample to itself, received and acknowledged it, and read the acknowledgement."""
    with subprocess.Popen(
        command,
        cwd=folder,
        env=os.environ | environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as running:
        assert running.stdout is not None
        watchdog = Timer(SECONDS, running.kill)
        watchdog.start()
        told: dict[str, set[str]] = {"envoyé": set(), "reçu Report": set(), "reçu Ack": set()}
        lines = []
        for line in running.stdout:
            lines.append(line)
            what, _, identifier = line.strip().rpartition(" ")
            told.get(what, set()).add(identifier)
            if told["envoyé"] & told["reçu Report"] and told["envoyé"] & told["reçu Ack"]:
                break
        else:
            pytest.fail("".join(lines))
        watchdog.cancel()
        running.kill()


def test_the_client_in_python_runs_as_it_stands(hub: Hub, folder: Path, tmp_path: Path) -> None:
    installed([sys.executable, "-m", "pip", "install", "--quiet", "--target", str(tmp_path), "pika"], "pika")
    run(folder, sys.executable, "client.py", PYTHONPATH=str(tmp_path))
    reads_xml = written(hub, "fr.health.kit-xml", "--format", "xml", "--naming", "flat")
    run(reads_xml, sys.executable, "client.py", PYTHONPATH=str(tmp_path))


@pytest.mark.covers("ihm/specs")
def test_the_client_in_node_runs_as_it_stands(folder: Path, tmp_path: Path) -> None:
    run(folder, "node", "client.js", NODE_PATH=str(in_node(tmp_path, "amqplib")))


@pytest.mark.covers("ihm/specs")
def test_the_client_in_java_runs_as_it_stands_and_opens_both_stores(folder: Path) -> None:
    if shutil.which("keytool") is None:
        pytest.skip("there is no JDK")
    for store, kind in ("certificat.p12", "PrivateKeyEntry"), ("autorite.p12", "trustedCertEntry"):
        listed = ["keytool", "-list", "-keystore", store, "-storepass", "changeit"]
        done = subprocess.run(listed, cwd=folder, env=os.environ | {"LANG": "C"}, capture_output=True, text=True)
        assert done.returncode == 0 and kind in done.stdout, done
    in_java(folder)
    run(folder, "java", "-cp", "lib/*", "Client.java")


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
