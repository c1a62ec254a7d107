"""The operators' search. Its words are tried as a party and as an id, and every filter applies."""

import time
from math import inf
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from admin.trace.listing import has_state, is_on_vhost
from admin.trace.period import Searched
from admin.trace.search import Traces, by_filters, by_id
from admin.trace.story import TracedMessage
from admin.trace.wording import SearchNote
from router.core.directory.version import Content
from router.phrases import Phrase, Wording
from router.settings.config import Config
from watch.api import IDS_AT_ONCE, OVERDUE, WAITING, EventsError, Query, WatchClient
from watch.traces.filters import period_of
from watch.traces.parties import party_test

LIST_SECONDS: Final = 600.0
"""How far a search without a period looks back. It finds an id or a state of any age, though."""

MessageKey = tuple[str, str]
"""A message's id and its recipient."""


class Advice(Wording):
    """Why a search has not found its words."""

    NO_SUCH_ID = (
        "aucun message n'a cet identifiant entier ; pour la fin de celui d'un dossier, donnez "
        "aussi son émetteur ou son destinataire",
        "no message has this whole id; for the end of a case's id, give its sender or recipient",
    )
    ONLY_IDS = (
        "sans `hubex watch`, on ne trouve que des identifiants, et pas de clients",
        "without `hubex watch`, only ids are found, and no clients",
    )


class SearchResult(Struct):
    """The messages of a search, oldest first. `notes` say what the search could not cover.

    If the list is cut, `rest` has the start and the end of the period that is left.
    """

    messages: list[TracedMessage] = []
    notes: list[Phrase] = []
    searched: list[Searched] = []
    overdue: set[MessageKey] = set()
    rest: tuple[float, float] | None = None


def search(config: Config, content: Content, query: Query, state: str) -> SearchResult:
    """Return the messages that have `query.client` as a party or as an id, and pass all filters.

    `state` is as for `by_filters`. Raises EventsError.
    """
    words = query.client
    listing = query if query.since or state else replace(query, since=query.until + LIST_SECONDS)
    found = SearchResult()
    has_watch = True
    try:
        listed = by_filters(config, listing, state)
        found = SearchResult(listed.messages, listed.warnings, listed.searched)
        if listed.is_cut:
            found.rest = period_of(listing, time.time())[0], listed.searched[0].wanted_since
        found.overdue = _judged(config, listing, OVERDUE)
    except EventsError:
        if not words:
            raise
        has_watch = False
    if not words:
        return found

    is_party = has_watch and (bool(found.messages) or _is_in_directory(words, content))
    traces = _with_id(config, query, is_party)
    with_id = traces.messages
    if not is_party or (with_id and not found.messages):
        since, until = period_of(query, time.time())
        found.notes = traces.warnings
        found.searched = [
            replace(each, wanted_since=since, wanted_until=until) for each in traces.searched
        ]
    if has_watch and not (is_party or with_id or query.sender or query.recipient):
        found.notes.append(Advice.NO_SUCH_ID())
    if not (has_watch or with_id):
        found.notes.append(Advice.ONLY_IDS())

    passing = [each for each in with_id if _passes(each, query, state, content)]
    if has_watch:
        found.overdue |= _judged_among(config, passing, OVERDUE)
    if state in (OVERDUE, WAITING):
        judged = _judged_among(config, passing, state) if has_watch else set()
        passing = [each for each in passing if (each.distribution_id, each.recipient) in judged]
    if hidden := traces.hidden + len(with_id) - len(passing):
        found.notes.append(SearchNote.FILTERED_OUT(count=hidden))
    found.messages += [each for each in passing if each not in found.messages]
    found.messages.sort(key=lambda message: message.stages[0].at)
    return found


def _with_id(config: Config, query: Query, is_party: bool) -> Traces:
    """Return the messages that have the search's words as an id, or as the end of a case's id."""
    # The log is slow to read, and is not for the name of a party.
    may_read_log = not is_party
    if query.sender or query.recipient:
        within = Query(sender=query.sender, recipient=query.recipient)
        traces = by_id(config, query.client, within=within, may_read_log=may_read_log)
        if traces.messages:
            return traces
    return by_id(config, query.client, may_read_log=may_read_log)


def _is_in_directory(words: str, content: Content) -> bool:
    is_meant = party_test(words, content)
    known = [each.id for each in content.clients] + [each.id for each in content.listings]
    return any(map(is_meant, known))


def _passes(message: TracedMessage, query: Query, state: str, content: Content) -> bool:
    """Return whether a message that was found by its id passes the filters."""
    parties = (query.sender, message.sender or message.client), (query.recipient, message.recipient)
    ages = (time.time() - stage.at.timestamp() for stage in message.stages)
    return (
        all(party_test(name, content)(party) for name, party in parties if name)
        and query.use_case in ("", message.use_case)
        and any((query.until or -inf) <= age <= (query.since or inf) for age in ages)
        and has_state(message, state)
        and is_on_vhost(message, query.vhost)
    )


def _judged(config: Config, query: Query, state: str) -> set[MessageKey]:
    """Return the newest `IDS_MAX` messages of a query that are `OVERDUE`, or `WAITING`.

    The watch decides, so the rows agree with these two filters and with the overview.
    """
    found = WatchClient(config.watch).events(replace(query, state=state)).events
    # The answers of other recipients of the same id come too.
    events = (each.event for each in found if not each.event.references)
    return {(event.distribution_id, event.recipient) for event in events}


def _judged_among(config: Config, messages: list[TracedMessage], state: str) -> set[MessageKey]:
    ids = sorted({each.distribution_id for each in messages if has_state(each, state)})
    batches = (ids[at : at + IDS_AT_ONCE] for at in range(0, len(ids), IDS_AT_ONCE))
    return {key for batch in batches for key in _judged(config, Query(id=batch), state)}
