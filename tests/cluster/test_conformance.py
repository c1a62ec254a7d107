"""The vendors' AMQP libraries work through the balancer with mutual TLS, also when their node dies.

This is the test behind the table in docs/protocol.md#libraries. Each program in
tests/support/conformance/ sends numbered messages to its own inbox, with confirms, and reads and
acknowledges them. It prints `confirmed N`, `read N`, or `error` with the library's text.
Its handler fails once on the message `FAILS_ON`, and prints `failed N`.
"""

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Final

import aio_pika
import pika
import pytest

from deploy.local import LocalCluster
from router.core.directory.clients import Client
from tests.support.hub import CHECKOUT, Hub, removed_afterwards
from tests.support.kit import SHORT_LIVED_JVM
from tests.support.messages import message
from tests.support.needs import OPENSSL, PHP, in_go, in_node, installed, need
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

PROGRAMS: Final = CHECKOUT / "tests" / "support" / "conformance"
LIBRARIES: Final = ("spring", "java", "amqplib", "go", "pika", "aiopika", "php")
AMQPLIB_VERSION, GO_VERSION = "0.10.7", "1.10.0"
RECOVERY_SECONDS: Final = 90.0
LONGEST_PAUSE_SECONDS: Final = 45
"""Three times the pause that the hub allows itself after the loss of a node."""
Commands = dict[str, list[str]]


def client_id(name: str) -> str:
    return f"fr.health.with.{name}"


@pytest.fixture(scope="module")
def commands(tmp_path_factory: pytest.TempPathFactory) -> Commands:
    """Install the libraries, and return the command of each program."""
    need(PHP)
    need(OPENSSL)
    folder = tmp_path_factory.mktemp("libraries")
    shutil.copy(PROGRAMS / "pom.xml", folder)
    maven = ["mvn", "--batch-mode", "--quiet", "--file", str(folder / "pom.xml")]
    installed([*maven, "dependency:copy-dependencies"], "Spring AMQP")
    class_path = f"{folder}:{folder}/target/dependency/*"
    subprocess.run(
        ["javac", "-cp", class_path, "-d", folder, PROGRAMS / "WithJava.java"], check=True
    )
    java = ["java", *SHORT_LIVED_JVM, "-cp", class_path, "WithJava"]
    modules = in_node(folder, f"amqplib@{AMQPLIB_VERSION}")
    return {
        "spring": [*java, "spring"],
        "burst": [*java, "burst"],
        "java": [*java, "plain"],
        "amqplib": ["env", f"NODE_PATH={modules}", "node", str(PROGRAMS / "with_amqplib.js")],
        "go": [str(in_go(folder, PROGRAMS / "with_amqp091.go", GO_VERSION))],
        "pika": [sys.executable, str(PROGRAMS / "with_pika.py")],
        "aiopika": [sys.executable, str(PROGRAMS / "with_aio_pika.py")],
        "php": ["php", str(PROGRAMS / "with_amqplib.php")],
    }


@pytest.fixture(scope="module")
def hub(three: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    three.up()
    clients = [Client(client_id(name)) for name in (*LIBRARIES, "burst", "paused")]
    made = Hub(three, tmp_path_factory.mktemp("hub"), clients, vhost="conformance")
    with made, removed_afterwards(made):
        made.apply()
        made.start()
        yield made
        three.up()
        assert made.stop() == 0, made.tail()


class Program:
    """The output of a running program."""

    def __init__(self, output: Path) -> None:
        self._output = output

    def said(self, word: str) -> list[str]:
        """Return the rest of each whole line that begins with this word."""
        lines = self._output.read_text().split("\n")[:-1]
        return [line.partition(" ")[2] for line in lines if line.startswith(f"{word} ")]

    def wait_for_progress(self) -> None:
        """Wait for ten more confirms, and until all that were confirmed by then have been read."""
        before = len(self.said("confirmed"))
        try:
            wait_until(
                "confirms come", lambda: self.said("confirmed")[before + 10 :], RECOVERY_SECONDS
            )
            confirmed = set(self.said("confirmed"))
            wait_until("all is read", lambda: confirmed <= set(self.said("read")), RECOVERY_SECONDS)
        finally:
            print(self._output.name, self._output.read_text()[-600:])


@contextmanager
def running(
    hub: Hub, folder: Path, name: str, command: list[str], fails_on: str = ""
) -> Iterator[Program]:
    """Run a program as the client with this name."""
    cluster = hub.cluster
    assert cluster.certificates is not None
    party = hub.party(client_id(name))
    certificate = cluster.certificates.client(party.id)
    keystore = folder / f"{name}.p12"
    export = ["openssl", "pkcs12", "-export", "-passout", "pass:secret"]
    subprocess.run([*export, "-in", certificate, "-out", keystore], check=True)
    body = message(party.id, party.id) | {"distributionID": f"{party.id}_NUMBER"}
    settings = {
        "HOST": cluster.address,
        "PORT": str(cluster.amqp_port),
        "VHOST": hub.vhost,
        "AUTHORITY": str(cluster.certificates.authority.bundle),
        "CERTIFICATE": str(certificate),
        "KEYSTORE": str(keystore),
        "KEY": party.key("message"),
        "INBOX": party.inbox("message"),
        "FAILS_ON": fails_on,
        "BODY": json.dumps(body),
    }
    output = folder / f"{name}.txt"
    with (
        output.open("wb") as file,
        subprocess.Popen(command, env=os.environ | settings, stdout=file) as process,
    ):
        try:
            yield Program(output)
        finally:
            process.kill()


def users_by_node(hub: Hub) -> dict[str, set[str]]:
    users: dict[str, set[str]] = {}
    for connection in hub.management.get("connections"):
        users.setdefault(connection["node"], set()).add(connection["user"])
    return users


def is_connected(hub: Hub, users: set[str]) -> bool:
    return users <= set().union(*users_by_node(hub).values())


def test_each_library_goes_on_after_a_failure_of_its_handler_and_after_the_loss_of_its_node(
    hub: Hub, commands: Commands, tmp_path: Path
) -> None:
    with ExitStack() as stack:
        programs = {
            client_id(name): stack.enter_context(
                running(hub, tmp_path, name, commands[name], fails_on="3")
            )
            for name in LIBRARIES
        }
        for program in programs.values():
            program.wait_for_progress()
            assert program.said("failed") == ["3"]
        spared = set(programs)
        while spared:
            wait_until("the broker lists the clients", partial(is_connected, hub, spared))
            node, users = max(users_by_node(hub).items(), key=lambda each: len(each[1] & spared))
            spared -= users
            hub.cluster.node(node).kill9()
            for program in programs.values():
                program.wait_for_progress()
            hub.cluster.up()
        read_before = {user: set(program.said("read")) for user, program in programs.items()}
        for program in programs.values():
            program.wait_for_progress()

    for user, numbers in read_before.items():
        party = hub.party(user)
        left = iter(partial(party.amqp.get, party.inbox("message")), None)
        assert not numbers & {each.properties.message_id for each in left}, "it has acknowledged"
        assert party.amqp.depth(party.inbox("info")) == 0, "the hub has refused nothing"


def test_spring_amqp_stays_connected_while_the_broker_withholds_confirms_for_45_seconds(
    hub: Hub, commands: Commands, tmp_path: Path
) -> None:
    def connections() -> list[tuple[str, int]]:
        listed = hub.management.get("connections")
        own = (each for each in listed if each["user"] == client_id("paused"))
        return [(each["name"], each["connected_at"]) for each in own]

    on_all_nodes = "rpc:multicall(sys, {}, [ra_log_wal])"
    pause = (
        f"{on_all_nodes.format('suspend')}, timer:sleep({LONGEST_PAUSE_SECONDS * 1000}), "
        f"Channels = length(rabbit_channel:list()), {on_all_nodes.format('resume')}, Channels."
    )
    with running(hub, tmp_path, "paused", commands["spring"]) as program:
        program.wait_for_progress()
        before = wait_until("the broker lists the client", connections)
        channels = int(hub.cluster.ctl("eval", pause))
        program.wait_for_progress()
        assert channels > 300
        assert (connections(), program.said("error")) == (before, [])


def test_a_burst_that_spring_amqp_sends_inside_rabbit_template_invoke_arrives_in_order(
    hub: Hub, commands: Commands, tmp_path: Path
) -> None:
    numbers = [str(number) for number in range(2000)]
    with running(hub, tmp_path, "burst", [*commands["burst"], str(len(numbers))]) as program:
        wait_until("all is read", lambda: len(program.said("read")) >= len(numbers))
        assert program.said("read") == numbers


@pytest.mark.parametrize("page", ("protocol.md", "fr/protocole.md"))
def test_the_documentation_lists_the_versions_of_the_amqp_libraries_that_are_tested(
    commands: Commands, page: str
) -> None:
    ask_php = "require 'PhpAmqpLib/autoload.php'; echo PhpAmqpLib\\Package::VERSION;"
    versions = {
        "Spring AMQP": "3.2.5",
        "amqp-client": "5.25.0",
        "amqplib": AMQPLIB_VERSION,
        "amqp091-go": GO_VERSION,
        "pika": pika.__version__,
        "aio-pika": aio_pika.__version__,
        "php-amqplib": subprocess.check_output(["php", "-r", ask_php], text=True),
    }
    text = (CHECKOUT / "docs" / page).read_text()
    assert [name for name, number in versions.items() if f"| {name} | {number} |" not in text] == []
    pom = (PROGRAMS / "pom.xml").read_text()
    assert versions["Spring AMQP"] in pom and versions["amqp-client"] in pom
