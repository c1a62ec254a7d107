"""A client that floods a hub, and neighbours that go on working meanwhile.

The flooder and the readers of its messages are processes of their own. As threads they would slow each other down, and
the neighbours' waits would measure the test.
"""

import json
import re
import time
from itertools import count
from pathlib import Path
from threading import Event
from typing import Final, NamedTuple

from router.core.assignment import shard_of
from router.core.clients import Client
from router.names import ACK, ENTRANCE, HEADER_NOT_FINAL, MESSAGE
from tests.support.amqp import Amqp, Properties
from tests.support.hub import SHARDS, Hub
from tests.support.messages import encoded, message

FLOODER: Final = "fr.health.floods"
SAME_QUEUE, READER, SAME_RECIPIENT, RECIPIENT, TOLD, ABSENT = (
    next(
        client_id
        for client_id in (f"fr.health.{name}{number}" for number in count())
        if (shard_of(client_id, SHARDS) == shard_of(FLOODER, SHARDS)) is (name == "beside")
    )
    for name in ("beside", "reader", "writer", "recipient", "told", "absent")
)
"""Only `SAME_QUEUE` shares the flooder's dispatch queue, and writes to `READER`. `SAME_RECIPIENT` writes to
`RECIPIENT`, as the flooder does. `TOLD` writes to `ABSENT`, and gets overdue notices."""
NEIGHBOURS: Final = (
    *map(Client, (SAME_QUEUE, SAME_RECIPIENT, RECIPIENT, TOLD, ABSENT)),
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
    return Login(target.address.host, target.address.port, hub.vhost, client_id, target.clients_password)


def flood(login: Login, body: bytes, waits_for_confirms: bool, seconds: float, most: int) -> tuple[set[int], int]:
    """Publish as fast as a loop can, for so long or so many. Return the confirmed numbers, and the count of nacks."""
    ends_at, number, nacked = time.monotonic() + seconds, 0, set[int]()
    key, parts = Client(FLOODER).publish_keys[0], body.split(NUMBERED.encode())
    with Amqp(*login) as amqp:
        while time.monotonic() < ends_at and number < most:
            number += 1
            amqp.publish(ENTRANCE, key, f"{NUMBERED[:-8]}{number:08d}".encode().join(parts), _PERSISTENT)
            if waits_for_confirms and not amqp.confirm():
                nacked.add(number)
            elif number % 100 == 0:
                amqp.look()
        while amqp.unconfirmed:
            amqp.next(0.1)
        nacked |= amqp.nacked
    return set(range(1, number + 1)) - nacked, len(nacked)


def read(login: Login, kind: str, stop: Path) -> set[int]:
    """Read an inbox until the file `stop` exists and nothing more comes, and acknowledge the neighbours' cases.

    Return the numbers of the flooder's messages that came, or about which a final report came."""
    numbers, client = set[int](), Client(login.user)
    with Amqp(*login) as amqp:
        amqp.consume(client.inbox(kind), _PREFETCH)
        while (arrived := amqp.next(0.5)) is not None or not stop.exists() or amqp.depth(client.inbox(kind)):
            if arrived is None:
                continue
            amqp.ack(arrived)
            if (found := NUMBER.search(arrived.body)) is None and kind == MESSAGE:
                case = json.loads(arrived.body)
                answer = message(client.id, case["senderID"], "Ack", about=case["distributionID"])
                amqp.publish(ENTRANCE, f"{client.id}.out.{ACK}", encoded(answer), _PERSISTENT)
            elif found is not None and HEADER_NOT_FINAL not in arrived.headers:
                numbers.add(int(found[1]))
    return numbers


class Errand:
    """A neighbour sends two cases a second. Each is done when a message that names it comes to an inbox of `reader`."""

    def __init__(self, hub: Hub, sender: str, recipient: str, reader: str, kind: str, after_seconds: float = 0) -> None:
        """Subscribe. A wait counts from `after_seconds` after the publish."""
        self._after_seconds = after_seconds
        self._sender, self._recipient, self._reader = hub.party(sender), recipient, hub.party(reader)
        self._reader.amqp.consume(self._reader.inbox(kind), _PREFETCH)
        self.is_sending = True
        self.due_at: dict[str, float] = {}
        """The confirmed cases that are not done, by their id."""
        self.waits_seconds: list[float] = []
        self.nacks = 0

    def run(self, stop: Event) -> None:
        next_at = 0.0
        while not stop.is_set():
            if self.is_sending and (now := time.monotonic()) >= next_at:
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
