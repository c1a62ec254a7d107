"""Checks the way into a running hub, and finds the bench's clients, with a client's rights."""

import asyncio
from collections.abc import Iterable, Iterator, Sequence
from contextlib import AsyncExitStack, contextmanager
from pathlib import Path

from aiormq.abc import AbstractChannel
from aiormq.exceptions import ChannelAccessRefused, ChannelNotFoundEntity
from cryptography.x509 import NameOID
from msgspec.structs import replace

from bench.failure import LoadError
from bench.generator.amqp import Address
from bench.running_hub.clients import CLIENTS_MAX, bench_client, reads_second_vhost
from clientlib.connect import RPC_TIMEOUT_SECONDS, BrokerRefusal, Login, connected, refusals
from router.core.directory.clients import Client
from router.names import INFO
from router.tls.contexts import PkiError, TlsFiles, read_certificates


async def find_clients(address: Address, vhosts: Sequence[str]) -> list[Client]:
    """Return the bench's clients, each with the one vhost in which it receives.

    Every address is tried. Raises LoadError or SettingsError, with one sentence for the operator.
    """
    try:
        login = _login(address)
        for host, port in address.alternatives:
            async with connected(replace(login, host=host, port=port)):
                pass
        indices = await _present(login, range(CLIENTS_MAX), at_least=2)
        vhost_of = dict.fromkeys(indices, address.vhost)
        for vhost in vhosts[1:]:
            readers = list(filter(reads_second_vhost, indices))
            await _present(replace(login, vhost=vhost), readers, at_least=len(readers))
            vhost_of |= dict.fromkeys(readers, vhost)
    except (BrokerRefusal, PkiError) as error:
        raise LoadError(str(error)) from None
    return [replace(bench_client(index), vhosts=(vhost,)) for index, vhost in vhost_of.items()]


@contextmanager
def claim_inboxes(address: Address) -> Iterator[None]:
    """Keep other runs out during the block, in which the caller connects its recipients.

    A client may have neither an exclusive queue nor an exclusive consumer. So each run subscribes
    to the same inbox and then counts its readers: of two runs, at least the later sees the other.
    No heartbeat is sent during the block, which the broker allows for a minute. Raises LoadError.
    """
    connections = AsyncExitStack()
    with asyncio.Runner() as runner:
        try:
            runner.run(_subscribe_alone(_login(address), connections))
            yield
        except BrokerRefusal as error:
            raise LoadError(str(error)) from None
        finally:
            runner.run(connections.aclose())


async def _subscribe_alone(login: Login, connections: AsyncExitStack) -> None:
    inbox = bench_client(0).inbox(INFO)
    connection = await connections.enter_async_context(connected(login))
    async with refusals(login):
        channel = await connection.channel(timeout=RPC_TIMEOUT_SECONDS)
        # This consumer must not take another run's messages: it ranks below that run's recipient,
        # and acknowledges nothing.
        await channel.basic_qos(prefetch_count=1, timeout=RPC_TIMEOUT_SECONDS)
        await channel.basic_consume(
            inbox, _leave_unsettled, arguments={"x-priority": -1}, timeout=RPC_TIMEOUT_SECONDS
        )
        await _refuse_other_readers(channel, inbox, own_readers=1)


async def _leave_unsettled(_: object) -> None:
    """Do nothing with a delivery, so that it returns to its inbox when the connection closes."""


async def _refuse_other_readers(channel: AbstractChannel, inbox: str, own_readers: int) -> None:
    queue = await channel.queue_declare(inbox, passive=True, timeout=RPC_TIMEOUT_SECONDS)
    if (queue.consumer_count or 0) > own_readers:
        raise LoadError(f"another run of the load test is active: {inbox} already has a reader")


def _login(address: Address) -> Login:
    read_certificates(Path(address.ca_file))  # `TlsFiles` would blame a setting for this file
    tls = TlsFiles("--certificate", address.ca_file, address.certificate_file, address.key_file)
    subject = read_certificates(Path(address.certificate_file))[0].subject
    user = ",".join(str(name.value) for name in subject.get_attributes_for_oid(NameOID.COMMON_NAME))
    return Login(address.host, address.port, address.vhost, user, "", name="hubex bench", tls=tls)


async def _present(login: Login, indices: Iterable[int], at_least: int) -> list[int]:
    """Return the indices up to the first client whose inboxes the login may not read."""
    found = []
    async with connected(login) as connection, refusals(login):
        channel = await connection.channel(timeout=RPC_TIMEOUT_SECONDS)
        for index in indices:
            inbox = bench_client(index).inbox(INFO)
            try:
                await _refuse_other_readers(channel, inbox, own_readers=0)
                # Before RabbitMQ 4.2.7, a passive declaration needs no permission.
                await channel.basic_get(inbox, no_ack=True, timeout=RPC_TIMEOUT_SECONDS)
            except ChannelAccessRefused, ChannelNotFoundEntity:
                break
            found.append(index)
    if len(found) < at_least:
        raise LoadError(
            f"vhost {login.vhost!r} lacks the bench's clients for the login {login.user!r}: "
            "add them with `hubex clients add --bench`, and name the vhosts in the same order here"
        )
    return found
