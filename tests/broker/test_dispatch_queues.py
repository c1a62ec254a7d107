"""Each client has a dispatch queue of its own. It comes and goes with its client, and its trouble
is nobody else's."""

import os
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from bench.resource_usage import tree
from router.broker.queues import DEFAULT_DISPATCH_MAX_BYTES
from router.core.directory.clients import Client, Format
from tests.support.bench_load import is_in_order
from tests.support.hub import A2, PARTNER, TWIN, A, Hub
from tests.support.load import Load
from tests.support.party import Party
from tests.support.waiting import wait_until

NEW = "fr.health.newcomer"


def processes_of(hub: Hub) -> set[int]:
    return {process.pid for process in tree(hub.running_pid)}


def passes(sender: Party, recipient: Party) -> None:
    """Send a message and see it arrive. It is flagged if it had to wait long for a worker."""
    assert sender.send(sender.message(recipient)) == recipient.take("message").body


@contextmanager
def standing_still(processes: set[int]) -> Iterator[None]:
    for pid in processes:
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for pid in processes:
            os.kill(pid, signal.SIGCONT)


def test_adding_and_removing_a_client_under_traffic_needs_no_restart_and_loses_nothing(
    make_hub: Callable[..., Hub],
) -> None:
    residents = [Client(A), Client(A2), Client(TWIN)]
    # Neither the supervisor nor the broker may give up on a worker that stands still.
    hub = make_hub(
        residents,
        workers={"count": 1, "heartbeat_timeout_seconds": 300},
        broker={"heartbeat_seconds": 300},
        delivery={"confirm_timeout_seconds": 300},
    )
    hub.start()
    processes = processes_of(hub)
    with Load([hub.party(A)], hub.party(A2), pause_seconds=0.1) as of_resident:
        hub.write_clients([*residents, Client(NEW)])
        hub.apply()
        newcomer, recipient = hub.party(NEW), hub.party(TWIN)
        passes(newcomer, recipient)
        passes(recipient, newcomer)

        # The router stands still, so that the last messages are in the queue when their client is
        # removed.
        queue = newcomer.client.dispatch_queue
        with standing_still(processes):
            last_messages = [newcomer.publish(newcomer.message(recipient)) for _ in range(200)]
            assert newcomer.amqp.confirm()
            newcomer.close()
            hub.write_clients(residents)
            hub.bench.apply()
        assert [
            arrived.body for arrived in recipient.take_many("message", len(last_messages))
        ] == last_messages
        assert queue in hub.dispatch_queues(), "a former client keeps its queue for a day"
    verdict = of_resident.verdict()
    assert verdict.ok and is_in_order(verdict) and verdict.marked_duplicates == 0, verdict
    assert verdict.delivered == verdict.confirmed > 0
    assert processes_of(hub) == processes
    assert hub.stop() == 0 and hub.waiting() == {}


def test_a_partner_hubs_dispatch_queue_has_four_times_the_limits_of_an_ordinary_clients(
    make_hub: Callable[..., Hub],
) -> None:
    plain, partner = Client(A), Client(PARTNER, format=Format.JSON, speaks_for=("fr.fire",))
    hub = make_hub([plain, partner], topology={"disk_budget_bytes": 0})

    def policy_in_force(client: Client) -> dict[str, object]:
        """The broker tells it with its statistics, which are late at times."""
        return wait_until(
            f"{client.dispatch_queue} is told with its policy",
            lambda: hub.management.get("queues", hub.vhost, client.dispatch_queue).get(
                "effective_policy_definition"
            ),
        )

    usual = policy_in_force(plain)
    assert usual["max-length-bytes"] == DEFAULT_DISPATCH_MAX_BYTES
    larger = {"max-length-bytes": 4 * DEFAULT_DISPATCH_MAX_BYTES, "max-length": 4 * 262_144}
    assert policy_in_force(partner) == usual | larger


def test_a_missing_dispatch_queue_stops_no_other_client_and_is_consumed_once_it_is_recreated(
    make_hub: Callable[..., Hub],
) -> None:
    """The only worker starts without the queue, and subscribes to it when it is there again."""
    hub = make_hub([Client(A), Client(A2), Client(TWIN)], workers={"count": 1})
    unlucky, one, other = (hub.party(client.id) for client in hub.clients)
    hub.management.delete("queues", hub.vhost, unlucky.client.dispatch_queue)
    hub.start(ready=False)
    for _ in range(10):
        passes(one, other)
        passes(other, unlucky)
    processes = processes_of(hub)

    hub.apply()
    passes(unlucky, other)
    hub.wait_ready()
    assert processes_of(hub) == processes
    assert hub.stop() == 0 and hub.waiting() == {}
