"""The faults that the loss tests inflict on a hub, and how they see its state."""

import os
import re
import signal
import time
from collections import Counter
from collections.abc import Callable

from bench.resource_usage import tree
from deploy.local.hubex_process import HubexProcess
from router.core.publishing.outcomes import BrokerFailure
from tests.support.hub import Hub
from tests.support.pages import page
from tests.support.waiting import PATIENCE_SECONDS, wait_until

SMALL_INBOX_MESSAGES = 5


def make_inbox_small(hub: Hub, queue: str) -> Callable[[], None]:
    """Limit an inbox to a few messages, and return a function that removes the limit."""
    api, vhost = hub.bench.api, hub.vhost
    definition = api.get("policies", vhost, "hub-inbox")["definition"] | {
        "max-length": SMALL_INBOX_MESSAGES
    }
    pattern = f"^{re.escape(queue)}$"
    body = {"pattern": pattern, "apply-to": "queues", "priority": 1000, "definition": definition}
    api.put("policies", vhost, "test-full", body=body)
    return lambda: api.delete("policies", vhost, "test-full")


def readiness(hub: Hub) -> tuple[int, str]:
    return page(hub.bench.config.http.port, "/readyz")


def wait_readiness(hub: Hub, code: int, seconds: float = PATIENCE_SECONDS) -> str:
    deadline = time.monotonic() + seconds
    while (found := readiness(hub))[0] != code:
        assert time.monotonic() < deadline, found
        time.sleep(0.2)
    return found[1]


def kill9(pid: int) -> None:
    """SIGKILL of a process that this test started."""
    os.kill(pid, signal.SIGKILL)


def broken(router: HubexProcess, failure: BrokerFailure) -> int:
    """How often this broke, over all workers, as written last."""
    series = [line.rpartition(b" ") for line in router.metrics().splitlines()]
    of_it = f'failure="{failure}"'.encode()
    return sum(
        int(float(value))
        for name, _, value in series
        if name.startswith(b"hubex_broker_failures_total{") and of_it in name
    )


def workers_of(router: HubexProcess) -> list[int]:
    """Pids of the live workers."""
    return [process.pid for process in tree(router.pid)[1:]]


def kill_all(router: HubexProcess) -> None:
    """The supervisor first, so that it starts no worker again; the workers with it, so that none
    drains."""
    for process in tree(router.pid):
        os.kill(process.pid, signal.SIGSTOP)
    for process in tree(router.pid)[1:]:
        kill9(process.pid)
    kill9(router.pid)


def wait_even_shares(hub: Hub, workers: int) -> None:
    """Wait until so many workers read all the clients' dispatch queues, and their shares differ by
    one at most."""
    share, left_over = divmod(len(hub.dispatch_queues()), workers)
    shares = [share] * (workers - left_over) + [share + 1] * left_over
    wait_until(
        f"shares of {shares}", lambda: sorted(Counter(hub.consumers().values()).values()) == shares
    )
