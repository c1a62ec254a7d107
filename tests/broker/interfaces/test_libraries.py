"""Six AMQP libraries read messages whose sender used every field type and property
(docs/delivery.md#hub-headers), and two stop under a backlog (docs/delivery/failures.md)."""

import os
import struct
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from urllib.parse import quote

import pytest

from deploy.local import LocalCluster
from router.amqp.headers import entry
from router.core.directory.clients import Client
from tests.support.amqp import EVERY_TYPE, RawProperties
from tests.support.hub import A2, CHECKOUT, A, Hub, removed_afterwards
from tests.support.kit import SHORT_LIVED_JVM
from tests.support.messages import encoded
from tests.support.needs import RABBITMQ_4_3, in_go, in_java, in_node, in_python
from tests.support.tls import secret_of
from tests.support.waiting import PATIENCE_SECONDS, wait_until

READERS = CHECKOUT / "tests" / "support" / "readers"
TRACE = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"


@pytest.fixture(scope="module")
def hub(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    folder, clients = tmp_path_factory.mktemp("hub"), (Client(A), Client(A2))
    with Hub(cluster, folder, clients, vhost="libraries") as made, removed_afterwards(made):
        made.apply()
        made.start()
        yield made
        assert made.stop() == 0, made.tail()


def short(value: bytes) -> bytes:
    return bytes((len(value),)) + value


def sized(value: bytes) -> bytes:
    return struct.pack(">I", len(value)) + value


def every_property(headers: bytes, text: bytes, seconds: int) -> bytes:
    """Encode all fourteen properties. The broker itself checks `user_id` and `expiration`."""
    return b"".join(
        (
            *(b"\xff\xfc", short(b"application/json; charset=" + text[:99]), short(text)),
            *(
                sized(entry("traceparent", TRACE) + headers),
                b"\x02\x04",
                short(text),
                short(text),
                short(b"600000"),
            ),
            *(
                short(text),
                struct.pack(">Q", seconds),
                short(text),
                short(A.encode()),
                short(text),
                short(text),
            ),
        )
    )


def senders_properties() -> list[bytes]:
    """Return each field type under a free and under a forwarded name, and texts and times that
    libraries fail on."""
    # The broker refuses U.
    values = [kind.encode() + value for kind, value in EVERY_TYPE.items() if kind != "U"]
    values += [
        b"T" + b"\xff" * 8,
        b"S" + sized(b"\xe9"),
        b"S" + sized(b"x" * 3000),
        b"A" + sized(b"".join(values)),
    ]
    names = b"elapsed-ms", b"__TypeId__", b"tracestate", b"r\xe9gion"
    return [
        *(
            every_property(b"".join(short(name) + value for name in names), b"gzip", 1_766_048_400)
            for value in values
        ),
        *(
            every_property(b"", text, 2**63)
            for text in (b"", b"utf-16", b"\xe9", b"\x00", "é".encode() * 127)
        ),
    ]


def python(package: str, program: str = "read.py") -> Callable[[Path], list[str]]:
    def install(folder: Path) -> list[str]:
        in_python(folder, package)
        return ["env", f"PYTHONPATH={folder}", sys.executable, str(READERS / program), package]

    return install


def amqplib(folder: Path) -> list[str]:
    """0.10.7 is the first that RabbitMQ 4.1 lets in."""
    return [
        "env",
        f"NODE_PATH={in_node(folder, 'amqplib@0.10.7')}",
        "node",
        str(READERS / "read.js"),
    ]


def amqp091_go(folder: Path) -> list[str]:
    """1.10.0 closes its connection on an unsigned integer."""
    return [str(in_go(folder, READERS / "read.go", "1.10.0"))]


def java(folder: Path) -> list[str]:
    return [
        "java",
        *SHORT_LIVED_JVM,
        "-cp",
        f"{in_java(folder)}{os.sep}*",
        str(READERS / "Read.java"),
    ]


LIBRARIES = {
    "pika": python("pika"),
    "aio-pika": python("aio-pika"),
    "py-amqp": python("amqp"),
    "amqplib": amqplib,
    "amqp091-go": amqp091_go,
    "java": java,
}


def read_with(command: list[str], hub: Hub, count: int) -> bytes:
    """Let a program read the second client's inbox, and return what it has printed."""
    cluster = hub.cluster
    login = f"{A2}:{quote(str(secret_of(cluster, A2)), safe='')}"
    url = f"amqp://{login}@{cluster.address}:{cluster.amqp_port}/{hub.vhost}"
    arguments = [url, Client(A2).inbox("message"), str(count)]
    read = subprocess.run([*command, *arguments], capture_output=True, timeout=PATIENCE_SECONDS)
    assert read.returncode == 0, read.stderr
    return read.stdout


@pytest.mark.parametrize("library", LIBRARIES)
def test_each_amqp_library_reads_forwarded_messages_whatever_properties_the_sender_set(
    hub: Hub, tmp_path: Path, library: str
) -> None:
    command = LIBRARIES[library](tmp_path)
    a, b = hub.party(A), hub.party(A2)
    hub.admin.call("queue_purge", queue=b.inbox("message"))
    sent = [(encoded(a.message(b)), properties) for properties in senders_properties()]
    for body, properties in sent:
        a.amqp.publish("hubsante", a.key("message"), body, RawProperties(properties))
    assert a.amqp.confirm()
    wait_until("all are in the inbox", lambda: hub.admin.depth(b.inbox("message")) == len(sent))

    read = read_with(command, hub, len(sent))
    assert read == b"".join(b"%b %b\n" % (TRACE.encode(), body) for body, _ in sent)


@pytest.mark.needs(RABBITMQ_4_3)
@pytest.mark.parametrize("library", ("pika", "aio-pika"))
def test_a_library_that_stops_cleanly_under_a_backlog_goes_on_in_order(
    hub: Hub, tmp_path: Path, library: str
) -> None:
    command = python(library, "stop_cleanly.py")(tmp_path)
    a, b = hub.party(A), hub.party(A2)
    hub.admin.call("queue_purge", queue=b.inbox("message"))
    sent = [a.send(a.message(b)) for _ in range(150)]
    wait_until("all are in the inbox", lambda: hub.admin.depth(b.inbox("message")) == len(sent))

    read = b"".join(read_with(command, hub, 30) for _ in range(5))
    assert read.splitlines() == sent
