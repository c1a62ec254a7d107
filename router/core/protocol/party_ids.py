"""Which ids of parties behind a partner hub may appear in metrics. Senders choose their text."""

import re
from typing import Final

from router.names import MAX_ID_CHARACTERS

_PARTY_ID: Final = re.compile(r"[A-Za-z0-9]+(?:[._-][A-Za-z0-9]+)*")


def is_well_formed(party: str) -> bool:
    """Return whether an id may become a metric's label. One that may have been cut is no id."""
    return len(party) < MAX_ID_CHARACTERS and _PARTY_ID.fullmatch(party) is not None
