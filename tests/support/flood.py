"""A client that floods a hub, and neighbours that go on working meanwhile.

The flooder and the readers of its messages are processes of their own. As threads they would slow
each other down, and the neighbours' waits would measure the test.
"""

import json
import math
import re
import time
from contextlib import suppress
from pathlib import Path
from threading import Event
from typing import Final, NamedTuple

from router.core.directory.clients import Client
from router.names import ACK, ENTRANCE, HEADER_NOT_FINAL, MESSAGE
from tests.support.amqp import Amqp, Closed, Lost, Properties
from tests.support.hub import Hub
from tests.support.messages import encoded, message

FLOODER: Final = "fr.health.floods"
BYSTANDER, READER, SAME_RECIPIENT, RECIPIENT, TOLD, ABSENT = (
    f"fr.health.{name}" for name in ("bystander", "reader", "writer", "recipient", "told", "absent")
)
"""`BYSTANDER` writes to `READER`. `SAME_RECIPIENT` writes to `RECIPIENT`, as the flooder does.
`TOLD` writes to `ABSENT`, and gets overdue notices.
"""
NEIGHBOURS: Final = (
    *map(Client, (BYSTANDER, SAME_RECIPIENT, RECIPIENT, TOLD, ABSENT)),
    Client(READER, acknowledges=False),
)
NUMBERED: Final = f"{FLOODER}_n00000000"
"""The distributionID in a flood's body. Each publish has its own number in place of the zeros."""
NUMBER: Final = re.compile(re.escape(NUMBERED[:-8]).encode() + rb"([0-9]{8})")

_PERSISTENT: Final = Properties(content_type="application/json", delivery_mode=2)
_PREFETCH: Final = 200
_ERRAND_SECONDS: Final = 0.5


class Login(NamedTuple):
    host: str
    port: int
    vhost: str
    user: str
    password: str


def login_of(hub: Hub, client_id: str) -> Login:
    target = hub.bench.target
    return Login(
        target.address.host, target.address.port, hub.vhost, client_id, target.clients_password
    )


class Style(NamedTuple):
    """How a flooder publishes. `expiration` and `priority` are AMQP properties."""

    connections: int = 1
    waits_for_confirms: bool = False
    expiration: str | None = None
    priority: int | None = None


class _Line:
    """One connection of a flooder, and the numbers of the messages that it has published on it."""

    def __init__(self, login: Login) -> None:
        self.amqp = Amqp(*login)
        self.numbers: list[int] = []

    def close(self) -> set[int]:
        """Close the connection, and return the numbers of the confirmed messages."""
        not_stored = self.amqp.nacked | self.amqp.unconfirmed
        self.amqp.close()
        return {number for tag, number in enumerate(self.numbers, 1) if tag not in not_stored}

    def wait_for_answers(self) -> None:
        while self.amqp.unconfirmed:
            self.amqp.next(0.001)


def _connect_again(login: Login) -> _Line:
    """Connect until it works. The broker counts closed connections for a while, and may close new
    ones too."""
    while True:
        with suppress(Closed, Lost, TimeoutError):
            return _Line(login)
        time.sleep(0.1)


def flood(login: Login, body: bytes, style: Style, enough: Path, most: int) -> tuple[set[int], int]:
    """Publish as fast as a loop can, until the file `enough` exists or `most` messages are sent.

    Connect again whenever the broker hangs up. Return the confirmed numbers, and the count of all
    others.
    """
    properties = Properties(
        "application/json", delivery_mode=2, expiration=style.expiration, priority=style.priority
    )
    key, parts = Client(FLOODER).publish_keys[0], body.split(NUMBERED.encode())
    lines = [_Line(login) for _ in range(style.connections)]
    number = 0
    confirmed = set[int]()
    while number < most and not enough.exists():
        number += 1
        line = lines[number % len(lines)]
        line.numbers.append(number)
        try:
            line.amqp.publish(
                ENTRANCE, key, f"{NUMBERED[:-8]}{number:08d}".encode().join(parts), properties
            )
            if style.waits_for_confirms:
                line.wait_for_answers()
            elif len(line.numbers) % 100 == 0:
                line.amqp.look()
        except Closed, Lost:
            confirmed |= line.close()
            lines[number % len(lines)] = _connect_again(login)
    for line in lines:
        with suppress(Closed, Lost):
            line.wait_for_answers()
        confirmed |= line.close()
    return confirmed, number - len(confirmed)


def read(login: Login, kind: str, stop: Path, acknowledges_flood: bool = False) -> set[int]:
    """Read an inbox until the file `stop` exists and nothing more comes, and acknowledge the
    neighbours' cases.

    Return the numbers of the flooder's messages that came, or about which a final report came.
    """
    numbers, client = set[int](), Client(login.user)
    with Amqp(*login) as amqp:
        amqp.consume(client.inbox(kind), _PREFETCH)
        while (
            (arrived := amqp.next(0.5)) is not None
            or not stop.exists()
            or amqp.depth(client.inbox(kind))
        ):
            if arrived is None:
                continue
            amqp.ack(arrived)
            found = NUMBER.search(arrived.body)
            if kind == MESSAGE and (found is None or acknowledges_flood):
                case = json.loads(arrived.body)
                answer = message(client.id, case["senderID"], "Ack", about=case["distributionID"])
                amqp.publish(ENTRANCE, f"{client.id}.out.{ACK}", encoded(answer), _PERSISTENT)
            if found is not None and HEADER_NOT_FINAL not in arrived.headers:
                numbers.add(int(found[1]))
    return numbers


class Errand:
    """A neighbour sends two cases a second. Each is done when a message that names it comes to an
    inbox of `reader`."""

    def __init__(
        self,
        hub: Hub,
        sender: str,
        recipient: str,
        reader: str,
        kind: str,
        after_seconds: float = 0,
        most_cases: float = math.inf,
    ) -> None:
        """Subscribe. A wait counts from `after_seconds` after the publish."""
        self._cases_left = most_cases
        self._after_seconds = after_seconds
        self._sender, self._recipient, self._reader = (
            hub.party(sender),
            recipient,
            hub.party(reader),
        )
        self._reader.amqp.consume(self._reader.inbox(kind), _PREFETCH)
        self.is_sending = True
        self.due_at: dict[str, float] = {}
        """The confirmed cases that are not done, by their id."""
        self.waits_seconds: list[float] = []
        self.nacks = 0

    def run(self, stop: Event) -> None:
        next_at = 0.0
        while not stop.is_set():
            now = time.monotonic()
            if self.is_sending and self._cases_left > 0 and now >= next_at:
                self._cases_left -= 1
                next_at = now + _ERRAND_SECONDS
                self._send(now)
            if (arrived := self._reader.amqp.next(0.05)) is not None:
                self._reader.amqp.ack(arrived)
                for done in [each for each in self.due_at if each.encode() in arrived.body]:
                    self.waits_seconds.append(time.monotonic() - self.due_at.pop(done))

    def _send(self, now: float) -> None:
        case = self._sender.message(self._recipient)
        self._sender.publish(case)
        if self._sender.amqp.confirm():
            self.due_at[case["distributionID"]] = now + self._after_seconds
        else:
            self.nacks += 1
