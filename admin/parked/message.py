"""Describes a parked message, and builds the publish that replays it. Does no I/O.

A replay keeps the body, the client's ids and headers, the publisher, the first-seen time and the
history. Its headers say that it is a replay, and it carries the duplicate flag. Its time to the
inbox includes the time that it was parked.
"""

from hashlib import sha256
from typing import Final

from msgspec import Struct

from router import names
from router.amqp.headers import entry
from router.amqp.properties import encode_halves
from router.core.directory.vhost_view import Directory
from router.core.publishing.outcomes import OutputKind
from router.core.publishing.outputs import Output, encode_publisher_headers, encode_waited
from router.core.routing.delivery import Delivery, Role

ID_CHARACTERS: Final = 12


class Parked(Struct, frozen=True):
    """The facts about a parked message, without its payload.

    Times are in milliseconds since the epoch, and 0 where unknown.
    """

    id: str
    vhost: str
    client: str
    reason: str
    reference: str
    history: str
    origin: str
    parked_at_ms: int
    first_seen_ms: int
    attempt: int
    expires_at_ms: int
    """When the broker deletes the message. If 0, the queue's policy deletes it after 24 h."""
    content_type: str
    body_bytes: int
    body_sha256: str


def parked_id(body: bytes, parked_at_ms: int, client_id: str) -> str:
    """Derive a short id from a message's body, its client and the time at which it was parked."""
    text = f"|{parked_at_ms}|{client_id}".encode("utf-8", "surrogateescape")
    return sha256(body + text).hexdigest()[:ID_CHARACTERS]


def as_delivery(tag: int, redelivered: bool, raw_properties: bytes, body: bytes) -> Delivery:
    """Wrap a message of the parking queue in a `Delivery`."""
    # The role is arbitrary here: only a router's worker reads it.
    return Delivery(
        queue=names.PARKED,
        role=Role.DEAD_PARKED,
        tag=tag,
        redelivered=redelivered,
        exchange=names.PARKED,
        routing_key=names.PARKED,
        raw_properties=raw_properties,
        body=body,
        received_at=0.0,
    )


def describe(delivery: Delivery, vhost: str) -> Parked:
    """Extract the facts of a parked message from its headers."""
    properties = delivery.properties
    body = delivery.body
    if properties is None:
        # Only the hub publishes here; still, a message with unreadable properties must be listed
        # and can be dropped.
        empty = parked_id(body, 0, "")
        return Parked(
            id=empty,
            vhost=vhost,
            client="",
            reason="?",
            reference=names.NO_REFERENCE,
            history="",
            origin="",
            parked_at_ms=0,
            first_seen_ms=0,
            attempt=0,
            expires_at_ms=0,
            content_type="?",
            body_bytes=len(body),
            body_sha256=delivery.body_sha256,
        )
    parked_at = properties.number(names.HEADER_PARKED_AT)
    client_id = delivery.publisher
    lives = int(properties.expiration) if properties.expiration.isdigit() else 0
    return Parked(
        id=parked_id(body, parked_at, client_id),
        vhost=vhost,
        client=client_id,
        reason=properties.text(names.HEADER_REASON),
        reference=properties.text(names.HEADER_REFERENCE),
        history=properties.text(names.HEADER_HISTORY),
        origin=properties.text(names.HEADER_ORIGIN),
        parked_at_ms=parked_at,
        first_seen_ms=properties.number(names.HEADER_FIRST_SEEN),
        attempt=properties.number(names.HEADER_ATTEMPT),
        expires_at_ms=parked_at + lives if parked_at and lives else 0,
        content_type=properties.content_type or "",
        body_bytes=len(body),
        body_sha256=delivery.body_sha256,
    )


def replay_of(delivery: Delivery, directory: Directory) -> Output | str:
    """Return the publish that replays a message, or the reason why it cannot be replayed."""
    properties = delivery.properties
    if properties is None:
        return "its properties cannot be read"
    client_id = delivery.publisher
    if delivery.died_in_inbox:
        queue = names.DEAD_INBOX  # it has been in its inbox, so only its error report is due
    elif (owner := directory.owners.get(client_id)) is None:
        return f"{client_id} is no client of the hub: `hubex clients add`, then replay"
    else:
        queue = owner.client.dispatch_queue
    headers = [encode_publisher_headers(delivery)]
    if first_seen := properties.number(names.HEADER_FIRST_SEEN):
        headers.append(entry(names.HEADER_FIRST_SEEN, first_seen))
    if history := properties.text(names.HEADER_HISTORY):
        headers.append(entry(names.HEADER_HISTORY, history))
    headers.append(encode_waited(delivery.waited_ms + properties.number(names.HEADER_PARKED_MS)))
    headers.append(entry(names.HEADER_ORIGIN, names.ORIGIN_REPLAY))
    headers.append(entry(names.HEADER_POSSIBLE_DUPLICATE, True))
    halves = encode_halves(properties, b"".join(headers), None)
    return Output(OutputKind.RETRY, delivery, names.SHARD_EXCHANGE, queue, *halves, delivery.body)
