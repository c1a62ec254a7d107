"""Limits the total size of the messages that one conversion produces.

See docs/concepts/conversions.md#size.

Invariant: code that copies a sender's value charges the bytes to the budget as it goes, so a
conversion stops as soon as it reaches the limit.
"""

from typing import Final

from router.conversions.refusals import refusal

LARGEST_MESSAGES: Final = 2
"""The budget, as a multiple of the maximum message size.

One share is for a vehicle list (RS-RI), and one for the status messages (RS-SR) that follow it.
"""


class SizeBudget:
    """Counts the bytes that one conversion produces, and refuses the message above the limit."""

    __slots__ = ("_limit_bytes", "_taken_bytes")

    def __init__(self, max_message_bytes: int) -> None:
        self._limit_bytes = LARGEST_MESSAGES * max_message_bytes
        self._taken_bytes = 0

    def take(self, size_bytes: int) -> None:
        """Charge bytes to the budget. Raises NotConvertible if the limit is exceeded."""
        self._taken_bytes += size_bytes
        if self._taken_bytes > self._limit_bytes:
            raise refusal("outputs_too_large", limit=self._limit_bytes)
