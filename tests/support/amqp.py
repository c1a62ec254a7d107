"""What tests do on the broker, by pika, which shares no code with the hub. One object serves one
thread.

pika's BlockingConnection waits for each confirm before the next publish, without a deadline. Tests
publish in bursts and stop brokers, so this turns the loop of a SelectConnection. Nothing is read
between calls, so heartbeats are off by default.
"""

import ssl
import struct
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import pika
from pika.adapters.utils.connection_workflow import (
    AMQPConnectorStackTimeout,
    AMQPConnectorTransportSetupError,
)
from pika.exceptions import ChannelClosedByBroker, ConnectionClosedByBroker, ConnectionOpenAborted
from pika.spec import Basic

from tests.support.waiting import PATIENCE_SECONDS

Properties = pika.BasicProperties
ACCESS_REFUSED = 403
EVERY_TYPE = {
    "t": b"\x01",
    "b": b"\xff",
    "B": b"\xff",
    "s": b"\x80\x00",
    "u": b"\xff\xff",
    "U": b"\x80\x00",
    "I": b"\x80\x00\x00\x00",
    "i": b"\xff\xff\xff\xff",
    "l": b"\x80" + bytes(7),
    "L": b"\x80" + bytes(7),
    "f": struct.pack(">f", 1.5),
    "d": struct.pack(">d", 1.5),
    "D": b"\x02\x00\x00\x01\x00",
    "T": struct.pack(">Q", 1_700_000_000),
    "V": b"",
    "S": b"\x00\x00\x00\x03abc",
    "x": b"\x00\x00\x00\x03a\x00c",
    "A": b"\x00\x00\x00\x04" + b"t\x01" + b"b\x02",
    "F": b"\x00\x00\x00\x04" + b"\x01kt\x01",
}
"""An encoded value for each field type of AMQP 0-9-1, by the letter of its type."""


class Closed(Exception):
    """The broker closed the channel or the connection; `code` is AMQP's."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(f"{code} {text}")
        self.code = code
        self.text = text


class Lost(Exception):
    """The connection broke without a word."""


class NoTls(Lost):
    """TLS came to no connection. `reason` is OpenSSL's, of our side or of an alert of the
    broker's."""

    def __init__(self, error: ssl.SSLError) -> None:
        super().__init__(str(error))
        self.reason = error.reason or ""


class Arrived:
    """A message as the broker handed it over, still to be settled."""

    def __init__(self, method: Any, properties: Properties, payload: bytes) -> None:
        self.tag: int = method.delivery_tag
        self.redelivered: bool = method.redelivered
        self.exchange: str = method.exchange
        self.key: str = method.routing_key
        self.consumer: str = getattr(method, "consumer_tag", "")
        self.properties = properties
        self.headers: dict[str, Any] = dict(properties.headers or {})
        self.body = payload


class RawProperties(Properties):
    """A property list of any bytes, flags first, which pika would not write."""

    def __init__(self, data: bytes) -> None:
        super().__init__()
        self._data = data

    def encode(self) -> list[bytes]:
        return [self._data]


class _Password(pika.PlainCredentials):
    def response_for(self, start: object) -> tuple[str, bytes]:
        """Send it also when the broker does not ask for one: the refusal must be the broker's, not
        pika's."""
        return self.TYPE, f"\0{self.username}\0{self.password}".encode()


class _Connection(pika.SelectConnection):
    """All that needs pika's private names."""

    def cut(self) -> None:
        self._terminate_stream(Lost("cut by the test"))

    def write(self, data: bytes) -> None:
        self._adapter_emit_data(data)

    def is_flushed(self) -> bool:
        return self.is_closed or not self._get_write_buffer_size()

    def _deliver_frame_to_channel(self, value: Any) -> None:
        # pika would reject a delivery whose properties it cannot read, and no test would see it.
        if error := getattr(value, "decode_error", None):
            raise error
        super()._deliver_frame_to_channel(value)


class Amqp:
    """A connection in confirm mode, with a fresh channel after each one that the broker closed.

    A call that waits raises Closed, Lost or TimeoutError. Connecting raises OSError when nobody
    listens.
    """

    def __init__(
        self,
        host: str,
        port: int,
        vhost: str,
        user: str,
        secret: str | ssl.SSLContext,
        *,
        password: str | None = None,
        connect_seconds: float | None = None,
        heartbeat_seconds: int = 0,
        client_properties: dict[Any, Any] | None = None,
    ) -> None:
        """`secret`: a password, or a context with the user's certificate. `password`: one to try
        behind that.

        After `connect_seconds` without an answer, the next address of `host` is tried.
        """
        self.unconfirmed: set[int] = set()
        self.nacked: set[int] = set()
        self.returned: list[bytes] = []
        self._deliveries: deque[Arrived] = deque()
        self._failure: BaseException | None = None
        password = secret if isinstance(secret, str) else password
        parameters = pika.ConnectionParameters(
            host,
            port,
            vhost,
            pika.credentials.ExternalCredentials()
            if password is None
            else _Password(user, password),
            ssl_options=None if isinstance(secret, str) else pika.SSLOptions(secret, host),
            heartbeat=heartbeat_seconds,
            socket_timeout=connect_seconds,
            stack_timeout=PATIENCE_SECONDS,
            # The plainest client: the broker tells it of no cancelled consumer and of no alarm.
            client_properties={
                "capabilities": {"authentication_failure_close": True},
                **(client_properties or {}),
            },
        )
        self._connection = _Connection(parameters, None, self._on_failure, self._on_failure)
        self._connection.ioloop.activate_poller()
        try:
            self._wait(lambda: self._connection.is_open, 2 * PATIENCE_SECONDS)
            self._begin_confirms()
        except BaseException:
            self.close()
            raise

    def __enter__(self) -> Amqp:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Cut the connection, without waiting for the broker: what was not settled goes back to its
        queue."""
        if not self._connection.is_closed:
            self._connection.cut()
        while not self._connection.is_closed:
            self._turn(0.0)

    def close_channel(self) -> None:
        """Close the channel without cancelling its consumers first, as pika would."""
        close = pika.spec.Channel.Close(200, "", 0, 0)
        self.send_bytes(pika.frame.Method(self._channel.channel_number, close).marshal())

    def call(self, method: str, **arguments: Any) -> Any:
        """Call a method of pika's Channel, and return the broker's answer."""
        answers: list[Any] = []
        self._raise_failure()
        getattr(self._channel, method)(**arguments, callback=answers.append)
        self._wait(lambda: answers)
        return answers[0].method

    def depth(self, queue: str) -> int:
        """Count the messages of a queue that wait for a consumer, up to the moment."""
        return int(self.call("queue_declare", queue=queue, passive=True).message_count)

    def look(self) -> None:
        """Take in what the broker has sent already, without waiting."""
        with suppress(TimeoutError):
            self._wait(lambda: False, 0.0)

    # ---- publishing ------------------------------------------------------------------------------

    def publish(
        self,
        exchange: str,
        key: str,
        payload: bytes,
        properties: Properties,
        *,
        mandatory: bool = False,
    ) -> None:
        """Write a publish; `confirm` waits for what became of it. Each channel numbers its
        publishes from 1."""
        self._published += 1
        self.unconfirmed.add(self._published)
        self._send(self._channel.basic_publish, exchange, key, payload, properties, mandatory)

    def confirm(self, patience_seconds: float = PATIENCE_SECONDS) -> bool:
        """Wait until every publish is answered; false when the broker did not store one since the
        last call."""
        self._wait(lambda: not self.unconfirmed, patience_seconds)
        stored = not self.nacked
        self.nacked.clear()
        return stored

    def begin_transactions(self) -> None:
        """Go on with a new channel in transaction mode. The one before stays open."""
        self._open_channel()
        self.call("tx_select")

    def send_methods(self, *methods: Any) -> None:
        """Write methods of `pika.spec` in one piece, without waiting for an answer."""
        number = self._channel.channel_number
        self.send_bytes(b"".join(pika.frame.Method(number, each).marshal() for each in methods))

    def send_bytes(self, data: bytes) -> None:
        self._send(self._connection.write, data)

    # ---- consuming -------------------------------------------------------------------------------

    def consume(self, queue: str, prefetch: int = 1, **options: Any) -> str:
        """Subscribe, and return the consumer tag; `next` has what comes."""
        self.call("basic_qos", prefetch_count=prefetch)
        return self.call(
            "basic_consume", queue=queue, on_message_callback=self._on_delivery, **options
        ).consumer_tag

    def cancel(self, consumer: str) -> None:
        self.call("basic_cancel", consumer_tag=consumer)

    def next(self, patience_seconds: float = PATIENCE_SECONDS) -> Arrived | None:
        """Return the next delivery of any subscription; None when none comes in time."""
        with suppress(TimeoutError):
            self._wait(lambda: self._deliveries, patience_seconds)
        return self._deliveries.popleft() if self._deliveries else None

    def take(
        self, queue: str, patience_seconds: float = PATIENCE_SECONDS, *, settle: str = "ack"
    ) -> Arrived | None:
        """One message of a queue, waited for, settled by `ack`, `reject` (dead-lettered) or
        `requeue`; the next ones stay where they are, unread.
        """
        consumer = self.consume(queue)
        arrived = self.next(patience_seconds)
        self.cancel(consumer)
        if arrived is None and self._deliveries:
            arrived = self._deliveries.popleft()
        if arrived is not None:
            if settle == "ack":
                self.ack(arrived)
            else:
                self.reject(arrived, requeue=settle == "requeue")
            # The broker answers in order: afterwards the settlement is done.
            self.depth(queue)
        return arrived

    def take_many(
        self, queue: str, amount: int, patience_seconds: float = PATIENCE_SECONDS
    ) -> list[Arrived]:
        """The next messages of a queue, acknowledged; fewer when none comes for so long. Those
        behind them stay, but not as unread as with `take`.

        The connection must live on for a while: an acknowledgement that a quorum queue's client
        still holds back dies with its channel.
        """
        taken: list[Arrived] = []
        consumer = self.consume(queue, prefetch=max(1, min(amount, 200)))
        while len(taken) < amount and (arrived := self.next(patience_seconds)) is not None:
            self.ack(arrived)
            taken.append(arrived)
        self.cancel(consumer)
        while self._deliveries:
            self.reject(self._deliveries.popleft(), requeue=True)
        return taken

    def get(self, queue: str) -> Arrived | None:
        """Fetch a message by `basic.get`, and leave it unsettled."""
        answers: list[Arrived | None] = []
        self._on_empty = lambda: answers.append(None)
        self._send(
            self._channel.basic_get, queue, lambda _, *message: answers.append(Arrived(*message))
        )
        self._wait(lambda: answers)
        return answers[0]

    def ack(self, arrived: Arrived, *, multiple: bool = False) -> None:
        self._send(self._channel.basic_ack, arrived.tag, multiple)

    def reject(self, arrived: Arrived, *, requeue: bool = False) -> None:
        self._send(self._channel.basic_reject, arrived.tag, requeue)

    def nack(self, arrived: Arrived) -> None:
        """Give a message back as Spring does when its listener throws."""
        self._send(self._channel.basic_nack, arrived.tag, False, True)

    # ---- pika's loop -----------------------------------------------------------------------------

    def _open_channel(self) -> None:
        self._raise_failure()
        self._channel = self._connection.channel()
        self._channel.add_on_close_callback(self._on_failure)
        self._channel.add_on_return_callback(
            lambda _channel, _method, _properties, body: self.returned.append(body)
        )
        self._channel.add_callback(lambda _: self._on_empty(), [Basic.GetEmpty], one_shot=False)
        self._wait(lambda: self._channel.is_open)

    def _begin_confirms(self) -> None:
        self._published = 0
        self.unconfirmed.clear()
        self._deliveries.clear()
        self._open_channel()
        self.call("confirm_delivery", ack_nack_callback=self._on_confirm)

    def _on_confirm(self, frame: Any) -> None:
        last = frame.method.delivery_tag
        answered = (
            {number for number in self.unconfirmed if number <= last}
            if frame.method.multiple
            else {last}
        )
        self.unconfirmed -= answered
        if isinstance(frame.method, Basic.Nack):
            self.nacked |= answered

    def _on_delivery(self, _: object, *message: Any) -> None:
        self._deliveries.append(Arrived(*message))

    def _on_failure(self, _: object, error: BaseException) -> None:
        self._failure = self._failure or error

    def _send(self, write: Callable[..., None], *arguments: Any) -> None:
        """Write to the socket. However soon the broker closes the channel, only the next call that
        waits tells it."""
        if self._connection.is_closed:
            self._raise_failure()
        if self._channel.is_open:
            write(*arguments)
            self._wait(self._connection.is_flushed, is_writing=True)

    def _wait(
        self,
        is_done: Callable[[], object],
        patience_seconds: float = PATIENCE_SECONDS,
        *,
        is_writing: bool = False,
    ) -> None:
        deadline, is_late = time.monotonic() + patience_seconds, False
        while not is_done():
            if not is_writing:
                self._raise_failure()
            if is_late:
                raise Lost("the broker does not read") if is_writing else TimeoutError
            left_seconds = max(deadline - time.monotonic(), 0.0)
            self._turn(left_seconds)
            is_late = not left_seconds

    def _turn(self, seconds: float) -> None:
        loop = self._connection.ioloop
        timer = loop.call_later(seconds, lambda: None)
        loop.poll()
        loop.remove_timeout(timer)
        loop.process_timeouts()
        if self._connection.is_closed:
            loop.close()
            _clear_errors_of_openssl()

    def _raise_failure(self) -> None:
        if failure := self._failure:
            if self._connection.is_open:
                self._failure = None
                self._begin_confirms()
            raise _translate(failure) from failure


def _translate(error: Any) -> BaseException:
    """Find in pika's wrappings what a test asks about: the broker's code, OpenSSL's reason, or the
    system's error."""
    for each in (error, error.__cause__, *error.args):
        if isinstance(each, ChannelClosedByBroker | ConnectionClosedByBroker):
            return Closed(each.reply_code, each.reply_text)
        if attempts := getattr(each, "exceptions", ()):
            last = attempts[-1]
            cause = getattr(last, "exception", last)
            if isinstance(last, AMQPConnectorTransportSetupError):
                return NoTls(cause) if isinstance(cause, ssl.SSLError) else Lost(repr(cause))
            return (
                TimeoutError(repr(cause)) if isinstance(cause, AMQPConnectorStackTimeout) else cause
            )
    # A broker that says nothing during the login has refused nobody.
    return (
        TimeoutError(repr(error)) if isinstance(error, ConnectionOpenAborted) else Lost(repr(error))
    )


def _clear_errors_of_openssl() -> None:
    """Begin a handshake in memory, which empties this thread's queue of errors.

    CPython may leave a reset connection's error there, and then takes it for an error of the
    thread's next TLS connection that has nothing to read (its fault gh-148594).
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    with suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), ssl.MemoryBIO(), server_side=True).do_handshake()
