"""The names of the wire, and patterns that match one name only."""

import re

import pytest

from router import names

NEIGHBOURS = [
    ("fr.health.samu57", "fr.health.samu570"),
    ("fr.health.samu.57", "fr.health.samux57"),
    ("a+b", "aab"),
    ("{username}", "username"),
    ("a|b", "a"),
]


@pytest.mark.parametrize("name, neighbour", NEIGHBOURS)
def test_a_permission_pattern_matches_its_exact_name_and_no_similar_one(
    name: str, neighbour: str
) -> None:
    pattern = re.compile(names.exactly(name))
    assert pattern.search(name)
    for other in (neighbour, name + ".x", "x." + name, name + "0", "0" + name, ""):
        assert not pattern.search(other), other


@pytest.mark.parametrize("name, neighbour", NEIGHBOURS)
def test_a_permission_pattern_of_several_names_matches_exactly_those_names(
    name: str, neighbour: str
) -> None:
    pattern = re.compile(names.exactly(f"{name}.ack", f"{name}.info"))
    assert pattern.search(f"{name}.ack") and pattern.search(f"{name}.info")
    for other in (
        name,
        f"{neighbour}.ack",
        f"x{name}.ack",
        f"{name}.infos",
        f"{name}.ack|{name}.info",
    ):
        assert not pattern.search(other), other


def test_a_permission_pattern_without_names_matches_only_the_empty_string() -> None:
    assert names.exactly() == "^$"


def test_a_permission_pattern_escapes_braces_that_the_broker_would_expand() -> None:
    assert "{username}" not in names.exactly("fr.{username}")
    assert "{vhost}" not in names.exactly("fr.{vhost}")


def test_every_message_kind_of_the_envelope_maps_to_a_kind_of_inbox() -> None:
    assert names.KIND_OF_DISTRIBUTION == {
        "Report": "message",
        "Update": "message",
        "Cancel": "message",
        "Ack": "ack",
        "Error": "info",
    }


def test_routing_keys_inboxes_and_dispatch_queues_get_their_protocol_names() -> None:
    assert names.in_out_key("fr.x", names.ACK) == "fr.x.out.ack"
    assert names.in_out_inbox("fr.x", names.ACK) == "fr.x.in.ack"
    assert names.flat_inbox("fr.x", names.INFO) == "fr.x.info"
    assert names.dispatch_queue("fr.x") == "dispatch.fr.x"


@pytest.mark.parametrize(
    ("queue", "client_id", "is_shared", "is_inbox"),
    [
        ("dispatch.fr.x", "fr.x", False, False),
        ("dispatch.fr.x.info", "fr.x.info", False, False),
        ("dispatch.fr.attack", "fr.attack", False, False),
        ("dispatch.15.samu", "15.samu", False, False),
        ("dispatch.07", None, True, False),
        ("dispatch.unknown", None, False, False),
        ("hub.parked", None, False, False),
        ("07", None, False, False),
        ("fr.x.info", None, False, True),
    ],
)
def test_a_queue_name_is_classified_as_a_clients_dispatch_queue_a_shared_one_an_inbox_or_none(
    queue: str, client_id: str | None, is_shared: bool, is_inbox: bool
) -> None:
    assert names.client_of_dispatch_queue(queue) == client_id
    assert names.is_shared_dispatch_queue(queue) is is_shared
    assert names.is_inbox(queue) is is_inbox


def test_retry_queues_are_named_after_their_delay() -> None:
    assert {delay.name: delay.ttl_ms for delay in names.RETRY_QUEUES} == {
        "hub.retry.1s": 1_000,
        "hub.retry.10s": 10_000,
        "hub.retry.60s": 60_000,
    }
    assert [delay.ttl_ms for delay in names.RETRY_QUEUES] == sorted(
        delay.ttl_ms for delay in names.RETRY_QUEUES
    )


def test_every_hub_header_has_the_reserved_prefix_that_is_stripped_from_client_messages() -> None:
    headers = [value for key, value in vars(names).items() if key.startswith("HEADER_")]
    assert len(headers) == len(set(headers)) >= 10
    assert all(re.match(names.RESERVED_HEADERS, header) for header in headers)
