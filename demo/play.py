"""Plays the demo's first scenario: one message and its acknowledgement, in ten steps.

A fire service sends an emergency case to an ambulance service, which acknowledges it.

Invariant: a step is shown only when there is evidence for it. For the clients' steps (1, 5, 6, 10),
that is a confirm or a delivery from the broker. For the hub's steps (2 to 4, 7 to 9), it is a line
in the event log. A step without evidence 10 s after the publish ends the demo with an error.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any, Final

from aiormq.abc import AbstractChannel
from msgspec import Struct

from clientlib.acknowledge import answer_to
from clientlib.connect import (
    RPC_TIMEOUT_SECONDS,
    ClientError,
    Login,
    client_in,
    client_login,
    connected,
    refusals,
)
from clientlib.display import printable
from clientlib.inboxes import Inboxes, Received
from clientlib.language import translate
from clientlib.messages import summary
from clientlib.send import Sent, fresh_body, publish
from demo.log_tail import LogTail
from router import names
from router.core.directory.clients import Client
from router.observe.events import MessageEvent
from router.settings.config import Config
from router.settings.pack_cache import pack_of
from router.tasks import TaskScope

SDIS: Final = "fr.fire.nexsis.sdis-50"
SAMU: Final = "fr.health.hub.samu500"
LATE_SECONDS: Final = 10.0

_TAKEN: Final = frozenset({"received"})
_FORWARDED: Final = frozenset({"forwarded"})
_NOT_FORWARDED: Final = frozenset({"refused", "retried", "parked", "discarded"})

_STEPS: Final = {
    1: ("SDIS 50 publie le message", "SDIS 50 publishes"),
    2: ("l'échange le met en file", "the exchange queues it"),
    3: ("le routeur le prend", "the dispatcher takes it"),
    4: ("le routeur le transmet", "the dispatcher forwards it"),
    5: ("SAMU 50 le prend", "SAMU 50 takes it"),
    6: ("SAMU 50 publie l'acquittement", "SAMU 50 acknowledges"),
    7: ("l'échange le met en file", "the exchange queues it"),
    8: ("le routeur le prend", "the dispatcher takes it"),
    9: ("le routeur le transmet", "the dispatcher forwards it"),
    10: ("SDIS 50 prend l'acquittement", "SDIS 50 takes it"),
}


class StepMissing(ClientError):
    """A step did not happen in time."""

    def __init__(self, number: int, what: str) -> None:
        super().__init__(f"step {number} is missing ({_STEPS[number][1]}): {what}")
        self.number = number


def format_step(number: int, queue: str, latency: str) -> str:
    """Return a step as one line of 80 columns, which begins with its number."""
    return f"{number:<3}{translate(*_STEPS[number]):<30} {printable(queue):<34} {latency:>11}"


class ConnectedClient(Struct, frozen=True):
    """A connected client, with a channel to publish on and its inboxes to read."""

    client: Client
    login: Login
    channel: AbstractChannel
    inboxes: Inboxes


async def play(
    config: Config, body: bytes, log: LogTail, show: Callable[[str], None]
) -> list[Received]:
    """Send an emergency case and show its ten steps; return the message and its acknowledgement.

    `body` is sent with a new id and new dates. Older messages in the two clients' inboxes are
    mentioned and acknowledged. Raises StepMissing, ClientError or SettingsError.
    """
    _, directory = await client_in(config, SAMU)
    pack = pack_of(config, directory)
    async with AsyncExitStack() as stack:
        sdis = await joined(stack, config, SDIS)
        samu = await joined(stack, config, SAMU)
        message = fresh_body(body, SDIS, SAMU)
        received = await _Leg(1, sdis, samu, names.MESSAGE, message, log, show).play()
        answer = await _Leg(
            6, samu, sdis, names.ACK, answer_to(received.read, SAMU, pack), log, show
        ).play()
    return [received, answer]


async def joined(stack: AsyncExitStack, config: Config, client_id: str) -> ConnectedClient:
    """Connect as a client, and stay connected until `stack` is closed.

    Raises ClientError or SettingsError.
    """
    client, directory = await client_in(config, client_id)
    login = client_login(config, client, directory.vhost)
    connection = await stack.enter_async_context(connected(login))
    async with refusals(login):
        channel = await connection.channel(timeout=RPC_TIMEOUT_SECONDS)
    inboxes = await stack.enter_async_context(Inboxes(connection, login, client))
    return ConnectedClient(client, login, channel, inboxes)


class _Leg:
    """One direction of the exchange: the five steps from a publish to its arrival."""

    def __init__(
        self,
        first: int,
        sender: ConnectedClient,
        recipient: ConnectedClient,
        kind: str,
        body: bytes,
        log: LogTail,
        show: Callable[[str], None],
    ) -> None:
        self._first = first
        self._sender = sender
        self._recipient = recipient
        self._kind = kind
        self._body = body
        self._log = log
        self._show = show
        self._inbox = recipient.client.inbox(kind)
        self._started = 0.0
        self._deadline = 0.0

    async def play(self) -> Received:
        """Show the five steps, and return the received message. Raises StepMissing, ClientError."""
        read = summary(self._body)
        identifier = read.distribution_id
        self._show(f"{read.use_case} {printable(identifier)}")
        self._started = time.time()
        self._deadline = asyncio.get_running_loop().time() + LATE_SECONDS
        sender = self._sender
        async with _watched(
            publish(sender.channel, sender.login, sender.client, self._kind, self._body),
            self._log.find(identifier, _TAKEN),
            self._log.find(identifier, _FORWARDED | _NOT_FORWARDED),
            self._arrival(identifier),
        ) as (publishing, taking, forwarding, arriving):
            sent: Sent = await self._step(0, publishing, "the broker did not confirm the publish")
            self._show_step(0, sent.key, sent.latency_ms)
            taken: MessageEvent = await self._step(1, taking, "the hub's log has no line about it")
            taken_ms = self._since(taken.at.timestamp())
            # The time at which the broker queued the message is unknown. It was before both the
            # confirm and the router's receipt, so show the earlier of those as a bound.
            self._show_step(1, taken.queue, min(sent.latency_ms, taken_ms), "≤ ")
            self._show_step(2, taken.queue, taken_ms)
            forwarded: MessageEvent = await self._step(
                3, forwarding, "the hub's log has no line `forwarded` for it"
            )
            if forwarded.action not in _FORWARDED:
                reason = (
                    f"the hub has {forwarded.action} it ({forwarded.status_code or ''} "
                    f"{forwarded.reason})"
                )
                raise StepMissing(self._first + 3, reason)
            self._show_step(3, forwarded.queue, taken_ms + forwarded.duration_ns / 1e6)
            received: Received = await self._step(4, arriving, f"nothing came out of {self._inbox}")
            self._show_step(4, received.queue, self._since(received.arrived_at))
            return received

    async def _arrival(self, identifier: str) -> Received:
        """Consume the recipient's inboxes until the message with this id arrives."""
        while True:
            received = await self._recipient.inboxes.next()
            await self._recipient.inboxes.done(received)
            if received.read.distribution_id == identifier and received.queue == self._inbox:
                return received
            left = translate("reste d'une démo précédente dans", "left from before in")
            self._show(f"   ({left} {received.queue})")

    async def _step(self, offset: int, task: asyncio.Task[Any], what: str) -> Any:
        try:
            async with asyncio.timeout_at(self._deadline):
                return await asyncio.shield(task)
        except TimeoutError:
            raise StepMissing(self._first + offset, f"{what} in {LATE_SECONDS:.0f} s") from None

    def _show_step(self, offset: int, queue: str, latency_ms: float, bound: str = "") -> None:
        self._show(format_step(self._first + offset, queue, f"{bound}{latency_ms:.1f} ms"))

    def _since(self, moment_seconds: float) -> float:
        return max(0.0, (moment_seconds - self._started) * 1000)


@asynccontextmanager
async def _watched(*work: Coroutine[Any, Any, Any]) -> AsyncIterator[list[asyncio.Task[Any]]]:
    """Run the coroutines as concurrent tasks, and cancel them at the end of the block.

    All start at once, so that no step has to wait until another step has been shown. The block
    must await each task, and gets its error in that way.
    """
    scope = TaskScope(lambda _: None)
    try:
        yield [scope.spawn(each) for each in work]
    finally:
        await scope.cancel_tasks()
