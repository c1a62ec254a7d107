"""The sum of the limits and the disk."""

from admin.topology.broker_state import Actual, ActualQueue, ActualVhost
from admin.topology.faults import budget_faults, own_max_bytes
from router.settings.config import Config
from tests.unit.admin.topology.support import config_in, content

MIB = 1 << 20
LIMITS = {
    "shard_max_bytes": 100 * MIB,
    "rung_max_bytes": 10 * MIB,
    "dead_max_bytes": 5 * MIB,
    "parked_max_bytes": 20 * MIB,
    "unknown_max_bytes": 4 * MIB,
    "inbox_max_bytes": 300 * MIB,
}
ONE_VHOST = (4 * 100 + 3 * 10 + 4 * 5 + 20 + 4 + 16 + 1 + 16) * MIB
OWN_VHOST = (16 + 256) * MIB
WHOLE = ONE_VHOST + OWN_VHOST


def refusals(config: Config, free: int | None, *queues: ActualQueue) -> list[str]:
    actual = Actual({"v": ActualVhost("v", queues=queues)}, {}, disk_free_bytes=free)
    return [fault.path for fault in budget_faults(config, content(shards=4), actual)]


def test_the_disk_budget_counts_the_internal_queues_of_all_vhosts() -> None:
    assert own_max_bytes(config_in(**LIMITS), content(shards=4)) == WHOLE
    assert own_max_bytes(config_in(**LIMITS), content(shards=4, vhosts="vw")) == 2 * ONE_VHOST + OWN_VHOST


def test_queue_limits_above_half_of_the_free_disk_are_refused() -> None:
    config = config_in(**LIMITS)
    assert refusals(config, 2 * WHOLE) == []
    assert refusals(config, 2 * WHOLE - 2) == ["topology"]


def test_bytes_already_stored_in_hub_queues_count_as_available_disk() -> None:
    config = config_in(**LIMITS)
    stored = ActualQueue("dispatch.00", message_bytes=90 * MIB), ActualQueue("hub.parked", message_bytes=10 * MIB)
    inbox = ActualQueue("fr.x.message", message_bytes=1000 * MIB)
    assert refusals(config, 2 * WHOLE - 100 * MIB, *stored) == []
    assert refusals(config, 2 * WHOLE - 100 * MIB, inbox, ActualQueue("hub.probe")) == ["topology"]


def test_the_disk_budget_must_have_room_for_one_full_inbox() -> None:
    config = config_in(**{**LIMITS, "inbox_max_bytes": 800 * MIB})
    assert refusals(config, 1600 * MIB) == []
    assert refusals(config, 1599 * MIB) == ["topology.inbox_max_bytes"]


def test_a_configured_disk_budget_overrides_the_measured_free_disk() -> None:
    assert refusals(config_in(**LIMITS, disk_budget_bytes=WHOLE), None) == []
    assert refusals(config_in(**LIMITS, disk_budget_bytes=WHOLE - 1), 1 << 50) == ["topology"]


def test_a_disk_budget_must_be_configured_when_the_broker_reports_no_free_disk() -> None:
    (fault,) = budget_faults(config_in(), content(), Actual({}, {}))
    assert "disk_budget_bytes" in fault.allowed
