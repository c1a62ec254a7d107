"""Publishes messages as a client (docs/protocol.md#publishing).

Each publish uses the client's own routing key, is persistent and mandatory, and waits for the
broker's confirm.
"""

import asyncio
import time
from collections.abc import Callable
from datetime import datetime
from typing import Final
from uuid import uuid4

from aiormq.abc import AbstractChannel, AbstractConnection
from aiormq.exceptions import ChannelPreconditionFailed
from msgspec import Struct
from pamqp.commands import Basic

from clientlib.compose import MessageIdentity, new_id, readdress
from clientlib.connect import (
    TOO_LARGE,
    BrokerRefusal,
    ClientError,
    Login,
    client_in,
    client_login,
    connected,
    refusals,
)
from clientlib.display import printable
from clientlib.language import locale_language
from clientlib.messages import Summary, summary
from clientlib.reconnect import Retries
from router import names
from router.core.directory.clients import Client, Naming
from router.settings.config import Config
from router.tasks import until_one_ends
from validators import ContentFaults, Fault, sentence
from validators.documents import format_of
from validators.reading import parse, too_large
from validators.xml.parsing import parse as parse_xml

CONFIRM_TIMEOUT_SECONDS: Final = 30.0
_PERSISTENT: Final = 2
_ACCESS_REFUSED: Final = 403


class Sent(Struct, frozen=True):
    """A message that the broker has confirmed. `key` is the routing key of its publish."""

    distribution_id: str
    recipient: str
    key: str
    latency_ms: float


class Unsendable(ClientError):
    """The hub would refuse a body for this fault, so nothing was sent."""

    def __init__(self, fault: Fault) -> None:
        super().__init__(printable(sentence(fault, locale_language())))


def publish_key(client: Client, kind: str) -> str:
    """Return the client's routing key for a kind of message."""
    return (
        client.key_name if client.naming is Naming.FLAT else names.in_out_key(client.key_name, kind)
    )


def fresh_body(
    body: bytes, client_id: str, recipient: str = "", now: datetime | None = None
) -> bytes:
    """Return the body as a new message from the client, with a new id and new dates.

    An empty `recipient` keeps the body's recipient. Raises ClientError if the body has no envelope.
    """
    sent_at = now or datetime.now().astimezone()
    return _readdressed(
        body, MessageIdentity(new_id(client_id, str(uuid4())), client_id, sent_at), recipient
    )


def with_recipient(body: bytes, recipient: str) -> bytes:
    """Return the same message addressed to another recipient. Raises ClientError."""
    return _readdressed(body, None, recipient)


def _readdressed(body: bytes, fresh: MessageIdentity | None, recipient: str) -> bytes:
    try:
        return readdress(body, fresh, recipient)
    except ContentFaults as refused:
        reason = Unsendable(refused.faults[0])
        raise ClientError(f"no envelope can be read in the body: {reason}") from None
    except ValueError as error:
        raise ClientError(
            f"the body has no envelope to fill in ({error}); JSON without a root key needs --model"
        ) from None


def kind_of(read: Summary, asked: str = "") -> str:
    """Return the kind of routing key to use: `asked`, or else the body's.

    Raises ClientError if `asked` is empty and the body has no known `distributionKind`.
    """
    kind = asked or read.kind
    if kind is None:
        known = ", ".join(names.KIND_OF_DISTRIBUTION)
        raise ClientError(
            f"distributionKind is not one of {known}: say which key to use with --kind, "
            "or give --to for a bare use case"
        )
    return kind


def kind_of_body(body: bytes, asked: str = "") -> str:
    """Like `kind_of`, but if the kind is missing because the body cannot be parsed, say why."""
    read = summary(body)
    if not asked and read.kind is None:
        try:
            (parse_xml if format_of(body) == "xml" else parse)(body)
        except ContentFaults as refused:
            raise ClientError(
                f"{Unsendable(refused.faults[0])}; to send it all the same, "
                "say which key to use with --kind"
            ) from None
    return kind_of(read, asked)


async def publish(
    channel: AbstractChannel, login: Login, client: Client, kind: str, body: bytes
) -> Sent:
    """Publish a message, and wait for the broker's confirm.

    While the broker has a resource alarm, the wait has no time limit. Raises BrokerRefusal; unless
    the refusal is final, the message may have been stored anyway.
    """
    read = summary(body)
    key = publish_key(client, kind)
    properties = Basic.Properties(content_type=read.content_type, delivery_mode=_PERSISTENT)
    started = time.perf_counter()
    try:
        async with refusals(login):
            confirm = channel.basic_publish(
                body,
                exchange=names.ENTRANCE,
                routing_key=key,
                mandatory=True,
                properties=properties,
            )
            await until_one_ends(confirm, _raise_when_late(channel.connection))
    except BrokerRefusal as refusal:
        if refusal.code != _ACCESS_REFUSED:
            raise
        text = f"the broker does not let {login.user!r} publish with the key {key!r}"
        raise BrokerRefusal(text, refusal.code) from refusal
    return Sent(read.distribution_id, read.recipient, key, (time.perf_counter() - started) * 1000)


async def _raise_when_late(connection: AbstractConnection) -> None:
    """Raise TimeoutError once a publisher confirm is late.

    During a resource alarm, keep waiting: a new connection would be blocked too.
    """
    while True:
        await asyncio.sleep(CONFIRM_TIMEOUT_SECONDS)
        if not await _is_blocked(connection):
            raise TimeoutError


async def _is_blocked(connection: AbstractConnection) -> bool:
    try:
        async with asyncio.timeout(0):  # aiormq shows a block only by making `ready` wait
            await connection.ready()
    except TimeoutError:
        return not connection.is_closed
    return False


async def send(
    config: Config,
    client_id: str,
    body: bytes,
    *,
    kind: str = "",
    vhost: str = "",
    connection_name: str = "",
    say: Callable[[str], None] = lambda _: None,
) -> Sent:
    """Connect as the client, publish one message and disconnect.

    A failed connection is retried for `AGAIN_SECONDS`. An unconfirmed message is sent again with
    the same id, so that the hub can set the duplicate flag. `say` is called with a line for each
    failure. If `kind` is "", the kind is read from the body. A body above the size limit of the hub
    or of the broker is refused once. Raises ClientError or SettingsError.
    """
    if len(body) > config.delivery.max_message_bytes:
        raise Unsendable(too_large(len(body), config.delivery.max_message_bytes))
    retries = Retries(say)
    client, directory = await retries.run(lambda: client_in(config, client_id, vhost))
    chosen = kind_of_body(body, kind)
    login = client_login(config, client, directory.vhost, connection_name)

    async def once() -> Sent:
        async with connected(login, say) as connection:
            async with refusals(login):
                channel = await connection.channel()
            retries.connected()
            try:
                return await publish(channel, login, client, chosen, body)
            except BrokerRefusal as refusal:
                # This channel only publishes, and sets no property that the broker checks. So the
                # size is the only precondition that can fail. The broker's text names its limit.
                if not isinstance(refusal.__cause__, ChannelPreconditionFailed):
                    raise
                reason = printable(str(refusal.__cause__))
                text = f"the broker refuses the message of {len(body)} bytes: {reason}"
                raise BrokerRefusal(text, TOO_LARGE) from refusal

    return await retries.run(once)
