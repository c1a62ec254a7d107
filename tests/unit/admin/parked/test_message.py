from hashlib import sha256
from typing import Any

import pytest
from pamqp.commands import Basic
from pamqp.header import ContentHeader

from admin.parked.message import as_delivery, describe, parked_id, replay_of
from router import names
from router.amqp.properties import pack_number
from router.core.directory.clients import Client, Naming
from router.core.directory.vhost_view import Directory
from router.core.publishing.outputs import Output
from router.core.routing.delivery import Delivery

DIRECTORY = Directory([Client("fr.health.a"), Client("fr.health.b", naming=Naming.FLAT)], "v")
HUB = {
    "x-hub-client": "fr.health.a",
    "x-hub-published": "message",
    "x-hub-parked-at": 1_700_000_000_000,
    "x-hub-first-seen": 1_699_999_999_000,
    "x-hub-reason": "inbox_full",
    "x-hub-reference": "fr.health.a_1",
    "x-hub-history": "1699999999500 nacked;",
    "x-hub-origin": "client",
    "x-hub-publish": 77,
    "x-hub-attempt": 3,
}


def held(headers: dict[str, Any], body: bytes = b"{}", **properties: Any) -> Delivery:
    """Build a message as the hub parks it: persistent, even if the original was not."""
    properties = {"delivery_mode": 2, **properties}
    header = ContentHeader(
        properties=Basic.Properties(headers=headers, **properties), body_size=len(body)
    )
    return as_delivery(9, False, header.marshal()[12:], body)


def properties_of(output: Output) -> Basic.Properties:
    raw = output.first + pack_number(1) + output.last
    header = ContentHeader()
    header.unmarshal(b"\x00\x3c\x00\x00" + bytes(8) + raw)
    return header.properties


def replayed(delivery: Delivery) -> Output:
    output = replay_of(delivery, DIRECTORY)
    assert isinstance(output, Output)
    return output


def test_a_parked_message_id_is_stable_and_depends_on_body_time_and_client() -> None:
    assert parked_id(b"x", 1, "k") == parked_id(b"x", 1, "k")
    others = {parked_id(b"y", 1, "k"), parked_id(b"x", 2, "k"), parked_id(b"x", 1, "l")}
    assert len(others) == 3 and parked_id(b"x", 1, "k") not in others
    assert len(parked_id(b"x", 1, "k")) == 12


def test_a_parked_message_is_described_from_its_hub_headers() -> None:
    parked = describe(held(HUB, b"body", content_type="application/json", expiration="60000"), "v")
    assert parked.id == parked_id(b"body", HUB["x-hub-parked-at"], HUB["x-hub-client"])
    assert (parked.vhost, parked.client, parked.reason) == ("v", "fr.health.a", "inbox_full")
    assert (parked.reference, parked.history, parked.origin) == (
        "fr.health.a_1",
        "1699999999500 nacked;",
        "client",
    )
    assert (parked.parked_at_ms, parked.expires_at_ms) == (1_700_000_000_000, 1_700_000_060_000)
    assert (parked.first_seen_ms, parked.attempt, parked.content_type) == (
        1_699_999_999_000,
        3,
        "application/json",
    )
    assert (parked.body_bytes, parked.body_sha256) == (4, sha256(b"body").hexdigest())
    assert describe(held(HUB), "v").expires_at_ms == 0
    assert describe(held(HUB, expiration="x²"), "v").expires_at_ms == 0


def test_a_parked_message_with_unreadable_properties_is_listed_but_not_replayed() -> None:
    delivery = as_delivery(1, False, b"\xff", b"body")
    parked = describe(delivery, "v")
    assert parked.reason == "?" and parked.body_bytes == 4
    assert replay_of(delivery, DIRECTORY) == "its properties cannot be read"


@pytest.mark.parametrize(
    ("headers", "client", "published"),
    [
        ({"x-hub-client": "fr.health.a", "x-hub-published": "ack"}, "fr.health.a", "ack"),
        ({"x-hub-client": "fr.health.b"}, "fr.health.b", None),
    ],
    ids=("in-out", "flat"),
)
def test_a_replayed_message_goes_to_its_dispatch_queue_with_the_original_publish_details(
    headers: dict[str, str], client: str, published: str | None
) -> None:
    others = {
        name: value
        for name, value in HUB.items()
        if name not in ("x-hub-client", "x-hub-published")
    }
    output = replayed(held(others | headers))
    queue = f"dispatch.{client}"
    assert (output.exchange, output.queue, output.body) == (names.SHARD_EXCHANGE, queue, b"{}")
    told = properties_of(output).headers or {}
    assert (told["x-hub-client"], told.get("x-hub-published")) == (client, published)


def test_a_replay_carries_the_possible_duplicate_header_and_only_the_documented_hub_headers() -> (
    None
):
    headers = properties_of(replayed(held(HUB | {"mine": "x"}))).headers
    assert headers == {
        "mine": "x",
        "x-hub-client": "fr.health.a",
        "x-hub-published": "message",
        "x-hub-first-seen": 1_699_999_999_000,
        "x-hub-history": "1699999999500 nacked;",
        "x-hub-origin": "replay",
        "x-hub-possible-duplicate": True,
        "x-hub-publish": 1,
    }


def test_a_replay_keeps_client_properties_and_drops_those_that_the_broker_acts_on() -> None:
    forbidden = {"CC": ["x"], "BCC": ["x"], "x-death": [{"a": 1}], "x-first-death-queue": "q",
                 "x-last-death-queue": "q", "x-delivery-count": 4}  # fmt: skip
    client = {
        "content_type": "application/json",
        "correlation_id": "c",
        "message_id": "m",
        "delivery_mode": 2,
    }
    mine = {"traceparent": "p", "x-request-id": "é"}
    properties = properties_of(
        replayed(held(HUB | forbidden | mine, user_id="u", expiration="60000", **client))
    )
    assert {name: getattr(properties, name) for name in client} == client
    assert properties.user_id is None and properties.expiration is None
    assert properties.headers is not None and not forbidden.keys() & properties.headers.keys()
    assert {name: properties.headers[name] for name in mine} == mine


def test_a_replay_keeps_the_information_that_the_original_had_a_cc_header() -> None:
    properties = properties_of(replayed(held(HUB | {"x-hub-published": "copies"})))
    assert properties.headers is not None and properties.headers["x-hub-published"] == "copies"


def test_a_parked_message_of_an_unknown_client_is_not_replayed() -> None:
    why = replay_of(held(HUB | {"x-hub-client": "fr.health.z"}), DIRECTORY)
    assert isinstance(why, str) and why.startswith("fr.health.z is no client")


def test_a_parked_dead_letter_is_replayed_to_the_dead_letter_queue() -> None:
    """The sender of a dead letter need not be a client of this vhost."""
    said = {
        "x-hub-client": "fr.health.z",
        "x-hub-vhost": "w",
        names.HEADER_DEATH: "expired fr.health.a.in.message",
    }
    output = replayed(held(HUB | said))
    assert (output.exchange, output.queue) == (names.SHARD_EXCHANGE, names.DEAD_INBOX)
    assert said.items() <= (properties_of(output).headers or {}).items()


def test_a_parked_message_of_a_removed_client_can_be_replayed() -> None:
    removed = Directory([], "v", [Client("fr.health.a")])
    assert isinstance(replay_of(held(HUB), removed), Output)
