"""A router with a bug that raises: on every message of one client."""

import sys

from router.core.routing.decide import decide
from router.core.routing.decisions import Decision, Rules
from router.core.routing.delivery import Delivery
from router.process.worker import main
from router.session import pipeline

VICTIM = "fr.health.bench.c000"
_IDS = f"{VICTIM}_".encode()
"""In each distributionID of the victim's, also when a message comes from replay under another
routing key."""


def allergic(delivery: Delivery, rules: Rules, now: float) -> Decision:
    if _IDS in delivery.body:
        raise RuntimeError("a bug")
    return decide(delivery, rules, now)


pipeline.decide = allergic

if __name__ == "__main__":
    sys.exit(main())
