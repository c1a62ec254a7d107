"""Opens and closes pipelines so that this worker consumes the queues that are assigned to it.

See docs/delivery/workers.md#assignment.
"""

import asyncio
import math
import time
from collections.abc import Mapping
from typing import Final

from router.broker.statistics import Statistics
from router.core.assignment import NOBODY, Assignment, Move, QueueConsumers
from router.core.publishing.duplicates import DuplicateWindow
from router.core.publishing.outcomes import BrokerFailure
from router.core.publishing.waiting import HELD_MAX_SECONDS
from router.core.routing.decisions import Rules
from router.core.routing.poison import DEAD_LETTERS_LATER_SECONDS
from router.names import DEAD_QUEUES, UNKNOWN_QUEUE
from router.session.channels import Channels
from router.session.flow import Flow
from router.session.pipeline import Pipeline
from router.session.scope import ConnectionScope
from router.session.shared import PipelineState, SourceQueue, groups_of, sources_of

STOPPED_SECONDS: Final = 10.0
"""How long messages may wait for an idle consumer before deliveries count as stopped.

A healthy broker delivers within milliseconds.
"""
SHARED_PREFETCH_TIMES: Final = 8
"""The prefetch of a queue that clients share, as a multiple of that of a client's own queue."""
PREFETCH_MAX: Final = 2000
"""The largest prefetch that a quorum queue allows."""


class Queues:
    """Tracks which queues of one vhost this worker consumes. The object outlives reconnects."""

    def __init__(self, assignment: Assignment, statistics: Statistics, prefetch: int) -> None:
        self.assignment = assignment
        self._statistics = statistics
        self._prefetch = prefetch
        self._sources: dict[str, SourceQueue] = {}
        self._sources_from: Rules | None = None
        """The rules that `_sources` was built from."""
        self._started_at = time.time()
        self.windows: dict[str, DuplicateWindow] = {}
        self.hand_overs = 0
        """The number of times that a queue was drained and closed for another worker to take."""
        self._seen: Mapping[str, QueueConsumers] = {}
        self._listed_at = -math.inf
        self._workers: int | None = None

    async def follow(self, scope: ConnectionScope, flow: Flow, channels: Channels) -> None:
        """Subscribe to queues or hand them over, as the assignment requires. Raises BrokerError."""
        self._follow_directory(flow.shared.rules)
        await self._notice_changes(flow, channels)
        for queue, pipeline in flow.pipelines.items():
            pipeline.is_removed = queue not in self._sources
            if pipeline.is_removed and pipeline.state is PipelineState.OPEN:
                scope.spawn(channels.leave(pipeline))
        if self.assignment.needs_listing(time.monotonic()):
            await self._carry_out_assignment(scope, flow, channels)

    def _follow_directory(self, rules: Rules) -> None:
        """Update the set of queues to consume from the directory's list of senders."""
        if self._sources_from is rules:
            return
        self._sources_from = rules
        sources = sources_of(client.dispatch_queue for client in rules.directory.senders)
        if {source.queue for source in sources} != self._sources.keys():
            self._sources = {source.queue: source for source in sources}
            self.windows = {
                queue: self.windows.get(queue) or DuplicateWindow(self._started_at)
                for queue in self._sources
            }
            self.assignment.regroup(groups_of(sources), time.monotonic())

    async def _notice_changes(self, flow: Flow, channels: Channels) -> None:
        """Notify the assignment if a worker came or left, or if this worker took over a queue."""
        workers = await channels.count_workers()
        has_new_count = workers is not None and workers != self._workers
        if has_new_count or (self.assignment.is_calm and self._has_taken_over(flow)):
            self.assignment.note_change(time.monotonic())
        self._workers = workers or self._workers

    def _has_taken_over(self, flow: Flow) -> bool:
        """Return whether another worker's queue has delivered here since consumers were listed."""
        return any(
            pipeline.delivered_at is not None
            and pipeline.delivered_at > self._listed_at
            and queue != UNKNOWN_QUEUE
            and not self.assignment.owns(queue)
            for queue, pipeline in flow.pipelines.items()
        )

    async def _carry_out_assignment(
        self, scope: ConnectionScope, flow: Flow, channels: Channels
    ) -> None:
        """List the queues' consumers, then open and close pipelines to match the assignment.

        Raises BrokerError.
        """
        self._listed_at = time.monotonic()
        seen = await self._statistics.consumers()
        self._seen = seen or {}
        for queue, known in flow.pipelines.items():
            known.waiting.knows_vehicles &= self._may_be_active(queue)
        new_pipelines: list[Pipeline] = []
        for queue, move in self.assignment.moves(
            seen, flow.pipelines.keys(), time.monotonic()
        ).items():
            pipeline = flow.pipelines.get(queue)
            if pipeline is not None:
                if pipeline.state is PipelineState.OPEN and may_hand_over(
                    pipeline, time.monotonic()
                ):
                    self._hand_over(pipeline, move, scope, channels)
                continue
            source = self._sources[queue]
            prefetch = self._prefetch_of(source)
            pipeline = Pipeline(
                source, flow.shared, prefetch, self.windows[queue], channels.isolates
            )
            flow.pipelines[queue] = pipeline
            new_pipelines.append(pipeline)

        # Open the pipelines concurrently. Opened one by one, each would wait for the broker's
        # answers behind the deliveries of those before it. Dead-letter queues are opened last.
        dead_letter = [
            pipeline for pipeline in new_pipelines if pipeline.source.queue in DEAD_QUEUES
        ]
        await asyncio.gather(
            *[
                scope.spawn(channels.open_or_restart(each))
                for each in new_pipelines
                if each not in dead_letter
            ]
        )
        if dead_letter and len(dead_letter) < len(new_pipelines):
            await asyncio.sleep(DEAD_LETTERS_LATER_SECONDS)
        await asyncio.gather(
            *[scope.spawn(channels.open(each)) for each in dead_letter if not flow.shared.stopping]
        )

    def _prefetch_of(self, source: SourceQueue) -> int:
        if source.client_id is not None:
            return self._prefetch
        return min(SHARED_PREFETCH_TIMES * self._prefetch, PREFETCH_MAX)

    async def resume_often(self, flow: Flow, channels: Channels) -> None:
        """Restart each pipeline whose queue has ready messages but has stopped delivering them.

        This runs until cancelled (docs/delivery/failures.md#silence-and-alarms).
        """
        waited: set[str] = set()
        while True:
            await asyncio.sleep(STOPPED_SECONDS)
            waiting = await channels.waiting_in(
                [queue for queue in flow.pipelines if self._is_starved(flow, queue)]
            )
            for queue in waited & waiting:
                if self._is_starved(flow, queue):
                    channels.restart(flow.pipelines[queue], BrokerFailure.DELIVERIES_STOPPED)
            waited = waiting

    def _is_starved(self, flow: Flow, queue: str) -> bool:
        """Return whether this worker may be the active consumer, but has had no work for too long.

        The limit is `STOPPED_SECONDS`. The answer is no during a resource alarm, and before the
        channel's first delivery.
        """
        pipeline = flow.pipelines.get(queue)
        if (
            pipeline is None
            or pipeline.state is not PipelineState.OPEN
            or flow.blocked_since is not None
        ):
            return False
        inputs = pipeline.inputs
        idle_since = pipeline.delivered_at
        if idle_since is None or inputs.pending or len(inputs) or inputs.held:
            return False
        return flow.shared.clock() - idle_since >= STOPPED_SECONDS and self._may_be_active(queue)

    def _may_be_active(self, queue: str) -> bool:
        """Return whether the last consumer list shows no other worker as active on the queue."""
        return self._seen.get(queue, NOBODY).active in (None, self.assignment.me)

    def _hand_over(
        self, pipeline: Pipeline, move: Move, scope: ConnectionScope, channels: Channels
    ) -> None:
        self.hand_overs += move is not Move.LEAVE
        if move is Move.HAND_OVER:
            self.assignment.handed_over(pipeline.source.queue, time.monotonic())
            scope.spawn(channels.resubscribe(pipeline))
        else:
            scope.spawn(channels.leave(pipeline))


def may_hand_over(pipeline: Pipeline, now: float) -> bool:
    """Return whether a pipeline's queue may be handed to another worker now.

    While messages are held, the answer is no for up to 60 s: a hand-over redelivers them, and a
    message that is delivered eight times counts as poison.
    """
    if not pipeline.inputs.held:
        pipeline.hand_over_by = None
        return True
    if pipeline.hand_over_by is None:
        pipeline.hand_over_by = now + HELD_MAX_SECONDS
    return now >= pipeline.hand_over_by
