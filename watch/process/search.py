"""Answers a query of `/events`, from the index or from the table of the waiting messages."""

import time
from collections.abc import Callable, Iterator
from itertools import islice
from math import inf
from typing import NamedTuple

from msgspec.structs import replace

from router.core.directory.version import Content
from router.observe.events import MessageEvent
from watch.api import IDS_MAX, OVERDUE, WAITING, Events, IndexedEvent, Query, UnreadEvents
from watch.process.metrics import WatchFindings
from watch.process.store import Store
from watch.traces.dates import DAY_SECONDS
from watch.traces.filters import party_filters, period_of


class _Message(NamedTuple):
    """A message in some state. Newer ones have a higher `place`. `vhost` is "" if unknown."""

    place: int
    id: str
    sender: str
    client: str
    recipient: str
    use_case: str
    at: float
    vhost: str = ""


def search(store: Store, findings: WatchFindings, query: Query) -> Events:
    """Return the answer to a query. Raises the errors of `Store`."""
    index = store.index
    now = time.time()
    content = findings.content or Content(())
    if query.state:
        passes = _message_test(query, content, now)
        found = _events_of(store, filter(passes, _in_state(store, findings, query.state)))
    elif query.after is not None:
        return index.following(query.after, query.most)
    elif query.id:
        found = index.find(set(query.id), before=query.before)
    else:
        found = index.newest(query, now, content)
    return replace(found, coverage=index.coverage(now, findings.hears), now=now)


def _in_state(store: Store, findings: WatchFindings, state: str) -> Iterator[_Message]:
    """Yield the messages in a state, newest first."""
    if state not in (OVERDUE, WAITING):
        # Counted from the newest, so a new failure can make an answer repeat one, but not skip one.
        end = Query().before
        for count, row in enumerate(store.waiting.failed(), 1):
            yield _Message(end - count, *row)
        return
    judgement = findings.judgement
    rowids = set(judgement.late if state == OVERDUE else judgement.awaited)
    for each in store.waiting.all():
        if each.rowid in rowids:
            parties = each.sender, each.client, each.recipient
            yield _Message(each.rowid, each.id, *parties, each.use_case, each.at, each.inbox_vhost)


def _message_test(query: Query, content: Content, now: float) -> Callable[[_Message], bool]:
    """Return a test of whether a message may pass the query's filters."""
    since, until = period_of(query, now)
    parties = party_filters(query, content)

    def passes(message: _Message) -> bool:
        return (
            message.place < query.before
            and (not query.id or message.id in query.id)
            and (not query.vhost or message.vhost in ("", *query.vhost))
            and since <= message.at <= until
            and query.use_case in ("", message.use_case)
            and all(
                any(means(getattr(message, field)) for field in fields) for means, fields in parties
            )
        )

    return passes


def _events_of(store: Store, messages: Iterator[_Message]) -> Events:
    """Return the events of the first `IDS_MAX` messages, and those of their answers."""
    newest = list(islice(messages, IDS_MAX))
    following = next(messages, None)
    ids = {each.id for each in newest}
    # One id may have gone to several recipients. An undecoded message's event names none.
    keys = {(each.id, recipient) for each in newest for recipient in (each.recipient, "")}

    def belongs(event: MessageEvent) -> bool:
        return bool(event.references) or (event.distribution_id, event.recipient) in keys

    # A message stays in the hub for a day at most, so it has no older events.
    since = min((each.at for each in newest), default=inf) - DAY_SECONDS
    answer = store.index.find(ids, since, passes=belongs)
    events = answer.events
    wanted = {(each.id, each.client, each.recipient) for each in newest}
    while answer.unread and not wanted <= {_key(each) for each in events}:
        # Answers can be large, and a message can be sent without end: keep one event of each.
        own = {_key(each): each for each in events if not each.event.references}
        answer = store.index.find(ids, since, answer.unread.before, belongs)
        older = {_key(each): each for each in answer.events if not each.event.references}
        events = sorted((older | own).values(), key=lambda each: each.number)
    unread = UnreadEvents(newest[-1].place, following.at) if following else None
    return replace(answer, events=events, unread=unread)


def _key(indexed: IndexedEvent) -> tuple[str, str, str]:
    return indexed.event.distribution_id, indexed.event.client, indexed.event.recipient
