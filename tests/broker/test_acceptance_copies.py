"""Copies that a client makes by itself, headers that it forges, and a key of nobody."""

import json
from datetime import UTC, datetime
from typing import Any

import pytest

from router.broker.queues import DELIVERY_LIMIT
from router.names import sender_of
from tests.support.amqp import ACCESS_REFUSED, Closed, Properties
from tests.support.hub import A2, A, Hub, S
from tests.support.messages import encoded, message
from tests.support.party import is_marked

pytestmark = pytest.mark.ci

pytest_plugins = ("tests.support.acceptance",)


def test_a_message_with_an_amqp_cc_header_is_refused_with_a_single_error_report(hub: Hub) -> None:
    a, b = hub.party(A), hub.party(A2)
    body = a.message(b)
    a.send(body, headers={"CC": [a.key("ack")]})
    a.reported(200, body["distributionID"], "CC")
    hub.quiet(a, b)


def test_a_message_whose_routing_key_ends_with_a_line_feed_is_refused_and_not_parked(
    hub: Hub,
) -> None:
    a, b = hub.party(A), hub.party(A2)
    body = a.message(b)
    a.send(body, key=a.key("message") + "\n")
    a.reported(300, body["distributionID"], "saut de ligne", "line feed")
    assert hub.admin.depth("hub.parked") == 0
    hub.quiet(a, b)


@pytest.mark.parametrize("ending", ["\r\n", "\r", "\n\n", "\nx", " "])
def test_the_broker_refuses_a_clients_routing_key_with_any_other_ending(
    hub: Hub, ending: str
) -> None:
    a = hub.party(A)
    with pytest.raises(Closed) as refused:
        a.send(a.message(A2), key=a.key("message") + ending)
    assert refused.value.code == ACCESS_REFUSED


def test_a_message_with_an_amqp_bcc_header_is_delivered_only_once(hub: Hub) -> None:
    a, b = hub.party(A), hub.party(A2)
    assert "BCC" not in b.receives(a.send(a.message(b), headers={"BCC": [a.key("ack")]})).headers
    hub.quiet(a, b)


@pytest.mark.parametrize("header", ["CC", "BCC"])
def test_the_broker_refuses_cc_or_bcc_with_the_routing_key_of_another_client(
    hub: Hub, header: str
) -> None:
    a, b = hub.party(A), hub.party(A2)
    with pytest.raises(Closed) as refused:
        a.send(a.message(b), headers={header: [b.key("message")]})
    assert refused.value.code == ACCESS_REFUSED
    hub.quiet(a, b)


FORGED: dict[str, Any] = {
    "x-hub-client": S,
    "x-hub-key": f"{S}.out.message",
    "x-hub-attempt": 3,
    "x-hub-first-seen": 1,
    "x-hub-origin": "replay",
    "x-hub-possible-duplicate": True,
    "x-hub-publish": 4_000_000_000,
    "x-hub-reason": "rejected somewhere",
    "x-hub-history": "0 nothing;",
    "x-hub-reference": f"{S}_1",
    "x-hub-parked-at": 1,
    "x-hub-anything": "else",
    "x-delivery-count": 9,
    "x-death": [
        {
            "queue": f"dispatch.{A}",
            "reason": "rejected",
            "count": 25,
            "exchange": "hub.shard",
            "routing-keys": [f"dispatch.{A}"],
            "time": datetime.now(UTC),
        }
    ],
    "x-first-death-queue": f"dispatch.{A}",
    "x-first-death-reason": "rejected",
    "x-first-death-exchange": "hub.shard",
    "x-last-death-queue": f"dispatch.{A}",
    "x-last-death-reason": "rejected",
    "x-last-death-exchange": "hub.shard",
}


def forged_left(headers: dict[str, Any]) -> dict[str, Any]:
    """Headers that should not have reached a recipient with a forged value."""
    left = {name: value for name, value in headers.items() if FORGED.get(name) == value}
    # The broker itself counts deliveries in a queue.
    return {name: value for name, value in left.items() if name != "x-delivery-count" or value}


def test_forged_hub_headers_do_not_alter_or_redirect_an_error_report(hub: Hub) -> None:
    """Neither to whom it goes nor what it says is taken from them."""
    a, s = hub.party(A), hub.party(S)
    body = a.message("fr.health.nobody")
    a.send(body, headers=FORGED)
    a.reported(501, body["distributionID"], "fr.health.nobody is unknown")
    hub.quiet(a, s)


def test_forged_hub_headers_do_not_alter_or_redirect_a_dead_letter_report(
    hub: Hub,
) -> None:
    """The 500 goes to the true sender and names the true death."""
    a, b, s = hub.party(A), hub.party(A2), hub.party(S)
    body = a.message(b)
    a.send(body, headers=FORGED)
    b.take("message", settle="reject")
    error = a.reported(500, body["distributionID"], "rejected", b.inbox("message"), marked=True)
    assert f"dispatch.{A}" not in error["errorCause"]
    hub.quiet(a, b, s)


def test_a_message_rejected_after_many_deliveries_is_reported_and_not_parked_as_poison(
    hub: Hub,
) -> None:
    """The dead letter comes with the count of its inbox, above the hub's own limit."""
    a, b = hub.party(A), hub.party(A2)
    body = a.message(b)
    a.send(body)
    for _ in range(DELIVERY_LIMIT + 1):
        with b.another_connection() as crashing:
            crashing.consume(b.inbox("message"))
            assert crashing.next() is not None
    b.take("message", settle="reject")
    a.reported(500, body["distributionID"], "rejected", b.inbox("message"), marked=True)
    assert hub.admin.depth("hub.parked") == 0
    hub.quiet(a, b)


def test_a_message_sent_twice_is_forwarded_again_as_a_possible_duplicate(
    hub: Hub,
) -> None:
    """The hub marks, it does not drop: it cannot know whether the first copy was read."""
    a, b = hub.party(A), hub.party(A2)
    sent = a.send(a.message(b))
    b.receives(sent)
    a.send(sent)
    b.receives(sent, marked=True)
    hub.quiet(a, b)


# ---- keys of nobody ------------------------------------------------------------------------------

KEYS_OF_NOBODY = ("fr.health.gone.out.message", "", "fr.health.hub.samu050.out", "a.b.c." * 30)


@pytest.mark.parametrize("key", KEYS_OF_NOBODY, ids=["gone", "empty", "cut", "long"])
def test_a_message_with_an_unknown_routing_key_is_parked(hub: Hub, key: str) -> None:
    a = hub.party(A)
    before = hub.metric("hubex_messages_parked_total", reason="unknown_key")
    body = message(
        "fr.health.gone", A, identifier=f"fr.health.gone_{KEYS_OF_NOBODY.index(key) * 'x'}"
    )
    payload = encoded(body)
    given = Properties(
        content_type="application/json",
        delivery_mode=2,
        message_id="m-30",
        headers=FORGED | {"tracestate": "kept"},
    )
    hub.admin.publish("hubsante", key, payload, given)
    assert hub.admin.confirm()
    parked = hub.admin.take("hub.parked")
    assert parked is not None and parked.body == payload
    headers, properties = parked.headers, parked.properties
    assert (properties.content_type, properties.message_id, properties.delivery_mode) == (
        "application/json",
        "m-30",
        2,
    )
    assert headers["tracestate"] == "kept"
    assert headers["x-hub-reason"] == "unknown_key"
    assert headers["x-hub-client"] == sender_of(key)[0]
    assert headers["x-hub-reference"] == body["distributionID"]
    assert headers["x-hub-origin"] == "client"
    assert forged_left(headers) == {} and not is_marked(parked)
    # Until it expires, and no longer.
    assert 0 < int(properties.expiration or 0) <= 3_600_000
    hub.wait_metric("hubex_messages_parked_total", before + 1, reason="unknown_key")
    line = hub.wait_event("parked", reason="unknown_key", body_bytes=len(payload))
    assert line["queue"] == "hub.parked"
    hub.quiet(a)


def test_arbitrary_bytes_with_an_unknown_routing_key_are_parked_unchanged(
    hub: Hub,
) -> None:
    for payload in (b"", b"\xff", b"null", b"x" * 500_000):
        hub.admin.publish("hubsante", "nobody", payload, Properties())
        assert hub.admin.confirm()
        parked = hub.admin.take("hub.parked")
        assert parked is not None and parked.body == payload
        assert parked.headers["x-hub-reason"] == "unknown_key"
        assert parked.headers["x-hub-reference"] == "distributionId_could_not_be_extracted"
    hub.nothing_waits()


def test_a_message_expiring_in_7000_years_is_parked_with_no_amqp_expiration_above_a_day(
    hub: Hub,
) -> None:
    """An expiration that the broker would not take costs neither the message nor the channel."""
    body = message("fr.health.gone", A, expires_in_seconds=7000 * 365 * 86_400.0)
    hub.admin.publish(
        "hubsante",
        "nobody",
        encoded(body),
        Properties(content_type="application/json", delivery_mode=2),
    )
    assert hub.admin.confirm()
    parked = hub.admin.take("hub.parked")
    assert parked is not None and json.loads(parked.body) == body
    assert parked.properties.expiration is None or int(parked.properties.expiration) <= 86_400_000
    hub.nothing_waits()
