"""Measures the queues in which senders have quotas (docs/delivery.md#quota).

A dispatch queue is paused while the inbox of its next message is measured, and for as long after
that as backpressure requires. A failed measurement never causes a message to be refused.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import Final

from msgspec.structs import replace

from router import names
from router.core.limits.backpressure import Backpressure
from router.core.limits.quota import (
    CROWDED_SHARE,
    WARNING_RATIO,
    InboxAccount,
    QueueMeasurement,
    Quotas,
)
from router.core.routing.decisions import Rules
from router.session.shared import Observer

ANSWER_SECONDS: Final = 1.0
"""The longest time for which a sender's messages wait for one answer of the broker."""
PAUSE_CHECK_SECONDS: Final = 0.05
"""The interval between two measurements while backpressure pauses a dispatch queue."""
REFRESH_SECONDS: Final = 5.0
"""The interval between background measurements of a queue with many waiting messages.

The management API does not update its figures more often.
"""

AskDepth = Callable[[str, str, float], Awaitable[QueueMeasurement | None]]
"""A function that measures a queue, given its vhost, its name and a timeout in seconds.

It returns None if the broker does not answer.
"""
AskBytes = Callable[[str, str], Awaitable[int]]
"""A function that returns the bytes of a queue's ready messages, given its vhost and its name.

The figure is a few seconds old, and 0 if it is unknown.
"""


class Measuring:
    """Keeps the quotas of one session up to date. `rules` returns the rules in force."""

    def __init__(
        self,
        quotas: Quotas,
        rules: Callable[[], Rules],
        ask_depth: AskDepth,
        ask_bytes: AskBytes,
        observer: Observer,
    ) -> None:
        self._quotas = quotas
        self._rules = rules
        self._ask_depth = ask_depth
        self._ask_bytes = ask_bytes
        self._observer = observer
        self._sizes: dict[tuple[str, str], _InboxSize] = {}
        """The last known size of each inbox that may be crowded, by vhost and inbox."""
        self._warned: set[tuple[str, str]] = set()
        self.used_ratios: dict[tuple[str, str], float] = {}
        """The fraction of each quota in use, by sender and queue, at the last refresh or warning.
        """

    async def after_batch(self, account: InboxAccount, backpressure: Backpressure | None) -> None:
        """Measure an inbox for a paused dispatch queue, and return when that queue may resume."""
        if backpressure is None or not backpressure.begin(account, time.monotonic()):
            await self._measure([account])
        else:
            while await self._must_wait(account, backpressure):  # noqa: ASYNC110 (the broker has no event for it)
                await asyncio.sleep(PAUSE_CHECK_SECONDS)
        account.begin_batch(time.monotonic())
        # A flood can use a whole quota between two refreshes, and the warning must come before the
        # first refusal.
        if account.used_ratio >= WARNING_RATIO:
            self.used_ratios[account.sender, account.inbox] = account.used_ratio
            self._warn_once(account.sender, account.inbox, account.used_ratio)

    async def refresh_often(self) -> None:
        """Periodically measure the queues with many waiting messages, until cancelled.

        This keeps a quota up to date even when its sender has stopped sending.
        """
        while True:
            await asyncio.sleep(REFRESH_SECONDS)
            await self._refresh()

    async def _refresh(self) -> None:
        quotas = self._quotas
        rules = self._rules()
        by_inbox: dict[tuple[str, str], list[InboxAccount]] = {}
        for account in quotas.accounts_to_measure(rules.limits):
            # Skip busy accounts: a message that is stored but not yet confirmed would falsify the
            # count, and they are measured after each batch anyway.
            if time.monotonic() - account.admitted_at < ANSWER_SECONDS:
                continue
            by_inbox.setdefault((account.vhost, account.inbox), []).append(account)
        for accounts in by_inbox.values():
            await self._measure(accounts)

        if quotas.has_parked:
            depth = await self._ask_depth(rules.vhost, names.PARKED, ANSWER_SECONDS)
            if depth is not None:
                quotas.parking_measured(depth, time.monotonic())
        quotas.forget_idle(time.monotonic())

        self.used_ratios = quotas.used_ratios()
        high = {key: ratio for key, ratio in self.used_ratios.items() if ratio >= WARNING_RATIO}
        self._warned &= high.keys()
        for (sender, queue), ratio in high.items():
            self._warn_once(sender, queue, ratio)

    def _warn_once(self, sender: str, queue: str, ratio: float) -> None:
        if (sender, queue) not in self._warned:
            self._warned.add((sender, queue))
            self._observer.quota_warning(sender, queue, ratio)

    async def _must_wait(self, account: InboxAccount, backpressure: Backpressure) -> bool:
        """Measure the inbox again, and return whether backpressure must keep the sender paused."""
        await self._measure([account])
        # Each message of a flood may come back to the hub, as a dead letter or as its recipient's
        # acknowledgement.
        returning = [names.DEAD_INBOX]
        if not account.holds_answers:
            returning.append(names.dispatch_queue(names.reader_of(account.inbox)))
        depths = [
            await self._ask_depth(account.vhost, queue, ANSWER_SECONDS) for queue in returning
        ]
        returned_messages = max(depth.messages if depth else 0 for depth in depths)
        return backpressure.must_wait(account, returned_messages, time.monotonic())

    async def _measure(self, accounts: list[InboxAccount]) -> None:
        """Measure one inbox, and update `accounts`, which must all belong to that inbox."""
        vhost = accounts[0].vhost
        inbox = accounts[0].inbox
        snapshots = [account.snapshot() for account in accounts]
        depth = await self._ask_depth(vhost, inbox, ANSWER_SECONDS)
        if depth is not None:
            depth = replace(depth, size_bytes=self._last_known_bytes(vhost, inbox, depth.messages))
        for account, snapshot in zip(accounts, snapshots, strict=True):
            account.measured(snapshot, depth, time.monotonic())

    def _last_known_bytes(self, vhost: str, inbox: str, messages: int) -> int:
        """Return the bytes that all senders have in an inbox, or 0 if it is certainly not crowded.

        Only the management API reports bytes, and it is slow. So the request runs in the
        background, at most once in `REFRESH_SECONDS`, and this method returns the previous answer.
        """
        rules = self._rules()
        now = time.monotonic()
        most_bytes = messages * rules.max_message_bytes
        if most_bytes < CROWDED_SHARE * rules.limits.inbox_bytes:
            self._sizes.pop((vhost, inbox), None)
            return 0
        size = self._sizes.setdefault((vhost, inbox), _InboxSize())
        if size.request is not None and size.request.done():
            size.size_bytes = size.request.result()
            size.request = None
        if size.request is None and now - size.asked_at >= REFRESH_SECONDS:
            size.asked_at = now
            size.request = asyncio.ensure_future(self._ask_bytes(vhost, inbox))
        return min(size.size_bytes, most_bytes)


class _InboxSize:
    """The management API's last answer about an inbox, and the request that is under way."""

    def __init__(self) -> None:
        self.size_bytes = 0
        self.asked_at = float("-inf")
        self.request: asyncio.Future[int] | None = None
