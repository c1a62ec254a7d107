"""Makes a real broker withhold its confirms: it nacks a publish, or does not answer it."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Final

import pytest

from tests.support.hub import Hub

Fault = Callable[[Hub, str], AbstractContextManager[None]]
_FULL_QUEUE: Final = "test.full"


@contextmanager
def nacking(hub: Hub, queue: str) -> Iterator[None]:
    """Make the broker nack each publish to a queue, although that queue still stores it.

    The nacks come from a full classic queue with the same bindings. A limit on the quorum queue
    itself would not do, because such a queue accepts some messages beyond its limit.
    """
    api = hub.management
    no_space = {"x-queue-type": "classic", "x-max-length": 0, "x-overflow": "reject-publish"}
    api.put("queues", hub.vhost, _FULL_QUEUE, body={"durable": True, "arguments": no_space})
    try:
        for binding in api.get("queues", hub.vhost, queue, "bindings"):
            if exchange := binding["source"]:
                key = {"routing_key": binding["routing_key"]}
                api.post("bindings", hub.vhost, "e", exchange, "q", _FULL_QUEUE, body=key)
        yield
    finally:
        api.delete("queues", hub.vhost, _FULL_QUEUE)


@contextmanager
def storing_nothing(hub: Hub, queue: str) -> Iterator[None]:
    """Make publishes to a queue wait, as they do while it has no leader."""
    lookup = f'rabbit_amqqueue:lookup({{resource, <<"{hub.vhost}">>, queue, <<"{queue}">>}})'
    member = f"element(1, amqqueue:get_pid(element(2, {lookup})))"
    hub.cluster.ctl("eval", f"sys:suspend({member}).")
    try:
        yield
    finally:
        hub.cluster.ctl("eval", f"sys:resume({member}).")


with_nack_and_no_answer = pytest.mark.parametrize(
    "fault", [nacking, storing_nothing], ids=["nack", "no answer"]
)
