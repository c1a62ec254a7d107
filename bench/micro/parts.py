"""The parts of the data path, each prepared so that `test_parts.py` can time it alone."""

import time
from collections.abc import Callable
from hashlib import sha256
from typing import Final, cast

import msgspec
import orjson

from bench.messages.bodies import PACK, Bodies
from bench.micro.conversions import V3, conversion
from router.amqp import writer
from router.amqp.properties import encode_halves, parse
from router.amqp.reader import BODY, HEADER, METHOD, OFFERED_FRAME_BYTES, Event, Inbound
from router.conversions.convert import Side
from router.core.directory.clients import Client, Format
from router.core.directory.sharing import OPEN
from router.core.directory.vhost_view import Directory
from router.core.message.envelope import fast_read
from router.core.publishing import outputs
from router.core.publishing.outcomes import Outcome, OutputKind
from router.core.routing.decide import decide
from router.core.routing.decisions import Forward, Rules
from router.core.routing.delivery import Delivery, Role
from router.observe.logs import EventLog
from router.observe.metrics import FLUSH_SECONDS, Counts
from router.observe.recorder import Recorder
from validators import load_pack

SENDER = "fr.health.samu050"
RECIPIENT = "fr.fire.nexsis.sdis-50"
KEY: Final = f"{SENDER}.out.message"
CLIENTS: Final = (Client(SENDER), Client(RECIPIENT, format=Format.JSON))
QUEUE: Final = CLIENTS[0].dispatch_queue
CHANNEL: Final = 1
PROPERTIES: Final = b"\x90\x40\x10application/json\x02" + int(time.time()).to_bytes(8, "big")
"""The encoded AMQP properties of each delivery: content_type, persistent, timestamp."""
FLUSHED: Final = 50
"""The number of messages between two log flushes: a few milliseconds of a busy worker."""
BACKLOG_BYTES: Final = 1024**3
"""The log's buffer, which is large because the benchmark logs at twenty times a worker's rate."""

Work = Callable[[list[Delivery], Rules], Callable[[], object]]
"""Prepares one part for some messages, and returns a function that runs it once on each."""


def rules() -> Rules:
    return Rules("v", Directory(CLIENTS, "v"), load_pack(PACK), 1 << 20, 86_400_000, OPEN)


def deliveries(count: int, in_use: Rules) -> list[Delivery]:
    """Return `count` deliveries, each with the router's decision to forward it."""
    started = time.time()
    bodies = Bodies(seed=1, started=started, count=count)
    result = []
    for number in range(count):
        body = bodies.message(0, SENDER, RECIPIENT, number).body
        delivery = Delivery(
            queue=QUEUE,
            role=Role.DISPATCH,
            tag=number + 1,
            redelivered=False,
            exchange="hubsante",
            routing_key=KEY,
            raw_properties=PROPERTIES,
            body=body,
            received_at=0.0,
        )
        delivery.decision = decide(delivery, in_use, started)
        assert delivery.decision.facts.use_case
        result.append(delivery)
    return result


def observe(recorder: Recorder, messages: list[Delivery], wall: float) -> None:
    """Record a batch of messages as received, confirmed and settled, as a worker would."""
    for delivery in messages:
        recorder.received(delivery, wall)
    for delivery in messages:
        recorder.outcome(OutputKind.FORWARD, Outcome.CONFIRMED, 0.002)
        recorder.settled(delivery, 0.004)


def frames(delivery: Delivery) -> bytes:
    """Encode a delivery as the broker does: method, header and body frames."""
    tag = b"\x01t"
    names = (delivery.exchange.encode(), KEY.encode())
    method = b"\x00\x3c\x00\x3c" + tag + delivery.tag.to_bytes(8, "big") + b"\x00"
    method += b"".join(bytes((len(name),)) + name for name in names)
    header = b"\x00\x3c\x00\x00" + len(delivery.body).to_bytes(8, "big") + PROPERTIES
    return b"".join(
        bytes((kind, 0, CHANNEL)) + len(payload).to_bytes(4, "big") + payload + b"\xce"
        for kind, payload in ((METHOD, method), (HEADER, header), (BODY, delivery.body))
    )


def reference(messages: list[Delivery], _: Rules) -> Callable[[], object]:
    """Prepare a plain JSON parse of each body, as a baseline for the other parts."""
    return lambda: [orjson.loads(delivery.body) for delivery in messages]


def frames_in(messages: list[Delivery], _: Rules) -> Callable[[], object]:
    """Prepare the parsing of incoming AMQP frames."""
    stream = b"".join(map(frames, messages))
    # As they come from a socket: asyncio reads 256 KiB at most.
    pieces = [stream[at : at + 262_144] for at in range(0, len(stream), 262_144)]
    reader = Inbound(OFFERED_FRAME_BYTES, 1 << 20)
    reader.take_channel(CHANNEL)

    def feed() -> list[Event]:
        events: list[Event] = []
        for piece in pieces:
            reader.feed(piece, events)
        assert len(events) == len(messages)
        return events

    return feed


def frames_out(messages: list[Delivery], in_use: Rules) -> Callable[[], object]:
    """Prepare the encoding of outgoing AMQP frames."""
    made = [
        outputs.forward(delivery, cast(Forward, delivery.decision), in_use, time.time())
        for delivery in messages
    ]
    method = writer.publish_method(CHANNEL, made[0].exchange, made[0].queue)

    def write() -> bytes:
        pieces: list[bytes] = []
        for number, output in enumerate(made, 1):
            pieces.append(method)
            writer.content(
                CHANNEL, output.properties(number), output.body, OFFERED_FRAME_BYTES, pieces
            )
        return b"".join(pieces)

    return write


def properties(messages: list[Delivery], _: Rules) -> Callable[[], object]:
    """Prepare the parsing and re-encoding of AMQP properties."""
    return lambda: [encode_halves(parse(PROPERTIES), b"", None) for _ in messages]


def envelope(messages: list[Delivery], _: Rules) -> Callable[[], object]:
    """Prepare the decoding of each message's envelope."""
    return lambda: [fast_read(delivery.body) for delivery in messages]


def validator(messages: list[Delivery], in_use: Rules) -> Callable[[], object]:
    """Prepare the validation of each message's content."""

    class Content(msgspec.Struct):
        content: msgspec.Raw

    contents = [
        bytes(msgspec.json.decode(delivery.body, type=Content).content) for delivery in messages
    ]
    return lambda: [in_use.pack.validate_content(content) for content in contents]


def decision(messages: list[Delivery], in_use: Rules) -> Callable[[], object]:
    """Prepare the routing decision, which includes the envelope and validation."""
    now = time.time()
    return lambda: [decide(delivery, in_use, now) for delivery in messages]


def output(messages: list[Delivery], in_use: Rules) -> Callable[[], object]:
    """Prepare the building of the publish that forwards each message."""
    now = time.time()
    return lambda: [
        outputs.forward(delivery, cast(Forward, delivery.decision), in_use, now)
        for delivery in messages
    ]


def digest(messages: list[Delivery], _: Rules) -> Callable[[], object]:
    """Prepare the SHA-256 hashing of each body."""
    return lambda: [sha256(delivery.body).hexdigest() for delivery in messages]


def metrics(messages: list[Delivery], _: Rules) -> Callable[[], object]:
    """Prepare the metric updates of each message."""
    counts = Counts()
    received = counts.cell("hubex_messages_received_total", "v")
    forwarded = counts.cell("hubex_messages_forwarded_total", "v")
    delivery_times = counts.latency("hubex_delivery_seconds", "v")
    recorder_outcome = Recorder(EventLog("/dev/null", worker=0), counts, 0, "v").outcome

    def count() -> None:
        for _ in messages:
            received.n += 1
            forwarded.n += 1
            delivery_times.observe(0.004)
            recorder_outcome(OutputKind.FORWARD, Outcome.CONFIRMED, 0.002)

    return count


def observed(messages: list[Delivery], _: Rules) -> Callable[[], object]:
    """Return a function that logs and counts the messages, including their share of the flushes."""
    log = EventLog("/dev/null", worker=0, backlog_bytes=BACKLOG_BYTES)
    counts = Counts()
    recorder = Recorder(log, counts, 0, "v", CLIENTS)
    encode = msgspec.json.Encoder().encode
    due = 0.0

    def write() -> None:
        nonlocal due
        for start in range(0, len(messages), FLUSHED):
            observe(recorder, messages[start : start + FLUSHED], time.time())
            log.flush()
            if (now := time.monotonic()) >= due:
                due = now + FLUSH_SECONDS
                for changes in counts.changes():
                    encode(changes)
        assert log.lost_lines == 0

    return write


PARTS: Final[dict[str, Work]] = {
    "one JSON parse": reference,
    "AMQP frames in": frames_in,
    "AMQP frames out": frames_out,
    "properties": properties,
    "envelope": envelope,
    "validator": validator,
    "decision, with envelope and validator": decision,
    "output": output,
    "SHA-256": digest,
    "metrics": metrics,
    "log lines and metrics, with SHA-256": observed,
    "RS-EDA, v2 to v3": lambda messages, _: conversion(Side("v2"), V3, len(messages)),
    "RS-EDA to RC-EDA": lambda messages, _: conversion(V3, Side("v3", "15-18"), len(messages)),
}
