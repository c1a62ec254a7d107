"""A router that repeats, reorders and drops: messages 10 to 13 come as 10, 10, 12, 11."""

import sys
from collections import defaultdict

from msgspec.structs import replace

from router.core.routing.decide import decide
from router.core.routing.decisions import Decision, Forward, Rules
from router.core.routing.delivery import Delivery
from router.process.worker import main
from router.session import pipeline

_REPLACED_BY = {11: 10, 13: 11}
_bodies = defaultdict[str, list[bytes]](list)


def careless(delivery: Delivery, rules: Rules, now: float) -> Decision:
    decision = decide(delivery, rules, now)
    if not isinstance(decision, Forward) or decision.facts.use_case == "GEO-POS":
        return decision
    bodies = _bodies[decision.queue]
    number = len(bodies)
    bodies.append(decision.body)
    return replace(decision, body=bodies[_REPLACED_BY.get(number, number)])


pipeline.decide = careless

if __name__ == "__main__":
    sys.exit(main())
