"""What each `hubex watch` says of itself, and the part of the health report that follows from it. Pure.

A watch writes its state into the tag of a consumer of `hub.directory`, so the broker shows it to every machine. When
the state changes, it subscribes again and keeps the consumer before, because the API lists a new one seconds later.
"""

from typing import Final

import msgspec
from msgspec import Struct

TAG_PREFIX: Final = "hubex-watch "
TAG_MAX_BYTES: Final = 255


class WatchState(Struct, frozen=True, array_like=True):
    """One watch. Of several states with one `name` (host/pid), the one with the highest `number` counts."""

    name: str
    is_active: bool = False
    """It sends the notices. The others stand by, or have not read up to the present yet."""
    behind_seconds: int = 0
    """It is at least so far behind the events; 0 below two seconds."""
    clock_ahead_seconds: int = 0
    """How far its clock is ahead of the broker's; 0 if they agree."""
    trouble: str = ""
    """Why it cannot do its work, in English; "" if it can."""
    number: int = 0

    def tag(self) -> str:
        """Return the consumer tag. `trouble` is cut to fit."""
        trouble = self.trouble[:TAG_MAX_BYTES]
        while True:
            tag = TAG_PREFIX.encode() + msgspec.json.encode(msgspec.structs.replace(self, trouble=trouble))
            if len(tag) <= TAG_MAX_BYTES or not trouble:
                return tag.decode()
            trouble = trouble[:-1]
