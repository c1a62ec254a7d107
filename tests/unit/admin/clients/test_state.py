"""Tests how the broker's lists of connections and queues become the rows of the client list."""

from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from admin.clients.state import HEADING, ConnectionState, states_of, with_last_certificates
from router.core.directory.clients import Client, Naming
from router.settings.sections import WatchConfig
from tests.support import reported_hub
from tests.support.connections import NOW, OVER_TLS
from watch.history.api import HistoryClient

A, B = Client("fr.health.a"), Client("fr.health.b", naming=Naming.FLAT, vhosts=("v",))
QUEUES = [
    *(
        {"name": f"fr.health.a.in.{kind}", "messages": count}
        for kind, count in (("message", 2), ("ack", 0), ("info", 1))
    ),
    {"name": "fr.health.b.message"},
]


def test_the_client_list_shows_connection_tls_queue_depth_and_certificate_expiry() -> None:
    (state,) = states_of(
        "v",
        [A],
        [OVER_TLS, {**OVER_TLS, "user": "fr.health.aa"}, {**OVER_TLS, "vhost": "w"}],
        QUEUES,
        NOW,
    )
    assert state == ConnectionState(
        client_id="fr.health.a",
        vhost="v",
        connected_at=datetime(2026, 11, 18, 11, 6, 40, 500_000, tzinfo=UTC),
        address="10.0.0.7:4711",
        library="lib 1.2",
        tls="tlsv1.3",
        waiting=3,
        days_left=29,
        certificate_ends_at=state.certificate_ends_at,
    )
    listed = state.as_json(replace(A, editor="Acme", phone="15", email="si@example.org"))
    assert [listed[key] for key in ("vendor", "phone", "email")] == ["Acme", "15", "si@example.org"]
    assert (listed["certificate_ends_at"] - NOW).days == 29
    assert state.row() == (
        "fr.health.a",
        "v",
        "2026-11-18 11:06:40",
        "10.0.0.7:4711",
        "lib 1.2",
        "tlsv1.3",
        "3",
        "29 days",
    )


def test_only_an_absent_client_has_the_certificate_that_it_last_showed(tmp_path: Path) -> None:
    states = [
        ConnectionState(reported_hub.A, "new"),
        ConnectionState(reported_hub.B, "new", address="10.0.0.7:4711", certificate_ends_at=NOW),
        ConnectionState(reported_hub.SILENT, "new"),
    ]
    with reported_hub.watch_with_history(tmp_path) as section:
        settings = msgspec.convert(section, WatchConfig, dec_hook=lambda kind, text: kind(text))
        listed = with_last_certificates(states, HistoryClient(settings), datetime.now(UTC))
    last_shown = datetime.fromtimestamp(reported_hub.noon(-20), UTC)
    assert [each.certificate_ends_at for each in listed] == [last_shown, NOW, None]


def test_the_client_list_shows_a_disconnected_client_and_leaves_an_unknown_depth_blank() -> None:
    a, b = states_of("v", [A, B], [], QUEUES, NOW)
    assert (a.connected_at, a.waiting) == (None, 3) and b.waiting is None
    assert b.row() == ("fr.health.b", "v", "not connected", "-", "-", "-", "-", "-")
    assert [state.client_id for state in states_of("w", [A, B], [], [], NOW)] == ["fr.health.a"]


def test_the_client_list_shows_who_is_connected_even_without_broker_statistics() -> None:
    """The input has only the fields that the broker lists when its statistics are disabled."""
    connection = {
        "name": "10.0.0.7:4711 -> 10.0.0.1:5671",
        "vhost": "v",
        "user": "fr.health.a",
        "node": "n",
    }
    a, b = states_of("v", [A, B], [connection], [{"name": queue["name"]} for queue in QUEUES], NOW)
    assert a.row() == ("fr.health.a", "v", "connected", "10.0.0.7:4711", "-", "-", "-", "-")
    assert b.row()[2] == "not connected"


def test_a_shared_login_is_shown_for_each_of_its_clients_that_is_not_blocked() -> None:
    clients = [
        Client(f"fr.health.{name}", logins=("platform",), blocked=name == "c") for name in "abc"
    ]
    found = states_of("v", clients, [OVER_TLS, {**OVER_TLS, "user": "platform"}], QUEUES, NOW)
    assert [state.address for state in found] == ["10.0.0.7:4711 as platform"] * 2 + [""]


def test_the_client_list_has_one_row_per_connection_with_the_oldest_first() -> None:
    old = {"user": "fr.health.a", "vhost": "v", "connected_at": 1_000, "name": "h:1 -> b:5672"}
    found = states_of("v", [A], [OVER_TLS, old], QUEUES, NOW)
    assert [state.address for state in found] == ["h:1", "10.0.0.7:4711"]


@pytest.mark.parametrize(
    "more",
    [
        {"client_properties": []},
        {"client_properties": {"product": 7}},
        {"client_properties": {"product": "x\x1b[2J" + "y" * 500}},
        {"connected_at": None},
        {"name": None},
        {"peer_cert_validity": "for ever"},
        {"peer_cert_validity": None},
        {"ssl": False, "ssl_protocol": ""},
    ],
)
def test_hostile_client_properties_are_shown_as_one_short_printable_row(
    more: dict[str, Any],
) -> None:
    (state,) = states_of("v", [A], [OVER_TLS | more], QUEUES, NOW)
    line = "  ".join(state.row())
    assert len(state.row()) == len(HEADING) and len(line) < 200 and line.isprintable()
