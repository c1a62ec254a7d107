"""A router that now and then swaps two messages of one client."""

import sys

from router.process.worker import main
from router.session.pipeline import Pipeline


def swap_two(self: Pipeline) -> None:
    waiting = self.inputs.pending
    for first, second in zip(waiting, list(waiting)[1:], strict=False):
        if first.routing_key == second.routing_key and first.exchange == second.exchange:
            first.body, second.body = second.body, first.body
            first.properties, second.properties = second.properties, first.properties
            break
    real_decide(self)


real_decide = Pipeline.decide_next
Pipeline.decide_next = swap_two  # type: ignore[method-assign]

if __name__ == "__main__":
    sys.exit(main())
