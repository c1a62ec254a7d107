"""The API of the operators' overview and search pages. Neither shows a message's content."""

import asyncio
import time
from math import inf
from typing import Any, Final

import msgspec
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from admin.trace.search import MOST_EVENTS
from admin.trace.story import TracedMessage as Traced
from router.core.directory.version import Content
from router.phrases import Wording, translated
from router.settings.config import Config
from watch.api import OVERDUE, EventsError, Query, WatchChanged
from watch.state import State
from web.operators.counters import SharedCounters
from web.operators.overview import Overview
from web.operators.search import SearchResult, search
from web.shared.requests import ApiError, answer, guest_of, hub_of, number_of

_MAY_WAIT_FR: Final = "des messages confirmés peuvent attendre dans le hub, sans événement"
_MAY_WAIT_EN: Final = "confirmed messages may wait in the hub, without an event"


class HubNote(Wording):
    """What a fault of the hub means for a search, by the name of its `Rooms`."""

    NO_ROUTER = (
        "aucun routeur ne tourne : les messages confirmés attendent, et n'ont pas d'événement "
        "d'ici là",
        "no router runs: confirmed messages wait, and have no event until one does",
    )
    UNPROVEN = (
        f"aucun routeur n'est vu fonctionner : {_MAY_WAIT_FR}",
        f"no router is seen to work: {_MAY_WAIT_EN}",
    )
    BROKER_DOWN = f"le broker est arrêté : {_MAY_WAIT_FR}", f"the broker is down: {_MAY_WAIT_EN}"
    BROKER_ALARM = (
        f"le broker est en alarme : {_MAY_WAIT_FR}",
        f"the broker has an alarm: {_MAY_WAIT_EN}",
    )
    HELD_UP = f"le hub est en défaut : {_MAY_WAIT_FR}", f"the hub is at fault: {_MAY_WAIT_EN}"


def require_operator(request: Request) -> None:
    if not guest_of(request).is_operator:
        raise ApiError(404, "Cette page est celle des exploitants.", "This page is for operators.")


async def overview(request: Request) -> Response:
    """Return the figures of the whole hub, to operators only."""
    require_operator(request)
    source: Overview = request.app.state.overview
    directory = await hub_of(request).parties.newest_content()
    return answer(await asyncio.to_thread(source.figures, directory))


async def counters(request: Request) -> Response:
    """Return the overview's counters. They are apart so that no search delays its headline."""
    require_operator(request)
    source: SharedCounters = request.app.state.counters
    hub: Overview = request.app.state.overview
    figures = await asyncio.to_thread(hub.figures, hub_of(request).parties.content)
    return answer(await asyncio.to_thread(source.read, figures.sender_calls))


async def operations(request: Request) -> Response:
    """Search the messages of all clients as `hubex trace` does, for operators only.

    The parameter `id` is a message's id, or a sender or recipient. `from`, `to`, `model`, `vhost`
    and `state` filter the period that `period_asked` gives. The list ends after `most` events of
    messages that pass all filters, and `rest` then has the start and the end of what is left.
    In the answer, `searched` says which period was read, and `notes` what could not be covered.
    """
    require_operator(request)
    asked = request.query_params
    parties = hub_of(request).parties
    now = time.time()
    start, until = period_asked(
        number_of(request, "start", -inf),
        number_of(request, "since", 0),
        number_of(request, "until", inf),
        now,
    )
    query = Query(
        sender=asked.get("from", "").strip(),
        recipient=asked.get("to", "").strip(),
        client=asked.get("id", "").strip(),
        use_case=asked.get("model", "").strip().upper(),
        vhost=asked.get("vhost", "").replace(",", " ").split(),
        since=now - start if start > -inf else 0.0,
        until=now - until,
        most=int(max(1, min(MOST_EVENTS, number_of(request, "most", MOST_EVENTS)))),
    )
    source: Overview = request.app.state.overview
    found, figures = await asyncio.gather(
        asyncio.to_thread(_find, parties.config, parties.content, query, asked.get("state", "")),
        asyncio.to_thread(source.figures, parties.content),
    )
    notes = found.notes
    if hub_note := HubNote.__members__.get(figures.rooms.name):
        notes.insert(0, hub_note())
    # The watch's findings do not hold while the hub is at fault, and an answer may wait in the hub.
    overdue = set() if hub_note else found.overdue
    rows = [_row(each, overdue) for each in reversed(found.messages)]
    searched = [each.text() for each in found.searched]
    has_searched = not all(each.is_empty for each in found.searched)
    return answer(
        {
            "notes": notes,
            "searched": searched,
            "has_searched": has_searched,
            "messages": rows,
            "rest": found.rest,
        }
    )


def period_asked(start: float, seconds: float, until: float, now: float) -> tuple[float, float]:
    """Return the start and the end of a search, in epoch seconds. Raises ApiError (400).

    The period lasts `seconds`, unless that is 0: from its `start` if it has one, or else up to its
    end. It ends no later than `until`.
    """
    until = min(until, now)
    if start >= until:
        raise ApiError(400, "Le début est après la fin.", "The start is after the end.")
    if not seconds:
        return start, until
    return (start, min(until, start + seconds)) if start > -inf else (until - seconds, until)


def _find(config: Config, content: Content, query: Query, state: str) -> SearchResult:
    try:
        return search(config, content, query, state)
    except WatchChanged:
        raise ApiError(
            502,
            "Une autre veille a pris le relais pendant la recherche : relancez-la.",
            "Another watch took over during the search: search again.",
        ) from None
    except EventsError as error:
        if query.client:
            raise ApiError(
                502, "Aucun journal ne peut être lu.", f"No log can be read: {error}"
            ) from None
        french = (
            "La veille ne répond pas. Cette machine seulement : cherchez un identifiant, "
            "dans son journal."
        )
        raise ApiError(
            502, french, f"This machine only: search an id, in its log. ({error})"
        ) from None


def _row(message: Traced, overdue: set[tuple[str, str]]) -> dict[str, Any]:
    """Return a traced message, with a `reason` if it is overdue and a `command` if it is parked."""
    is_overdue = (message.distribution_id, message.recipient) in overdue
    reason = {"reason": OVERDUE} if is_overdue else {}
    which = f"show {message.distribution_id}" if message.distribution_id else "list"
    command = {"command": f"hubex parked {which}"} if message.outcome is State.PARKED else {}
    return {**msgspec.to_builtins(message, enc_hook=translated), **reason, **command}


ROUTES: Final = [
    Route("/api/operations", operations),
    Route("/api/overview", overview),
    Route("/api/overview/counters", counters),
]
