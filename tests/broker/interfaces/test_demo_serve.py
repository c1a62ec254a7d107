"""`hubex demo --serve`: a vendor's job learns all from hub.json, and nothing else is opened."""

import json
import signal
import socket
import ssl
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

from admin.health import fetch_health
from demo.files import STORY_VHOST
from demo.vendor import NAME
from deploy.local import processes
from deploy.local.epmd import EPMD
from deploy.local.ports import free_base_port
from router.settings.config import load_config
from router.status.health import Health
from tests.support.hub import HUBEX
from tests.support.needs import RABBITMQ
from tests.support.pages import Guest, page
from tests.support.throwaway import SECONDS, description, processes_of, serving
from tests.support.waiting import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.needs(RABBITMQ)

OWN = "fr.health.samu380"
PUBLIC_NAME = "hub.example"


def stop_cleanly(root: Path, running: subprocess.Popen[str]) -> None:
    running.terminate()
    _, errors = running.communicate(timeout=SECONDS)
    assert (running.returncode, errors) == (0, "")
    assert processes_of(root) == []
    assert not (root / NAME / "hub.json").exists()


def beyond_loopback(root: Path) -> set[tuple[str, int]]:
    listening = set()
    for found, _ in processes_of(root):
        with suppress(psutil.NoSuchProcess):
            sockets = psutil.Process(found.pid).net_connections()
            listening |= {tuple(each.laddr) for each in sockets if each.status == "LISTEN"}
    assert listening
    return {place for place in listening if place[0] not in ("127.0.0.1", "::1")}


def me(hub: dict) -> dict:
    status, text = page(int(hub["pages"].rpartition(":")[2]), "/api/me", hub["token"])
    assert status == 200, text
    return json.loads(text)


def exchange_with_the_robot(kit: Path) -> None:
    """Run the kit's client until a robot has acknowledged its sample and answered it."""
    log = kit / "said"
    with (
        log.open("w") as output,
        subprocess.Popen([sys.executable, "-u", kit / "client.py"], stdout=output) as client,
    ):
        try:
            for words in (f"acquitté {OWN}_", "reçu message fr.health.robot"):
                wait_until(words, lambda words=words: words in log.read_text())
        finally:
            client.kill()


def test_all_works_as_soon_as_the_file_appears(tmp_path: Path) -> None:
    with serving(tmp_path, "--client", OWN) as running:
        hub = description(tmp_path, running)
        health = fetch_health(load_config(Path(hub["config"]), {}).http)
        assert (health.health, health.why) == (Health.UP, ())
        guest = Guest(hub["invitation"])
        call = f"/api/c/{OWN}@{STORY_VHOST.name}/robot/send"
        story = json.loads(guest.ask(call, b'{"story": "chest-case"}'))
        own, peer, _ = hub["clients"]
        sample = Path(peer["kit"], "exemples", "RS-EDA.json")
        send = "send", sample, "--as", peer["id"], "--fresh", "--wait", "--config", hub["config"]
        sent = subprocess.run([*HUBEX, *send], capture_output=True, text=True, timeout=SECONDS)
        assert sent.returncode == 0, sent
        assert "\nacknowledged " in sent.stdout

        exchange_with_the_robot(Path(own["kit"]))
        assert story["id"] in Path(own["kit"], "said").read_text()
        assert beyond_loopback(tmp_path) == set()
        stop_cleanly(tmp_path, running)


@pytest.mark.parametrize(
    ("suffix", "error"),
    (
        ("", "the broker has ended"),
        ("/run", "the router was killed"),
        ("/watch", "the watch was killed"),
        ("/ihm", "the web server was killed"),
    ),
)
def test_the_hub_ends_with_an_error_if_a_part_dies(suffix: str, error: str, tmp_path: Path) -> None:
    with serving(tmp_path) as running:
        description(tmp_path, running)
        tag = f"{tmp_path.resolve() / NAME}{suffix}"
        oldest = next(found for found in processes.find(tag) if found.program != EPMD)
        processes.send(oldest, tag, signal.SIGKILL)
        _, errors = running.communicate(timeout=SECONDS)
        assert running.returncode == 2
        assert errors.startswith(f"hubex: {error}")
        assert not (tmp_path / NAME / "hub.json").exists()
        assert processes_of(tmp_path) == []


def test_two_hubs_run_side_by_side_and_only_the_exposed_one_opens_two_ports(tmp_path: Path) -> None:
    private_root, exposed_root = tmp_path / "private", tmp_path / "exposed"
    with serving(private_root, "--client", OWN, "--format", "xml", "--pack", "v2") as first:
        private = description(private_root, first)
        own, peer, _ = private["clients"]
        packs = {vhost["name"]: vhost["pack"] for vhost in private["vhosts"]}
        assert (own["id"], own["format"]) == (OWN, "xml")
        assert [packs[name] for name in own["vhosts"]] == ["v2"]
        assert beyond_loopback(private_root) == set()
        assert me(private)["is_operator"]

        amqp_port = free_base_port("0.0.0.0")
        pages_port = amqp_port + 1
        ports = "--amqp-port", str(amqp_port), "--pages-port", str(pages_port)
        with serving(exposed_root, "--expose", PUBLIC_NAME, *ports) as second:
            exposed = description(exposed_root, second)
            assert beyond_loopback(exposed_root) == {
                ("0.0.0.0", amqp_port),
                ("0.0.0.0", pages_port),
            }
            assert (exposed["amqp"]["host"], exposed["amqp"]["port"]) == (PUBLIC_NAME, amqp_port)
            assert exposed["invitation"] == f"http://{PUBLIC_NAME}:{pages_port}/#{exposed['token']}"
            assert not me(exposed)["is_operator"]
            kit = Path(exposed["clients"][0]["kit"])
            assert f'HOST = "{PUBLIC_NAME}"' in (kit / "client.py").read_text()
            tls = ssl.create_default_context(cafile=exposed["amqp"]["ca_file"])
            tls.load_cert_chain(kit / "certificat.pem", kit / "cle.pem")
            # A listener on 127.0.0.1 alone would not answer on this address of the machine.
            with (
                socket.create_connection(("127.0.0.2", amqp_port), PATIENCE_SECONDS) as plain,
                tls.wrap_socket(plain, server_hostname=PUBLIC_NAME) as secured,
            ):
                assert ("DNS", PUBLIC_NAME) in secured.getpeercert()["subjectAltName"]
            stop_cleanly(exposed_root, second)

        exchange_with_the_robot(Path(own["kit"]))
        sample = Path(peer["kit"], "exemples", "RS-EDA.json")
        send = "send", sample, "--as", peer["id"], "--to", OWN, "--config", private["config"]
        subprocess.run([*HUBEX, *send], check=True, capture_output=True, timeout=SECONDS)
        stop_cleanly(private_root, first)


def test_a_start_after_a_kill_takes_the_same_ports_and_keeps_no_key(tmp_path: Path) -> None:
    def secrets(hub: dict) -> set[str]:
        files = hub["amqp"]["ca_file"], f"{hub['clients'][0]['kit']}/cle.pem"
        return {hub["token"], *(Path(file).read_text() for file in files)}

    port = free_base_port("127.0.0.1")
    options = "--client", OWN, "--amqp-port", str(port), "--pages-port", str(port + 1)
    with serving(tmp_path, *options) as killed:
        before = secrets(description(tmp_path, killed))
        killed.kill()
        killed.wait()
        with serving(tmp_path, *options) as running:
            hub = description(tmp_path, running)
            assert hub["amqp"]["port"] == port
            assert before.isdisjoint(secrets(hub))
            exchange_with_the_robot(Path(hub["clients"][0]["kit"]))
            stop_cleanly(tmp_path, running)
