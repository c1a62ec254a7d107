"""Inputs guided by coverage (atheris on libFuzzer) through the frame reader, decoders and decision,
for `test_guided`.

    python -m tests.unit.fuzz.guided CORPUS [libFuzzer's options]

The first byte of an input says what it is: frames of a broker, or a body in JSON or XML with its
properties before it. What is raised, and what costs more than its share, ends the run: libFuzzer
writes the input into a file and says which.
"""

import sys
import time
from pathlib import Path
from random import Random

import atheris  # type: ignore[import-not-found]  # not in every venv: requirements/fuzz.lock

with atheris.instrument_imports(include=["router", "validators"]):
    from router import names
    from router.amqp.headers import MAX_HEADER_BYTES
    from router.amqp.reader import Event, Inbound
    from router.core.routing.delivery import Delivery, Role
    from router.errors import FrameError
    from tests.support.fuzzing import CHANNEL, FRAME_BYTES, RULES, delivered, holds, judged
    from tests.support.hostile import hostile
    from tests.support.waiting import no_stall
    from tests.unit.router.core.making import SAMU, SAMU2, XML

FRAMES, MESSAGE = 0, 1
SEEDS = 300
"""Of the hostile inputs that it begins with, as frames and as messages."""


def frames(data: bytes) -> None:
    """Whatever comes is read, or ends the connection with a FrameError."""
    parser = Inbound(FRAME_BYTES + MAX_HEADER_BYTES, 1 << 20)
    parser.take_channel(CHANNEL)
    events: list[Event] = []
    cut = len(data) // 2
    try:
        parser.feed(data[:cut], events)
        parser.feed(data[cut:], events)
    except FrameError:
        pass


def message(data: bytes) -> None:
    """Two bytes of length, so many of properties, then the body."""
    end = 2 + int.from_bytes(data[:2], "big")
    one = Delivery(
        queue="dispatch.00",
        role=Role.DISPATCH,
        tag=1,
        redelivered=False,
        exchange=names.ENTRANCE,
        routing_key=SAMU.publish_keys[0],
        raw_properties=data[2:end],
        body=data[end:],
        received_at=100.0,
    )
    decision, made = judged(one, time.time())
    holds(one, decision, made, Random(len(data)))


def one_input(data: bytes) -> None:
    """Run one input of libFuzzer."""
    with no_stall():
        (frames if data[:1] == bytes((FRAMES,)) else message)(data[1:])


def write_seeds(corpus: Path) -> None:
    """The inputs to begin with."""
    corpus.mkdir(exist_ok=True)
    for seed in range(SEEDS):
        given = hostile(Random(seed), SAMU, (SAMU2, XML)[seed % 2], RULES.pack)
        before = len(given.properties).to_bytes(2, "big") + given.properties
        (corpus / f"message-{seed}").write_bytes(bytes((MESSAGE,)) + before + given.body)
        sent = delivered(given, SAMU.publish_keys[0], names.ENTRANCE, False)
        (corpus / f"frames-{seed}").write_bytes(bytes((FRAMES,)) + sent)


if __name__ == "__main__":
    RULES.pack.compile()
    write_seeds(Path(sys.argv[1]))
    atheris.Setup(sys.argv, one_input)
    atheris.Fuzz()
