"""Tests that the sum of the queues' size limits must fit into the disk budget."""

import pytest

from admin.topology.broker_state import Actual, ActualQueue, ActualVhost
from admin.topology.desired import desired_vhosts
from admin.topology.faults import budget_faults, needed_bytes
from router import names
from router.broker.foreign_policies import find_strongest
from router.broker.queues import HISTORY_STREAMS
from router.core.directory.clients import Client
from router.settings.config import Config
from tests.unit.admin.topology.support import config_in, content, version

MIB = 1 << 20
ONE_VHOST = (8 * 256 + 3 * 128 + 4 * 64 + 256 + 64 + 16 + 1 + 16 + 4) * MIB
OWN_VHOST = (16 + 16 + 256 + 16) * MIB
WHOLE = ONE_VHOST + OWN_VHOST


def refusals(config: Config, free: int | None, *queues: ActualQueue) -> list[str]:
    actual = Actual({"v": ActualVhost("v", queues=queues)}, {}, disk_free_bytes=free)
    return [fault.path for fault in budget_faults(config, content(), actual)]


def test_the_disk_budget_counts_the_internal_queues_of_all_vhosts() -> None:
    assert needed_bytes(config_in(), content()) == WHOLE
    assert needed_bytes(config_in(), content(vhosts="vw")) == 2 * ONE_VHOST + OWN_VHOST


def test_queue_limits_above_half_of_the_free_disk_are_refused() -> None:
    config = config_in()
    assert refusals(config, 2 * WHOLE) == []
    assert refusals(config, 2 * WHOLE - 2) == ["topology"]


def test_bytes_already_stored_in_hub_queues_count_as_available_disk() -> None:
    config = config_in()
    stored = (
        ActualQueue("dispatch.fr.x", message_bytes=90 * MIB),
        ActualQueue("hub.parked", message_bytes=10 * MIB),
    )
    inbox = ActualQueue("fr.x.message", message_bytes=1000 * MIB)
    assert refusals(config, 2 * WHOLE - 100 * MIB, *stored) == []
    assert refusals(config, 2 * WHOLE - 100 * MIB, inbox, ActualQueue("hub.probe")) == ["topology"]


def test_the_disk_budget_must_be_large_enough_for_one_full_inbox() -> None:
    config = config_in(inbox_max_bytes=8000 * MIB)
    assert refusals(config, 16000 * MIB) == []
    assert refusals(config, 15999 * MIB) == ["topology.inbox_max_bytes"]


def test_a_disk_budget_is_refused_if_a_dispatch_queue_could_not_hold_the_largest_message() -> None:
    least = int(11.75 * MIB) + 37 * MIB + OWN_VHOST
    assert refusals(config_in(inbox_max_bytes=MIB, disk_budget_bytes=least), None) == []
    assert refusals(config_in(inbox_max_bytes=MIB, disk_budget_bytes=least - 1), 1 << 50) == [
        "topology"
    ]


@pytest.mark.parametrize(
    ("budget", "vhosts"), [(400 * MIB, "v"), (10**9 + 7, "vw"), (10**12, "uvw")]
)
def test_the_limits_of_the_hubs_own_queues_add_up_to_the_budget(budget: int, vhosts: str) -> None:
    """Eight dispatch queues are reserved in each vhost."""
    clients = [Client(f"fr.health.samu{number}") for number in range(8)]
    total = 0
    for vhost in desired_vhosts(
        config_in(disk_budget_bytes=budget), version(*clients, vhosts=vhosts)
    ):
        for queue in (queue for queue in vhost.queues if not names.is_inbox(queue.name)):
            policies = find_strongest(vhost.policies, queue.name)
            total += queue.stream_max_bytes or int(policies[0].definition["max-length-bytes"])
    total -= sum(stream.stream_max_bytes for stream in HISTORY_STREAMS)
    assert budget - 1024 < total <= budget


def test_a_disk_budget_must_be_configured_when_the_broker_reports_no_free_disk() -> None:
    (fault,) = budget_faults(config_in(), content(), Actual({}, {}))
    assert "disk_budget_bytes" in fault.allowed
