"""A router whose worker is killed just after it has acknowledged an input whose report it has only
recorded."""

import asyncio
import os
import signal
import sys

from router.core.routing.delivery import Delivery
from router.observe.recorder import Recorder
from router.process.worker import main

_settled = Recorder.settled


def settled(self: Recorder, delivery: Delivery, latency_seconds: float) -> None:
    _settled(self, delivery, latency_seconds)
    if delivery.unreported is not None and not delivery.redelivered:
        asyncio.get_running_loop().call_later(0.001, os.kill, os.getpid(), signal.SIGKILL)


Recorder.settled = settled  # type: ignore[method-assign]

if __name__ == "__main__":
    sys.exit(main())
