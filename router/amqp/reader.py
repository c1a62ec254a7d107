"""Parses deliveries and publisher confirms out of an AMQP 0-9-1 byte stream, without I/O.

Invariants:
- On a channel given to `Inbound.take_channel`, `basic.deliver`, `basic.return`, their content,
  `basic.ack` and `basic.nack` become events, complete and in order.
- `Inbound.feed` returns every other frame, unchanged and in order, for aiormq. The one exception is
  the properties of a message that aiormq reads: `wrap_properties` hides them from its decoder.
- `channel.close` on such a channel, `connection.blocked` and `connection.unblocked` become events
  and also go to aiormq.
- The events are the same however the stream is split into reads.
- An invalid frame raises FrameError, which ends the connection.
"""

from functools import lru_cache
from struct import Struct as Packer
from struct import error as StructError
from typing import Final

from msgspec import Struct, structs

from router.errors import FrameError

METHOD = 1
HEADER = 2
BODY = 3
FRAME_END: Final = 0xCE
FRAME_OVERHEAD_BYTES: Final = 8  # type, channel, size, end octet
SLACK_BYTES: Final = 64 * 1024
"""How far a frame may exceed the sum of frame_max and the largest allowed body.

The broker writes all headers into one frame, regardless of frame_max. These include its own
(`x-death`), and those of an AMQP 1.0 client, which can be as long as a body.
"""
OFFERED_FRAME_BYTES: Final = 131_072
"""The frame_max that RabbitMQ offers, used as the limit until `connection.tune` has set one."""
_HEADER_FIXED_BYTES: Final = 12  # class, weight, body size
_BEFORE_PROPERTIES_BYTES: Final = 7 + _HEADER_FIXED_BYTES
_SHORTEST_CONTENT_BYTES: Final = 2 * FRAME_OVERHEAD_BYTES + _HEADER_FIXED_BYTES
HEARTBEAT_FRAME: Final = b"\x08\x00\x00\x00\x00\x00\x00\xce"

# Each method begins with its class id and its method id, of two bytes each.
_DELIVER = b"\x00\x3c\x00\x3c"
_RETURN = b"\x00\x3c\x00\x32"
_ACK = b"\x00\x3c\x00\x50"
_NACK = b"\x00\x3c\x00\x78"
_CLOSE = b"\x00\x14\x00\x28"
_INTERNAL_ERROR = b"\x00\x0a\x00\x32\x02\x1d"  # connection.close with the reply code 541
_BLOCKED = b"\x00\x0a\x00\x3c"
_UNBLOCKED = b"\x00\x0a\x00\x3d"
_FRAME = Packer(">BHI").unpack_from
_HEADER_FRAME = Packer(">BHI4xQ").unpack_from
_END_AND_FRAME = Packer(">BBHI").unpack_from
_TAG_AND_BIT = Packer(">QB").unpack_from
_U64 = Packer(">Q").unpack_from
_U16 = Packer(">H").unpack_from
_PACK_U32 = Packer(">I").pack

_HEADERS_ONLY: Final = b"\x20\x00"
"""Property flags of a message that has headers and nothing else."""
RAW_HEADER: Final = "raw"
"""The name of the header in which `wrap_properties` puts a message's undecoded properties."""
_RAW_ENTRY: Final = b"%c%bx" % (len(RAW_HEADER), RAW_HEADER.encode("ascii"))


def wrap_properties(frame: bytes) -> bytes:
    """Wrap the raw properties of a content header frame in a single header, `RAW_HEADER`.

    aiormq decodes every property and closes the connection at the first that Python cannot
    represent, such as a timestamp in microseconds or text that is not UTF-8. Callers parse the raw
    bytes themselves.
    """
    if len(frame) <= _BEFORE_PROPERTIES_BYTES:
        raise FrameError("a frame shorter than its fields")
    raw = frame[_BEFORE_PROPERTIES_BYTES:-1]
    value = _RAW_ENTRY + _PACK_U32(len(raw)) + raw
    payload = frame[7:_BEFORE_PROPERTIES_BYTES] + _HEADERS_ONLY + _PACK_U32(len(value)) + value
    return frame[:3] + _PACK_U32(len(payload)) + payload + frame[-1:]


class ReceivedMessage(Struct, frozen=True, gc=False):
    """A complete message from the broker: a `basic.deliver` or a `basic.return`.

    A delivery has a `tag` above 0. A returned message has the tag 0 and a `reply_code` above 0.
    """

    channel: int
    tag: int
    redelivered: bool
    reply_code: int
    exchange: str
    routing_key: str
    raw_properties: bytes
    body: bytes


class Confirm(Struct, frozen=True, gc=False):
    """A publisher confirm: `basic.ack` if `stored` is true, otherwise `basic.nack`.

    It applies to the publish `number`, and with `multiple` to all earlier unconfirmed publishes
    too.
    """

    channel: int
    number: int
    multiple: bool
    stored: bool


class Closed(Struct, frozen=True, gc=False):
    """The broker closed a channel.

    Writing on that channel after aiormq has answered would close the whole connection (error 504).
    """

    channel: int


class Blocked(Struct, frozen=True, gc=False):
    """The broker sent `connection.blocked`, or `connection.unblocked` if `blocked` is False."""

    blocked: bool


Event = ReceivedMessage | Confirm | Closed | Blocked


class _Partial:
    """A message whose frames have not all arrived. `begun` has all but its properties and body."""

    __slots__ = ("begun", "chunks", "missing", "raw_properties")

    def __init__(self, begun: ReceivedMessage) -> None:
        self.begun = begun
        self.raw_properties: bytes | None = None
        self.missing = 0
        self.chunks: list[bytes] = []


class Inbound:
    """Parser of one connection's incoming bytes.

    `max_frame_bytes` is the negotiated frame_max, to be set when it is known; `max_body_bytes`
    limits the memory of one incomplete message.
    """

    def __init__(self, max_frame_bytes: int, max_body_bytes: int) -> None:
        self.max_frame_bytes = max_frame_bytes
        self._max_body_bytes = max_body_bytes
        self._slack_bytes = SLACK_BYTES + max_body_bytes
        self.undeliverable = False
        """Whether the connection ended in a way that points to an unreadable message.

        That is, the broker closed it with INTERNAL_ERROR, or sent a frame that cannot be parsed.
        """
        self._rest = b""
        self._hot: set[int] = set()
        """The channels whose deliveries, returns and confirms become events."""
        self._partial: dict[int, _Partial] = {}
        self._returning: set[int] = set()
        """The channels handled by aiormq on which a returned message is arriving.

        The properties of that message stay unwrapped, because aiormq matches it by `message_id`.
        """

    def take_channel(self, channel: int) -> None:
        """From now on, turn this channel's deliveries, returns and confirms into events."""
        self._hot.add(channel)
        self._partial.pop(channel, None)

    def leave_channel(self, channel: int) -> None:
        """Hand a closed channel's frames back to aiormq."""
        self._hot.discard(channel)
        self._partial.pop(channel, None)

    def feed(self, data: bytes, events: list[Event]) -> bytes:
        """Parse newly received bytes, and append the events that they complete to `events`.

        Return the frames that aiormq must handle. Raises FrameError.
        """
        if self._rest:
            data = self._rest + data
        at = 0
        end = len(data)
        hot = self._hot
        partial = self._partial
        largest = self.max_frame_bytes + self._slack_bytes
        others: list[bytes] = []
        try:
            while end - at >= FRAME_OVERHEAD_BYTES:
                kind, channel, size = _FRAME(data, at)
                if size > largest:
                    raise FrameError("a frame larger than frame_max")
                after = at + FRAME_OVERHEAD_BYTES + size
                if after > end:
                    break
                if data[after - 1] != FRAME_END:
                    raise FrameError("a frame without its end octet")
                if channel in hot:
                    content = partial.get(channel)
                    if content is not None:
                        if self._continue(content, kind, data[at + 7 : after - 1]):
                            del partial[channel]
                            events.append(_complete(content))
                        at = after
                        continue
                    if kind == METHOD:
                        next_at = self._method(channel, data, at + 7, after - 1, events)
                        if next_at:
                            at = next_at
                            continue
                elif kind == METHOD:
                    method = data[at + 7 : at + 11]
                    if channel == 0 and (method == _BLOCKED or method == _UNBLOCKED):
                        events.append(Blocked(method == _BLOCKED))
                    elif method == _RETURN:
                        self._returning.add(channel)
                    elif channel == 0 and data.startswith(_INTERNAL_ERROR, at + 7):
                        self.undeliverable = True
                elif kind == HEADER:
                    if channel not in self._returning:
                        others.append(wrap_properties(data[at:after]))
                        at = after
                        continue
                    self._returning.remove(channel)
                others.append(data[at:after])
                at = after
        except (IndexError, StructError) as error:
            raise FrameError("a frame shorter than its fields") from error
        self._rest = data[at:]
        return b"".join(others) if others else b""

    def _method(self, channel: int, data: bytes, at: int, end: int, events: list[Event]) -> int:
        """Parse the method frame whose payload is `data[at:end]`.

        Return the offset at which parsing continues, or 0 if the frame is for aiormq. Raises
        FrameError if a field lies outside the frame.
        """
        method = data[at : at + 4]
        if method == _DELIVER:
            at += 5 + data[at + 4]
            tag, bit = _TAG_AND_BIT(data, at)
            if not tag:
                raise FrameError("a delivery without a tag")
            return self._open(channel, data, at + 9, end, events, tag=tag, redelivered=bit & 1 == 1)
        elif method == _ACK or method == _NACK:
            number, bits = _TAG_AND_BIT(data, at + 4)
            if at + 13 != end:
                raise FrameError("a confirm of the wrong length")
            events.append(Confirm(channel, number, bits & 1 == 1, method == _ACK))
        elif method == _RETURN:
            (reply_code,) = _U16(data, at + 4)
            names_at = at + 7 + data[at + 6]
            return self._open(channel, data, names_at, end, events, reply_code=reply_code)
        else:
            if method == _CLOSE:
                events.append(Closed(channel))
            return 0
        return end + 1

    def _open(
        self,
        channel: int,
        data: bytes,
        at: int,
        end: int,
        events: list[Event],
        tag: int = 0,
        redelivered: bool = False,
        reply_code: int = 0,
    ) -> int:
        """Start reading a delivered or returned message; return the next offset.

        Fast path: if `data` already holds its header and its only body frame, read the whole
        message. Otherwise `_continue` reads and validates it frame by frame.
        """
        exchange, routing_key = _names(data[at:end])
        at = end + 1
        if len(data) - at >= _SHORTEST_CONTENT_BYTES:
            kind, header_channel, size, body_bytes = _HEADER_FRAME(data, at)
            behind_header = at + FRAME_OVERHEAD_BYTES + size
            after: int = behind_header + FRAME_OVERHEAD_BYTES + body_bytes
            largest = self.max_frame_bytes + self._slack_bytes
            # Check for a valid content header, followed by one frame with the whole body.
            if (
                after <= len(data)
                and kind == HEADER
                and header_channel == channel
                and _HEADER_FIXED_BYTES <= size <= largest
                and 0 < body_bytes <= self._max_body_bytes
                and body_bytes <= largest
                and _END_AND_FRAME(data, behind_header - 1)
                == (FRAME_END, BODY, channel, body_bytes)
                and data[after - 1] == FRAME_END
            ):
                properties = data[at + _BEFORE_PROPERTIES_BYTES : behind_header - 1]
                body = data[behind_header + 7 : after - 1]
                events.append(
                    ReceivedMessage(
                        channel,
                        tag,
                        redelivered,
                        reply_code,
                        exchange,
                        routing_key,
                        properties,
                        body,
                    )
                )
                return after
        self._partial[channel] = _Partial(
            ReceivedMessage(
                channel=channel,
                tag=tag,
                redelivered=redelivered,
                reply_code=reply_code,
                exchange=exchange,
                routing_key=routing_key,
                raw_properties=b"",
                body=b"",
            )
        )
        return at

    def _continue(self, content: _Partial, kind: int, payload: bytes) -> bool:
        """Add a content frame; return whether the message is complete."""
        if content.raw_properties is None:
            if kind != HEADER:
                raise FrameError("a delivery without its content header")
            (content.missing,) = _U64(payload, 4)
            if content.missing > self._max_body_bytes:
                raise FrameError("a body larger than the broker may accept")
            content.raw_properties = payload[12:]
        else:
            if kind != BODY or not payload or len(payload) > content.missing:
                raise FrameError("a body that does not fit its header")
            content.missing -= len(payload)
            content.chunks.append(payload)
        return content.missing == 0


@lru_cache(maxsize=1024)
def _names(raw: bytes) -> tuple[str, str]:
    """Decode the exchange and the routing key. Cached, because each client uses only a few."""
    middle = 1 + raw[0]
    if middle + 1 + raw[middle] != len(raw):
        raise FrameError("a delivery of the wrong length")
    exchange = raw[1:middle].decode("utf-8", "surrogateescape")
    routing_key = raw[middle + 1 :].decode("utf-8", "surrogateescape")
    return exchange, routing_key


def _complete(content: _Partial) -> ReceivedMessage:
    body = content.chunks[0] if len(content.chunks) == 1 else b"".join(content.chunks)
    return structs.replace(content.begun, raw_properties=content.raw_properties or b"", body=body)
