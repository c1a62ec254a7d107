"""The quota limits what a sender has unread in one inbox, and nothing else
(docs/delivery/limits.md#quota).

The inboxes are small here, so that a quota is 1 MiB. `test_neighbours.py` floods a hub with the
default limits.
"""

import json
from collections.abc import Callable

import pytest

from router.core.directory.clients import Client
from tests.support.hub import MIB, Hub, budget_for
from tests.support.messages import encoded, inner, position
from tests.support.party import Party, error_of
from tests.support.scale import Scale
from tests.support.waiting import wait_until

SAMU, OTHER_SAMU, ABSENT, READER = (
    f"fr.health.{name}" for name in ("samu010", "samu020", "absent", "reader")
)
INBOX_BYTES = 8 * MIB
QUOTA_BYTES = INBOX_BYTES // 8
MESSAGE_BYTES = 16 * 1024
QUOTA_MESSAGES = QUOTA_BYTES // MESSAGE_BYTES


@pytest.fixture
def hub(make_hub: Callable[..., Hub]) -> Hub:
    clients = [Client(each) for each in (SAMU, OTHER_SAMU, ABSENT, READER)]
    hub = make_hub(
        clients,
        topology=budget_for(8 * MIB) | {"inbox_max_bytes": INBOX_BYTES},
        workers={"count": 1},
    )
    hub.start()
    return hub


def case(sender: Party, recipient: str) -> bytes:
    body = sender.message(recipient)
    inner(body)["createCase"]["freetext"] += ["x" * 400] * (
        (MESSAGE_BYTES - len(encoded(body))) // 403
    )
    return encoded(body)


def positions(sender: Party, recipient: str) -> bytes:
    """Return a GEO-POS about as many vehicles as make it as large as a case."""
    body = position(sender.id, recipient)
    vehicles = inner(body)["geoPositionsUpdate"]["position"]
    vehicles *= (MESSAGE_BYTES - len(encoded(body))) // (len(encoded(vehicles[0])) + 1)
    return encoded(body)


def send_all(hub: Hub, sender: Party, bodies: list[bytes]) -> None:
    """Send messages, and wait until the hub has decided on all of them."""
    before = hub.metric("hubex_sender_messages_total", sender=sender.id)
    for body in bodies:
        sender.publish(body)
    assert sender.amqp.confirm()
    hub.wait_metric("hubex_sender_messages_total", before + len(bodies), sender=sender.id)


def refusals(hub: Hub, sender: Party) -> int:
    return int(hub.metric("hubex_sender_messages_total", sender=sender.id, outcome="over_quota"))


def test_a_sender_beyond_its_quota_is_warned_then_refused_for_that_recipient_only(hub: Hub) -> None:
    samu, other, absent = hub.party(SAMU), hub.party(OTHER_SAMU), hub.party(ABSENT)
    send_all(hub, samu, [case(samu, ABSENT) for _ in range(QUOTA_MESSAGES * 3 // 4)])
    assert hub.wait_event("notice", name="quota_warning")["facts"]["client"] == SAMU
    assert (
        0.5
        <= wait_until("the gauge", lambda: hub.metric("hubex_quota_used_ratio", sender=SAMU))
        < 1
    )
    assert refusals(hub, samu) == 0

    send_all(hub, samu, [case(samu, ABSENT) for _ in range(QUOTA_MESSAGES)])
    unread = hub.admin.depth(absent.inbox("message"))
    assert QUOTA_MESSAGES <= unread <= QUOTA_MESSAGES * 1.2
    reports = samu.take_many("info", refusals(hub, samu))
    assert unread + len(reports) == QUOTA_MESSAGES * 7 // 4
    assert (
        f"{ABSENT} has not yet read in its queue"
        in error_of(json.loads(reports[0].body))["errorCause"]
    )

    hub.party(READER).receives(samu.send(case(samu, READER)))
    send_all(hub, other, [case(other, ABSENT) for _ in range(10)])
    assert refusals(hub, other) == 0

    absent.take_many("message", unread + 10)
    absent.receives(samu.send(case(samu, ABSENT)))
    wait_until(
        "the gauge is back at 0", lambda: hub.metric("hubex_quota_used_ratio", sender=SAMU) == 0
    )


def test_vehicle_position_messages_over_their_quota_are_refused_while_emergency_cases_pass(
    hub: Hub,
) -> None:
    samu = hub.party(SAMU)
    send_all(hub, samu, [positions(samu, ABSENT) for _ in range(2 * QUOTA_MESSAGES)])
    refused_positions = refusals(hub, samu)
    assert refused_positions > 0
    send_all(hub, samu, [case(samu, ABSENT) for _ in range(QUOTA_MESSAGES // 2)])
    assert refusals(hub, samu) == refused_positions


def test_the_quota_refuses_nothing_as_long_as_the_recipient_keeps_up(
    hub: Hub, scale: Scale
) -> None:
    samu, reader = hub.party(SAMU), hub.party(READER)
    for _ in range(scale(6, 20)):
        sent = [samu.publish(positions(samu, READER)) for _ in range(QUOTA_MESSAGES // 2)]
        assert samu.amqp.confirm()
        assert [each.body for each in reader.take_many("message", len(sent))] == sent
    assert refusals(hub, samu) == 0


def test_a_recipient_that_reads_slowly_does_not_lift_the_quota(hub: Hub) -> None:
    samu, reader = hub.party(SAMU), hub.party(READER)
    for _ in range(12):
        send_all(hub, samu, [case(samu, READER) for _ in range(QUOTA_MESSAGES // 4)])
        reader.take("message")
    assert hub.admin.depth(reader.inbox("message")) <= QUOTA_MESSAGES * 1.2


def test_a_flood_of_expiring_messages_fills_only_its_own_queue_and_no_other_client_is_nacked(
    hub: Hub,
) -> None:
    assert hub.stop() == 0
    flooder, samu = hub.party(OTHER_SAMU), hub.party(SAMU)
    body = case(flooder, "fr.health.nobody")

    def is_nacked() -> bool:
        for _ in range(50):
            flooder.publish(body, expiration="60")
        return not flooder.amqp.confirm()

    wait_until("the flooder's queue is full", is_nacked)
    sent = samu.send(case(samu, READER))
    hub.start()
    hub.party(READER).receives(sent)
