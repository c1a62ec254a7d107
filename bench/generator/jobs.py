"""Describes the work of each load process: who sends what to whom, how fast, and the journal."""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import Struct

from bench.generator.amqp import Address
from bench.messages.bodies import PACK
from router.core.directory.clients import Client, Format
from router.names import INFO, KINDS

RUN_NUMBERS: Final = 10**10
"""More numbers than one sender uses in a run."""


class SenderRoute(Struct, frozen=True):
    """A sender and its recipient, with the routing key and inbox for each kind of message.

    The kinds are message, ack and info.
    """

    sender: str
    recipient: str
    keys: Mapping[str, str]
    inboxes: Mapping[str, str]
    reports: str
    """The sender's own inbox for error reports."""
    xml: bool = False
    """Whether the sender writes XML."""
    converted: bool = False
    """Whether the hub converts for this recipient. If so, delivered bodies are not compared."""


class Target(Struct, frozen=True):
    """The broker under load, and the credentials for it.

    The router's user publishes the fences (end-of-inbox messages) and reads the parked messages.
    """

    address: Address
    clients_password: str = ""
    router_user: str = ""
    router_password: str = ""


class SendJob(Struct, frozen=True):
    """The job of `bench.generator.senders`. `LoadRun` explains the options.

    Each sender numbers its messages from `first_number`.
    """

    target: Target
    routes: tuple[SenderRoute, ...]
    inboxes: tuple[str, ...]
    journal: str
    seed: int
    started: float
    mix: Mapping[str, float]
    invalid_share: float = 0.0
    rate: float = 0.0
    count: int = 0
    window: int = 200
    bodies: int = 5_000
    first_number: int = 1
    burst: int = 0
    size_bytes: int = 0
    pack: str = PACK.name
    steps: tuple[tuple[float, int], ...] = ()
    arrivals_journal: str = ""
    """The recipients' journal, from which a load with `steps` learns what to acknowledge."""
    dominant_share: float = 0.0


class ReadJob(Struct, frozen=True):
    """The job of `bench.generator.recipients`.

    A message whose number is not among the `RUN_NUMBERS` from `first_number` on is left over from
    another run, and is ignored.
    """

    target: Target
    reports: Mapping[str, str]
    """Each sender's inbox for error reports, by client id, in the order of the routes."""
    mailboxes: Mapping[str, tuple[str, ...]]
    """The inboxes of each client, which are read on one connection."""
    inboxes: tuple[str, ...]
    journal: str
    vhosts: Mapping[str, str] = {}
    """The vhost of each client that is not on the target's vhost."""
    first_number: int = 1
    prefetch: int = 300
    parked_max: int = 10_000


class ForwardJob(Struct, frozen=True):
    """The job of a forwarder from `bench.rivals`: its queues, and each routing key's inbox."""

    target: Target
    queues: tuple[str, ...]
    inboxes: Mapping[str, str]
    prefetch: int
    pack: str
    """The folder of the model pack."""


def routes_of(
    pairs: Sequence[tuple[Client, Client]], xml_senders: float = 0.0
) -> tuple[SenderRoute, ...]:
    """Build a route for each (sender, recipient) pair.

    `xml_senders` is the share of senders that write XML, counted from the first pair.
    """
    writing_xml = round(len(pairs) * xml_senders)
    return tuple(
        SenderRoute(
            sender.id,
            recipient.id,
            dict(
                zip(
                    KINDS,
                    sender.publish_keys * (1 if len(sender.publish_keys) > 1 else 3),
                    strict=True,
                )
            ),
            {kind: recipient.inbox(kind) for kind in KINDS},
            sender.inbox(INFO),
            index < writing_xml,
            (recipient.wire_format is Format.XML) is not (index < writing_xml)
            or recipient.vhosts != sender.vhosts,
        )
        for index, (sender, recipient) in enumerate(pairs)
    )


def sender_of(message: int, senders: int, dominant_share: float) -> int:
    """Return the index of the sender of a load's message. Messages are counted from 0.

    Senders take turns, except that the middle one sends `dominant_share` of all, if that is not 0.
    The first would not be typical, because `routes_of` lets it write XML.
    """
    if not dominant_share:
        return message % senders
    dominant = senders // 2
    sent_by_dominant = int(message * dominant_share)
    if int((message + 1) * dominant_share) > sent_by_dominant:
        return dominant
    turn = (message - sent_by_dominant) % (senders - 1)
    return turn if turn < dominant else turn + 1


def ring(clients: Sequence[Client]) -> list[tuple[Client, Client]]:
    """Pair each client with the next, so that each inbox has one sender."""
    return [(client, clients[(index + 1) % len(clients)]) for index, client in enumerate(clients)]


def mailboxes_of(pairs: Sequence[tuple[Client, Client]]) -> dict[str, tuple[str, ...]]:
    """Return the inboxes of each client."""
    return {client.id: client.inboxes for pair in pairs for client in pair}


def inboxes_of(pairs: Sequence[tuple[Client, Client]]) -> tuple[str, ...]:
    """Return the inboxes of all clients, in the order by which the journals number them."""
    return tuple(queue for inboxes in mailboxes_of(pairs).values() for queue in inboxes)
