"""Each way in which the broker removes a message from a queue ends in a report or an alert.

The tests take the queues, policies and bindings from the broker, so they also cover a new queue.
See docs/delivery/failures.md#how-a-message-can-leave-a-queue.
"""

import json
from collections.abc import Callable
from typing import Any, Final, NamedTuple

import pytest

from router import names
from router.core.directory.clients import Client, Format
from tests.support.amqp import Properties
from tests.support.hub import A, B, Hub
from tests.support.messages import encoded, message
from tests.support.party import error_of
from tests.support.waiting import wait_until

PARTNER: Final = Client("fr.fire.hub", speaks_for=("fr.fire",), format=Format.JSON)
COPIES: Final = {
    names.CASES,
    names.CASES_COPY,
    names.DIRECTORY,
    names.DIRECTORY_COPY,
    names.EVENTS,
    names.HISTORY,
    names.HISTORY_TODAY,
    names.SANDBOX,
    names.PROBE,
    names.OVERDUE,
}
"""The queues that hold no client's message, but copies, events, probes or requests for notices."""
RETRY_QUEUES: Final = {each.name for each in names.RETRY_QUEUES}
REACHABLE_DELIVERIES: Final = 100


class Queue(NamedTuple):
    name: str
    policy: dict[str, Any]
    has_workers: bool
    dead_letters_to: set[str]
    """The queues that are bound to its dead-letter exchange."""


@pytest.fixture
def hub(make_hub: Callable[..., Hub]) -> Hub:
    hub = make_hub([Client(A), Client(B), PARTNER], workers={"count": 1})
    hub.start()
    return hub


def read_queues(hub: Hub) -> dict[str, Queue]:
    """Return the queues of clients' messages, once the broker has reported their policies."""
    vhosts = (hub.vhost, hub.bench.config.hub.vhost)
    bindings = hub.management.get("bindings", hub.vhost)

    def read() -> dict[str, Queue]:
        listed = [queue for vhost in vhosts for queue in hub.management.get("queues", vhost)]
        consumed = hub.subscriptions()
        queues = {}
        for each in listed:
            if each["name"] not in COPIES:
                policy = each.get("effective_policy_definition") or {}
                exchange = policy.get("dead-letter-exchange")
                bound = {it["destination"] for it in bindings if it["source"] == exchange}
                queues[each["name"]] = Queue(
                    each["name"], policy, each["name"] in consumed, bound - COPIES
                )
        is_complete = all(queue.policy for queue in queues.values())
        return queues if is_complete and names.DEAD_PARKED in consumed else {}

    return wait_until("the broker lists all policies", read)


@pytest.mark.ci
def test_every_queue_of_client_messages_is_configured_to_nack_or_dead_letter_instead_of_dropping(
    hub: Hub,
) -> None:
    queues = read_queues(hub)
    # Health names this queue for as long as it holds a message.
    last_resort = queues.pop(names.UNREADABLE)
    assert last_resort.policy["overflow"] == "reject-publish"

    for queue in queues.values():
        policy = queue.policy
        # A publisher gets a nack. A dead letter stays where it is, and raises an alert.
        assert policy["overflow"] == "reject-publish", queue
        assert policy["dead-letter-strategy"] == "at-least-once", queue
        assert queue.dead_letters_to and "expires" not in policy, queue
        if queue.name in RETRY_QUEUES:  # it has no consumer, so its messages bring no count
            assert all(queues[name].has_workers for name in queue.dead_letters_to), queue
            continue
        for name in queue.dead_letters_to - {names.UNREADABLE}:
            spare_deliveries = queues[name].policy["delivery-limit"] - policy["delivery-limit"]
            assert queues[name].has_workers and spare_deliveries >= 20, queue


def ways_out_of(queue: Queue) -> list[str]:
    if queue.name in RETRY_QUEUES:
        return ["expiry"]
    has_limit = queue.policy["delivery-limit"] < REACHABLE_DELIVERIES
    return ["expiry", "rejection", *["delivery limit"] * has_limit]


def remove(hub: Hub, queue: Queue, way: str) -> str:
    """Store a case of A in a queue, as a worker would, and have it removed. Return its id."""
    case = message(A, B)
    headers = {names.HEADER_CLIENT: A, names.HEADER_PUBLISHED: "message"}
    expiration = "1" if way == "expiry" else None
    properties = Properties("application/json", None, headers, 2, expiration=expiration)
    place = (queue.name, names.UNKNOWN_QUEUE) if queue.name in RETRY_QUEUES else ("", queue.name)
    hub.admin.publish(*place, encoded(case), properties)
    assert hub.admin.confirm()
    if way == "rejection":
        assert hub.admin.take(queue.name, settle="reject")
    elif way == "delivery limit":
        for _ in range(queue.policy["delivery-limit"] + 1):
            assert hub.admin.take(queue.name, settle="requeue")
    wait_until(f"{way} empties {queue.name}", lambda: not hub.admin.depth(queue.name))
    identifier: str = case["distributionID"]
    return identifier


def test_a_message_dead_lettered_from_any_queue_is_delivered_reported_or_counted_by_health(
    hub: Hub,
) -> None:
    queues = read_queues(hub)
    del queues[names.UNREADABLE]
    assert hub.stop() == 0

    ends: dict[str, set[str]] = {"alert": set(), "report": set(), "delivery": set()}
    # A queue is tried before those that feed it, so that it holds only the message in question.
    for name in sorted(queues, key=lambda it: (it not in names.DEAD_QUEUES, it in RETRY_QUEUES)):
        end = "alert" if name in names.DEAD_QUEUES else "report"
        end = "delivery" if name in RETRY_QUEUES else end
        ends[end] |= {remove(hub, queues[name], way) for way in ways_out_of(queues[name])}
    hub.start()

    reports = hub.party(A).take_many("info", len(ends["report"]))
    reported = {error_of(json.loads(each.body))["referencedDistributionID"] for each in reports}
    assert reported == ends["report"]
    cases = hub.party(B).take_many("message", len(ends["delivery"]))
    assert {json.loads(each.body)["distributionID"] for each in cases} == ends["delivery"]
    alert = f"the hub could not read: {len(ends['alert'])}"
    wait_until("health counts the unreadable messages", lambda: alert in hub.get("/health")[1])


def test_a_message_that_a_partner_hub_requeues_45_times_and_then_rejects_is_still_reported(
    hub: Hub,
) -> None:
    """The dead letter is also requeued once, as when a worker dies while it holds the message."""
    sender, partner = hub.party(A), hub.party(PARTNER.id)
    case = sender.message("fr.fire.sdis76")
    sender.send(case)
    for _ in range(45):
        partner.take("message", settle="requeue")
    assert hub.stop() == 0
    partner.take("message", settle="reject")
    assert hub.admin.take(names.DEAD_INBOX, settle="requeue")
    hub.start()
    sender.reported(500, case["distributionID"], "rejected", marked=True)
