"""Encodes the frames that the hub writes itself: `basic.publish`, its content, and `basic.ack`."""

from struct import Struct as Packer
from typing import Final

from router.amqp.reader import BODY, FRAME_END, FRAME_OVERHEAD_BYTES, HEADER, METHOD
from router.errors import HubError

_ACK = Packer(">BHIHHQBB").pack
_HEADER = Packer(">BHIHHQ").pack
_BODY = Packer(">BHI").pack
_END: Final = bytes((FRAME_END,))
_BASIC = 60
_PUBLISH_METHOD = 40
_ACK_METHOD = 80
_SHORT_STRING_BYTES: Final = 255  # AMQP short strings carry their length in one octet


def publish_method(channel: int, exchange: str, routing_key: str, mandatory: bool = True) -> bytes:
    """Encode the method frame of a `basic.publish`.

    The frame is the same for every publish to one queue on one channel, so callers cache it.
    Raises HubError if the routing key is longer than 255 bytes.
    """
    name = exchange.encode("utf-8")
    key = routing_key.encode("utf-8", "surrogateescape")
    if len(key) > _SHORT_STRING_BYTES:
        raise HubError("routing key longer than a short string")
    payload = b"".join(
        (
            _BASIC.to_bytes(2, "big"),
            _PUBLISH_METHOD.to_bytes(2, "big"),
            b"\x00\x00",
            bytes((len(name),)),
            name,
            bytes((len(key),)),
            key,
            bytes((mandatory,)),
        )
    )
    return _BODY(METHOD, channel, len(payload)) + payload + _END


def content(
    channel: int, properties: bytes, body: bytes, max_frame_bytes: int, out: list[bytes]
) -> None:
    """Append the header frame and the body frames (none for an empty body) to `out`."""
    size = len(body)
    capacity = max_frame_bytes - FRAME_OVERHEAD_BYTES
    header = _HEADER(HEADER, channel, 12 + len(properties), _BASIC, 0, size)
    if 0 < size <= capacity:
        out += (header, properties, _END, _BODY(BODY, channel, size), body, _END)
        return
    out += (header, properties, _END)
    for at in range(0, size, capacity):
        piece = body[at : at + capacity]
        out += (_BODY(BODY, channel, len(piece)), piece, _END)


def ack(channel: int, tag: int, multiple: bool) -> bytes:
    """Encode the `basic.ack` of one delivery, or of all up to `tag` if `multiple`."""
    return _ACK(METHOD, channel, 13, _BASIC, _ACK_METHOD, tag, multiple, FRAME_END)
