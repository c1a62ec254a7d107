"""The API of one emergency case: its messages, and the state of the exchange with one partner."""

import time
from collections.abc import Mapping, Sequence
from typing import Any, Final

import orjson
from msgspec.structs import replace
from starlette.requests import Request
from starlette.responses import Response

from validators import Pack
from validators.case import Case
from validators.case.exchange import CaseMessage, Pair, state_between
from validators.case.timeline import sentence_of
from validators.documents import judge
from validators.model import Text, find_node
from web.sandbox.api.messages import may_read
from web.sandbox.follow_ups import KnownCase, follow_ups
from web.sandbox.messages.contents import title_of
from web.sandbox.messages.known_cases import known_case, stored_exchange
from web.sandbox.messages.lists import CASE_ROWS
from web.sandbox.messages.rows import MessageRow, StoredBody
from web.sandbox.state import Sandbox, sandbox_of
from web.shared.fairness import turn
from web.shared.parties import Party
from web.shared.requests import answer, guest_of, off_loop, party_of

MOST_FOLDED_BYTES: Final = 4_000_000
"""The largest total size of the bodies that are merged ("folded") into the state of a case."""
_CODED_FIELDS: Final = (
    ("priority", "createCaseHealth", "qualification.details.priority"),
    ("sex", "createCaseHealth", "patient.identity.strictFeatures.sex"),
    ("orientation", "createCaseHealth", "decision.orientationType"),
    ("purpose", "resourcesRequest", "request.purpose"),
    ("status", "resourcesInfo", "resource.state.status"),
    ("status", "resourcesInfo", "mobilizedResource.state.status"),
)
"""The coded fields of a `Case` that the page shows by label: (name, root element, path)."""


async def case(request: Request) -> Response:
    """Return a case's `messages`, oldest first, and the `state` of one of its exchanges.

    The exchange is that of the message which the parameter `message` names, or else of the first
    message. `parties` names its two parties, and `labels` has the labels of the state's codes.
    `title` is the state's heading. An exercise and a real case are different exchanges.
    `ending` is "cancelled" or "closed" once the case has ended with each partner, and else "".

    `sentences` has a one-line summary of each readable message, and `contradictions` covers all
    exchanges. Both give a message's `MessageRow.name`.

    `unread` counts the exchange's delivered messages that the page cannot read. `is_cut` says that
    older messages may be left out. `follow_ups` are the messages that the client can send next in
    the exchange, each as the parameters of its draft.
    """
    party = await party_of(request)
    sandbox = sandbox_of(request)
    case_id = request.path_params["id"]
    async with turn(guest_of(request)):
        rows = sandbox.message_store.case_messages(party.vhost, party.client.id, case_id)
        name = request.query_params.get("message", "")
        chosen = sandbox.message_store.message(party.vhost, party.client.id, name)
        if chosen is None or chosen.case_id != case_id:
            chosen = rows[0] if rows else None
        elif chosen.is_namesake and all(row.name != chosen.name for row in rows):
            rows.append(chosen)  # its id is listed in another case
        copies = _delivered_copies(sandbox, party, rows)
    exchange = (_parties_of(chosen), chosen.is_exercise) if chosen else (Pair(), False)
    packs = dict(sandbox.parties.packs)
    told = await off_loop(request, lambda: _tell(rows, copies, exchange, packs, party.vhost))
    told["follow_ups"] = await _follow_ups(request, party, chosen) if chosen else []
    return answer({"messages": rows, "is_cut": len(rows) >= CASE_ROWS, **told})


async def _follow_ups(request: Request, party: Party, chosen: MessageRow) -> list[dict[str, str]]:
    partner = chosen.sender if chosen.recipient == party.client.id else chosen.recipient
    known = await case_between(
        request, party, chosen.case_id, partner, is_exercise=chosen.is_exercise
    )
    return [
        {"action": each.action, "vhost": each.vhost, "request": each.request}
        for each in follow_ups(known)
    ]


async def case_between(
    request: Request, party: Party, case_id: str, partner: str, *, is_exercise: bool
) -> KnownCase:
    """Return what a party and its partner know of a case, as far as the page may show it."""
    sandbox = sandbox_of(request)
    message_store = sandbox.message_store
    client = party.client.id
    async with turn(guest_of(request)):
        rows = message_store.case_messages(party.vhost, client, case_id) if case_id else []
        rows = [row for row in rows if may_read(sandbox, party, row)]
        stored = stored_exchange(
            message_store.copies, rows, client, partner, is_exercise=is_exercise
        )
    packs = dict(sandbox.parties.packs)
    return await off_loop(request, lambda: known_case(case_id, client, partner, stored, packs))


def _parties_of(row: MessageRow) -> Pair:
    return Pair((row.sender, row.recipient))


def _delivered_copies(
    sandbox: Sandbox, party: Party, rows: Sequence[MessageRow]
) -> list[list[StoredBody] | None]:
    """Return, for each row's message, the bodies that its recipient got and that `party` may see.

    An entry is None if the recipient does not have the message, and [] if the content is unknown or
    withheld. Bodies are counted from the newest message back, and are withheld once their total
    size exceeds `MOST_FOLDED_BYTES`. So are those that the page may not show.
    """
    found: list[list[StoredBody] | None] = []
    size_bytes = 0
    for row in reversed(rows):
        copies = sandbox.message_store.copies.delivered_copies(row, party.client.id)
        size_bytes += sum(len(copy.body) for copy in copies or ())
        is_withheld = size_bytes > MOST_FOLDED_BYTES or not may_read(sandbox, party, row)
        found.append([] if copies and is_withheld else copies)
    return found[::-1]


def _tell(
    rows: Sequence[MessageRow],
    copies: Sequence[list[StoredBody] | None],
    exchange: tuple[Pair, bool],
    packs_by_vhost: Mapping[str, Pack],
    vhost: str,
) -> dict[str, Any]:
    """Return the fields of the answer that come from the bodies."""
    packs = list(packs_by_vhost.values())
    messages = [
        CaseMessage(
            _parties_of(row), row.use_case, own and _parse(own, packs_by_vhost), row.is_exercise
        )
        for row, own in zip(rows, copies, strict=True)
    ]
    exchanges = dict.fromkeys((*(each.exchange for each in messages), exchange))
    states = {}
    vehicle_names: dict[bool, dict[str, str]] = {False: {}, True: {}}
    for parties, is_exercise in exchanges:
        state = state_between(parties, messages, time.time(), packs, is_exercise=is_exercise)
        states[parties, is_exercise] = state
        vehicle_names[is_exercise] |= {each.id: each.name for each in state.vehicles}
    labels = _labels(packs_by_vhost[vhost]) if any(copies) else {}
    names = {(each.exchange, row.id): row.name for row, each in zip(rows, messages, strict=True)}
    reached = {each.exchange for each in messages if each.envelopes is not None}
    return {
        "parties": sorted(exchange[0]),
        "state": states[exchange],
        "title": title_of(states[exchange]),
        "ending": _ending([states[each] for each in reached if each[1] == exchange[1]]),
        "labels": labels,
        "unread": sum(each.envelopes == [] for each in messages if each.exchange == exchange),
        "contradictions": [
            replace(each, message_id=names.get((key, each.message_id), each.message_id))
            for key, state in states.items()
            for each in state.contradictions
        ],
        "sentences": {
            row.name: sentence_of(
                message.envelopes,
                vehicle_names[row.is_exercise],
                labels,
                packs,
                [each.id for each in states[message.exchange].requests],
            )
            for row, message in zip(rows, messages, strict=True)
            if message.envelopes
        },
    }


def _ending(states: Sequence[Case]) -> str:
    if not states or not all(each.is_cancelled or each.is_closed for each in states):
        return ""
    return "cancelled" if all(each.is_cancelled for each in states) else "closed"


def _parse(copies: Sequence[StoredBody], packs_by_vhost: Mapping[str, Pack]) -> list[Any]:
    """Return the bodies of one message as JSON, or [] if any is unreadable or its vhost is gone."""
    try:
        bodies = [judge(packs_by_vhost[each.vhost], each.body).json or b"" for each in copies]
        envelopes = [orjson.loads(body) for body in bodies]
    except orjson.JSONDecodeError, KeyError:
        return []
    return envelopes if all(isinstance(each, dict) for each in envelopes) else []


def _labels(pack: Pack) -> dict[str, dict[str, str]]:
    """Return, for each of `_CODED_FIELDS`, the labels by code."""
    _, _, use_cases = pack.classes()
    labels = {}
    for name, root, path in _CODED_FIELDS:
        node = find_node(use_cases.get(root), path)
        if isinstance(node, Text) and node.nomenclature is not None:
            labels[name] = {each.code: each.label for each in pack.nomenclatures[node.nomenclature]}
    return labels
