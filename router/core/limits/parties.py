"""Tells the senders behind a partner hub apart, in bounded memory (docs/delivery.md#partner-hubs).

Quotas, floods and metrics are counted for each client and *party*. The party is the sender behind a
partner hub, or "" for a message that counts against the client itself.
"""

from collections import defaultdict
from typing import Final

PARTIES_MAX: Final = 500
"""The most senders that are counted separately behind one partner hub.

France has about a hundred fire services. A sender's id comes from its messages, so without a limit
a faulty partner hub could create any number of metric series.
"""


class PartnerSenders:
    """The senders that one worker has seen behind each partner hub of a vhost."""

    def __init__(self) -> None:
        self._seen = defaultdict[str, set[str]](set)

    def find(self, client_id: str, sender: str, partner_id: str) -> str:
        """Return the party that a message with this `senderID` counts against.

        `partner_id` is the partner hub that may publish for that sender, if any. The result is ""
        for any other client, so that nobody can have another party accused.
        It is also "" for new senders beyond `PARTIES_MAX`.
        """
        if partner_id != client_id:
            return ""
        seen = self._seen[client_id]
        if len(seen) < PARTIES_MAX:
            seen.add(sender)
        return sender if sender in seen else ""
