"""Each client has a dispatch queue of its own. It comes and goes with its client, and its trouble
is nobody else's."""

import os
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import SimpleNamespace

import pytest

from bench.resource_usage import tree
from router import names
from router.broker.queues import DEFAULT_DISPATCH_MAX_BYTES
from router.core.directory.clients import Client, Format, Naming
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


def test_a_backlog_whose_keys_end_with_a_line_feed_waits_in_its_own_queue_and_is_reported(
    make_hub: Callable[..., Hub],
) -> None:
    """In `dispatch.unknown`, it would take the space that the retries of other clients need."""
    longest = Client(NEW, key="k" * (names.NAME_MAX_BYTES - len(".out.message")))
    almost_longest = Client(TWIN, key=longest.key[1:])
    clients = [Client(A), Client(A2, naming=Naming.FLAT), longest, almost_longest]
    hub = make_hub(clients, workers={"count": 1})
    bound = [each["routing_key"] for each in hub.management.get("bindings", hub.vhost)]
    assert max(map(len, bound)) == names.NAME_MAX_BYTES

    counts = {A: 3, A2: 1, longest.id: 2, almost_longest.id: 3}
    for client in clients:
        party = hub.party(client.id)
        for key in client.publish_keys:
            if len(key) < names.NAME_MAX_BYTES:
                party.send(party.message(A), key=f"{key}\n")
    assert hub.waiting() == {names.dispatch_queue(each): count for each, count in counts.items()}

    hub.start()
    for client_id, count in counts.items():
        for report in hub.party(client_id).take_many("info", count):
            assert b"The routing key ends with a line feed" in report.body


def test_a_removed_clients_inbox_stays_bound_while_the_routers_read_the_new_directory(
    make_hub: Callable[..., Hub], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise a busy router's last publishes would page (docs/alerts.md#hubinboxmissing)."""
    hub = make_hub([Client(A), Client(NEW)], workers={"count": 1})
    hub.start()
    sender, inbox = hub.party(A), Client(NEW).inbox("message")
    was_bound_during_pause = []

    def is_bound() -> bool:
        path = ("bindings", hub.vhost, "e", names.INBOX_EXCHANGE, "q", inbox)
        return bool(hub.management.get(*path))

    def pause(_seconds: float) -> None:
        hub.wait_directory()
        sender.send(sender.message(NEW))
        sender.report(501)
        was_bound_during_pause.append(is_bound())

    monkeypatch.setattr("admin.topology.apply.time", SimpleNamespace(sleep=pause))
    hub.write_clients([Client(A)])
    hub.bench.apply()
    assert was_bound_during_pause == [True]
    assert not is_bound()
    hub.wait_metric("hubex_messages_refused_total", 1, code="501")
    assert hub.metric("hubex_publishes_total", outcome="returned") == 0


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
