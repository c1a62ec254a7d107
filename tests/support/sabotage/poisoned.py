"""A router with a bug that kills the process: on any body that holds the poison.

The faults of the model test take their `main` from here, because its stories have poison.

This router also holds a message for as long as its inbox is full. The usual one parks it after a
minute. That would free whatever wrongly waits behind it, and only a clock could show the wait.
"""

import math
import os
import signal
import sys

from router.core.publishing import waiting
from router.core.routing.decide import decide
from router.core.routing.decisions import Decision, Rules
from router.core.routing.delivery import Delivery, Role
from router.core.routing.poison import is_poison
from router.process.worker import main as main
from router.session import pipeline
from tests.support.sabotage import POISON

NEVER_DECODED = Role.DEAD_SHARD, Role.DEAD_PARKED


def fragile(delivery: Delivery, rules: Rules, now: float) -> Decision:
    # The bug is the decoder's, so it does not meet what the hub leaves undecoded.
    if POISON in delivery.body and not is_poison(delivery) and delivery.role not in NEVER_DECODED:
        os.kill(os.getpid(), signal.SIGKILL)
    return decide(delivery, rules, now)


pipeline.decide = fragile
waiting.HELD_MAX_SECONDS = math.inf  # type: ignore[misc]

if __name__ == "__main__":
    sys.exit(main())
