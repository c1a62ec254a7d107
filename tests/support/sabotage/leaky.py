"""A router with bugs that carry the message in their hands: each strikes once, on a message that
names it."""

import os
import signal
import sys
import time
from typing import Any

from router.amqp.reader import ReceivedMessage
from router.core.routing.decide import decide
from router.core.routing.decisions import Decision, Rules
from router.core.routing.delivery import Delivery
from router.process.worker import main
from router.session import pipeline
from router.session.flow import Flow

IN_A_DECISION, IN_A_CALLBACK, DEATH, HANG = (f"leak-{n}".encode() for n in range(4))


class Leak(Exception):
    """Its text is the message, as a careless decoder's would be."""


def careless(delivery: Delivery, rules: Rules, now: float) -> Decision:
    body = delivery.body
    if IN_A_DECISION in body:
        raise Leak(body, delivery.properties)
    if DEATH in body and not delivery.redelivered:
        os.kill(os.getpid(), signal.SIGABRT)
    if HANG in body and not delivery.redelivered:
        time.sleep(600.0)
    return decide(delivery, rules, now)


def consumed(self: Flow, events: list[Any]) -> None:
    for event in events:
        if type(event) is ReceivedMessage and IN_A_CALLBACK in event.body and not event.redelivered:
            raise Leak(event.body)
    real_consumed(self, events)


real_consumed = Flow.consumed
Flow.consumed = consumed  # type: ignore[method-assign]
pipeline.decide = careless

if __name__ == "__main__":
    sys.exit(main())
