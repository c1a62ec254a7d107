"""A plugin: the hub that the acceptance tests of a module share (`pytest_plugins =
("tests.support.acceptance",)`)."""

from collections.abc import Iterator

import pytest

from deploy.local import LocalCluster
from router.names import DEAD_INBOX
from tests.support.hub import FENCE, Hub, removed_afterwards
from tests.support.waiting import PATIENCE_SECONDS


@pytest.fixture(scope="module")
def running_hub(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    """One hub for all tests of a module. At its end: a clean drain, every input settled, nothing
    redelivered, no bug, no warning.

    It has one worker. Two workers may hand a queue over at any time after their start, and a
    hand-over redelivers messages with the duplicate flag.
    """
    workers = {"count": 1, "heartbeat_timeout_seconds": PATIENCE_SECONDS}
    with (
        Hub(cluster, tmp_path_factory.mktemp("hub"), vhost="acceptance", workers=workers) as hub,
        removed_afterwards(hub),
    ):
        hub.bench.apply()
        hub.start()
        _send_first_messages(hub)
        yield hub
        assert hub.stop() == 0, hub.tail()
        assert hub.waiting() == {}, hub.tail()
        assert hub.clear() == {}
        # The broker calls a dead letter redelivered if its inbox had delivered it.
        redelivered = hub.events("received", redelivered=True)
        assert [line for line in redelivered if line["queue"] != DEAD_INBOX] == []
        warnings = [line for line in hub.events("notice") if line.get("level", "info") != "info"]
        # That notice says only that the management API took more than 2 s to answer.
        assert [line for line in warnings if line["name"] != "consumers_unread"] == []


def _send_first_messages(hub: Hub) -> None:
    """Pass one message through each dispatch queue, so that no test sends a queue's first message.

    A worker flags the first message of a queue if it took 5 s to get there
    (docs/delivery/order.md#duplicates).
    """
    for client in hub.clients:
        party = hub.party(client.id)
        party.send(party.message(FENCE))
    hub.party(FENCE).take_many("message", len(hub.clients))


@pytest.fixture
def hub(running_hub: Hub) -> Iterator[Hub]:
    """The module's hub. A test leaves no inbox with anything in it; what the hub logged meanwhile
    is shown when the test fails.
    """
    before = running_hub.log.stat().st_size if running_hub.log.exists() else 0
    yield running_hub
    print(running_hub.tail(before))
    left = running_hub.clear()
    assert left == {}, "the test left messages in the inboxes"
