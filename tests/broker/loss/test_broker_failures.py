"""What breaks while the broker lives, each by its row in router/core/publishing/outcomes.py: a
consumer cancelled, a channel closed, a heartbeat missed. (A blocked connection and a silent confirm
are in test_silence.)
"""

import os
import re
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

from bench.chaos.router import RouterUnderTest
from bench.generator.processes import wait_until
from deploy.local import LocalCluster
from deploy.local.hubex_process import HubexProcess
from router.core.publishing.outcomes import BrokerFailure
from router.names import DEAD_SHARD
from tests.support.bench_load import wait_more
from tests.support.hub import Hub
from tests.support.loss import broken
from tests.support.needs import RABBITMQ_4_3
from tests.support.waiting import PATIENCE_SECONDS

CLIENTS = 4
RATE = 40.0
MESSAGES = 30
WORKERS = 2


@contextmanager
def told(cluster: LocalCluster, **values: int) -> Iterator[None]:
    """The broker's settings, changed for what begins from now on."""

    def tell(name: str, value: int) -> int:
        """Returns what it was."""
        expression = (
            f"Old = application:get_env(rabbit, {name}), ok = application:set_env(rabbit, {name}, "
            f"{value}), Old."
        )
        answer = re.search(r"\{ok,\s*(\d+)\}", said := cluster.ctl("eval", expression))
        assert answer, said
        return int(answer[1])

    before = {name: tell(name, value) for name, value in values.items()}
    try:
        yield
    finally:
        for name, value in before.items():
            tell(name, value)


@contextmanager
def cut(router: RouterUnderTest) -> Iterator[None]:
    """Nothing passes between the router and the broker, and neither is told."""
    os.kill(router.relay_pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(router.relay_pid, signal.SIGCONT)


def taken_back(hub: Hub) -> int:
    """Return how many consumers have met `consumer_timeout`. Only the log says so at once."""
    return (
        (hub.cluster.nodes[0].folder / "log" / "node.log")
        .read_bytes()
        .count(b"has timed out waiting for")
    )


def wait_broken(router: HubexProcess, failure: BrokerFailure, count: int = 1) -> None:
    assert wait_until(lambda: broken(router, failure) >= count, PATIENCE_SECONDS), failure


def test_a_worker_resubscribes_without_loss_after_the_broker_cancels_its_consumer(
    make_hub: Callable[[int], Hub],
) -> None:
    hub = make_hub(CLIENTS)
    api, vhost = hub.bench.api, hub.vhost

    def consumed() -> bool:
        """By its owner and its stand-by. Those of a queue that is gone are told on, without a
        channel."""
        there = [one for one in api.get("consumers", vhost) if one["queue"]["name"] == DEAD_SHARD]
        return len([one for one in there if one["channel_details"]]) == WORKERS

    with hub.run() as router, hub.load(rate=RATE) as load:
        router.wait_ready()
        assert wait_until(consumed, PATIENCE_SECONDS)
        load.start()
        load.wait_received(MESSAGES)
        # Nobody sends to it, so nothing is lost with it.
        api.delete("queues", vhost, DEAD_SHARD)
        wait_broken(router, BrokerFailure.CONSUMER_CANCELLED, WORKERS)
        # Until it is there again, subscribing to it closes a channel.
        wait_broken(router, BrokerFailure.CHANNEL_CLOSED)
        wait_more(load, MESSAGES)
        assert router.gauge("hubex_possible_duplicates_total") == (0.0,), (
            "no other queue was touched"
        )
        assert (
            broken(router, BrokerFailure.CONNECTION_LOST)
            == broken(router, BrokerFailure.SILENT)
            == 0
        )
        # RabbitMQ 4.2 closes the whole connection of a worker that subscribes while the queue is
        # being made.
        hub.bench.apply()
        assert wait_until(consumed, PATIENCE_SECONDS), "it is consumed again"
        wait_more(load, MESSAGES)
        verdict = load.finish(hub.idle)
        assert router.stop() == 0
    assert verdict.ok, verdict.faults
    assert verdict.delivered == verdict.confirmed and verdict.reported == 0


@pytest.mark.needs(RABBITMQ_4_3)
def test_a_worker_cut_off_for_longer_than_the_consumer_timeout_is_not_cancelled_and_loses_nothing(
    make_hub: Callable[[int], Hub],
) -> None:
    hub = make_hub(CLIENTS)
    with (
        told(hub.cluster, consumer_timeout=3000),
        RouterUnderTest(hub.bench, hub.folder) as under_test,
        hub.load(rate=RATE) as load,
    ):
        under_test.start()
        under_test.running.wait_ready()
        load.start()
        load.wait_received(MESSAGES)
        with cut(under_test):
            # More than twice the timeout, which must not fire: there is no event to wait for.
            time.sleep(7)
        wait_more(load, MESSAGES)
        verdict = load.finish(hub.idle)
        assert broken(under_test.running, BrokerFailure.CONSUMER_CANCELLED) == 0
    assert verdict.ok, verdict.faults
    assert verdict.delivered == verdict.confirmed


def test_a_worker_subscribes_again_after_the_brokers_consumer_timeout(
    demo_cluster: LocalCluster, make_hub: Callable[..., Hub]
) -> None:
    """RabbitMQ 4.2 takes back deliveries that are held longer than `consumer_timeout`: half an
    hour, here 5 s."""
    hub = make_hub(CLIENTS, on=demo_cluster)
    with (
        told(hub.cluster, consumer_timeout=5000, channel_tick_interval=1000),
        RouterUnderTest(hub.bench, hub.folder) as under_test,
        hub.load(rate=RATE) as load,
    ):
        under_test.start()
        router = under_test.running
        router.wait_ready()
        load.start()
        load.wait_received(MESSAGES)
        failure = BrokerFailure.CHANNEL_CLOSED
        failed, before = broken(router, failure), taken_back(hub)
        with cut(under_test):
            assert wait_until(lambda: taken_back(hub) > before, PATIENCE_SECONDS)
        wait_broken(router, failure, failed + 1)
        wait_more(load, MESSAGES)
        assert (
            broken(router, BrokerFailure.CONNECTION_LOST)
            == broken(router, BrokerFailure.SILENT)
            == 0
        )
        verdict = load.finish(hub.idle)
        assert router.stop() == 0
    assert verdict.ok, verdict.faults
    assert verdict.delivered == verdict.confirmed and verdict.reported == 0
    assert verdict.marked_duplicates > 0, "what was held came again"


def test_a_worker_reconnects_without_loss_after_a_missed_heartbeat(
    make_hub: Callable[[int], Hub],
) -> None:
    hub = make_hub(CLIENTS)
    with (
        RouterUnderTest(hub.bench, hub.folder, heartbeat_seconds=5) as under_test,
        hub.load(rate=RATE) as load,
    ):
        under_test.start()
        router = under_test.running
        router.wait_ready()
        load.start()
        load.wait_received(MESSAGES)
        with cut(under_test):
            wait_broken(router, BrokerFailure.HEARTBEAT_MISSED, WORKERS)
            assert not router.ready()
        router.wait_ready(PATIENCE_SECONDS)
        wait_more(load, MESSAGES)
        verdict = load.finish(hub.idle)
        assert router.stop() == 0
    assert verdict.ok, verdict.faults
    assert verdict.delivered == verdict.confirmed and verdict.reported == 0


def starve(cluster: LocalCluster, vhost: str, queue: str) -> None:
    """The queue believes that each of its consumers has all that it may hold, as after
    acknowledgements that the broker lost itself: it delivers nothing more on these channels.
    """
    said = cluster.ctl(
        "eval",
        f'{{ok, Q}} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"{vhost}">>, queue, <<"{queue}">>)),'
        "Leader = amqqueue:get_pid(Q),"
        "{ok, {_, Consumers}, _} = ra:local_query(Leader, fun rabbit_fifo:query_consumers/1),"
        "[element(1, ra:process_command(Leader, rabbit_fifo:make_credit(Key, 0, 0, false)))"
        " || Key <- maps:keys(Consumers)].",
    )
    assert said.count("ok") == WORKERS, said


def test_a_worker_resubscribes_to_a_queue_that_the_broker_has_stopped_delivering_from(
    make_hub: Callable[[int], Hub],
) -> None:
    """After a node was frozen, a queue may never learn of a consumer's acknowledgements.

    The starved stand-by then becomes active, and hands the queue back at its next listing.
    """
    hub = make_hub(CLIENTS)
    with (
        hub.run("lists_often") as router,
        hub.load(rate=RATE, count=MESSAGES) as before,
        hub.load(rate=RATE) as load,
    ):
        router.wait_ready()
        before.start()
        assert before.finish(hub.idle).ok
        queue = hub.clients[0].dispatch_queue
        starve(hub.cluster, hub.vhost, queue)
        load.start()
        wait_broken(router, BrokerFailure.DELIVERIES_STOPPED)
        verdict = load.finish(hub.idle)
        assert broken(router, BrokerFailure.DELIVERIES_STOPPED) == 1, (
            "no other queue, and not its stand-by"
        )
        assert router.stop() == 0
    assert verdict.ok, verdict.faults
    assert verdict.delivered == verdict.confirmed and verdict.reported == 0
