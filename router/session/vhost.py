"""Runs one vhost's session: connect, work, and after a failure back off and connect again.

Invariant: a session subscribes only after the broker has confirmed a probe message. If a connection
fails, both are aborted and the broker redelivers the unsettled messages. The session is ready once
each queue is consumed by the worker that it is assigned to, or after `SETTLING_MAX_SECONDS`.
"""

import asyncio
import contextlib
import ssl
import time
from collections.abc import Callable
from typing import Final

from yarl import URL

from router.broker.backoff import Backoff
from router.broker.connection import PersistentLink
from router.broker.statistics import Statistics
from router.core.assignment import Assignment
from router.core.limits.quota import Quotas, Use
from router.core.publishing.outcomes import BrokerFailure, CircuitBreaker, Outcome
from router.core.publishing.outputs import Output
from router.core.routing.crash_markers import CrashMarkers
from router.core.routing.decisions import Rules
from router.errors import BrokerError
from router.session.connections import Connections, Settings
from router.session.flow import Flow
from router.session.measuring import Measuring
from router.session.other_vhosts import OtherVhosts
from router.session.pipeline import Pipeline
from router.session.queues import Queues
from router.session.scope import ConnectionScope
from router.session.shared import Observer, PipelineState, SessionState
from router.tasks import TaskScope

FOLLOW_SECONDS: Final = 1.0
"""The interval at which a session checks whether the workers or the clients have changed."""
SETTLING_MAX_SECONDS: Final = 5.0
"""The time after which a session reports ready even if queues may still move between workers.

Without this limit, a worker that is down would keep the others from becoming ready.
"""
FORGET_SECONDS: Final = 60
"""The interval at which idle entries are removed from the duplicate detection windows."""


class VhostSession:
    """Routes the messages of one vhost in one worker, until `stop` is called.

    `status(ready, reason)` is called whenever the session's readiness changes.
    """

    def __init__(
        self,
        url: Callable[[str], URL],
        rules: Rules,
        assignment: Assignment,
        statistics: Statistics,
        settings: Settings,
        observer: Observer,
        marks: CrashMarkers,
        status: Callable[[bool, str], None],
        tls: Callable[[], ssl.SSLContext | None],
        others: OtherVhosts,
    ) -> None:
        self._url = url
        self._tls = tls
        self.rules = rules
        """The rules in force."""
        self._settings = settings
        self._observer = observer
        self._marks = marks
        self._status = status
        self._others = others
        others.answered = self._answered
        self._queues = Queues(assignment, statistics, settings.prefetch)
        self._breaker = CircuitBreaker()
        self._quotas = Quotas()
        self._requests = TaskScope(observer.task_failed)
        """The requests to the management API, which do not depend on the connections."""
        self._measuring = Measuring(
            self._quotas,
            lambda: self.rules,
            others.depth,
            statistics.ready_messages,
            observer,
            self._requests.spawn,
        )
        self._shown_quotas: dict[tuple[str, Use], float] = {}
        self._connections: Connections | None = None
        self._isolate = False
        """Whether an unreadable message ended the previous connections.

        If so, each queue gets a separate connection
        (docs/delivery/failures.md#unreadable-messages).
        """
        self._ready = False
        self._subscribed: dict[str, int] = {}
        self._stopping = asyncio.Event()
        self.broken = dict.fromkeys(BrokerFailure, 0)
        """The count of each kind of failure between the hub and the broker."""

    # ---- what the worker asks --------------------------------------------------------------------

    def replace_rules(self, rules: Rules) -> None:
        """Use new rules from the next decision on. Earlier decisions stand."""
        self.rules = rules
        if self._connections is not None:
            self._connections.flow.replace_rules(rules)
            self._connections.proceed()

    @property
    def hand_overs(self) -> int:
        """The number of queues that were drained and closed for another worker."""
        return self._queues.hand_overs

    @property
    def extra_links(self) -> dict[str, PersistentLink]:
        """The connections that only some messages need, by their names in health."""
        return self._others.running

    def gauges(self) -> dict[str, int]:
        """Return the current values of the session's gauges."""
        flow = self._connections.flow if self._connections is not None else None
        pipelines = list(flow.pipelines.values()) if flow is not None else []
        return {
            "unsettled_inputs": sum(len(pipeline.inputs) for pipeline in pipelines),
            "unconfirmed_outputs": sum(len(pipeline.outputs) for pipeline in pipelines),
            "undecided_bytes": flow.shared.sizes.pending_bytes if flow is not None else 0,
            "held_messages": sum(pipeline.inputs.held for pipeline in pipelines),
            "stalled_queues": sum(map(self._is_stalled, pipelines)),
            "suspect_inboxes": len(self._breaker.open),
            "queues_owned": self._queues.assignment.owned(),
        }

    def _is_stalled(self, pipeline: Pipeline) -> bool:
        """Return whether held messages fill a queue's prefetch, which must alert an operator.

        The queues of test clients and blocked clients never count (docs/alerts.md#who-is-paged).
        """
        if pipeline.inputs.held < pipeline.prefetch:
            return False
        client = self.rules.directory.by_id.get(pipeline.source.client_id or "")
        return client is None or not (client.test or client.blocked)

    def subscriptions(self) -> dict[str, int]:
        """Return a gauge for each queue: 1 if it is subscribed to now, 0 if it was earlier."""
        self._subscribed = dict.fromkeys(self._subscribed, 0)
        if self._connections is not None:
            pipelines = self._connections.flow.pipelines.items()
            self._subscribed |= {
                queue: 1 for queue, pipeline in pipelines if pipeline.state is PipelineState.OPEN
            }
        return self._subscribed

    def sender_gauges(self) -> dict[tuple[str, Use], float]:
        """Return the gauges of quotas and floods, by their name and by sender and queue.

        A gauge that no longer applies is included one last time, as 0.
        """
        before = self._shown_quotas
        ratios = self._measuring.used_ratios
        self._shown_quotas = {("quota_used_ratio", use): ratio for use, ratio in ratios.items()}
        self._shown_quotas |= {("flooding", use): 1.0 for use in self._measuring.floods}
        return dict.fromkeys(before, 0.0) | self._shown_quotas

    def connection_states(self) -> dict[str, str]:
        """Return "open", "blocked" or "down" for each connection, by role.

        A connection counts as "down" until the session is ready.
        """
        opened = "open" if self._ready else "down"
        blocked = self._connections is not None and self._connections.scope.blocked
        return {"consume": opened, "publish": "blocked" if blocked else opened}

    async def run(self) -> None:
        """Route messages until `stop` is called, reconnecting after each failure.

        Cancelling this coroutine aborts the connections.
        """
        backoff = Backoff()
        try:
            while not self._stopping.is_set():
                reason = await self._live()
                if self._stopping.is_set():
                    break
                self._status(False, reason)
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(self._stopping.wait(), backoff.seconds())
        finally:
            await self._requests.cancel_tasks()
            await self._others.close()
        self._status(False, "stopped")

    async def stop(self, deadline_seconds: float) -> None:
        """Stop routing messages, finish those under way, and disconnect.

        A consumed message is acknowledged if the broker confirms its publish within the deadline.
        """
        self._stopping.set()
        connections = self._connections
        if connections is not None:
            connections.flow.stop()
            connections.proceed()
            with contextlib.suppress(TimeoutError):
                pipelines = connections.flow.pipelines.values()
                await asyncio.wait_for(connections.channels.drained(pipelines), deadline_seconds)
            connections.scope.end("stopped")

    # ---- one pair of connections ----------------------------------------------------------------

    async def _live(self) -> str:
        """Connect and work until something fails or the session is stopped; return the reason."""
        settings = self._settings
        scope = ConnectionScope(self.broken, self._observer.task_failed)
        shared = SessionState(
            rules=self.rules,
            breaker=self._breaker,
            quotas=self._quotas,
            observer=self._observer,
            marks=self._marks,
            pending_max_bytes=settings.pending_max_bytes,
            clock=time.monotonic,
            wall=time.time,
            processor=time.thread_time,
            relay=self._others.relay,
            fleets=self._others.fleets,
        )
        flow = Flow(shared, settings.unsettled_max_bytes)
        connections = Connections(
            url=self._url,
            tls=self._tls,
            settings=settings,
            scope=scope,
            flow=flow,
            alarm=self._alarm,
            others=self._others,
            measuring=self._measuring,
            isolate=self._isolate,
        )
        self._connections = connections
        try:
            await connections.open()
            self._queues.assignment.begin(time.monotonic())
            await self._queues.follow(scope, flow, connections.channels)
            scope.spawn_forever(connections.probe_often())
            scope.spawn_forever(self._follow_assignment(connections))
            scope.spawn_forever(self._queues.resume_often(flow, connections.channels))
            scope.spawn_forever(self._measuring.refresh_often())
            scope.spawn_forever(self._measuring.count_without_positions_often())
            return await scope.ended
        except BrokerError as error:
            return error.what
        finally:
            self._ready = False
            self._isolate = connections.met_unreadable
            try:
                await connections.close(polite=self._stopping.is_set())
            finally:
                self._connections = None

    async def _follow_assignment(self, connections: Connections) -> None:
        """Apply changes of the queue assignment every second, until cancelled.

        Report ready only when no queue is about to move to another worker, because its messages
        would be redelivered and get the duplicate flag. After `SETTLING_MAX_SECONDS`, report ready
        anyway.
        """
        began_at = time.monotonic()
        cleaned_at = began_at
        while True:
            now = time.monotonic()
            if not self._ready and (
                self._queues.assignment.settled or now - began_at >= SETTLING_MAX_SECONDS
            ):
                self._ready = True
                if not connections.scope.blocked:
                    self._status(True, "")
            if now - cleaned_at >= FORGET_SECONDS:
                cleaned_at = now
                for window in self._queues.windows.values():
                    window.forget_idle(now)
            await asyncio.sleep(FOLLOW_SECONDS)
            await self._queues.follow(connections.scope, connections.flow, connections.channels)

    def _answered(self, answers: list[tuple[Output, Outcome]]) -> None:
        """Pass the outcomes of publishes in other vhosts to the flow.

        While disconnected, drop the outcomes: the broker redelivers their inputs.
        """
        if self._connections is None:
            return
        try:
            self._connections.answered(answers)
        except Exception as error:
            # Nothing else would settle the inputs of the remaining outcomes.
            self._connections.scope.fail(error)

    def _alarm(self, blocked: bool) -> None:
        if blocked or self._ready:
            self._status(
                not blocked, "blocked by a resource alarm of the broker" if blocked else ""
            )
