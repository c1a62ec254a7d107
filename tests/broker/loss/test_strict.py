"""Strict order on a real broker: before a full inbox, through a kill, and against AMQP
priorities."""

import re
from collections.abc import Callable

import pytest
from msgspec.structs import replace

from bench.generator.load_run import LoadRun
from bench.private_hub.hub import make_clients
from deploy.local.hubex_process import HubexProcess
from router import names
from router.core.assignment import NOBODY
from router.core.directory.clients import Client, Ordering
from tests.support.bench_load import is_in_order, wait_confirmed, wait_more
from tests.support.hub import A2, FENCE, TWIN, A, Hub
from tests.support.log_lines import plain
from tests.support.loss import SMALL_INBOX_MESSAGES, kill9, make_inbox_small, workers_of
from tests.support.scale import Scale
from tests.support.waiting import wait_until

OTHERS = 4
RATE = 40.0


def held(router: HubexProcess) -> float:
    """Messages in strict order that wait in their dispatch queues, as the metrics say."""
    found = re.findall(rb"^hubex_held_messages\{[^}]*\} (\S+)$", router.metrics(), re.MULTILINE)
    return sum(map(float, found))


def forwarded(hub: Hub, sender: Client) -> int:
    """Messages of this sender that are in their inbox."""
    lines = map(plain, hub.log_lines())
    return sum(line["event"] == "forwarded" and line["sender"] == sender.id for line in lines)


def owner_index(hub: Hub, sender: Client) -> int:
    """The index of the worker that reads the sender's dispatch queue."""
    queue = sender.dispatch_queue
    return int(
        wait_until("the broker tells who consumes", lambda: hub.consumers().get(queue)).rpartition(
            "-"
        )[2]
    )


def test_strict_order_is_kept_with_a_full_inbox_and_a_killed_worker(
    make_hub: Callable[..., Hub], scale: Scale
) -> None:
    """The others' messages flow all the while."""
    hub = make_hub(
        [replace(client, ordering=Ordering.STRICT) for client in make_clients(OTHERS + 2)]
    )
    sender, recipient, *others = hub.clients
    with (
        hub.run() as router,
        LoadRun(
            hub.bench.target,
            [(sender, recipient)],
            hub.folder,
            rate=RATE / OTHERS,
            read_live=False,
            bodies=100,
        ) as load,
        hub.load(others, rate=RATE) as beside,
    ):
        router.wait_ready()
        beside.start()
        wait_more(beside, 30)
        unlimited = make_inbox_small(hub, recipient.inbox("message"))
        load.start()
        wait_until("messages are held before the full inbox", lambda: held(router) > 1)
        before = forwarded(hub, sender)
        kill9(workers_of(router)[owner_index(hub, sender)])
        wait_until("the next worker holds them", lambda: held(router) > 1)
        wait_more(beside, scale(100, 5000))
        assert forwarded(hub, sender) - before <= SMALL_INBOX_MESSAGES, "its inbox is full"
        unlimited()
        wait_until("what was held has gone", lambda: held(router) == 0)
        wait_confirmed(load, load.progress().confirmed + 2 * SMALL_INBOX_MESSAGES)
        assert load.stop_sending()
        verdicts = beside.finish(hub.idle), load.finish()
        assert router.stop() == 0
    for verdict in verdicts:
        assert verdict.ok, verdict.faults
        assert is_in_order(verdict)
    assert verdicts[0].delivered == verdicts[0].confirmed
    # A worker that finds a queue without an owner takes one message at a time from it, and then
    # holds none (router/core/publishing/waiting.py): they are parked, and their sender is told.
    assert verdicts[1].delivered + verdicts[1].reported == verdicts[1].confirmed


def test_a_held_strict_order_message_does_not_block_other_clients_after_a_worker_restart(
    make_hub: Callable[..., Hub],
) -> None:
    """With a consumer priority the broker would stop the dispatch queue until the held messages are
    parked."""
    hub = make_hub([Client(A, ordering=Ordering.STRICT), Client(TWIN), Client(A2), Client(FENCE)])
    sender, neighbour, full, free = (hub.party(client.id) for client in hub.clients)
    queue = sender.client.dispatch_queue

    def subscribed() -> frozenset[str]:
        return hub.subscriptions().get(queue, NOBODY).workers

    make_inbox_small(hub, full.inbox("message"))
    with hub.run() as router:
        router.wait_ready()
        wait_until("the stand-by has subscribed", lambda: len(subscribed()) == 2)
        for _ in range(3 * SMALL_INBOX_MESSAGES):
            sender.send(sender.message(full))
        wait_until("messages are held", lambda: held(router) > 1)
        owner = owner_index(hub, sender.client)
        kill9(workers_of(router)[owner])
        wait_until("the stand-by has the queue", lambda: owner_index(hub, sender.client) != owner)
        wait_until("the owner is back", lambda: len(subscribed()) == 2)
        for _ in range(5):
            free.receives(neighbour.send(neighbour.message(free)))
        assert hub.admin.depth(names.PARKED) == 0, (
            "they passed only when the held messages had been given up"
        )
        wait_until("they are still held", lambda: held(router) > 1)


@pytest.mark.parametrize("ordering", Ordering)
def test_a_cancellation_with_a_high_priority_follows_its_case_without_a_flag(
    make_hub: Callable[..., Hub], ordering: Ordering
) -> None:
    hub = make_hub([Client(A, ordering=ordering), Client(A2)], workers={"count": 1})
    sender, room = hub.party(A), hub.party(A2)
    case = sender.send(sender.message(room))
    cancel = sender.send(sender.message(room, "Cancel"), priority=9)
    hub.start()
    room.receives(case)
    room.receives(cancel)
