"""Tests whether an inbox with an open circuit breaker works again (the "half-open" state).

The probe is one real message at a time, published on a separate connection. An inbox that does not
confirm may block its whole channel, so no other message shares it
(docs/delivery/failures.md#circuit-breaker).
"""

import asyncio
import ssl
import time
from collections.abc import Callable

from yarl import URL

from router.amqp import writer
from router.amqp.properties import publish_number
from router.amqp.reader import Confirm, Event, ReceivedMessage
from router.broker.connection import Link, ignore
from router.core.publishing.outcomes import CircuitBreaker, Outcome
from router.core.publishing.outputs import Output
from router.errors import BrokerError, MalformedProperties


class ProbeLink:
    """A connection that publishes one probe at a time. It is opened when it is first used."""

    def __init__(
        self,
        url: URL,
        max_body_bytes: int,
        confirm_timeout_seconds: float,
        tls: Callable[[], ssl.SSLContext | None] = lambda: None,
    ) -> None:
        self._url = url
        self._max_body_bytes = max_body_bytes
        self._tls = tls
        self._timeout_seconds = confirm_timeout_seconds
        self._link: Link | None = None
        self._channel = 0
        self._number = 0
        self._returned = False
        self._answer: asyncio.Future[Outcome] | None = None

    async def probe(self, output: Output, breaker: CircuitBreaker) -> Outcome:
        """Publish a probe that `breaker` has allowed, and report the result to the breaker.

        Return the outcome as the breaker interprets it.
        """
        outcome = Outcome.FAILED
        began = time.monotonic()
        try:
            outcome = await self.attempt(output)
        finally:
            outcome = breaker.probed(output.queue, outcome, time.monotonic() - began)
        return outcome

    async def attempt(self, output: Output) -> Outcome:
        """Publish the output and return its outcome, which is SILENT if no confirm comes in time.

        The outcome is FAILED if the connection cannot be opened or is lost. A timeout or a cancel
        aborts the connection.
        """
        self._answer = asyncio.get_running_loop().create_future()
        self._returned = False
        try:
            if self._link is None:
                await self._open()
            self._write(output)
            return await asyncio.wait_for(self._answer, self._timeout_seconds)
        except TimeoutError:
            self.abort()
            return Outcome.SILENT
        except BrokerError:
            self.abort()
            return Outcome.FAILED
        except BaseException:
            self.abort()
            raise
        finally:
            self._answer = None

    def abort(self) -> None:
        """Abort the connection. The next attempt opens a new connection."""
        if self._link is not None:
            self._link.abort()
        self._link = None

    async def _open(self) -> None:
        link = Link(
            self._url,
            self._max_body_bytes,
            self._events,
            ignore,
            lambda _: self._lost(link),
            self._tls(),
        )
        self._link = link
        await link.open()
        self._channel = (await link.channel(confirms=True)).number
        self._number = 0

    def _write(self, output: Output) -> None:
        if self._link is None:
            raise BrokerError("the connection ended as soon as it was open")
        self._number += 1
        pieces = [writer.publish_method(self._channel, output.exchange, output.queue)]
        writer.content(
            self._channel,
            output.properties(self._number),
            output.body,
            self._link.max_frame_bytes,
            pieces,
        )
        self._link.write(b"".join(pieces))

    def _events(self, events: list[Event]) -> None:
        for event in events:
            if isinstance(event, ReceivedMessage):
                try:
                    self._returned = publish_number(event.raw_properties) == self._number
                except MalformedProperties:
                    self._resolve(Outcome.FAILED)
            elif isinstance(event, Confirm) and event.number == self._number:
                stored = Outcome.RETURNED if self._returned else Outcome.CONFIRMED
                self._resolve(stored if event.stored else Outcome.NACKED)

    def _lost(self, link: Link) -> None:
        if link is not self._link:
            return  # an earlier connection
        self._link = None
        self._resolve(Outcome.FAILED)

    def _resolve(self, outcome: Outcome) -> None:
        if self._answer is not None and not self._answer.done():
            self._answer.set_result(outcome)
