"""The API of the operators' overview and search pages. Neither shows a message's content."""

import asyncio
import time
from typing import Any, Final

import msgspec
from msgspec.structs import replace
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from admin.trace.search import MOST_EVENTS, by_filters, by_id
from admin.trace.story import TracedMessage as Traced
from router.settings.config import Config
from watch.api import OVERDUE, EventsError, Query, WatchChanged, WatchClient
from watch.index import is_named, listed_ids
from watch.state import State
from web.operators.counters import LISTED_EVENTS, Counters
from web.operators.overview import Overview
from web.shared.requests import ApiError, answer, guest_of, hub_of, number_of

SEARCH_SECONDS: Final = 15.0
"""A search reads no further back after this long, because all pages share a few threads."""


def _require_operator(request: Request) -> None:
    if not guest_of(request).is_operator:
        raise ApiError(404, "Cette page est celle des exploitants.", "This page is for operators.")


async def overview(request: Request) -> Response:
    """Return the figures of the whole hub, to operators only."""
    _require_operator(request)
    source: Overview = request.app.state.overview
    directory = await hub_of(request).parties.newest_content()
    return answer(await asyncio.to_thread(source.figures, directory))


async def counters(request: Request) -> Response:
    """Return the overview's counters. They are apart so that no search delays its headline."""
    _require_operator(request)
    source: Counters = request.app.state.counters
    return answer(await asyncio.to_thread(source.read))


async def operations(request: Request) -> Response:
    """Search the messages of all clients as `hubex trace` does, for operators only.

    The parameter `id` is a message's id, or else a sender or recipient. `from`, `to`, `model` and
    `state` filter the `since` seconds before `until` (epoch seconds). Only the newest `most` events
    of that period are read. In the answer, `notes` say what the search could not cover.
    """
    _require_operator(request)
    asked = request.query_params
    parties = hub_of(request).parties
    notes = list[str]()
    words = asked.get("id", "").strip()
    state = asked.get("state", "")
    until_seconds = max(0.0, time.time() - number_of(request, "until", float("inf")))
    query = Query(
        sender=asked.get("from", ""),
        recipient=asked.get("to", ""),
        client=words,
        use_case=asked.get("model", "").upper(),
        since=until_seconds + number_of(request, "since", 600),
        until=until_seconds,
        most=int(max(1, min(MOST_EVENTS, number_of(request, "most", LISTED_EVENTS)))),
    )
    is_listed = bool(listed_ids(words, parties.content.listings))
    is_client = (
        " " in words
        or is_listed
        or any(is_named(words, client.id) for client in parties.content.clients)
    )
    if words and not is_client:
        found = await asyncio.to_thread(_find_id, parties.config, words, notes)
        query = Query()  # a search by id ignores the filters
    else:
        found = await asyncio.to_thread(_find_filtered, parties.config, query, state, notes)
    overdue = await asyncio.to_thread(_find_overdue, parties.config, query)
    return answer({"notes": notes, "messages": [_row(each, overdue) for each in reversed(found)]})


def _find_id(config: Config, identifier: str, notes: list[str]) -> list[Traced]:
    try:
        return by_id(config, identifier, notes.append)
    except EventsError as error:
        raise ApiError(
            502, "Aucun journal ne peut être lu.", f"No log can be read: {error}"
        ) from None


def _find_filtered(config: Config, query: Query, state: str, notes: list[str]) -> list[Traced]:
    try:
        found, cut = by_filters(config, query, state, SEARCH_SECONDS)
    except WatchChanged:
        raise ApiError(
            502,
            "Une autre veille a pris le relais pendant la recherche : relancez-la.",
            "Another watch took over during the search: search again.",
        ) from None
    except EventsError as error:
        french = (
            "La veille ne répond pas. Cette machine seulement : cherchez un identifiant, "
            "dans son journal."
        )
        raise ApiError(
            502, french, f"This machine only: search an id, in its log. ({error})"
        ) from None
    notes += filter(None, [cut])
    return found


def _find_overdue(config: Config, query: Query) -> set[tuple[str, str]]:
    """Return the id and the recipient of the newest `IDS_MAX` overdue messages that match a query.

    The watch decides, so the rows agree with the filter "overdue" and with the overview's counter.
    """
    try:
        found = WatchClient(config.watch).events(replace(query, state=OVERDUE)).events
    except EventsError:  # a search by id then reads the local log, and its notes say so
        return set()
    return {(each.event.distribution_id, each.event.recipient) for each in found}


def _row(message: Traced, overdue: set[tuple[str, str]]) -> dict[str, Any]:
    """Return a traced message, with a `reason` if it is overdue and a `command` if it is parked."""
    is_overdue = (message.distribution_id, message.recipient) in overdue
    reason = {"reason": OVERDUE} if is_overdue else {}
    which = f"show {message.distribution_id}" if message.distribution_id else "list"
    command = {"command": f"hubex parked {which}"} if message.outcome is State.PARKED else {}
    return {**msgspec.to_builtins(message), **reason, **command}


ROUTES: Final = [
    Route("/api/operations", operations),
    Route("/api/overview", overview),
    Route("/api/overview/counters", counters),
]
