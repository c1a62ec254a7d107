"""The vendors' AMQP libraries work through the balancer with mutual TLS, also when their node dies.

This is the test behind the table in docs/protocol.md#libraries. Each program in
tests/support/conformance/ sends numbered messages to its own inbox, with confirms, and reads and
acknowledges them. It prints `confirmed N`, `read N`, or `error` with the library's text.

Its handler follows docs/protocol.md#when-your-handler-fails, and prints `failed ID` for each
failure. It can never process a message whose `message_id` begins with `bad-`, and its storage is
down for the first two attempts at the message `outage`. The storage of the Java programs is also
down while the file `$OUTAGE_FILE` exists.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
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
from tests.support.messages import message, position
from tests.support.needs import OPENSSL, PHP, in_go, in_node, installed, need
from tests.support.party import Party, error_of
from tests.support.waiting import wait_until

PROGRAMS: Final = CHECKOUT / "tests" / "support" / "conformance"
LIBRARIES: Final = ("spring", "spring3", "java", "amqplib", "go", "pika", "aiopika", "php")
# requirements/dev.lock pins the Python libraries, and Debian's release pins php-amqplib.
SPRING_VERSION, SPRING_3_VERSION, JAVA_VERSION = "4.2.1", "3.2.12", "5.39.0"
AMQPLIB_VERSION, GO_VERSION = "2.4.6", "1.17.0"
PREFETCH: Final = 100
"""The prefetch of each program but Spring's, which keeps its default of 250."""
BAD_POSITIONS: Final = [f"bad-{number}" for number in range(260)]
RECOVERY_SECONDS: Final = 90.0
LONGEST_PAUSE_SECONDS: Final = 45
"""Three times the pause that the hub allows itself after the loss of a node."""
Commands = dict[str, list[str]]


def client_id(name: str) -> str:
    return f"fr.health.with.{name}"


def build_java(folder: Path, spring_version: str) -> list[str]:
    """Compile the Java program with this version of Spring AMQP, and return its command."""
    shutil.copy(PROGRAMS / "pom.xml", folder)
    maven = ["mvn", "--batch-mode", "--quiet", "--file", str(folder / "pom.xml")]
    versions = [f"-Dspring.version={spring_version}", f"-Damqp-client.version={JAVA_VERSION}"]
    installed([*maven, *versions, "dependency:copy-dependencies"], "Spring AMQP")
    class_path = f"{folder}:{folder}/target/dependency/*"
    subprocess.run(
        ["javac", "-cp", class_path, "-d", folder, PROGRAMS / "WithJava.java"], check=True
    )
    return ["java", *SHORT_LIVED_JVM, "-cp", class_path, "WithJava"]


@pytest.fixture(scope="module")
def commands(tmp_path_factory: pytest.TempPathFactory) -> Commands:
    """Install the libraries, and return the command of each program."""
    need(PHP)
    need(OPENSSL)
    java = build_java(tmp_path_factory.mktemp("java"), SPRING_VERSION)
    java_with_spring_3 = build_java(tmp_path_factory.mktemp("java"), SPRING_3_VERSION)
    folder = tmp_path_factory.mktemp("libraries")
    modules = in_node(folder, f"amqplib@{AMQPLIB_VERSION}")
    return {
        "spring": [*java, "spring"],
        "spring3": [*java_with_spring_3, "spring"],
        "listener": [*java, "listener"],
        "listener3": [*java_with_spring_3, "listener"],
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
    names = (*LIBRARIES, "listener", "listener3", "burst", "paused", "looping", "sender")
    clients = [Client(client_id(name)) for name in names]
    made = Hub(three, tmp_path_factory.mktemp("hub"), clients, vhost="conformance")
    with made, removed_afterwards(made):
        made.apply()
        made.start()
        yield made
        three.up()
        assert made.stop() == 0, made.tail()


class Program:
    """A running program and its output."""

    def __init__(self, output: Path, process: subprocess.Popen[bytes]) -> None:
        self._output = output
        self._process = process

    def terminate(self) -> None:
        """Send SIGTERM, and wait until the program has ended."""
        self._process.terminate()
        wait_until(f"{self._output.stem} has ended", lambda: self._process.poll() is not None)

    def said(self, word: str) -> list[str]:
        """Return the rest of each whole line that begins with this word."""
        lines = self._output.read_text().split("\n")[:-1]
        return [line.partition(" ")[2] for line in lines if line.startswith(f"{word} ")]

    def wait_for_failures(self, count: int) -> None:
        what = f"{self._output.stem} has failed {count} times"
        wait_until(what, lambda: len(self.said("failed")) >= count)

    def wait_until_read(self, message_id: str) -> None:
        what = f"{self._output.stem} has read the message `{message_id}`"
        wait_until(what, lambda: message_id in self.said("read"))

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
def running(hub: Hub, folder: Path, name: str, command: list[str]) -> Iterator[Program]:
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
        "BODY": json.dumps(body),
        "OUTAGE_FILE": str(folder / "outage"),
    }
    output = folder / f"{name}.txt"
    with (
        output.open("wb") as file,
        subprocess.Popen(command, env=os.environ | settings, stdout=file) as process,
    ):
        try:
            yield Program(output, process)
        finally:
            process.kill()


def users_by_node(hub: Hub) -> dict[str, set[str]]:
    users: dict[str, set[str]] = {}
    for connection in hub.management.get("connections"):
        users.setdefault(connection["node"], set()).add(connection["user"])
    return users


def is_connected(hub: Hub, users: set[str]) -> bool:
    return users <= set().union(*users_by_node(hub).values())


def send_bad_positions(sender: Party, recipient: str) -> set[str]:
    """Send more positions than any program prefetches, and return each `distributionID`."""
    bodies = {message_id: position(sender.id, recipient) for message_id in BAD_POSITIONS}
    for message_id, body in bodies.items():
        sender.publish(body, message_id=message_id)
    assert sender.amqp.confirm()
    return {body["distributionID"] for body in bodies.values()}


def send_case(sender: Party, recipient: str, message_id: str) -> str:
    """Send a case, and return its `distributionID`."""
    body = sender.message(recipient)
    sender.send(body, message_id=message_id)
    return str(body["distributionID"])


def check_failing_handlers(sender: Party, programs: dict[str, Program]) -> None:
    """Check that each program refuses bad messages for good, and reads later cases in order."""
    unreported: set[str] = set()
    for user in programs:
        unreported |= send_bad_positions(sender, user)
    for user, program in programs.items():
        # Cases overtake positions, so they are sent only when a loop would have begun.
        program.wait_for_failures(len(BAD_POSITIONS))
        unreported.add(send_case(sender, user, "bad-case"))
        send_case(sender, user, "outage")
        send_case(sender, user, "later")
    for user, program in programs.items():
        program.wait_until_read("later")
        assert program.said("failed") == [*BAD_POSITIONS, "bad-case", "outage", "outage"], user
        cases = [each for each in program.said("read") if not each.isdigit()]
        assert cases == ["outage", "later"], user
    while unreported:
        for report in sender.take_many("info", len(unreported)):
            unreported.discard(error_of(json.loads(report.body))["referencedDistributionID"])


def test_each_library_goes_on_after_failures_of_its_handler_and_after_the_loss_of_its_node(
    hub: Hub, commands: Commands, tmp_path: Path
) -> None:
    with ExitStack() as stack:
        programs = {
            client_id(name): stack.enter_context(running(hub, tmp_path, name, commands[name]))
            for name in LIBRARIES
        }
        for program in programs.values():
            program.wait_for_progress()
        with closing(hub.another_party(client_id("sender"))) as sender:
            check_failing_handlers(sender, programs)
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


def test_aio_pika_that_requeues_bad_positions_with_process_never_gets_a_later_case(
    hub: Hub, tmp_path: Path
) -> None:
    """The protocol warns of this loop. It also shows that the bad positions can block an inbox."""
    source = (PROGRAMS / "with_aio_pika.py").read_text()
    looping = source.replace(
        "await message.reject(requeue=False)", "async with message.process(requeue=True): raise"
    )
    without_tracebacks = f"import logging; logging.disable()\n{looping}"
    with (
        running(hub, tmp_path, "looping", [sys.executable, "-c", without_tracebacks]) as program,
        closing(hub.another_party(client_id("sender"))) as sender,
    ):
        send_bad_positions(sender, client_id("looping"))
        wait_until("the prefetch is full", lambda: len(set(program.said("failed"))) >= PREFETCH)
        case = send_case(sender, client_id("looping"), "later")
        wait_until("the hub has delivered the case", lambda: case in hub.log.read_text())
        program.wait_for_failures(len(program.said("failed")) + 10 * PREFETCH)
        assert "later" not in program.said("read")


@pytest.mark.parametrize("name", ("listener", "listener3"))
def test_spring_amqp_that_is_restarted_during_an_outage_ends_on_sigterm_and_keeps_its_cases(
    hub: Hub, commands: Commands, tmp_path: Path, name: str
) -> None:
    outage_file = tmp_path / "outage"
    outage_file.touch()
    cases: list[str] = []
    with closing(hub.another_party(client_id("sender"))) as sender:
        for restart in range(3):
            with running(hub, tmp_path, name, commands[name]) as program:
                for number in range(10):
                    cases.append(f"case-{restart}-{number}")
                    send_case(sender, client_id(name), cases[-1])
                program.wait_for_failures(1)
                program.terminate()
                assert set(program.said("failed")) == {cases[0]}
    outage_file.unlink()
    with running(hub, tmp_path, name, commands[name]) as program:
        program.wait_until_read(cases[-1])
        assert program.said("read") == cases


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
        wait_until("all is confirmed", lambda: program.said("confirmed") == numbers)


@pytest.mark.parametrize("page", ("protocol.md", "fr/protocole.md"))
def test_the_documentation_lists_the_versions_and_settings_of_the_libraries_that_are_tested(
    commands: Commands, page: str
) -> None:
    ask_php = "require 'PhpAmqpLib/autoload.php'; echo PhpAmqpLib\\Package::VERSION;"
    php_version = subprocess.check_output(["php", "-r", ask_php], text=True)
    tested = {
        "Spring AMQP": (f"{SPRING_VERSION}, {SPRING_3_VERSION}", "WithJava.java"),
        "amqp-client": (JAVA_VERSION, "WithJava.java"),
        "amqplib": (AMQPLIB_VERSION, "with_amqplib.js"),
        "amqp091-go": (GO_VERSION, "with_amqp091.go"),
        "pika": (pika.__version__, "with_pika.py"),
        "aio-pika": (aio_pika.__version__, "with_aio_pika.py"),
        "php-amqplib": (php_version, "with_amqplib.php"),
    }
    lines = (CHECKOUT / "docs" / page).read_text().splitlines()
    for name, (version, program) in tested.items():
        settings, advice, *_ = (line for line in lines if line.startswith(f"| {name} |"))
        assert settings.startswith(f"| {name} | {version} |")
        source = (PROGRAMS / program).read_text()
        for never, setting in re.findall("(never |jamais )?`(.+?)`", settings + advice):
            # An ellipsis stands for the caller's own arguments.
            pattern = re.escape(setting).replace("…", ".+")
            is_used = re.search(pattern, source, re.IGNORECASE) is not None
            assert is_used != bool(never), f"{program} does not follow: {never}{setting}"
