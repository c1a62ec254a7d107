"""Many clients that stay connected, each with one connection and one channel, as the kit's clients
have.

They run in a thread of the test. The bench's load does not serve here: its recipients connect
again whenever they have been quiet, so a hub under that load is never idle.
"""

import asyncio
import json
import ssl
import threading
import time
from collections.abc import Coroutine, Sequence
from typing import Any, Final, Self

import aiormq
from aiormq.abc import AbstractChannel, AbstractConnection, DeliveredMessage
from pamqp.commands import Basic

from router import names
from router.core.directory.clients import Client
from tests.support.hub import Hub
from tests.support.messages import encoded, message

CONNECTING_AT_ONCE: Final = 8
PERSISTENT_JSON: Final = {"content_type": "application/json", "delivery_mode": 2}


class Crowd:
    """Connected clients that read all their inboxes and acknowledge each case.

    Use it inside `with`. Times are monotonic seconds.
    """

    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        self._connections: list[AbstractConnection] = []
        self._channels: dict[str, AbstractChannel] = {}
        self._sending: asyncio.Task[None] | None = None
        self._is_sending = False
        self._due_at: dict[str, float] = {}
        self._read_at: dict[str, float] = {}
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._run(self._close())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def connect(self, clients: Sequence[Client]) -> None:
        """Connect these clients by their certificates, and return when all have subscribed."""
        self._run(self._connect_all(clients))

    def start_sending(self, per_second: float) -> None:
        """Let the clients take turns to send a case to their neighbour."""
        self._due_at.clear()
        self._is_sending = True
        self._run(self._start_sending(per_second))

    def stop_sending(self) -> None:
        """Return when the broker has confirmed every case. Raises what a publish has raised."""
        self._is_sending = False
        self._run(self._wait_for_confirms())

    def unread(self) -> int:
        """Return how many cases have not reached their recipient."""
        return len(self._due_at.keys() - self._read_at.keys())

    def waits_seconds(self) -> list[float]:
        """Return the time from sending to reading of each case that has arrived, shortest first."""
        arrived = self._due_at.keys() & self._read_at.keys()
        return sorted(self._read_at[each] - self._due_at[each] for each in arrived)

    def _run(self, work: Coroutine[Any, Any, None]) -> None:
        asyncio.run_coroutine_threadsafe(work, self._loop).result()

    async def _connect_all(self, clients: Sequence[Client]) -> None:
        limit = asyncio.Semaphore(CONNECTING_AT_ONCE)

        async def connect(client: Client) -> None:
            async with limit:
                await self._connect(client)

        await asyncio.gather(*map(connect, clients))

    async def _connect(self, client: Client) -> None:
        config = self._hub.bench.config
        context = ssl.create_default_context(cafile=config.broker.ca_file)
        context.load_cert_chain(f"{config.directory.clients_certificates}/{client.id}.pem")
        url = f"amqps://{config.broker.host}:{config.broker.port}/{self._hub.vhost}"
        connection = await aiormq.connect(f"{url}?auth=external&heartbeat=30", context=context)
        self._connections.append(connection)
        channel = await connection.channel()
        await channel.basic_qos(prefetch_count=10)

        async def read(delivery: DeliveredMessage) -> None:
            envelope = json.loads(delivery.body)
            self._read_at.setdefault(envelope["distributionID"], time.monotonic())
            if envelope["distributionKind"] == "Report":
                about = envelope["distributionID"]
                answer = message(client.id, envelope["senderID"], "Ack", about=about)
                await self._publish(client.id, names.ACK, encoded(answer))
            assert delivery.delivery_tag is not None
            await channel.basic_ack(delivery.delivery_tag)

        self._channels[client.id] = channel
        for inbox in client.inboxes:
            await channel.basic_consume(inbox, read)

    async def _publish(self, client_id: str, kind: str, body: bytes) -> None:
        await self._channels[client_id].basic_publish(
            body,
            exchange=names.ENTRANCE,
            routing_key=names.in_out_key(client_id, kind),
            properties=Basic.Properties(**PERSISTENT_JSON),  # type: ignore[arg-type]
        )

    async def _start_sending(self, per_second: float) -> None:
        self._sending = asyncio.create_task(self._send(per_second))

    async def _send(self, per_second: float) -> None:
        client_ids = list(self._channels)
        due_at = time.monotonic()
        async with asyncio.TaskGroup() as publishes:
            while self._is_sending:
                turn = len(self._due_at) % len(client_ids)
                case = message(client_ids[turn], client_ids[turn - 1])
                self._due_at[case["distributionID"]] = due_at
                publishes.create_task(self._publish(client_ids[turn], names.MESSAGE, encoded(case)))
                due_at += 1 / per_second
                await asyncio.sleep(due_at - time.monotonic())

    async def _wait_for_confirms(self) -> None:
        assert self._sending is not None
        await self._sending

    async def _close(self) -> None:
        if self._sending is not None:
            self._sending.cancel()
        closing = (connection.close() for connection in self._connections)
        await asyncio.gather(*closing, return_exceptions=True)
