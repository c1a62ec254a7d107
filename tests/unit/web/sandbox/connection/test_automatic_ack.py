"""Tests when the start page names automatic acknowledgement as a fault."""

from unittest.mock import Mock

import pytest

from router.broker.listings import Channel, Consumer, Counters, Named, QueueReading
from router.broker.management import Unreachable
from router.broker.monitor import Monitor
from router.core.directory.clients import Client
from router.settings.config import Config
from web.sandbox.connection import automatic_ack
from web.sandbox.connection.automatic_ack import AutomaticReaders, read_inboxes

OPEN = Channel(connection_name="c")
AUTOMATIC = Consumer(Named("q"), "t", True, OPEN, ack_required=False)
GONE = Consumer(Named("q"), "t", True, ack_required=False)
PROPER = Consumer(Named("q"), "t", True, OPEN)
POLLED = QueueReading((), Counters(get_no_ack=1))


@pytest.mark.parametrize(
    ("readings", "is_faulty"),
    [
        ([QueueReading((PROPER, AUTOMATIC))], True),
        ([QueueReading((GONE,))], False),
        ([POLLED, POLLED], True),
        ([POLLED, QueueReading((PROPER,), Counters(get_no_ack=1)), POLLED], False),
        ([POLLED, QueueReading((), Counters(ack=1, get_no_ack=1))], False),
        ([QueueReading((), Counters(ack=1, get_no_ack=n)) for n in (0, 1)], True),
    ],
)
def test_an_inbox_has_the_fault_from_an_automatic_read_until_it_is_read_properly(
    readings: list[QueueReading], is_faulty: bool
) -> None:
    readers = AutomaticReaders()
    found = [readers.faulty_queues({("v", "q"): each}) for each in readings]
    assert found[-1] == ["q"] * is_faulty
    assert readers.faulty_queues({("v", "another"): QueueReading()}) == []


def test_no_fault_is_claimed_while_the_management_api_fails(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    client = Client("fr.health.a")
    readers = AutomaticReaders()
    assert readers.faulty_queues({("v", client.inbox("message")): POLLED})
    silent = Monitor(Mock(get=Mock(side_effect=Unreachable("no answer"))))
    monkeypatch.setattr(automatic_ack, "monitor_of", lambda _: silent)
    assert readers.faulty_queues(read_inboxes(Config(), client, ["v"])) == []
