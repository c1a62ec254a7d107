"""Builds log lines as the router writes them, for tests that run no router."""

from collections.abc import Collection, Iterable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import msgspec

from router.observe.events import Event, MessageEvent, message_event
from router.observe.logs import EventLog
from tests.support.waiting import wait_until

BEGAN = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)
SAMU, SDIS = "fr.health.hub.samu050", "fr.fire.nexsis.sdis-50"


def at(seconds: float) -> datetime:
    return BEGAN + timedelta(seconds=seconds)


def write(path: Path, events: Iterable[Event], worker: int = 0) -> None:
    """Append events to a log file, as a worker does."""
    log = EventLog(str(path), worker=worker)
    for number, event in enumerate(events, 1):
        log.event(event)
        if number % 5000 == 0:  # its backlog is bounded: what is faster than the disk would be lost
            log.flush()
            wait_until("the lines are written", lambda: log.backlog_size_bytes == 0)
    assert log.close(30.0) and log.lost_lines == 0


def common(
    identifier: str, sender: str = SDIS, recipient: str = SAMU, **more: Any
) -> dict[str, Any]:
    facts = {"worker": 0, "vhost": "v", "kind": "Report", "use_case": "createCase"}
    parties = {"sender": sender, "recipient": recipient, "client": sender}
    return facts | {"distribution_id": identifier} | parties | more


def passed(identifier: str, seconds: float = 0.0, **more: Any) -> list[MessageEvent]:
    """Build the events of a message that reached its inbox in 2.5 ms.

    The last event has the time of its batch.
    """
    facts = common(identifier, **more)
    inbox = f"{facts['recipient']}.in.{'ack' if facts['kind'] == 'Ack' else 'message'}"
    return [
        message_event(
            "received",
            at=at(seconds),
            queue="dispatch.a",
            body_sha256="0" * 64,
            body_bytes=3300,
            **facts,
        ),
        message_event(
            "forwarded",
            at=at(seconds),
            queue=inbox,
            body_bytes=3300,
            duration_ns=2_500_000,
            **facts,
        ),
    ]


def acknowledged(identifier: str, seconds: float = 1.0) -> list[MessageEvent]:
    """Build the events of the acknowledgement that a message's recipient sends back."""
    return passed(
        f"ack-of-{identifier}",
        seconds,
        sender=SAMU,
        recipient=SDIS,
        kind="Ack",
        references=identifier,
    )


class Remembered:
    """An in-memory log that counts how often it is searched."""

    def __init__(self, *events: MessageEvent) -> None:
        self._lines = [msgspec.structs.replace(event, host="hub-1") for event in events]
        self.searches = 0

    def find(self, ids: Collection[str]) -> list[MessageEvent]:
        self.searches += 1
        return [line for line in self._lines if not line.ids.isdisjoint(ids)]
