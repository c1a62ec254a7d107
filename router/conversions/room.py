"""The bound on all the messages that one message becomes (docs/concepts/conversions.md#size).

Law: whatever repeats a sender's value takes its bytes from the room as it goes, so a conversion
stops at the bound.
"""

from typing import Final

from router.conversions.refusals import refusal

LARGEST_MESSAGES: Final = 2
"""The room, in messages of the largest size: one for an RS-RI, and as much again for its RS-SR."""


class Room:
    """Counts the bytes that one conversion makes."""

    __slots__ = ("_limit_bytes", "_taken_bytes")

    def __init__(self, max_message_bytes: int) -> None:
        self._limit_bytes = LARGEST_MESSAGES * max_message_bytes
        self._taken_bytes = 0

    def take(self, size_bytes: int) -> None:
        """Count these bytes. Raises NotConvertible if they do not fit."""
        self._taken_bytes += size_bytes
        if self._taken_bytes > self._limit_bytes:
            raise refusal("outputs_too_large", limit=self._limit_bytes)
