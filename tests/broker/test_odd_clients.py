"""Nothing that a client announces about itself fails an operator's command or a vendor's page."""

import struct
from collections.abc import Iterator
from contextlib import ExitStack, closing
from typing import Any, Final

import pika.data
import pytest

from admin.topology.broker_state import read_depth
from deploy.local import LocalCluster
from router.broker.management import UnusableAnswer
from router.broker.monitor import Monitor
from router.core.directory.clients import Client
from tests.support.amqp import Amqp
from tests.support.hub import Hub, removed_afterwards
from tests.support.needs import RABBITMQ_4_3
from tests.support.shell import in_process
from tests.support.tls import secret_of
from tests.support.waiting import wait_until
from web.sandbox.connection.sheet import connected_and_reading
from web.sandbox.connection.software import PAGE_CONNECTION_NAME
from web.shared.parties import Party

pytestmark = pytest.mark.needs(RABBITMQ_4_3)

ODD, USUAL, ON_PAGE = (Client(f"fr.health.odd.{name}") for name in ("odd", "usual", "page"))
LATIN_1: Final = "Régulation".encode("latin-1")
DEEP_NESTING: Final = "deeply nested arrays"
NESTING_LEVELS: Final = 1200


class Encoded(bytes):
    """A field of an AMQP table with its type, which pika would not write."""


def sized(field_type: bytes, content: bytes) -> Encoded:
    return Encoded(field_type + struct.pack(">I", len(content)) + content)


def nested_arrays(depth: int) -> Encoded:
    field = sized(b"A", b"")
    for _ in range(depth):
        field = sized(b"A", field)
    return field


ODD_PROPERTIES: Final[dict[str, dict[Any, Any]]] = {
    "a name in Latin-1": {"connection_name": sized(b"S", LATIN_1)},
    "a key in Latin-1": {LATIN_1: "x"},
    DEEP_NESTING: {"product": nested_arrays(NESTING_LEVELS)},
}


@pytest.fixture(autouse=True)
def _pika_writes_encoded_fields(monkeypatch: pytest.MonkeyPatch) -> None:
    usual = pika.data._encode_value

    def encode(pieces: list[bytes], value: Any, depth: int) -> int:
        if not isinstance(value, Encoded):
            return int(usual(pieces, value, depth))
        pieces.append(value)
        return len(value)

    monkeypatch.setattr(pika.data, "_encode_value", encode)


@pytest.fixture(scope="module")
def hub(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    made = Hub(cluster, tmp_path_factory.mktemp("odd"), (ODD, USUAL, ON_PAGE), vhost="odd")
    with made, removed_afterwards(made):
        made.apply()
        yield made


def connect(hub: Hub, client: Client, properties: dict[Any, Any]) -> closing[Amqp]:
    cluster = hub.cluster
    address = cluster.address, cluster.amqp_port, hub.vhost
    secret = secret_of(cluster, client.id)
    return closing(Amqp(*address, client.id, secret, client_properties=properties))


def wait_until_unusable(hub: Hub, *path: str) -> None:
    """Wait until the broker's statistics have the oddity, so that the whole answer fails."""

    def is_unusable() -> bool:
        try:
            hub.management.get(*path)
        except UnusableAnswer:
            return True
        return False

    wait_until(f"the management API fails at {path}", is_unusable)


def run(hub: Hub, *arguments: str) -> list[str]:
    done = in_process(*arguments, "--config", str(hub.config))
    assert done.returncode == 0, done.stderr
    return done.stdout.splitlines()


def shown_on_page(hub: Hub, client: Client) -> tuple[str, int]:
    """Return the software that the vendors' page names, and how many inboxes that reads."""
    party = Party(client, hub.vhost, "v3", playable=True)
    software, readers = connected_and_reading(hub.bench.config, party, [hub.vhost])
    return software.partition(" (")[0], readers[hub.vhost]


@pytest.mark.parametrize("oddity", ODD_PROPERTIES)
def test_odd_properties_of_one_connection_hide_no_client_from_the_list_or_the_page(
    hub: Hub, oddity: str
) -> None:
    with ExitStack() as stack:
        stack.enter_context(connect(hub, USUAL, {"connection_name": "LRM"}))
        stack.enter_context(connect(hub, ON_PAGE, {"connection_name": PAGE_CONNECTION_NAME}))
        stack.enter_context(connect(hub, ODD, ODD_PROPERTIES[oddity]))
        wait_until(
            "the broker lists the clients",
            lambda: (
                {each.user for each in Monitor(hub.management).connections()}
                >= {ODD.id, USUAL.id, ON_PAGE.id}
            ),
        )
        if oddity != DEEP_NESTING:  # which Python's parser reads
            wait_until_unusable(hub, "connections")

        rows = run(hub, "clients", "list")[1:]
        assert {row.split()[0] for row in rows} == {ODD.id, USUAL.id, ON_PAGE.id}
        assert not [row for row in rows if "not connected" in row]
        assert shown_on_page(hub, USUAL)[0].startswith("LRM")
        assert shown_on_page(hub, ODD)[0]
        assert not shown_on_page(hub, ON_PAGE)[0]
    wait_until(
        "the broker has forgotten the connections",
        lambda: ODD.id not in {each.user for each in Monitor(hub.management).connections()},
    )


def test_an_odd_argument_of_a_consumer_fails_no_query_about_its_inbox_and_no_block(
    hub: Hub,
) -> None:
    inbox = ODD.inbox("message")
    with connect(hub, ODD, {}) as amqp:
        amqp.consume(inbox, arguments={LATIN_1: "x"})
        wait_until_unusable(hub, "queues", hub.vhost, inbox)

        assert read_depth(hub.management, hub.vhost, inbox) in (0, None)
        assert inbox in [each.queue.name for each in Monitor(hub.management).consumers(hub.vhost)]
        wait_until("the page shows the consumer", lambda: shown_on_page(hub, ODD)[1] == 1)
        run(hub, "clients", "list")
        assert f"{ODD.id}: no rights on the broker, 1 connections closed" in run(
            hub, "clients", "block", ODD.id
        )
    run(hub, "clients", "unblock", ODD.id)
