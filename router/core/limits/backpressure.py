"""Slows a flooding sender down to its recipient's pace (docs/delivery.md#backpressure).

The hub can forward faster than a recipient reads. A flood would then pile up in the recipient's
inbox, in front of other senders' cases. So the worker pauses the flooder's dispatch queue between
two batches, and the flood waits there.

Invariant: nothing is refused here, and no sender is slowed below `FLOOR_MESSAGES` or `FLOOR_BYTES`
a second for one inbox. A recipient that reads more slowly than that does not slow its senders.
Times are monotonic seconds.

The glossary (docs/reference/glossary.md) defines: case, dispatch queue.
"""

from math import inf
from typing import Final

from router.core.limits.quota import InboxAccount

FLOOR_MESSAGES: Final = 125
FLOOR_BYTES: Final = 4 * 1024 * 1024
"""A sender that stays below both of these rates per second is never paused.

For comparison, a large SAMU (an ambulance call centre) sends 20 small messages a second.
"""
AHEAD_MESSAGES: Final = 200
AHEAD_BYTES: Final = 8 * 1024 * 1024
"""A fast sender is paused once it has this many unread messages or bytes in an inbox.

The same limits apply to the backlog of dead letters and answers that come back from that inbox.
"""
SLOW_PAUSES: Final = 2
SLOW_SECONDS: Final = 10.0
"""How long a very slow recipient is ignored, so that it causes no pauses.

A recipient is very slow if it read less than one batch in each of `SLOW_PAUSES` consecutive pauses.
"""


class Backpressure:
    """Decides for how long one dispatch queue is paused after a batch of messages to one inbox."""

    def __init__(self) -> None:
        self._ends_at = -inf
        self._read_before = 0
        self._slow_pauses: dict[InboxAccount, int] = {}
        self._ignored_until: dict[InboxAccount, float] = {}

    def begin(self, account: InboxAccount, now: float) -> bool:
        """Note that a batch has ended. Return whether it was sent fast enough to need a pause."""
        seconds_at_floor = max(
            account.batch_messages / FLOOR_MESSAGES, account.batch_bytes / FLOOR_BYTES
        )
        self._ends_at = account.batch_began_at + seconds_at_floor
        self._read_before = account.read_messages
        return now < self._ends_at

    def must_wait(self, account: InboxAccount, returned_messages: int, now: float) -> bool:
        """Return whether the pause must continue, given a new measurement of the inbox.

        `returned_messages` is the backlog of messages that come back from the inbox: its dead
        letters, or the recipient's answers.
        """
        read_messages = account.read_messages - self._read_before
        is_ahead = (
            (
                _is_backlog(account.unread_messages, account.unread_bytes)
                or account.is_beyond_half_quota
            )
            and account.is_being_read(now)
            # Otherwise a flooder could slow its victim, by reading the victim's acknowledgements
            # slowly.
            and not account.holds_answers
            and now >= self._ignored_until.get(account, -inf)
            # Once the recipient has read two batches, one more batch still lets the backlog shrink.
            and read_messages < 2 * account.batch_messages
        )
        if not is_ahead:
            self._slow_pauses.pop(account, None)
        if now < self._ends_at:
            mean_bytes = account.batch_bytes // max(1, account.batch_messages)
            return is_ahead or _is_backlog(returned_messages, returned_messages * mean_bytes)
        if is_ahead and read_messages < account.batch_messages:
            self._note_slow_reader(account, now)
        return False

    def _note_slow_reader(self, account: InboxAccount, now: float) -> None:
        self._slow_pauses[account] = self._slow_pauses.get(account, 0) + 1
        if self._slow_pauses[account] >= SLOW_PAUSES:
            self._ignored_until = {
                each: until for each, until in self._ignored_until.items() if until > now
            }
            self._ignored_until[account] = now + SLOW_SECONDS


def _is_backlog(messages: int, size_bytes: int) -> bool:
    return messages >= AHEAD_MESSAGES or size_bytes >= AHEAD_BYTES
