"""Writes entries of the event stream as a worker publishes them, and a watch's barriers."""

import asyncio
import tomllib
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock, patch

from pamqp import frame
from yarl import URL

from router.core.protocol.reference import Reference
from router.observe import event_publisher, events
from router.observe.events import ACTIONS, MessageEvent, message_event
from router.observe.logs import EventLog
from router.observe.stream import EventStream
from tests.stored.values import save
from watch.stream import listening

AT = datetime(2025, 6, 15, 15, 6, 40, 123456, UTC)
HOST = "mq1"
SAMU, SDIS = "fr.health.hub.samu050", "fr.fire.nexsis.sdis-50"
FULL = {
    "message_id": "m-1",
    "case_id": f"{SAMU}.DRFR15",
    "references": f"{SDIS}_1",
    "queue": f"{SDIS}.in.message",
    "body_sha256": "ab" * 32,
    "body_bytes": 4321,
    "attempt": 2,
    "redelivered": True,
    "replayed": True,
    "possible_duplicate": True,
    "duration_ns": 12_345_678,
    "not_persistent": True,
    "converted": "xml",
    "lost": "createCase.freetext",
    "filled": "createCase.referenceVersion",
    "warnings": 3,
    "ack_refused": True,
    "ack_step": "INTEGRE",
    "inbox_vhost": "15-15_v2.1",
    "traceparent": f"00-{'1' * 32}-{'2' * 16}-01",
    "life_ms": 3_600_000,
    "waited_ns": 40_000_000,
    "delivered_as": ("RS-RI", "RS-SR"),
    "trial_pack": "3.4.1",
    "trial_outcome": "refused",
    "trial_faults": (("resource.vehicleType", "enum"),),
    "status_code": 500,
    "reason": "expired",
    "cause": "Le message a expiré",
    "rule": "no-positions",
    "dead_in": f"{SDIS}.in.ack",
    "over_quota": True,
    "unreported": "inbox_full",
    "unreported_to": SAMU,
    "more_references": (Reference(f"{SDIS}_2", True, "ERREUR", 300), Reference(f"{SDIS}_3")),
    "exercise": True,
    "faults": (("patient.detail.age", "pattern"), ("other", "unknown")),
}
"""A value for each optional field of an event."""


def all_events() -> list[MessageEvent]:
    """Return an event of each action, and one that has every field of the release."""
    full = {name: value for name, value in FULL.items() if name in MessageEvent.__struct_fields__}
    steps = [*((action, {}) for action in ACTIONS), ("refused", full)]
    return [
        message_event(
            action,
            at=AT + timedelta(seconds=number),
            worker=1,
            vhost="15-nexsis_v1.9",
            distribution_id=f"{SAMU}_{number}",
            sender=SAMU,
            recipient=SDIS,
            kind="Report",
            use_case="RC-EDA",
            client=SAMU,
            **more,
        )
        for number, (action, more) in enumerate(steps)
    ]


async def publish(lines: list[bytes]) -> list[dict[str, Any]]:
    """Return what a worker publishes: two batches, a heartbeat, and the sign of its end."""
    sent: list[bytes] = []
    channel = AsyncMock(return_value=SimpleNamespace(number=1))
    link = SimpleNamespace(channel=channel, max_frame_bytes=1 << 17, write=sent.append)
    stream = EventStream()
    clock = SimpleNamespace(
        monotonic=lambda: 1000.5 + len(sent), time=lambda: AT.timestamp() + len(sent)
    )
    with (
        patch.object(event_publisher, "time", clock),
        patch("secrets.token_hex", return_value="0123456789abcdef"),
    ):
        publisher = event_publisher.EventLink(URL(), stream, f"{HOST}/1", lambda: None)
        stream.progress.complete_until = 1000.0
        stream.offer(lines[:2])
        await publisher._opened(link)
        stream.answered(True)
        stream.progress.complete_until = 1001.0
        stream.offer(lines[2:])
        stream.answered(True)
        stream.progress.complete_until = 1002.0
        stream.tick(1002.0)
        stream.answered(True)
        stream.end()
    return [_entry(frames) for frames in sent]


def _entry(frames: bytes) -> dict[str, Any]:
    parts = []
    while frames:
        size, _, part = frame.unmarshal(frames)
        parts.append(part)
        frames = frames[size:]
    method, header, *bodies = parts
    return {
        "key": method.routing_key,
        "properties": {name: value for name, value in header.properties if value},
        "body": b"".join(each.value for each in bodies).decode(),
    }


def entries(folder: Path) -> list[dict[str, Any]]:
    """Return the stream's entries. The log that encodes the events is opened in `folder`."""
    project = tomllib.loads((Path(events.__file__).parents[2] / "pyproject.toml").read_text())
    with (
        patch("socket.gethostname", return_value=HOST),
        patch.object(events, "version", return_value=project["project"]["version"]),
    ):
        log = EventLog(str(folder / "unused.log"), worker=1)
    lines = log._encoded(all_events())
    log.close()
    (folder / "unused.log").unlink(missing_ok=True)
    barriers = [
        {"key": f"{prefix}0123456789abcdef", "properties": {}, "body": ""}
        for prefix in (listening.BARRIER_PREFIX, listening._ACTIVE_BARRIER_PREFIX)
    ]
    return [*barriers, *asyncio.run(publish(lines))]


def write(folder: Path) -> None:
    save(folder / "entries.json", entries(folder))
    written = all_events()
    for event in written:
        event.host = HOST  # the log appends it to each line
    save(folder / "values.json", written)
