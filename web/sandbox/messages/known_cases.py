"""Reads what a client knows of a case, as the start of its next message."""

import time
from collections.abc import Mapping, Sequence
from typing import Final

from validators import Pack
from validators.case import fold_case
from validators.documents import judge
from watch.state import State
from web.sandbox.follow_ups import Earlier, KnownCase
from web.sandbox.messages.copies import Copies
from web.sandbox.messages.rows import MessageRow, StoredBody

MOST_READ_BYTES: Final = 4_000_000
_NOT_TAKEN: Final = (State.REFUSED, State.FAILED, State.EXPIRED, State.DISCARDED, State.PARKED)

Stored = tuple[MessageRow, StoredBody]


def stored_exchange(
    copies: Copies, rows: Sequence[MessageRow], client: str, partner: str, *, is_exercise: bool
) -> list[Stored]:
    """Return the bodies of those messages of a case that count between two parties, oldest first.

    A message that is still on its way counts, because the next one will arrive after it. The oldest
    are left out beyond `MOST_READ_BYTES`.
    """
    found = []
    size_bytes = 0
    for row in reversed(rows):
        is_of_exchange = {row.sender, row.recipient} == {client, partner}
        if not is_of_exchange or row.is_exercise != is_exercise or row.state in _NOT_TAKEN:
            continue
        # The last body under an id may be a refused one, so the delivered one comes first.
        own = (each for each in copies.delivered_copies(row, client) or () if not each.is_robots)
        copy = next(own, None) or copies.copy(row, client)
        size_bytes += len(copy.body) if copy else 0
        if size_bytes > MOST_READ_BYTES:
            break
        if copy:
            found.append((row, copy))
    return found[::-1]


def known_case(
    case_id: str,
    client: str,
    partner: str,
    stored: Sequence[Stored],
    packs_by_vhost: Mapping[str, Pack],
) -> KnownCase:
    """Parse the valid bodies of an exchange, and fold them into its state. No I/O."""
    envelopes = []
    messages = []
    for row, copy in stored:
        pack = packs_by_vhost.get(copy.vhost)
        own_pack = packs_by_vhost.get(row.vhost)
        if pack is None or own_pack is None:
            continue
        judged = judge(pack, copy.body)
        if judged.faults or not judged.whole:
            continue
        envelopes.append(judged.value)
        if pack.name == own_pack.name:  # a robot's copy may be in models that the client lacks
            messages.append(Earlier(row.vhost, pack, envelopes[-1]))
    state = fold_case(envelopes, time.time(), packs_by_vhost.values())
    return KnownCase(case_id, client, partner, messages, state)
