"""Keeps a watch's closed days and the broker's copy equal (docs/delivery/history.md#copies).

Each side gets the days that the other has and it lacks, so the history outlives the loss of either.
A day from the broker is taken only after this watch has read all events that it may include.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager, AsyncExitStack
from datetime import date
from math import inf
from typing import Final

from aiormq.abc import AbstractConnection

from clientlib.connect import RPC_TIMEOUT_SECONDS, BrokerRefusal
from router.names import HISTORY, HISTORY_TODAY
from router.tasks import until_one_ends
from storage.database import transaction
from watch.history.calendar import day_of, end_of, first_kept_day
from watch.history.copies import Copy, CopyStream, Weights
from watch.history.coverage import SKEW_SECONDS
from watch.history.tables import DayKey, History

RETRY_SECONDS: Final = 10.0
PASS_SECONDS: Final = 5.0
"""How often the watch looks for days that the broker lacks."""
STAND_BY_SECONDS: Final = 30.0
"""A standby leaves a day to the active watch for this long, so that it is not written twice."""
PAUSE_SECONDS: Final = 0.02
"""The pause after each day, in which the watch can send its notices."""


class DaySync:
    """Decides which days pass between a watch's file and one reading of the broker's stream.

    `origin` is that of this broker, and `sure_at` an epoch time that has surely passed. The methods
    raise sqlite3.Error.
    """

    def __init__(self, history: History, origin: int, sure_at: float) -> None:
        self._history = history
        self._first_day = first_kept_day(sure_at)
        self._origin = origin
        self._on_broker = Weights()
        self._lacking_since: dict[DayKey, float] = {}
        with transaction(history.database):
            history.fold()

    def may_have_unread_events(self, copy: Copy) -> bool:
        """Return whether the watch must catch up with the events before it takes a day."""
        try:
            (day, origin), _ = copy.about()
        except ValueError:
            return False
        read_until = self._history.coverage().looked_at - SKEW_SECONDS
        return origin == self._origin and end_of(day) > read_until

    def take(self, copy: Copy, *, is_on_broker: bool = True) -> None:
        """Take a copy of a day, if it knows more than the file."""
        if not (self._on_broker if is_on_broker else Weights()).note(copy):
            return
        key, weight = copy.about()
        own = Weights(self._history.weights())
        # A copy with fewer messages may still have outages and presence that the file has lost.
        is_longer = key in own and own.lacks(key, (own[key][0], weight[1]))
        if key[0] >= self._first_day and (is_longer or own.lacks(key, weight)):
            try:
                day = copy.day()
            except ValueError:  # then the broker lacks this day, and gets this watch's
                self._on_broker.pop(key, None)
                return
            with transaction(self._history.database):
                self._history.merge(day, self._origin)

    def days_to_give(self, *, is_active: bool, has_dropped: bool) -> list[DayKey]:
        """Return the closed days of which the file knows more than the broker, oldest first.

        If the stream `has_dropped` entries, it is full: an older day would push out a newer one.
        """
        first = min((day for day, _ in self._on_broker), default=date.min)
        open_from = day_of(min(time.time(), self._history.coverage().settled_until))
        now = time.monotonic()
        self._lacking_since = {
            key: self._lacking_since.get(key, now)
            for key, weight in self._history.weights().items()
            if self._on_broker.lacks(key, weight)
            and (key[0] < open_from or key[1] != self._origin)
            and (key[0] >= first or not has_dropped)
        }
        wait_seconds = 0.0 if is_active else STAND_BY_SECONDS
        return sorted(key for key, at in self._lacking_since.items() if now - at >= wait_seconds)

    def give(self, key: DayKey) -> Copy:
        """Return the copy of a day, which the broker is then taken to have."""
        copy = Copy.of_day(self._history.day(key))
        self._on_broker.note(copy)
        return copy


class HistorySharing:
    """Shares the history for the lifetime of one connection.

    A failure of the broker goes to `report`, and stops no other work of the watch. `run` raises the
    errors of the file.
    """

    def __init__(
        self,
        connection: AbstractConnection,
        refusals: Callable[[], AbstractAsyncContextManager[None]],
        new_exchange: Callable[[], DaySync],
        report: Callable[[str], None],
    ) -> None:
        self._connection = connection
        self._refusals = refusals
        self._new_exchange = new_exchange
        self._report = report
        self._is_active = False
        self._caught_up_at = -inf
        self._has_caught_up = asyncio.Event()

    def note_round(self, began: float, is_active: bool) -> None:
        """Note that the watch has read all events from before the monotonic time `began`."""
        self._caught_up_at = began
        self._is_active = is_active
        self._has_caught_up.set()

    async def run(self) -> None:
        """Share until cancelled."""
        await self._catch_up(-inf)
        while True:
            try:
                async with self._refusals(), AsyncExitStack() as channels:
                    await self._share(lambda name: self._open(name, channels))
            except BrokerRefusal as error:
                self._report(
                    f"has no copy on the broker; `hubex topology apply` makes its streams ({error})"
                )
            await asyncio.sleep(RETRY_SECONDS)

    async def _catch_up(self, moment: float) -> None:
        """Wait until the watch has read all events from before a monotonic time."""
        while self._caught_up_at <= moment:
            self._has_caught_up.clear()
            await self._has_caught_up.wait()

    async def _open(self, name: str, channels: AsyncExitStack) -> CopyStream:
        channel = await self._connection.channel(timeout=RPC_TIMEOUT_SECONDS, on_return_raises=True)
        channels.push_async_callback(channel.close)
        return CopyStream(channel, name)

    async def _share(self, open_stream: Callable[[str], Awaitable[CopyStream]]) -> None:
        exchange = self._new_exchange()

        async def take(copy: Copy, written_at: float, *, is_on_broker: bool = True) -> None:
            if exchange.may_have_unread_events(copy):
                await self._catch_up(written_at)
            exchange.take(copy, is_on_broker=is_on_broker)
            await asyncio.sleep(PAUSE_SECONDS)

        stream = await open_stream(HISTORY)
        async for copy in stream.read_all():
            await take(copy, stream.ended_at)
        for copy in await (await open_stream(HISTORY_TODAY)).last_open_days():
            await take(copy, time.monotonic(), is_on_broker=False)
        self._report("")

        async def follow() -> None:
            while True:
                for copy in await stream.read_on():
                    await take(copy, time.monotonic())

        async def give() -> None:
            while True:
                due = exchange.days_to_give(
                    is_active=self._is_active, has_dropped=stream.has_dropped
                )
                for key in due:
                    await stream.write(exchange.give(key))
                    await asyncio.sleep(PAUSE_SECONDS)
                await asyncio.sleep(PASS_SECONDS)

        await until_one_ends(follow(), give())
