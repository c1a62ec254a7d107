"""What a pipeline has between the opening and the end of its two channels: deliveries, and ledgers of them.

Law (docs/delivery.md#settlement): whoever ends leaves all that is unsettled to the broker, which redelivers it.
"""

import asyncio
from collections import deque

from aiormq.abc import AbstractChannel

from router.core.delivery import Delivery
from router.core.duplicates import DuplicateWindow
from router.core.ledger import UnconfirmedOutputs, UnsettledInputs
from router.core.strict import StrictOrder
from router.session.outbox import Resubscribe
from router.session.shared import Shared, Source, State


class PipelineState:
    """One queue in one session, without the decisions about its messages. `window` remembers what earlier connections
    read from the queue."""

    def __init__(
        self,
        source: Source,
        shared: Shared,
        prefetch: int,
        *,
        alone: bool = False,
        window: DuplicateWindow | None = None,
    ) -> None:
        """`alone`: begin with a prefetch of 1, because the first message may be poison."""
        self.source, self._shared, self._full_prefetch = source, shared, prefetch
        self.prefetch = 1 if alone else prefetch
        self.window = window or DuplicateWindow()
        self.state = State.CLOSED
        self.restarting = False
        """Whether both channels are about to be closed and opened again."""
        self.queued = False
        """Whether it waits for its turn in the flow."""
        self.hand_over_by: float | None = None
        """When it is handed over although strict-order messages are held; None while nobody asks for it."""
        self.delivered_at: float | None = None
        """When the consuming channel brought its last delivery, by the clock of `shared`; None before the first."""
        self.changing = asyncio.Lock()
        """Held while its consuming channel is opened or closed: a channel that is closed before the broker has answered
        `basic.consume` could stay, and hold the queue."""
        self.consuming: AbstractChannel | None = None
        self.publishing: AbstractChannel | None = None
        self.consume_number = 0
        self.outputs = UnconfirmedOutputs(0)
        self.pending: deque[Delivery] = deque()
        """Deliveries in the order of their arrival, not decided on."""
        self.ready: deque[Delivery] = deque()
        """Held messages whose turn it is again. They go before the pending ones."""
        self.requeued: set[int] = set()
        """The fingerprints of dead letters that this channel has requeued and not got again."""
        self.inputs = UnsettledInputs()
        self.order = StrictOrder(self.inputs)

    def publish_on(self, channel: AbstractChannel) -> None:
        """A fresh channel, on which publishes are numbered from 1."""
        self.publishing, self.outputs = channel, UnconfirmedOutputs(channel.number)

    def consume_on(self, channel: AbstractChannel) -> None:
        """A fresh channel, on which delivery tags begin at 1."""
        self.consuming, self.consume_number = channel, channel.number
        self.inputs = UnsettledInputs()
        self.order = StrictOrder(self.inputs)
        self.requeued.clear()
        self.state = State.OPEN
        self.delivered_at = None

    def idle_since(self) -> float | None:
        """Since when the consuming channel has brought nothing. None while something is on hand, and where nothing ever
        came: a stand-by."""
        is_idle = self.state is State.OPEN and not (self.pending or self.ready or len(self.inputs) or self.inputs.held)
        return self.delivered_at if is_idle else None

    # ---- ending ----------------------------------------------------------------------------------

    def _resubscribe(self, prefetch: int) -> None:
        if self.state is State.OPEN and self.prefetch != prefetch:
            self.stop()
            self.prefetch = prefetch
            self._shared.outbox.requests.append(Resubscribe(self.source.queue))

    def release_held(self) -> None:
        """Leave to the broker whatever is held, or waits behind a message that is."""
        for delivery in self.ready:
            self.inputs.hold(delivery)
        self._shared.pending_bytes -= sum(len(delivery.body) for delivery in (*self.order.dissolve(), *self.ready))
        self.ready.clear()
        self._shared.outbox.to_acknowledge[self.inputs] = self.consume_number  # what was settled behind them

    def stop(self) -> None:
        """Decide nothing more: the broker redelivers what waits. What was published is still settled."""
        self._shared.outbox.gathering = False  # a publish after the closing of its channel would end the connection
        self.state = State.CLOSING
        self._shared.pending_bytes -= sum(len(delivery.body) for delivery in self.pending)
        self.pending.clear()
        self.release_held()

    def orphan(self) -> None:
        """The consuming channel is gone: its inputs cannot be settled any more."""
        self._shared.unsettled_bytes -= self.inputs.open_bytes()
        self._shared.outbox.to_acknowledge.pop(self.inputs, None)
        self.inputs = UnsettledInputs()

    def abandon(self) -> None:
        """Both channels are gone: open outputs are void, the broker redelivers all inputs."""
        self.stop()
        self._shared.unsettled_bytes -= sum(output.own_bytes for output in self.outputs.drain())
        self.state = State.CLOSED
        self.orphan()
