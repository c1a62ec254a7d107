"""Keeps a watch's history and the broker's copy equal (docs/delivery/watch.md#the-history).

Each side gets the days that the other has and it lacks, so the history outlives the loss of either.
A day from the broker is taken only after this watch has read all events that it may include. A
checkpoint can be taken at any time, because it says which batches it includes.
"""

import asyncio
import time
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, suppress
from datetime import timedelta
from math import inf
from typing import Final

from aiormq.abc import AbstractChannel, AbstractConnection

from clientlib.connect import RPC_TIMEOUT_SECONDS, BrokerRefusal
from router.names import HISTORY, HISTORY_TODAY
from router.tasks import until_one_ends
from storage.database import transaction
from watch.history.calendar import day_of, first_kept_day
from watch.history.copies import Copy, CopyStream, heaviest
from watch.history.days import Weight
from watch.history.tables import Checkpoint, DayKey
from watch.process.store import Store

LOOK_SECONDS: Final = 10.0
RETRY_SECONDS: Final = 10.0
PASS_SECONDS: Final = 5.0
"""How often the active watch writes a checkpoint while messages pass: the lag of a backup."""
IDLE_CHECKPOINT_SECONDS: Final = 60.0
ADOPT_SECONDS: Final = 30.0
"""How often a standby takes a checkpoint. It counts the same events, so it seldom needs one."""
STAND_BY_SECONDS: Final = 30.0
"""A standby leaves a day to the active watch for this long, so that it is not written twice."""
PAUSE_SECONDS: Final = 0.02
"""The pause after each day, in which the watch can send its notices."""
_UNKNOWN: Final[Weight] = (-1, 0)


class Sharing:
    """Shares the history for the lifetime of one connection.

    A failure of the broker goes to `report`, and stops no other work of the watch. The methods
    raise the errors of `Store`.
    """

    def __init__(
        self,
        connection: AbstractConnection,
        refusals: Callable[[], AbstractAsyncContextManager[None]],
        store: Store,
        report: Callable[[str], None],
    ) -> None:
        self._connection = connection
        self._refusals = refusals
        self._store = store
        self._report = report
        self._channels: list[AbstractChannel] = []
        self._checkpoints: CopyStream | None = None
        self._is_active = False
        self._caught_up_at = -inf
        self._on_broker: dict[DayKey, Weight] = {}
        self._offered: dict[DayKey, tuple[float, Copy]] = {}
        """The broker's days that are yet to be looked at, and when each came (monotonic)."""
        self._lacking_since: dict[DayKey, float] = {}
        self._last_checkpoint: Copy | None = None
        self._checkpoint_at = -inf
        self._checkpoint_messages = -1

    def note_round(self, began: float, is_active: bool) -> None:
        """Note that the watch has read all events from before the monotonic time `began`."""
        self._caught_up_at = began
        self._is_active = is_active

    async def look(self) -> None:
        """Take the broker's last checkpoint. Call this before the first event is read."""
        self._checkpoints = None
        try:
            async with self._refusals(), asyncio.timeout(LOOK_SECONDS):
                stream = await self._open(HISTORY_TODAY)
                self._last_checkpoint = next(reversed(await stream.read_all()), None)
        except BrokerRefusal as error:
            self._fail(error)
            return
        self._checkpoints = stream
        self._adopt()

    async def run(self) -> None:
        """Share until cancelled."""
        while True:
            if self._checkpoints is not None:
                try:
                    async with self._refusals():
                        await self._share(self._checkpoints)
                except BrokerRefusal as error:
                    self._fail(error)
            while self._channels:
                with suppress(BrokerRefusal):
                    async with self._refusals():
                        await self._channels.pop().close()
            await asyncio.sleep(RETRY_SECONDS)
            await self.look()

    def _fail(self, error: BrokerRefusal) -> None:
        self._report(
            f"has no copy on the broker; `hubex topology apply` makes its streams ({error})"
        )

    async def _open(self, name: str) -> CopyStream:
        channel = await self._connection.channel(timeout=RPC_TIMEOUT_SECONDS, on_return_raises=True)
        self._channels.append(channel)
        return CopyStream(channel, name)

    async def _share(self, checkpoints: CopyStream) -> None:
        closed_days = await self._open(HISTORY)
        self._on_broker = {}
        self._note_days(await closed_days.read_all())
        self._report("")

        async def follow_days() -> None:
            while True:
                self._note_days(await closed_days.read_on())

        async def follow_checkpoints() -> None:
            while True:
                for copy in await checkpoints.read_on():
                    self._last_checkpoint = None if self._is_active else copy

        async def exchange() -> None:
            while self._caught_up_at == -inf:  # noqa: ASYNC110
                await asyncio.sleep(10 * PAUSE_SECONDS)
            while True:
                if self._is_active or time.monotonic() - self._checkpoint_at > ADOPT_SECONDS:
                    self._adopt()
                await self._take_days()
                await self._give_days(closed_days)
                if self._is_active and (checkpoint := self._checkpoint_if_due()):
                    await checkpoints.write(checkpoint)
                await asyncio.sleep(PASS_SECONDS)

        await until_one_ends(follow_days(), follow_checkpoints(), exchange())

    # ---- closed days -----------------------------------------------------------------------------

    def _note_days(self, copies: list[Copy]) -> None:
        for key, copy in heaviest(copies).items():
            _, weight = copy.about()
            if weight >= self._on_broker.get(key, _UNKNOWN):
                self._on_broker[key] = weight
                self._offered[key] = time.monotonic(), copy

    async def _take_days(self) -> None:
        own = self._store.history.weights()
        first_day = first_kept_day(time.time())
        for key in sorted(self._offered, reverse=True):
            came_at, copy = self._offered[key]
            if came_at >= self._caught_up_at:
                continue
            del self._offered[key]
            if key[0] >= first_day and copy.about()[1] > own.get(key, _UNKNOWN):
                try:
                    day = copy.day()
                except ValueError:  # then the broker lacks this day, and gets this watch's
                    del self._on_broker[key]
                    continue
                with transaction(self._store.database):
                    self._store.history.merge(day)
                await asyncio.sleep(PAUSE_SECONDS)

    def _unshared(self) -> dict[DayKey, Weight]:
        """Return the days of which this watch knows more than `hub.history`."""
        with transaction(self._store.database):
            self._store.history.fold()
        weights = self._store.history.weights()
        return {key: it for key, it in weights.items() if it > self._on_broker.get(key, _UNKNOWN)}

    async def _give_days(self, stream: CopyStream) -> None:
        today = day_of(time.time())
        origin = self._store.position().directory_origin or 0
        now = time.monotonic()
        closed = [key for key in self._unshared() if key[0] < today or key[1] != origin]
        self._lacking_since = {key: self._lacking_since.get(key, now) for key in closed}
        for key in sorted(closed):
            if self._is_active or now - self._lacking_since[key] > STAND_BY_SECONDS:
                day = self._store.history.day(key)
                await stream.write(Copy.of_day(day))
                self._on_broker[key] = max(day.weight, self._on_broker.get(key, _UNKNOWN))
                await asyncio.sleep(PAUSE_SECONDS)

    # ---- checkpoints -----------------------------------------------------------------------------

    def _adopt(self) -> None:
        copy = self._last_checkpoint
        self._last_checkpoint = None
        if copy is None:
            return
        try:
            checkpoint = copy.checkpoint()
        except ValueError:  # the next one replaces it
            return
        with transaction(self._store.database):
            self._store.history.adopt(checkpoint)
        self._checkpoint_at = time.monotonic()

    def _checkpoint_if_due(self) -> Copy | None:
        history = self._store.history
        yesterday = day_of(time.time()) - timedelta(1)
        open_days = {key: it for key, it in self._unshared().items() if key[0] >= yesterday}
        messages = sum(messages for messages, _ in open_days.values())
        is_recent = time.monotonic() - self._checkpoint_at < IDLE_CHECKPOINT_SECONDS
        if is_recent and messages == self._checkpoint_messages:
            return None
        self._checkpoint_at = time.monotonic()
        self._checkpoint_messages = messages
        return Copy.of_checkpoint(Checkpoint(list(map(history.day, open_days)), history.coverage()))
