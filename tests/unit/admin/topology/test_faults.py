"""The sum of the limits and the disk."""

from admin.topology.broker_state import Actual, ActualQueue, ActualVhost
from admin.topology.faults import budget_faults, own_max_bytes
from router.settings.config import Config
from tests.unit.admin.topology.support import config_in

MIB = 1 << 20
LIMITS = {
    "shards": 4,
    "shard_max_bytes": 100 * MIB,
    "rung_max_bytes": 10 * MIB,
    "dead_max_bytes": 5 * MIB,
    "parked_max_bytes": 20 * MIB,
    "unknown_max_bytes": 4 * MIB,
    "inbox_max_bytes": 300 * MIB,
}
ONE_VHOST = (4 * 100 + 3 * 10 + 4 * 5 + 20 + 4 + 1 + 2 * 16) * MIB


def refusals(config: Config, free: int | None, *queues: ActualQueue) -> list[str]:
    actual = Actual({"v": ActualVhost("v", queues=queues)}, {}, disk_free_bytes=free)
    return [fault.path for fault in budget_faults(config, actual)]


def test_all_of_the_hubs_own_queues_of_all_vhosts_count() -> None:
    assert own_max_bytes(config_in("v", **LIMITS)) == ONE_VHOST
    assert own_max_bytes(config_in("v", "w", **LIMITS)) == 2 * ONE_VHOST


def test_they_fit_in_half_of_the_free_disk_or_are_refused() -> None:
    config = config_in(**LIMITS)
    assert refusals(config, 2 * ONE_VHOST) == []
    assert refusals(config, 2 * ONE_VHOST - 2) == ["topology"]


def test_what_already_lies_in_them_counts_as_free() -> None:
    config = config_in(**LIMITS)
    stored = ActualQueue("dispatch.00", message_bytes=90 * MIB), ActualQueue("hub.parked", message_bytes=10 * MIB)
    inbox = ActualQueue("fr.x.message", message_bytes=1000 * MIB)
    assert refusals(config, 2 * ONE_VHOST - 100 * MIB, *stored) == []
    assert refusals(config, 2 * ONE_VHOST - 100 * MIB, inbox, ActualQueue("hub.probe")) == ["topology"]


def test_one_full_inbox_fits_too_though_all_together_need_not() -> None:
    config = config_in(**{**LIMITS, "inbox_max_bytes": 510 * MIB})
    assert refusals(config, 1020 * MIB) == []
    assert refusals(config, 1019 * MIB) == ["topology.inbox_max_bytes"]


def test_a_budget_of_ones_own_wins_over_the_disk() -> None:
    assert refusals(config_in(**LIMITS, disk_budget_bytes=ONE_VHOST), None) == []
    assert refusals(config_in(**LIMITS, disk_budget_bytes=ONE_VHOST - 1), 1 << 50) == ["topology"]


def test_a_broker_that_does_not_know_its_disk_is_refused() -> None:
    (fault,) = budget_faults(config_in(), Actual({}, {}))
    assert "disk_budget_bytes" in fault.allowed
