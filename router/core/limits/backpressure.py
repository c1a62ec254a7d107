"""Slows a flooding client down to its recipient's pace (docs/delivery/limits.md#backpressure).

The hub can forward faster than a recipient reads. A flood would then pile up in the recipient's
inbox, in front of other senders' cases. So the worker pauses the flooder's dispatch queue between
two batches, and the flood waits there.

Invariant: nothing is refused here, positions cause no pause, and no client is slowed below
`FLOOR_MESSAGES` or `FLOOR_BYTES` a second for one inbox.
"""

from typing import Final

from router.core.limits.quota import InboxAccount

FLOOR_MESSAGES: Final = 125
FLOOR_BYTES: Final = 4 * 1024 * 1024
"""A client that stays below both of these rates per second is never paused.

For comparison, a large SAMU (an ambulance call centre) sends 20 small messages a second.
"""
AHEAD_MESSAGES: Final = 200
AHEAD_BYTES: Final = 8 * 1024 * 1024
"""A fast client is paused once it has this many unread messages or bytes in an inbox.

The same limits apply to the backlog of dead letters and answers that come back from that inbox.
"""


def latest_resume_at(account: InboxAccount) -> float:
    """Return the monotonic time at which the account's batch would have ended at the floor rates.

    The pause after that batch ends then at the latest.
    """
    batch = account.batch
    seconds = max(batch.normal_messages / FLOOR_MESSAGES, batch.normal_bytes / FLOOR_BYTES)
    return batch.began_at + seconds


def is_ahead(account: InboxAccount, returned_messages: int) -> bool:
    """Return whether the client is so far ahead of its recipient that its pause must go on.

    `returned_messages` is the backlog of messages that come back from the inbox: its dead letters,
    or the recipient's answers. Unless that backlog is large, the result is False for an inbox
    without a consumer, and for an `ack` or `info` inbox.
    """
    mean_bytes = account.batch.normal_bytes // max(1, account.batch.normal_messages)
    if _is_backlog(returned_messages, returned_messages * mean_bytes):
        return True
    # Waiting for an absent recipient would not help. Answers never wait for their recipient, or a
    # flooder could slow its victim by reading the victim's acknowledgements slowly.
    if not account.has_consumer or account.holds_answers:
        return False
    is_near_quota = 2 * account.unread_bytes >= account.quota_bytes
    return is_near_quota or _is_backlog(account.unread_messages, account.unread_bytes)


def _is_backlog(messages: int, size_bytes: int) -> bool:
    return messages >= AHEAD_MESSAGES or size_bytes >= AHEAD_BYTES
