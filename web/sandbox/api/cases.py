"""The API of one emergency case: its messages, and the state that their contents add up to.

The glossary (docs/reference/glossary.md) defines: pack.
"""

import time
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from itertools import chain
from typing import Final

import orjson
from starlette.requests import Request
from starlette.responses import Response

from validators import Pack
from validators.documents import judge
from validators.model import Text, find_node
from watch.state import State
from web.sandbox.case import Case, fold_case
from web.sandbox.messages.history import CASE_ROWS, Copy, History, MessageRow
from web.sandbox.state import sandbox_of
from web.shared.fairness import turn
from web.shared.requests import answer, guest_of, off_loop, party_of

MOST_FOLDED_BYTES: Final = 4_000_000
_NOT_ACCEPTED: Final = (State.REFUSED, State.FAILED, State.EXPIRED, State.DISCARDED, State.PARKED)
"""The states of messages that the recipient did not accept, which a case's state ignores."""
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
    """Return a case's `messages`, oldest first, its `state`, and the `labels` of the state's codes.

    `unread` counts the messages that the state ignores because their bodies are not available.
    `is_cut` says that older messages are left out.
    """
    party = await party_of(request)
    sandbox = sandbox_of(request)
    async with turn(guest_of(request)):
        messages = sandbox.history.case_messages(
            party.vhost, party.client.id, request.path_params["id"]
        )
        accepted = [message for message in messages if message.state not in _NOT_ACCEPTED]
        copies = _copies_of(sandbox.history, party.client.id, accepted) if party.playable else []
    packs = dict(sandbox.parties.packs)
    state = await off_loop(request, lambda: _fold(chain.from_iterable(copies), packs))
    return answer(
        {
            "messages": messages,
            "state": state,
            "labels": _labels(packs[party.vhost]) if copies else {},
            "unread": len(accepted) - len(copies),
            "is_cut": len(messages) == CASE_ROWS,
        }
    )


def _copies_of(history: History, client: str, messages: Sequence[MessageRow]) -> list[list[Copy]]:
    """Return the stored bodies of the newest messages, up to `MOST_FOLDED_BYTES`, oldest first.

    A message has several bodies if a conversion has split it. A message without a known body is
    left out.
    """
    found: list[list[Copy]] = []
    size_bytes = 0
    for message in reversed(messages):
        copies = history.copies_at(message, client) or history.copies_at(
            message, client, by_robot=True
        )
        size_bytes += sum(len(copy.body) for copy in copies)
        if size_bytes > MOST_FOLDED_BYTES:
            break
        if copies:
            found.append(copies)
    return found[::-1]


def _fold(copies: Iterable[Copy], packs: Mapping[str, Pack]) -> Case:
    """Compute a case's state from its bodies. `packs` has the pack of each vhost, by name."""
    envelopes = []
    for copy in copies:
        # The body is unreadable, or its vhost is gone.
        with suppress(orjson.JSONDecodeError, KeyError):
            envelopes.append(orjson.loads(judge(packs[copy.vhost], copy.body).json or b""))
    return fold_case(envelopes, time.time(), packs.values())


def _labels(pack: Pack) -> dict[str, dict[str, str]]:
    """Return, for each of `_CODED_FIELDS`, the labels by code."""
    _, _, use_cases = pack.classes()
    labels = {}
    for name, root, path in _CODED_FIELDS:
        node = find_node(use_cases.get(root), path)
        if isinstance(node, Text) and node.nomenclature is not None:
            labels[name] = {each.code: each.label for each in pack.nomenclatures[node.nomenclature]}
    return labels
