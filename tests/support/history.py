"""Fills the history of a watch's file, and serves it, without a broker."""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing, contextmanager
from datetime import UTC, datetime
from itertools import count
from pathlib import Path
from typing import Any

import msgspec

from router.core.directory.version import Content
from router.observe.events import MessageEvent, message_event
from router.settings.sections import WatchConfig
from router.status.http import HttpServer
from storage.database import transaction
from tests.support.listening import free_port
from watch.history import days
from watch.history.api import HistoryAnswer, HistoryClient, HistoryQuery
from watch.history.field_names import field_names
from watch.history.periods import without
from watch.history.vocabulary import Vocabulary
from watch.process.metrics import WatchFindings
from watch.process.pages import REQUEST_SECONDS, WatchPages, require_token
from watch.process.store import Store
from watch.stream.listening import StreamEntry

ORIGIN = 1
_IDS = count()


def delivered(at: float, sender: str, recipient: str, vhost: str, **fields: Any) -> MessageEvent:
    """Return the event of a case that reaches its inbox at an epoch time."""
    usual = {
        "action": "forwarded",
        "at": datetime.fromtimestamp(at, UTC),
        "distribution_id": f"{sender}_{next(_IDS)}",
        "sender": sender,
        "client": sender,
        "recipient": recipient,
        "queue": f"{recipient}.in.message",
        "vhost": vhost,
        "kind": "Report",
        "use_case": "RS-EDA",
        "duration_ns": 5_000_000,
    }
    return message_event(**usual | fields)


def refused(at: float, sender: str, recipient: str, vhost: str, **fields: Any) -> MessageEvent:
    """Return the event of a refusal. `faults` takes (field, rule) pairs."""
    usual = {"action": "refused", "queue": f"{sender}.in.info", "status_code": 300}
    return delivered(at, sender, recipient, vhost, **usual | fields)


def expired(at: float, case: MessageEvent, reason: str = "expired") -> MessageEvent:
    """Return the event of a delivered case that expires, or is "rejected", in its inbox."""
    fields = {"distribution_id": case.distribution_id, "use_case": "", "status_code": 500}
    route = case.sender, case.recipient, case.inbox_vhost or case.vhost
    return refused(at, *route, dead_in=case.queue, reason=reason, **fields)


def acknowledged(at: float, case: MessageEvent) -> MessageEvent:
    fields = {"kind": "Ack", "use_case": "RC-REF", "references": case.distribution_id}
    route = case.recipient, case.sender, case.inbox_vhost or case.vhost
    return delivered(at, *route, queue=f"{case.sender}.in.ack", **fields)


def entry(offset: int, events: Iterable[MessageEvent], worker: str = "hub/0.a") -> StreamEntry:
    """Return an entry of the stream, with the batch of the same number."""
    key = f"{worker}:{offset}:{1000 * offset}:{1000 * offset}"
    return StreamEntry(offset, key, msgspec.json.Encoder().encode_lines(list(events)))


def fill(
    file: Path,
    content: Content,
    events: Iterable[MessageEvent] = (),
    *,
    seen: Iterable[tuple[float, float]] = (),
    outages: Iterable[tuple[str, str, float, float]] = (),
    hub_outages: Iterable[tuple[float, float]] = (),
    not_observed: Iterable[tuple[float, float]] = (),
    presence: Iterable[tuple[float, float, Mapping[str, bool]]] = (),
    certificates: Iterable[tuple[float, str, float]] = (),
) -> None:
    """Add to a watch's file. All times are epoch seconds.

    `seen` has (since, until); every other time is missing. All of it was observed, but for
    `hub_outages` and `not_observed`. `outages` has (client, kind, since, until), `presence` (at,
    seconds, whether each client is connected), and `certificates` (at, client, the certificate's
    end).
    """
    vocabulary = Vocabulary(content, field_names(file.parent / "packs"))
    with closing(Store(file, may_create=True)) as store, transaction(store.database):
        store.take([entry(store.position().offset + 1, events)], str, ORIGIN, vocabulary)
        store.database.execute("UPDATE history_coverage SET json = '{}'")  # the caller says that
        tally = store.tally()
        seen, hub_outages = list(seen), list(hub_outages)
        periods = {
            days.COUNTED: seen,
            days.HUB_OUTAGES: hub_outages,
            days.OBSERVED: without(seen, [*hub_outages, *not_observed]),
        }
        for section, own in periods.items():
            for period in own:
                tally.history.add_period(section, *period)
        for client, kind, since, until in outages:
            tally.history.add_period(days.OUTAGES, since, until, (client, kind))
        for at, seconds, is_connected in presence:
            tally.count_presence(is_connected, at, seconds)
        for at, client, ends in certificates:
            tally.count_certificates({client: ends}, at)
        store.add(tally, ORIGIN)
        store.history.fold()


@contextmanager
def served(file: Path, content: Content, token_file: Path) -> Iterator[WatchConfig]:
    """Serve a watch's file under the token in a file, and yield the settings of a client."""
    settings = WatchConfig(host="127.0.0.1", port=free_port(), token_file=token_file, file=file)
    findings = WatchFindings()
    findings.content = content
    server = HttpServer(settings.host, settings.port, request_seconds=REQUEST_SECONDS)
    server.serve(require_token(WatchPages(findings, file).routes(), settings))
    try:
        yield settings
    finally:
        server.stop()


def answer_of(file: Path, content: Content, query: HistoryQuery) -> HistoryAnswer:
    """Serve a watch's file for one question."""
    token = file.with_name("token")
    token.write_text("t" * 40)
    token.chmod(0o600)
    with served(file, content, token) as settings:
        return HistoryClient(settings).history(query)
