"""How long the way of one forwarded message is, from its frames in to the frames of its acknowledgement out."""

import sys
from types import FrameType
from typing import Any

from pamqp import frame
from pamqp.commands import Basic

from router.observe.metrics import Counts
from router.observe.recorder import Recorder
from tests.unit.router.amqp import wire
from tests.unit.router.core.making import CLIENTS, SAMU, body, pack, rules
from tests.unit.router.session.stage import KEY, Stage

FUNCTIONS_MAX = 50
FILES_MAX = 23
"""Of these, 7 are the validators' and the observer's."""


class Log:
    """An event log that keeps what it is given."""

    def __init__(self) -> None:
        self.event = list[object]().append


def test_one_forwarded_message_calls_few_functions_in_few_files() -> None:
    """With the real model pack and the real observer, without sockets. Functions of C do not count."""
    stage = Stage(rules(pack()), observer=Recorder(Log(), Counts(), 0, "v", CLIENTS))  # type: ignore[arg-type]
    stage.pipeline()
    reader = wire.inbound(1)
    reader.max_frame_bytes = 4096
    written: list[bytes] = []
    stage.connections._publishing.write = stage.connections._consuming.write = written.append  # type: ignore
    called: set[tuple[str, str]] = set()

    def profile(frame_: FrameType, event: str, _: Any) -> None:
        if event == "call" and "/tests/" not in frame_.f_code.co_filename:
            called.add((frame_.f_code.co_filename, frame_.f_code.co_qualname))

    for tag in range(1, 4):  # the first ones fill caches
        payload = body(distributionID=f"{SAMU.id}_{tag}")
        properties = wire.properties(content_type="application/json", delivery_mode=2)
        delivery = frame.marshal(Basic.Deliver("t", tag, False, "hubsante", KEY), 1)
        delivery += wire.content(properties, payload, 1, 4096)
        confirm = frame.marshal(Basic.Ack(tag, False), 1)
        called.clear()
        sys.setprofile(profile)
        try:
            for data, take in ((delivery, stage.consumed), (confirm, stage.answered)):
                events: list[Any] = []
                reader.feed(data, events)
                take(events)
        finally:
            sys.setprofile(None)
    assert len(written) == 6  # a publish and an acknowledgement for each
    files = {file for file, _ in called if file.endswith(".py")}
    assert len(called) <= FUNCTIONS_MAX, sorted(called)
    assert len(files) <= FILES_MAX, sorted(files)
