"""Consumes the queue `hub.events`, in the hub's own vhost. A batch is acknowledged only after it was stored."""

import asyncio
import sqlite3
import time
from collections.abc import Callable
from typing import Final

from aiormq.abc import AbstractConnection, DeliveredMessage
from msgspec import Struct

from client.connect import RPC_TIMEOUT_SECONDS, BrokerRefusal, Login, connected, refusals
from router.broker.backoff import Backoff
from router.names import EVENTS
from router.observe.events import MessageEvent, decode_events
from router.observe.stream import BATCH_MAX_BYTES

PREFETCH: Final = 16
"""Batches of up to 512 KiB each."""
PAUSE_SHARE: Final = 0.05
"""Storing blocks the event loop, and a notice needs some twenty turns of it. So in a flood the listener stores one full
batch at a time, and then pauses for this share of the time that it took."""
BLIND_SECONDS: Final = 60.0
"""Workers send a batch every 10 s at least. After so long without one, the figures are too old to be shown."""


class Batch(Struct, frozen=True):
    """Events of one worker process (`stream`), which numbers its batches from 1. `body` has a line for each event."""

    stream: str
    number: int
    events: list[MessageEvent]
    body: bytes
    complete_until: float = 0.0
    """With it the worker's events are complete up to this time, in seconds since 1970; 0: not known; or `ENDED`."""

    @property
    def worker(self) -> str:
        """The worker's id, which the process that replaces it has too."""
        return self.stream.rpartition(".")[0]


class Listener:
    """Passes arriving batches to `take`. If that raises sqlite3.Error, the broker delivers them again."""

    def __init__(self, login: Login, take: Callable[[list[Batch]], None], say: Callable[[str], None]) -> None:
        """Prepare to listen. `say` gets a line whenever `why` changes."""
        self.login, self._take, self._say = login, take, say
        self.why = "is starting"
        """Why it is not subscribed; "" when it is."""
        self.heard_at = time.monotonic()
        """When the last batch arrived; at first, when it started."""
        self.unreadable = 0
        """The count of batches that could not be decoded."""

    @property
    def silent_seconds(self) -> float:
        return time.monotonic() - self.heard_at

    @property
    def hears(self) -> bool:
        """Whether what the watch knows is up to date."""
        return not self.why and self.silent_seconds < BLIND_SECONDS

    async def run(self) -> None:
        """Consume until cancelled, and reconnect after errors."""
        backoff = Backoff(most_seconds=2.0)
        while True:
            try:
                async with connected(self.login) as connection, refusals(self.login):
                    await self._consume(connection)
                self._set_why("the broker ended the subscription")
            except BrokerRefusal as error:
                self._set_why(str(error))
            except sqlite3.Error as error:
                self._set_why(f"cannot store ({error})")
            await asyncio.sleep(backoff.seconds())

    def _set_why(self, why: str) -> None:
        if why != self.why:
            self.why = why
            self._say(why or "listening")

    async def _consume(self, connection: AbstractConnection) -> None:
        """Consume until the channel closes or the broker cancels the subscription."""
        arrived: asyncio.Queue[DeliveredMessage | None] = asyncio.Queue()
        channel = await connection.channel(timeout=RPC_TIMEOUT_SECONDS, publisher_confirms=False)
        channel.closing.add_done_callback(lambda _: arrived.put_nowait(None))
        channel.on_consumer_cancel_callbacks.add(lambda _: arrived.put_nowait(None))
        await channel.basic_qos(prefetch_count=PREFETCH, timeout=RPC_TIMEOUT_SECONDS)
        await channel.basic_consume(EVENTS, arrived.put, timeout=RPC_TIMEOUT_SECONDS)
        self._set_why("")
        while True:
            messages, size_bytes = list[DeliveredMessage](), 0
            while not messages or (size_bytes < BATCH_MAX_BYTES and not arrived.empty()):
                if (message := await arrived.get()) is None:
                    return
                messages.append(message)
                size_bytes += len(message.body)
            self.heard_at = time.monotonic()
            self._take([batch for batch in map(self._decode, messages) if batch is not None])
            await channel.basic_ack(messages[-1].delivery_tag or 0, multiple=True)
            await asyncio.sleep(PAUSE_SHARE * (time.monotonic() - self.heard_at))

    def _decode(self, message: DeliveredMessage) -> Batch | None:
        try:
            stream, number, complete_until_ms = (message.routing_key or "").rsplit(":", 2)
            return Batch(stream, int(number), decode_events(message.body), message.body, int(complete_until_ms) / 1000)
        except ValueError:  # msgspec's errors too
            self.unreadable += 1
            return None
