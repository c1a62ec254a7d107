"""Measures the queues in which senders have quotas (docs/delivery/limits.md#quota).

A dispatch queue is paused while the inbox of its next message is measured, and for as long after
that as backpressure requires. A failed measurement never causes a message to be refused.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, Final

from msgspec.structs import replace

from router import names
from router.broker.listings import ReadyMessages
from router.core.limits import backpressure
from router.core.limits.quota import (
    CROWDED_SHARE,
    WARNING_RATIO,
    Batch,
    InboxAccount,
    QueueMeasurement,
    Quotas,
    Use,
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
STATISTICS_AGE_SECONDS: Final = 15.0
"""The management API's figures are at most this old, while the broker is well."""

AskDepth = Callable[[str, str, float], Awaitable[QueueMeasurement | None]]
"""A function that measures a queue, given its vhost, its name and a timeout in seconds.

It returns None if the broker does not answer.
"""
AskStatistics = Callable[[str, str], Awaitable[ReadyMessages]]
"""A function that asks the management API about a queue, given its vhost and its name."""


class Measuring:
    """Keeps the quotas of one session up to date.

    `rules` returns the rules in force, and `spawn` starts a task in the background.
    """

    def __init__(
        self,
        quotas: Quotas,
        rules: Callable[[], Rules],
        ask_depth: AskDepth,
        ask_statistics: AskStatistics,
        observer: Observer,
        spawn: Callable[[Coroutine[Any, Any, None]], object],
    ) -> None:
        self._quotas = quotas
        self._rules = rules
        self._ask_depth = ask_depth
        self._ask_statistics = ask_statistics
        self._observer = observer
        self._statistics: dict[tuple[str, str], _Statistics] = {}
        """What is known of each inbox that was measured, by vhost and inbox."""
        self._spawn = spawn
        self._warned: set[Use] = set()
        self.used_ratios: dict[Use, float] = {}
        """The fraction of each quota in use, at the last refresh or warning."""
        self.floods: set[Use] = set()
        """The senders that flooded an inbox at the last refresh."""

    async def after_batch(self, account: InboxAccount, may_slow_down: bool) -> None:
        """Measure an inbox for a paused dispatch queue, and return when that queue may resume."""
        resume_at = backpressure.latest_resume_at(account)
        await self._measure([account])
        while may_slow_down and time.monotonic() < resume_at and await self._is_ahead(account):
            await asyncio.sleep(PAUSE_CHECK_SECONDS)
            await self._measure([account])
        account.batch = Batch(time.monotonic())
        # A flood can use a whole quota between two refreshes, and the warning must come before the
        # first refusal.
        for party, ratio in account.used_ratios.items():
            if ratio >= WARNING_RATIO:
                use = Use(account.client, party, account.inbox)
                self.used_ratios[use] = ratio
                self._warn_once(use, ratio)

    async def refresh_often(self) -> None:
        """Periodically measure the queues with many waiting messages, until cancelled.

        This keeps a quota up to date even when its sender has stopped sending.
        """
        while True:
            await asyncio.sleep(REFRESH_SECONDS)
            await self._refresh()

    async def count_without_positions_often(self) -> None:
        """Periodically find the cases that have overtaken a backlog of positions, until cancelled.

        Only the management API counts an inbox by priority. Its figures are old, so they are
        compared with what each client had published before the broker made them.
        """
        while True:
            accounts = [each for each in self._quotas.accounts_to_measure() if each.unread_bytes]
            earlier = {account: account.snapshot() for account in accounts}
            await asyncio.sleep(STATISTICS_AGE_SECONDS)
            for (vhost, inbox), of_inbox in _by_inbox(accounts).items():
                ready = await self._ask_statistics(vhost, inbox)
                if ready.normal_messages is not None:
                    for account in of_inbox:
                        account.counted_without_positions(earlier[account], ready.normal_messages)

    async def has_delayed(self, vhost: str, inbox: str) -> bool:
        """Return whether an inbox held back nacked messages a few seconds ago."""
        return (await self._ask_statistics(vhost, inbox)).delayed > 0

    async def _refresh(self) -> None:
        quotas = self._quotas
        for accounts in _by_inbox(quotas.accounts_to_measure()).values():
            await self._measure(accounts)

        if quotas.has_parked:
            depth = await self._ask_depth(self._rules().vhost, names.PARKED, ANSWER_SECONDS)
            if depth is not None:
                quotas.parking_measured(depth, time.monotonic())
        quotas.forget_idle(time.monotonic())

        clients = self._rules().directory.routes.clients.values()
        self.floods = quotas.floods(time.monotonic(), {each.id for each in clients if each.test})
        self.used_ratios = quotas.used_ratios()
        high = {use: ratio for use, ratio in self.used_ratios.items() if ratio >= WARNING_RATIO}
        self._warned &= high.keys()
        for use, ratio in high.items():
            self._warn_once(use, ratio)

    def _warn_once(self, use: Use, ratio: float) -> None:
        if use not in self._warned:
            self._warned.add(use)
            self._observer.quota_warning(use, ratio)

    async def _is_ahead(self, account: InboxAccount) -> bool:
        """Return whether backpressure must keep a client paused, whose inbox was just measured."""
        # Each message of a flood may come back to the hub, as a dead letter or as its recipient's
        # acknowledgement.
        returning = [names.DEAD_INBOX]
        if not account.holds_answers:
            returning.append(names.dispatch_queue(names.reader_of(account.inbox)))
        depths = [
            await self._ask_depth(account.vhost, queue, ANSWER_SECONDS) for queue in returning
        ]
        returned_messages = max(depth.messages if depth else 0 for depth in depths)
        return backpressure.is_ahead(account, returned_messages)

    async def _measure(self, accounts: list[InboxAccount]) -> None:
        """Measure one inbox, and update `accounts`, which must all belong to that inbox."""
        vhost = accounts[0].vhost
        inbox = accounts[0].inbox
        snapshots = [account.snapshot() for account in accounts]
        depth = await self._ask_depth(vhost, inbox, ANSWER_SECONDS)
        if depth is not None:
            depth = self._with_statistics(vhost, inbox, depth)
        for account, snapshot in zip(accounts, snapshots, strict=True):
            account.measured(snapshot, depth, time.monotonic())

    def _with_statistics(self, vhost: str, inbox: str, depth: QueueMeasurement) -> QueueMeasurement:
        """Add an inbox's delayed messages and, if it has a backlog, its size and its positions.

        Only the management API reports them, and it is slow. So the request runs in the
        background, at most once in `REFRESH_SECONDS`, and this method uses the previous answer.
        """
        rules = self._rules()
        now = time.monotonic()
        known = self._statistics.setdefault((vhost, inbox), _Statistics())
        delayed = known.ready.delayed
        most_bytes = (depth.messages + delayed) * rules.max_message_bytes
        may_be_crowded = most_bytes >= CROWDED_SHARE * rules.limits.inbox_bytes
        has_backlog = may_be_crowded or depth.messages >= backpressure.AHEAD_MESSAGES
        is_old = now - known.asked_at > STATISTICS_AGE_SECONDS
        # Even an old count of delayed messages stays, or a slow sender's would pass for read.
        if not delayed and (is_old or not has_backlog):
            known.ready = ReadyMessages()
        ready = known.ready

        # An inbox whose consumer nacks everything looks empty.
        may_hold_messages = has_backlog or delayed or depth.consumers
        if may_hold_messages and not known.is_asking and now - known.asked_at >= REFRESH_SECONDS:
            known.asked_at = now
            known.is_asking = True
            self._spawn(self._renew(known, vhost, inbox))
        size_bytes = min(ready.size_bytes, most_bytes)
        return replace(depth, size_bytes=size_bytes, positions=ready.positions, delayed=delayed)

    async def _renew(self, known: _Statistics, vhost: str, inbox: str) -> None:
        try:
            known.ready = await self._ask_statistics(vhost, inbox)
        finally:
            known.is_asking = False


def _by_inbox(accounts: list[InboxAccount]) -> dict[tuple[str, str], list[InboxAccount]]:
    """Group accounts by their vhost and inbox, so that each inbox is measured once."""
    groups: dict[tuple[str, str], list[InboxAccount]] = {}
    for account in accounts:
        groups.setdefault((account.vhost, account.inbox), []).append(account)
    return groups


class _Statistics:
    """The management API's last answer about an inbox, and whether a request is under way."""

    def __init__(self) -> None:
        self.ready = ReadyMessages()
        self.asked_at = float("-inf")
        self.is_asking = False
