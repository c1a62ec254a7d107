"""A parked or delayed copy of a message in the broker, and what the hub does with it.

Both the release that writes a fixture and today's tests run this, so their results can be compared.
"""

from typing import Any

from msgspec import Struct
from pamqp import encode
from pamqp.header import ContentHeader

from admin.parked.message import as_delivery, describe, replay_of
from router import names
from router.core.directory.clients import Client, Format, Naming
from router.core.publishing.outputs import Output, build_parked_copy, forward, retry
from router.core.routing.decide import decide
from router.core.routing.decisions import Forward, Rules
from router.core.routing.delivery import Delivery, Role
from router.core.routing.parking import park, report_due
from tests.unit.router.core import making

PARTNER = Client("fr.cisu.hub", naming=Naming.FLAT, format=Format.JSON, speaks_for=("fr.cisu",))
LATER = making.NOW + 120
_ROLES = {
    names.UNKNOWN_QUEUE: Role.UNKNOWN,
    names.DEAD_INBOX: Role.DEAD_INBOX,
    names.DEAD_SHARD: Role.DEAD_SHARD,
    names.DEAD_PARKED: Role.DEAD_PARKED,
}
_READ_FROM_HEADERS = (
    *("publish_key", "has_copies", "transient", "replayed", "home", "attempt", "first_seen_ms"),
    *("possible_duplicate", "died_in_inbox"),
)


class Copy(Struct):
    """A message as the hub publishes it. `properties` are the bytes on the wire."""

    exchange: str
    routing_key: str
    properties: bytes
    body: str

    @classmethod
    def of(cls, output: Output) -> Copy:
        return cls(output.exchange, output.queue, output.properties(7), output.body.decode())

    def decoded(self) -> dict[str, Any]:
        """Return all properties and headers, as another AMQP library reads them."""
        header = ContentHeader()
        header.unmarshal(b"\x00\x3c" + bytes(10) + self.properties)
        return {name: value for name, value in header.properties if value not in (None, "")}

    def fetched(self) -> Delivery:
        """Return the parked message as `hubex parked` gets it."""
        return as_delivery(1, False, self.properties, self.body.encode())

    def expired(self) -> Delivery:
        """Return the message as a router gets it when its time in the queue is over."""
        death = encode.field_table({"x-death": [{"reason": "expired", "queue": self.exchange}]})
        at = 3 + self.properties[2]  # the table's size follows the flags and the content type
        size = int.from_bytes(self.properties[at : at + 4]) + int.from_bytes(death[:4])
        raw = self.properties[:at] + size.to_bytes(4) + death[4:] + self.properties[at + 4 :]
        if self.exchange == names.PARKED:
            return self._delivery(names.DEAD_PARKED, names.PARKED, names.DEAD_PARKED, raw)
        return self._delivery(names.SHARD_EXCHANGE, self.routing_key, self.routing_key, raw)

    def replayed(self) -> Copy:
        output = replay_of(self.fetched(), rules().directory)
        assert not isinstance(output, str), output
        return Copy.of(output)

    def delivered(self) -> Delivery:
        """Return a replay as a router gets it."""
        return self._delivery(self.exchange, self.routing_key, self.routing_key, self.properties)

    def _delivery(self, exchange: str, key: str, queue: str, raw: bytes) -> Delivery:
        role = _ROLES.get(queue, Role.DISPATCH)
        return making.delivery(
            self.body.encode(), key, role=role, queue=queue, exchange=exchange, raw=raw
        )


def rules() -> Rules:
    return making.rules(clients=(*making.CLIENTS, PARTNER))


def parked(delivery: Delivery, reason: str, now: float) -> Copy:
    delivery.decision = park(delivery, rules(), reason)
    return Copy.of(build_parked_copy(delivery, delivery.decision, rules(), now))


def delayed(delivery: Delivery, reason: str, now: float) -> Copy:
    delivery.decision = decide(delivery, rules(), now)
    output = retry(delivery, reason, now)
    assert output is not None
    return Copy.of(output)


def published(copy: Copy, original: Copy) -> dict[str, Any]:
    return {
        "to": [copy.exchange, copy.routing_key],
        "properties": copy.decoded(),
        "has_same_body": copy.body == original.body,
    }


def routed(delivery: Delivery, original: Copy) -> dict[str, Any]:
    """Return what a router reads and decides, without the wording of an error report."""
    found = {name: getattr(delivery, name) for name in _READ_FROM_HEADERS}
    delivery.decision = decision = decide(delivery, rules(), LATER)
    found |= {"decision": type(decision).__name__, "client": decision.client_id}
    if delivery.role not in (Role.DISPATCH, Role.UNKNOWN):
        found["death"] = delivery.death()
    if isinstance(decision, Forward):
        output = forward(delivery, decision, rules(), LATER)
        found["forwarded"] = published(Copy.of(output), original)
    if report := report_due(delivery):
        found["report"] = {
            "to": report.client and report.client.id,
            "code": report.code,
            "about": report.reference,
            "is_final": report.is_final,
        }
    return found


def listing(copy: Copy) -> Any:
    return describe(copy.fetched(), "test")


def replay(copy: Copy) -> dict[str, Any]:
    replayed = copy.replayed()
    return published(replayed, copy) | {"then": routed(replayed.delivered(), copy)}


def expiry(copy: Copy) -> dict[str, Any]:
    return routed(copy.expired(), copy)
