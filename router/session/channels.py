"""Opens, closes and restarts the consuming and the publishing channel of each pipeline."""

import asyncio
import contextlib
import random
from collections.abc import Callable, Collection
from itertools import count
from typing import Final

from aiormq.abc import AbstractChannel
from pamqp.common import FieldTable

from router.broker.connection import RPC_TIMEOUT_SECONDS, Link, broker_errors
from router.core.assignment import consumer_tag
from router.core.publishing.outcomes import BrokerFailure
from router.errors import BrokerError
from router.names import KEPT_MAX_MS, PROBE, STAMP_ARGUMENT
from router.session.flow import Flow
from router.session.pipeline import Pipeline
from router.session.scope import ConnectionScope

RESTART_SECONDS: Final = 1.0
"""The longest pause before a failed pipeline subscribes again.

A missing queue is therefore polled about once a second.
"""
UNDELIVERABLE_RESTART_SECONDS: Final = 0.05
"""The longest pause before a pipeline subscribes again after an unreadable message.

The pause is short because the queue is blocked until that message reaches the delivery limit.
"""
OPENING_AT_ONCE: Final = 16
"""The most pipelines that may open their channels at the same time.

With hundreds at once, the last requests would time out behind the first, even on a healthy broker.
"""
DRAIN_CHECK_SECONDS: Final = 0.01
COUNT_TIMEOUT_SECONDS: Final = 2.0
"""How long a session waits for the broker to count the workers.

The wait is short because the session does not follow changes of its queue assignment meanwhile.
"""
CONSUMER_ARGUMENTS: Final[FieldTable] = {"x-consumer-timeout": KEPT_MAX_MS}
"""The arguments of `basic.consume`: a consumer timeout as long as the hub keeps any message.

On RabbitMQ 4.3 a consumer timeout breaks the order, so it must come after any expiry
(docs/delivery/order.md#order). RabbitMQ 4.2 ignores this argument; its own timeout closes the
channel, which keeps the order.
"""


class Channels:
    """Opens and closes the pipelines' channels on one pair of connections.

    `worker` is this worker's name in the consumer tags. If `new_link` is given, it is called to
    make a separate connection for each consumed queue, so that a message that ends its connection
    delays no other queue (docs/delivery/failures.md#unreadable-messages).
    """

    def __init__(
        self,
        scope: ConnectionScope,
        flow: Flow,
        publishing: Link,
        consuming: Link,
        worker: str,
        new_link: Callable[[], Link] | None = None,
    ) -> None:
        self._scope = scope
        self._flow = flow
        self._worker = worker
        self._publishing = publishing
        self._consuming = consuming
        self._new_link = new_link
        self._isolated = flow.shared.outbox.isolated
        self._opening = asyncio.Semaphore(OPENING_AT_ONCE)
        self._counting: AbstractChannel | None = None
        """The channel on which this worker is subscribed to `hub.probe`."""
        self._count_request: asyncio.Task[None] | None = None
        self._workers: int | None = None

    @property
    def isolates(self) -> bool:
        """Whether each queue is consumed on a connection of its own."""
        return self._new_link is not None

    async def open(self, pipeline: Pipeline) -> None:
        """Open both channels of a pipeline and subscribe. Raises BrokerError."""
        async with self._opening:
            if pipeline.publishing is None:
                await self._open_publishing(pipeline)
            await self._subscribe(pipeline)

    async def _open_publishing(self, pipeline: Pipeline) -> None:
        opening = self._publishing.channel(confirms=True, timeout_seconds=None)
        channel = await self._scope.answer(
            opening, RPC_TIMEOUT_SECONDS, "the broker opens no channel"
        )
        pipeline.publish_on(channel)
        self._flow.by_publish[channel.number] = pipeline
        channel.closing.add_done_callback(
            lambda _: self._lost(pipeline, channel, BrokerFailure.CHANNEL_CLOSED)
        )

    async def open_or_restart(self, pipeline: Pipeline) -> None:
        """Open a pipeline, and keep trying in the background if a client's own queue fails.

        Raises BrokerError if a shared queue cannot be opened.
        """
        try:
            await self.open(pipeline)
        except BrokerError:
            if pipeline.source.client_id is None:
                raise
            if not pipeline.restarting and not self._flow.shared.stopping:
                self.restart(pipeline, BrokerFailure.CHANNEL_CLOSED)

    async def count_workers(self) -> int | None:
        """Return the latest count of the workers connected to the vhost, or None if it is unknown.

        Each worker subscribes to `hub.probe` on its first call. Counting the consumers of that one
        queue costs the broker next to nothing, unlike a listing of all consumers
        (docs/delivery/workers.md#assignment).
        """
        # A slow request is not cancelled: that would end the subscription, and all workers would
        # list the consumers.
        if self._count_request is None or self._count_request.done():
            self._count_request = self._scope.spawn(self._count())
        await asyncio.wait({self._count_request}, timeout=COUNT_TIMEOUT_SECONDS)
        return self._workers

    async def _count(self) -> None:
        try:
            async with broker_errors(), asyncio.timeout(RPC_TIMEOUT_SECONDS):
                channel = self._counting or await self._subscribe_to_probes()
                answer = await channel.queue_declare(PROBE, passive=True)
            # A queue that answers too late reports no consumers.
            self._workers = answer.consumer_count or None
        except BrokerError:
            self._workers = None
            await self._stop_counting()

    async def _subscribe_to_probes(self) -> AbstractChannel:
        channel = await self._consuming.plain_channel()
        self._counting = channel
        channel.on_consumer_cancel_callbacks.add(lambda _: self._scope.spawn(self._stop_counting()))
        await channel.basic_consume(
            PROBE, _ignore, no_ack=True, consumer_tag=consumer_tag(self._worker, PROBE)
        )
        return channel

    async def _stop_counting(self) -> None:
        channel = self._counting
        self._counting = None
        if channel is not None:
            await self._consuming.close_channel(channel)

    async def _subscribe(self, pipeline: Pipeline) -> None:
        async with pipeline.changing:
            await self._consume(pipeline)

    async def _consume(self, pipeline: Pipeline) -> None:
        channel = await self._open_consuming()
        pipeline.consume_on(channel)
        self._flow.by_consume[channel.number] = pipeline
        channel.closing.add_done_callback(
            lambda _: self._lost(pipeline, channel, BrokerFailure.CHANNEL_CLOSED)
        )
        channel.on_consumer_cancel_callbacks.add(
            lambda _: self._lost(pipeline, channel, BrokerFailure.CONSUMER_CANCELLED)
        )
        queue = pipeline.source.queue
        # No `x-priority`: for a consumer that has it, the broker stops the queue until the active
        # one has acknowledged everything, held messages too (docs/delivery/workers.md#assignment).
        tag = consumer_tag(self._worker, queue)
        stamps = pipeline.stamps
        try:
            async with broker_errors():
                await channel.basic_qos(
                    prefetch_count=pipeline.prefetch, timeout=RPC_TIMEOUT_SECONDS
                )
                if pipeline.source.client_id is not None:
                    declared = await channel.queue_declare(
                        queue, passive=True, timeout=RPC_TIMEOUT_SECONDS
                    )
                    pipeline.backlog_messages = declared.message_count or 0
                await channel.basic_consume(
                    queue,
                    _ignore,
                    arguments={**CONSUMER_ARGUMENTS, STAMP_ARGUMENT: stamps.token.decode()},
                    consumer_tag=tag,
                    timeout=RPC_TIMEOUT_SECONDS,
                )
            stamps.note_subscribed(self._flow.shared.clock())
        except BrokerError:
            if not self._is_undeliverable(channel):
                raise
            self._lost(pipeline, channel, BrokerFailure.UNDELIVERABLE)

    async def _open_consuming(self) -> AbstractChannel:
        if self._new_link is None:
            return await self._consuming.channel(confirms=False)
        # The flow finds a pipeline by the number of its channel, so no two connections may use the
        # same one.
        number = next(each for each in count(1) if each not in self._isolated)
        link = self._new_link()
        self._isolated[number] = link
        try:
            await link.open()
            return await link.channel(confirms=False, number=number)
        except BaseException:
            self._isolated.pop(number).abort()
            raise

    async def _close_consuming(self, channel: AbstractChannel) -> None:
        link = self._isolated.get(channel.number)
        if link is None:
            await self._consuming.close_channel(channel)
        else:
            await link.close()
            del self._isolated[channel.number]

    def _is_undeliverable(self, channel: AbstractChannel | None) -> bool:
        """Return whether an unreadable message ended this consuming channel's own connection."""
        link = self._isolated.get(channel.number) if channel is not None else None
        return link is not None and link.inbound.undeliverable

    def _lost(self, pipeline: Pipeline, channel: object, failure: BrokerFailure) -> None:
        """Restart a pipeline whose channel ended, unless the channel was already replaced."""
        if (
            channel in (pipeline.consuming, pipeline.publishing)
            and not pipeline.restarting
            and not self._flow.shared.stopping
        ):
            self.restart(
                pipeline,
                BrokerFailure.UNDELIVERABLE
                if self._is_undeliverable(pipeline.consuming)
                else failure,
            )

    def restart(self, pipeline: Pipeline, failure: BrokerFailure) -> None:
        """Replace both channels of a failed pipeline. Its unsettled inputs are redelivered.

        The failure is counted, and the channels are replaced in the background. Nothing is done if
        the connections have already ended.
        """
        if self._scope.broke(failure):
            pipeline.restarting = True
            self._scope.spawn(self._restart(pipeline, failure))

    async def _restart(self, pipeline: Pipeline, failure: BrokerFailure) -> None:
        pause_seconds = RESTART_SECONDS
        if failure is BrokerFailure.UNDELIVERABLE:
            # With a prefetch of 1, only the unreadable message's delivery count rises.
            pipeline.prefetch = 1
            pause_seconds = UNDELIVERABLE_RESTART_SECONDS
        while True:
            consuming = pipeline.consuming
            publishing = pipeline.publishing
            self._flow.abandon(pipeline)
            self._write()
            pipeline.consuming = None
            pipeline.publishing = None
            async with pipeline.changing:
                if consuming is not None:
                    await self._close_consuming(consuming)
                if publishing is not None:
                    await self._publishing.close_channel(publishing)
            await asyncio.sleep(random.uniform(pause_seconds / 2, pause_seconds))
            if pipeline.is_removed:
                self._flow.pipelines.pop(pipeline.source.queue, None)
                return
            pipeline.restarting = False
            pause_seconds = RESTART_SECONDS
            try:
                await self.open(pipeline)
                return
            except BrokerError:
                if pipeline.restarting:
                    return  # another task is already restarting the pipeline
                pipeline.restarting = True

    async def resubscribe(self, pipeline: Pipeline) -> None:
        """Drain and close the consuming channel, then subscribe again.

        This changes the prefetch, or lets another worker become the queue's active consumer.
        """
        if not await self._close_drained(pipeline):
            return
        try:
            await self._subscribe(pipeline)
        except BrokerError:
            self._lost(pipeline, pipeline.consuming, BrokerFailure.CHANNEL_CLOSED)

    async def leave(self, pipeline: Pipeline) -> None:
        """Drain and close both channels, and remove the pipeline."""
        if not await self._close_drained(pipeline):
            return
        publishing = pipeline.publishing
        self._flow.abandon(pipeline)
        # Detach the channel first, or its closing would count as a failure and cause a restart.
        pipeline.publishing = None
        del self._flow.pipelines[pipeline.source.queue]
        if publishing is not None:
            await self._publishing.close_channel(publishing)

    async def _close_drained(self, pipeline: Pipeline) -> bool:
        """Stop routing a queue's messages, finish those under way, and close the consuming channel.

        A message that was already published is acknowledged once the broker has confirmed the
        publish. The broker delivers the other messages again.

        No `basic.cancel` is sent (docs/delivery/order.md#order). Return False if the pipeline
        failed meanwhile, in which case it is already being restarted.
        """
        channel = pipeline.consuming
        pipeline.stop()
        self._write()
        await self.drained([pipeline])
        async with pipeline.changing:
            if channel is None or pipeline.consuming is not channel or pipeline.restarting:
                return False
            pipeline.consuming = None
            self._flow.by_consume.pop(pipeline.consume_number, None)
            pipeline.orphan()
            await self._close_consuming(channel)
            return True

    async def waiting_in(self, queues: Collection[str]) -> set[str]:
        """Return those of the queues that have ready messages. Raises only CancelledError.

        A queue that has no leader or does not answer counts as empty. After an error of the broker,
        so do the queues that were not asked yet.
        """
        waiting: set[str] = set()
        if not queues:
            return waiting
        with contextlib.suppress(BrokerError):
            channel = await self._consuming.plain_channel()
            try:
                async with broker_errors():
                    for queue in queues:
                        declared = await channel.queue_declare(
                            queue, passive=True, timeout=RPC_TIMEOUT_SECONDS
                        )
                        if declared.message_count:
                            waiting.add(queue)
            finally:
                await self._consuming.close_channel(channel)
        return waiting

    async def drained(self, pipelines: Collection[Pipeline]) -> None:
        """Wait until every input that was decided on is acknowledged."""
        while any(len(pipeline.inputs) for pipeline in pipelines):
            await asyncio.sleep(DRAIN_CHECK_SECONDS)

    def _write(self) -> None:
        self._flow.shared.outbox.write(self._publishing, self._consuming)


async def _ignore(_: object) -> None:
    """Do nothing: this is the consumer callback that aiormq requires.

    Only the empty probe messages reach it. The hub's own frame reader takes all other deliveries.
    """
