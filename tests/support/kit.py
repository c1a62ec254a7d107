"""Installs and runs the kit's three clients."""

import json
import re
import subprocess
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from typing import Any, Final, NamedTuple

import pytest

from tests.support.amqp import Properties
from tests.support.hub import Hub
from tests.support.messages import inner
from tests.support.needs import in_node, in_python, installed
from tests.support.party import Party
from tests.support.waiting import wait_until
from web.sandbox.specs.clients import OLDEST

SECONDS: Final = 120
SHORT_LIVED_JVM: Final = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")
"""Options that save CPU in a Java program that runs only for seconds."""
_STORE_CALL: Final = r"(?m)^( +)(await )?store\(file, body\)"
"""Where each client's handler stores its message. The first group is the indentation."""


class Program:
    """One of the kit's clients while it runs."""

    def __init__(self, output: Path, process: subprocess.Popen[bytes]) -> None:
        self._output, self._process = output, process
        self.pid = process.pid

    def said(self, words: str) -> list[str]:
        """Return the rest of each line that begins with `words`."""
        text = self._output.read_text("utf-8", "replace").rpartition("\n")[0]
        assert self._process.poll() is None, text
        lines = (line.strip() for line in text.splitlines())
        return [line.removeprefix(words).strip() for line in lines if line.startswith(words)]

    def wait(self, words: str, count: int = 1) -> list[str]:
        try:
            while (have := len(self.said(words))) < count:
                wait_until(
                    f"line {have + 1} of '{words}'", lambda: len(self.said(words)) > have, SECONDS
                )
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self._output.read_text()[-3000:]}") from None
        return self.said(words)


@contextmanager
def running(folder: Path, *command: str) -> Iterator[Program]:
    output = folder / "output.txt"
    with (
        output.open("wb") as file,
        subprocess.Popen(
            command, cwd=folder, stdin=subprocess.DEVNULL, stdout=file, stderr=file
        ) as process,
    ):
        try:
            yield Program(output, process)
        finally:
            process.kill()


def written(hub: Hub, client_id: str, *options: str) -> Path:
    """Add a client to the hub's first vhost, and return the folder of its kit."""
    target = hub.folder / client_id
    where = ("--vhost", hub.vhost, "--kit", str(target), "--config", str(hub.config))
    done = hub.hubex("clients", "add", client_id, *options, *where)
    assert done.returncode == 0 and "LISEZMOI.md" in done.stdout, done.stderr
    return target


def replace_once(source: Path, pattern: str, new: str) -> None:
    """Change the first match of a regular expression in a client's source."""
    text, count = re.subn(pattern, new, source.read_text(), count=1)
    assert count == 1, f"{source.name} lacks {pattern}"
    source.write_text(text)


def before_storing(source: Path, line: str) -> None:
    """Add a line to a client's handler, just before the handler stores its message."""
    replace_once(source, _STORE_CALL, rf"\1{line}\n\g<0>")


def instead_of_storing(source: Path, statement: str) -> None:
    """Replace the call by which a client's handler stores its message in a file."""
    replace_once(source, _STORE_CALL, rf"\1{statement}")


def wait_acknowledged(party: Party, identifiers: Iterable[str]) -> None:
    left = set(identifiers)
    while left:
        for ack in party.take_many("ack", len(left)):
            left.discard(inner(json.loads(ack.body))["reference"]["distributionID"])


def python(folder: Path, oldest: bool) -> list[str]:
    in_python(folder, f"pika=={OLDEST['PIKA']}" if oldest else "pika")
    return [sys.executable, "client.py"]


def node(folder: Path, oldest: bool) -> list[str]:
    for package, version in ("amqplib", OLDEST["AMQPLIB"]), ("@xmldom/xmldom", OLDEST["XMLDOM"]):
        in_node(folder, f"{package}@{version if oldest else 'latest'}")
    return ["node", "client.js"]


def java(folder: Path, oldest: bool) -> list[str]:
    versions = (
        [f"-Damqp-client.version={OLDEST['AMQP_CLIENT']}", f"-Dgson.version={OLDEST['GSON']}"]
        if oldest
        else []
    )
    copy = [
        "mvn",
        "-B",
        "-q",
        "-f",
        str(folder / "pom.xml"),
        "dependency:copy-dependencies",
        "-DoutputDirectory=lib",
    ]
    installed([*copy, *versions], "the libraries of pom.xml")
    return ["java", *SHORT_LIVED_JVM, "-Dstdout.encoding=UTF-8", "-cp", "lib/*", "Client.java"]


Install = Callable[[Path, bool], list[str]]


class Kit(NamedTuple):
    id: str
    folder: Path
    command: list[str]

    @property
    def source(self) -> Path:
        return self.folder / self.command[-1]

    def run(self, *files: str) -> AbstractContextManager[Program]:
        return running(self.folder, *self.command, *files)

    def count(self, box: str) -> int:
        return len(list((self.folder / "boite" / box).iterdir()))


OLDEST_LIBRARIES = [(install, "oldest") for install in (python, node, java)]
with_each_client = pytest.mark.parametrize(("install", "age"), OLDEST_LIBRARIES)


def put(hub: Hub, inbox: str, body: bytes, **properties: Any) -> None:
    hub.admin.publish("", inbox, body, Properties(delivery_mode=2, **properties))
