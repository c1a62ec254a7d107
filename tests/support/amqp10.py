"""Just enough of an AMQP 1.0 client to publish messages: RabbitMQ 4 speaks it on the port of
0-9-1."""

import socket
import struct

from tests.support.waiting import PATIENCE_SECONDS

NULL, TRUE, FALSE = b"\x40", b"\x41", b"\x42"
UUID = b"\x98" + bytes(range(200, 216))
"""A value that the broker cannot turn into AMQP 0-9-1."""
_OPEN, _BEGIN, _ATTACH, _FLOW, _TRANSFER, _DISPOSITION, _DETACH, _END, _CLOSE = range(0x10, 0x19)
_SASL_MECHANISMS, _SASL_INIT, _SASL_OUTCOME = 0x40, 0x41, 0x44
_ACCEPTED = b"\x00\x53\x24"
_PIECE_BYTES = 60_000


class Refused(Exception):
    """The broker ended the link, the session or the connection."""


def text(value: str) -> bytes:
    return _sized(0xB1, value.encode())


def _sized(code: int, value: bytes) -> bytes:
    return struct.pack(">BI", code, len(value)) + value


def _uint(value: int) -> bytes:
    return struct.pack(">BI", 0x70, value)


def _described(code: int, *fields: bytes, form: int = 0xD0) -> bytes:
    """Encode a described list, or with the form 0xD1 a map."""
    return bytes((0, 0x53, code)) + _sized(form, struct.pack(">I", len(fields)) + b"".join(fields))


def publish(
    address: tuple[str, int],
    vhost: str,
    user: str,
    password: str,
    key: str,
    body: bytes,
    trace: bytes = NULL,
) -> None:
    """Publish one message to `hubsante`, with `trace` as an application property. Raises
    Refused."""
    with (
        socket.create_connection(address, PATIENCE_SECONDS) as connection,
        connection.makefile("rb") as incoming,
    ):

        def send(payload: bytes, kind: int = 0) -> None:
            connection.sendall(struct.pack(">IBBH", len(payload) + 8, 2, kind, 0) + payload)

        def expect(code: int) -> bytes:
            while len(head := incoming.read(8)) == 8:
                payload = incoming.read(int.from_bytes(head[:4]) - 8)
                if payload[2:3] == bytes((code,)):
                    return payload
                if payload and payload[2] in (_DETACH, _END, _CLOSE):
                    raise Refused(payload)
            raise Refused("connection closed")

        connection.sendall(b"AMQP\x03\x01\x00\x00")
        incoming.read(8)
        expect(_SASL_MECHANISMS)
        send(
            _described(
                _SASL_INIT, _sized(0xB3, b"PLAIN"), _sized(0xB0, f"\0{user}\0{password}".encode())
            ),
            kind=1,
        )
        expect(_SASL_OUTCOME)
        connection.sendall(b"AMQP\x00\x01\x00\x00")
        incoming.read(8)
        send(_described(_OPEN, text(user), text(f"vhost:{vhost}")))
        expect(_OPEN)
        send(_described(_BEGIN, NULL, _uint(0), _uint(1000), _uint(1000)))
        expect(_BEGIN)
        ends = _described(0x28, NULL), _described(0x29, text(f"/exchanges/hubsante/{key}"))
        send(
            _described(
                _ATTACH,
                text("out"),
                _uint(0),
                FALSE,
                b"\x50\x00",
                b"\x50\x00",
                *ends,
                NULL,
                NULL,
                _uint(0),
            )
        )
        expect(_FLOW)
        message = b"".join(
            (
                _described(0x70, TRUE),  # durable
                _described(0x73, *[NULL] * 6, _sized(0xB3, b"application/json")),
                _described(0x74, text("trace"), trace, form=0xD1),
                b"\x00\x53\x75" + _sized(0xB0, body),
            )
        )
        for at in range(0, len(message), _PIECE_BYTES):
            more = TRUE if at + _PIECE_BYTES < len(message) else FALSE
            transfer = _described(
                _TRANSFER, _uint(0), _uint(0), _sized(0xB0, b"1"), _uint(0), FALSE, more
            )
            send(transfer + message[at : at + _PIECE_BYTES])
        if _ACCEPTED not in (answer := expect(_DISPOSITION)):
            raise Refused(answer)
