"""The ten steps of the presentation by libraries that vendors use, as published: amqplib in Node
and pika in Python.

Mutual TLS, headers larger than the smallest frame of AMQP, and timestamps that are no seconds since
1970.
"""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote

import pytest

from deploy.local import LocalCluster
from router.core.directory.clients import Client, Format
from tests.support.hub import CHECKOUT, FENCE, A, Hub, S, removed_afterwards
from tests.support.messages import encoded, message
from tests.support.needs import in_node

PROGRAMS: Final = CHECKOUT / "tests" / "support" / "editors"
CLIENTS: Final = (Client(S, format=Format.JSON), Client(A), Client(FENCE))
SECONDS: Final = 60
LARGE: Final = {
    "baggage": "x" * 3960,
    "traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
}
MICROSECONDS, TICKS = 1_766_048_400_000_000, 639_016_452_000_000_000


@pytest.fixture(scope="module")
def hub(tls_cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    with (
        Hub(tls_cluster, tmp_path_factory.mktemp("editors"), CLIENTS, vhost="editors") as running,
        removed_afterwards(running),
    ):
        running.apply()
        running.start()
        yield running
        assert running.stop() == 0, running.tail()


class Editor:
    """A client of the hub by a program of its own."""

    def __init__(self, hub: Hub, client: Client, command: list[str], **environment: str) -> None:
        cluster = hub.cluster
        assert cluster.certificates is not None
        url = f"amqps://{cluster.address}:{cluster.amqp_port}/{quote(hub.vhost, safe='')}"
        files = cluster.certificates.client(client.id), cluster.certificates.authority.bundle
        self.client = client
        self._command = [*command, url, *map(str, files)]
        self._environment = os.environ | environment

    def start(self, *arguments: str) -> subprocess.Popen[str]:
        """Back once it is connected."""
        pipe = subprocess.PIPE
        running = subprocess.Popen(
            [*self._command, *arguments],
            env=self._environment,
            stdin=pipe,
            stdout=pipe,
            stderr=pipe,
            text=True,
        )
        assert running.stdout is not None
        if running.stdout.readline() != "connected\n":
            raise AssertionError(running.communicate(timeout=SECONDS)[1])
        return running


def ended(running: subprocess.Popen[str], given: str = "") -> str:
    """What it printed, once it has ended well."""
    try:
        printed, errors = running.communicate(given, timeout=SECONDS)
    finally:
        running.kill()
    assert running.returncode == 0, errors
    return printed


def node_editor(hub: Hub, client: Client, folder: Path, version: str) -> Editor:
    modules = in_node(folder, f"amqplib@{version}")
    return Editor(hub, client, ["node", str(PROGRAMS / "editor.js")], NODE_PATH=str(modules))


def five_steps(
    hub: Hub, sender: Editor, recipient: Editor, body: dict[str, Any], kind: str, timestamp: int
) -> None:
    """From the publish, by the broker's confirm and the hub's own log, to the recipient's hands."""
    taking = recipient.start("take", recipient.client.inbox(kind))
    properties = {"content_type": "application/json", "headers": LARGE, "timestamp": timestamp}
    key = f"{sender.client.id}.out.{kind}"
    ended(sender.start("publish", key, json.dumps(properties)), encoded(body).decode())
    taken = json.loads(ended(taking))
    identifier = body["distributionID"]
    forwarded = hub.wait_event("forwarded", distribution_id=identifier)
    assert forwarded["client"] == sender.client.id
    assert forwarded["queue"] == recipient.client.inbox(kind)
    assert taken["body"] == encoded(body).decode() and not taken["redelivered"]
    # The one that has no room goes no further, nor does a time that no calendar has.
    assert "baggage" not in taken["headers"]
    assert ("traceparent" in taken["headers"]) is recipient.client.is_health, (
        "no header leaves the health force"
    )
    assert taken.get("timestamp") is None


def test_amqplib_and_pika_clients_exchange_a_case_and_its_acknowledgement_over_mutual_tls(
    hub: Hub, tmp_path: Path
) -> None:
    """amqplib 1.0.3 is the first sound one with which Node 26 reaches an IP address by TLS."""
    sdis = node_editor(hub, CLIENTS[0], tmp_path / "node", "1.0.3")
    samu = Editor(hub, CLIENTS[1], [sys.executable, str(PROGRAMS / "editor.py")])
    case = message(S, A)
    five_steps(hub, sdis, samu, case, "message", MICROSECONDS)
    five_steps(hub, samu, sdis, message(A, S, "Ack", about=case["distributionID"]), "ack", TICKS)
