"""Builds events and stream entries for the tests, as workers would write them."""

from datetime import UTC, datetime
from typing import Any

import msgspec

from router.core.directory.clients import Client, Naming
from router.core.directory.version import Content
from router.core.directory.vhosts import Vhost
from router.observe.events import MessageEvent, message_event
from watch.process.store import Store, Taken
from watch.stream.listening import StreamEntry

NOW = 1_791_000_000.0
SAMU = Client("fr.health.samu500", vhosts=("v",), phone="02 33 00 00 15")
HUB = Client("fr.fire.nexsis", vhosts=("v",), naming=Naming.FLAT, speaks_for=("fr.fire",))
SDIS = "fr.fire.nexsis.sdis-50"
CONTENT = Content((SAMU, HUB), vhosts=(Vhost("v", "v3"),))


def event(
    identifier: str, at: float = NOW, action: str = "forwarded", **fields: Any
) -> MessageEvent:
    """Return an event about a case that the partner hub sends for SDIS 50."""
    way = {"sender": SDIS, "client": HUB.id, "recipient": SAMU.id, "queue": SAMU.inbox("message")}
    about = {"vhost": "v", "distribution_id": identifier, "kind": "Report", "use_case": "RC-EDA"}
    return message_event(action, at=datetime.fromtimestamp(at, UTC), **way | about | fields)


def answer(identifier: str, at: float = NOW + 1, **fields: Any) -> MessageEvent:
    """Return an event about an acknowledgement from SAMU 50."""
    way = {
        "sender": SAMU.id,
        "client": SAMU.id,
        "recipient": SDIS,
        "queue": HUB.inbox("ack"),
        "kind": "Ack",
    }
    return event(f"ack-{identifier}", at, references=identifier, **way | fields)


def entry(
    offset: int, *events: MessageEvent, number: int | None = None, at_ms: int | None = None
) -> StreamEntry:
    """Return a stream entry from a single worker, which by default sends one batch each second."""
    at_ms = at_ms or 1000 * (offset + 1)
    key = f"host/0.a:{offset + 1 if number is None else number}:{at_ms}:{at_ms}"
    return StreamEntry(offset, key, msgspec.json.Encoder().encode_lines(events))


def take(store: Store, *events: MessageEvent) -> Taken:
    return store.take([entry(store.position().offset + 1, *events)])


def waiting_ids(store: Store) -> list[str]:
    return sorted(message.id for message in store.waiting.all())
