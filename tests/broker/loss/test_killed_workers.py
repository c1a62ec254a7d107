"""Workers are killed under load: nothing is lost, every copy is flagged, and order is kept.

A kill at a random moment seldom falls between a publish and its confirm. So a relay between the
workers and the broker first loses the publishes, or their confirms. The controls show that the same
run finds a router that is wrong.
"""

import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from enum import Enum, auto

import pytest

from bench.generator.load_run import LoadRun, wait_idle
from deploy.local.hubex_process import HubexProcess
from tests.support.bench_load import wait_confirmed, wait_more
from tests.support.hub import Hub
from tests.support.loss import kill9, workers_of
from tests.support.relay import Relay
from tests.support.scale import Scale
from tests.support.waiting import PATIENCE_SECONDS, wait_until

CLIENTS = 4
RATE = 60.0
MESSAGES = 30
"""So many messages pass between two faults."""
UNCONFIRMED = 10
"""The workers have so many publishes without a confirm when they are killed."""
IN_EACH_BODY = b"embeddedJsonContent"


class Loss(Enum):
    """What the network loses just before the workers are killed."""

    PUBLISHES = auto()
    CONFIRMS = auto()


class LossyRelay(Relay):
    """Silences one direction of each connection on which a worker publishes, while `loss` is set.

    Deliveries and acknowledgements use other connections, so they still pass.
    """

    def __init__(self) -> None:
        self.loss: Loss | None = None
        self.unconfirmed = 0
        self._silenced: set[socket.socket] = set()
        super().__init__()

    def passes(self, data: bytes, source: socket.socket, sink: socket.socket) -> bool:
        is_from_worker = source.getsockname()[1] == self.port
        if self.loss and is_from_worker and IN_EACH_BODY in data:
            self._silenced.add(source if self.loss is Loss.PUBLISHES else sink)
            self.unconfirmed += data.count(IN_EACH_BODY)
        return source not in self._silenced


class Run:
    """A router behind a lossy relay, under load."""

    def __init__(self, router: HubexProcess, relay: LossyRelay, load: LoadRun) -> None:
        self._router = router
        self._relay = relay
        self.load = load

    def kill_workers(self, loss: Loss | None = None) -> None:
        """Kill all workers, and wait until their successors deliver."""
        relay = self._relay
        if loss:
            wanted = relay.unconfirmed + UNCONFIRMED
            relay.loss = loss
            wait_until("publishes lack their confirms", lambda: relay.unconfirmed >= wanted)
            relay.loss = None
        killed = set(workers_of(self._router))
        for pid in killed:
            kill9(pid)
        wait_until(
            "new workers are ready",
            lambda: len(set(workers_of(self._router)) - killed) == 2 and self._router.ready(),
        )
        wait_more(self.load, MESSAGES)


@contextmanager
def running(hub: Hub, sabotage: str = "") -> Iterator[Run]:
    with LossyRelay() as relay, hub.load(rate=RATE) as load:
        relay.target = hub.cluster.amqp_port
        hub.config = hub.bench.variant("relayed", broker={"port": relay.port})
        load.start()
        # The router begins with a backlog, so a worker holds several messages of one client.
        wait_confirmed(load, MESSAGES)
        with hub.run(sabotage) as router:
            router.wait_ready()
            load.wait_received(load.progress().confirmed + MESSAGES)
            yield Run(router, relay, load)


@pytest.mark.ci
def test_killing_workers_under_load_loses_no_message_and_flags_every_duplicate(
    make_hub: Callable[[int], Hub], scale: Scale
) -> None:
    hub = make_hub(CLIENTS)
    with running(hub) as run:
        for loss in (Loss.PUBLISHES, Loss.CONFIRMS, None) * scale(1, 4):
            run.kill_workers(loss)
        verdict = run.load.finish(hub.idle)
    assert verdict.ok, verdict.faults
    assert verdict.marked_duplicates > 0, "the messages whose confirms were lost came only once"


@pytest.mark.ci
def test_the_loss_check_catches_a_router_that_acks_before_the_confirm(
    make_hub: Callable[[int], Hub],
) -> None:
    hub = make_hub(CLIENTS)
    with running(hub, "early_ack") as run:
        run.kill_workers(Loss.PUBLISHES)
        # `finish` would wait for the lost messages until its patience ends.
        assert run.load.stop_sending() and wait_idle(hub.idle, PATIENCE_SECONDS)
        assert run.load.read_to_the_end().lost > 0


def test_the_loss_check_catches_a_router_that_omits_the_possible_duplicate_header(
    make_hub: Callable[[int], Hub],
) -> None:
    hub = make_hub(CLIENTS)
    with running(hub, "unmarked") as run:
        run.kill_workers(Loss.CONFIRMS)
        assert run.load.finish(hub.idle).unmarked_duplicates > 0


def test_the_loss_check_catches_a_router_that_reorders_two_messages(
    make_hub: Callable[[int], Hub],
) -> None:
    hub = make_hub(CLIENTS)
    with running(hub, "swapped") as run:
        assert run.load.finish(hub.idle).disorder > 0
