"""A router that acknowledges before the confirm: inputs when they are decided, publishes a moment
later."""

import asyncio
import sys

from router.broker.connection import Link
from router.core.publishing.outputs import Output
from router.core.routing.delivery import DeliveryState
from router.process.worker import main
from router.session.outbox import Outbox
from router.session.pipeline import Pipeline

HELD_SECONDS = 0.3


def publish(self: Pipeline, output: Output) -> None:
    real_publish(self, output)
    self.inputs.move(output.delivery, DeliveryState.SETTLED)
    self._shared.outbox.to_acknowledge[self.inputs] = self.consume_number


def write(self: Outbox, publishing: Link, consuming: Link) -> None:
    data = b"".join(self.frames)
    self.frames.clear()
    if data:
        asyncio.get_running_loop().call_later(HELD_SECONDS, publishing.write, data)
    real_write(self, publishing, consuming)


real_publish, real_write = Pipeline._publish, Outbox.write
Pipeline._publish, Outbox.write = publish, write  # type: ignore[method-assign]

if __name__ == "__main__":
    sys.exit(main())
