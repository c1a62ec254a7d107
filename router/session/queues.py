"""Which queues this worker reads: pipelines are opened and closed by its assignment (docs/delivery.md#assignment)."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping
from typing import Final

from router.core.assignment import NOBODY, Assignment, Move, QueueConsumers
from router.core.duplicates import DuplicateWindow
from router.core.outcomes import Failure
from router.core.poison import DEAD_LETTERS_LATER_SECONDS
from router.core.waiting import HELD_MAX_SECONDS
from router.names import DEAD_QUEUES
from router.session.channels import Channels
from router.session.flow import Flow
from router.session.pipeline import Pipeline
from router.session.scope import ConnectionScope
from router.session.shared import Source, State

STOPPED_SECONDS: Final = 10.0
"""A healthy broker delivers within milliseconds. If messages wait this long for an idle consumer, it has stopped."""


class Queues:
    """The queues of one vhost, across reconnects. `read` returns their consumers, or None if that is unknown."""

    def __init__(
        self,
        sources: list[Source],
        assignment: Assignment,
        read: Callable[[], Awaitable[Mapping[str, QueueConsumers] | None]],
        prefetch: int,
    ) -> None:
        self._sources = {source.queue: source for source in sources}
        self.assignment, self._read, self._prefetch = assignment, read, prefetch
        self.windows = {queue: DuplicateWindow(time.time()) for queue in self._sources}
        self.hand_overs = 0
        """Queues closed, drained, for another worker."""
        self._seen: Mapping[str, QueueConsumers] = {}

    async def follow(self, scope: ConnectionScope, flow: Flow, channels: Channels) -> None:
        """Read the queues' consumers once, and subscribe or hand over as the assignment says. Raises BrokerError."""
        seen = await self._read()
        self._seen = seen or {}
        for queue, known in flow.pipelines.items():
            known.waiting.knows_vehicles &= self._may_be_active(queue)
        coming: list[Pipeline] = []
        for queue, move in self.assignment.moves(seen, flow.pipelines.keys(), time.monotonic()).items():
            pipeline = flow.pipelines.get(queue)
            if pipeline is not None:
                if pipeline.state is State.OPEN and may_hand_over(pipeline, time.monotonic()):
                    self._hand_over(pipeline, move, scope, channels)
                continue
            pipeline = Pipeline(
                self._sources[queue], flow.shared, self._prefetch, self.windows[queue], channels.isolates
            )
            flow.pipelines[queue] = pipeline
            coming.append(pipeline)
        # All at once: one by one, each answer of the broker would wait behind the messages of the queues before.
        later = [pipeline for pipeline in coming if pipeline.source.queue in DEAD_QUEUES]
        await asyncio.gather(*[scope.spawn(channels.open(each)) for each in coming if each not in later])
        if later and len(later) < len(coming):
            await asyncio.sleep(DEAD_LETTERS_LATER_SECONDS)
        await asyncio.gather(*[scope.spawn(channels.open(each)) for each in later if not flow.shared.stopping])

    async def resume_often(self, flow: Flow, channels: Channels) -> None:
        """Subscribe again where messages wait and the broker no longer delivers them
        (docs/delivery.md#silence-and-alarms)."""
        waited: set[str] = set()
        while True:
            await asyncio.sleep(STOPPED_SECONDS)
            waiting = await channels.waiting_in([queue for queue in flow.pipelines if self._is_starved(flow, queue)])
            for queue in waited & waiting:
                if self._is_starved(flow, queue):
                    channels.restart(flow.pipelines[queue], Failure.DELIVERIES_STOPPED)
            waited = waiting

    def _is_starved(self, flow: Flow, queue: str) -> bool:
        """Return whether this worker may be the queue's active consumer, but has been idle for `STOPPED_SECONDS`."""
        pipeline = flow.pipelines.get(queue)
        if pipeline is None or pipeline.state is not State.OPEN or flow.blocked_since is not None:
            return False
        inputs, idle_since = pipeline.inputs, pipeline.delivered_at
        if idle_since is None or inputs.pending or len(inputs) or inputs.held:
            return False
        return flow.shared.clock() - idle_since >= STOPPED_SECONDS and self._may_be_active(queue)

    def _may_be_active(self, queue: str) -> bool:
        """Return whether the last reading shows no other worker as the queue's active consumer."""
        return self._seen.get(queue, NOBODY).active in (None, self.assignment.me)

    def _hand_over(self, pipeline: Pipeline, move: Move, scope: ConnectionScope, channels: Channels) -> None:
        self.hand_overs += move is not Move.LEAVE
        if move is Move.HAND_OVER:
            self.assignment.handed_over(pipeline.source.queue, time.monotonic())
            scope.spawn(channels.resubscribe(pipeline))
        else:
            scope.spawn(channels.leave(pipeline))


def may_hand_over(pipeline: Pipeline, now: float) -> bool:
    """Return whether a pipeline may be handed over now.

    Wait up to 60 s while messages are held: a hand-over redelivers them, and eight deliveries count as
    poison.
    """
    if not pipeline.inputs.held:
        pipeline.hand_over_by = None
        return True
    if pipeline.hand_over_by is None:
        pipeline.hand_over_by = now + HELD_MAX_SECONDS
    return now >= pipeline.hand_over_by
