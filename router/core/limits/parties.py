"""Tells the senders behind a partner hub apart, in bounded memory
(docs/delivery/routes.md#partner-hubs).

Quotas, floods and metrics are counted for each client and *party*. The party is the sender behind a
partner hub, or "" for a message that counts against the client itself.
"""

from collections import defaultdict
from typing import Final

from router.core.protocol.party_ids import is_well_formed

PARTIES_MAX: Final = 500
"""The most senders that are counted separately behind one partner hub.

France has about a hundred fire services. A sender's id comes from its messages, so without a limit
a faulty partner hub could create any number of metric series.
"""
UNPROVEN_PARTIES_MAX: Final = PARTIES_MAX // 2
"""Beyond this many senders, only a message that has passed the checks adds another."""


class PartnerSenders:
    """The senders that one worker has seen behind each partner hub of a vhost."""

    def __init__(self) -> None:
        self._seen = defaultdict[str, set[str]](set)

    def find(self, client_id: str, sender: str, partner_id: str, is_accepted: bool = True) -> str:
        """Return the party that a message with this `senderID` counts against.

        `partner_id` is the partner hub that may publish for that sender, if any. The result is ""
        for any other client, so that nobody can have another party accused.
        It is also "" for a malformed id, which may be free text, and for new senders beyond the
        limit. `sender` must come from a parsed envelope.
        """
        if partner_id != client_id:
            return ""
        seen = self._seen[client_id]
        if sender not in seen:
            most_parties = PARTIES_MAX if is_accepted else UNPROVEN_PARTIES_MAX
            if len(seen) >= most_parties or not is_well_formed(sender):
                return ""
            seen.add(sender)
        return sender
