"""Only the messages of test clients are copied for the sandbox, and the copies are limited."""

from pathlib import Path

from msgspec.structs import replace

from router.core.routing.decide import decide
from router.observe.logs import EventLog
from router.observe.metrics import Counts
from router.observe.recorder import Recorder
from router.observe.sandbox import (
    BUFFER_MAX_BYTES,
    COPY_MAX_BYTES,
    WINDOW_SECONDS,
    CopyBuffer,
    SandboxCopy,
    decode_copy,
)
from tests.unit.router.core.making import NOW, SAMU, EasyPack, body, delivery, rules


def test_the_messages_of_a_client_are_copied_for_inspection_only_while_it_is_a_test_client(
    tmp_path: Path,
) -> None:
    copies: list[SandboxCopy] = []
    log = EventLog(str(tmp_path / "log"))
    recorder = Recorder(log, Counts(), 0, "v", offer_copy=copies.append)
    taken = delivery(body(), SAMU.publish_keys[0])
    taken.decision = decide(taken, rules(EasyPack()), NOW)
    for is_test in (False, True, False):
        recorder.know([replace(SAMU, test=is_test)])
        recorder.received(taken, NOW)
    log.close()
    assert copies == [SandboxCopy("v", SAMU.id, NOW, taken.body)]


def test_the_buffer_of_test_message_copies_limits_only_a_flooding_client_and_only_briefly() -> None:
    buffer = CopyBuffer()
    for _ in range(5000):
        buffer.add(SandboxCopy("v", "flooder", NOW, b"{}"))
    buffer.add(SandboxCopy("v", "neighbour", NOW, b"{}"))
    buffer.add(SandboxCopy("v", "flooder", NOW + WINDOW_SECONDS, b"{}"))
    clients = [decode_copy(each).client_id for each in buffer.take_all()]
    assert clients == ["flooder"] * 1024 + ["neighbour", "flooder"]
    assert not buffer.take_all()


def test_the_buffer_of_test_message_copies_drops_a_message_too_large_for_the_broker() -> None:
    buffer = CopyBuffer()
    buffer.add(SandboxCopy("v", "client", NOW, bytes(COPY_MAX_BYTES)))
    assert not buffer.take_all()


def test_the_buffer_of_test_message_copies_drops_its_oldest_copies_when_it_is_full() -> None:
    buffer = CopyBuffer()
    for number in range(100):
        buffer.add(SandboxCopy("v", f"client{number}", NOW, bytes(COPY_MAX_BYTES // 2)))
    waiting = buffer.take_all()
    assert sum(map(len, waiting)) <= BUFFER_MAX_BYTES
    assert decode_copy(waiting[-1]).client_id == "client99"
