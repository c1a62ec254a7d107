"""The health report lists the hub's other routers, including those that recently vanished."""

from router.process.heartbeat import new_replica_name
from router.status import replicas
from router.status.health import Health
from router.status.replicas import Replicas, machine_of

OWN, TWIN, OTHER = "hub-1-00000001", "hub-1-00000002", "hub-2-00000003"


def told(found: Replicas, now: float, *workers: str) -> list[tuple[str, Health, str]]:
    return [(part.name, part.health, part.why) for part in found.parts(workers, OWN, now)]


def test_health_lists_the_other_router_replicas_but_not_its_own() -> None:
    assert told(
        Replicas(), 0.0, f"{OWN}-0", f"{OTHER}-0", f"{TWIN}-0", f"{OWN}-1", f"{OTHER}-1"
    ) == [
        ("hub-1", Health.UP, "1 of 1 workers read"),
        ("hub-2", Health.UP, "2 of 2 workers read"),
    ]
    assert told(Replicas(), 0.0, f"{OWN}-0") == []


def test_a_vanished_router_replica_is_reported_down_and_later_forgotten() -> None:
    found, again = Replicas(), "hub-2-00000009"  # started again, under a new name
    told(found, -replicas.OVERLAP_SECONDS)
    assert told(found, 0.0, f"{OTHER}-0", f"{OTHER}-1") == [
        ("hub-2", Health.UP, "2 of 2 workers read")
    ]
    assert told(found, 5.0, f"{OTHER}-1") == [("hub-2", Health.DEGRADED, "1 of 2 workers read")]
    assert told(found, 65.0) == [
        ("hub-2", Health.DOWN, "none of its workers has read anything for 60 s")
    ]
    assert told(found, 70.0, f"{again}-0", f"{again}-1") == [
        ("hub-2", Health.UP, "2 of 2 workers read")
    ]
    assert told(found, 71.0 + replicas.REMEMBERED_SECONDS, f"{again}-0") == [
        ("hub-2", Health.UP, "1 of 1 workers read")
    ]
    assert told(found, 73.0 + 2 * replicas.REMEMBERED_SECONDS) == []


def test_a_router_replica_replaced_in_a_rolling_update_is_not_reported_down() -> None:
    found = Replicas()
    old, older, new, late = (f"{name}-00000000-0" for name in ("old", "older", "new", "late"))
    for now, workers in (
        (0, [older, old]),
        (20, [old]),
        (30, [old, new]),
        (50, [new]),
        (500, [new]),
    ):
        assert {health for _, health, _ in told(found, now, *workers)} == {Health.UP}, (
            "a rolling update"
        )
    assert told(found, 510.0) == [
        ("new", Health.DOWN, "none of its workers has read anything for 10 s")
    ]
    assert told(found, 800.0, late) == [("late", Health.UP, "1 of 1 workers read")]
    assert [health for _, health, _ in told(found, 810.0)] == [Health.DOWN]


def test_a_router_replica_name_is_unique_and_its_worker_names_identify_the_machine() -> None:
    name = new_replica_name()
    assert "." not in name and name != new_replica_name()
    assert machine_of(f"{name}-12") == name.rpartition("-")[0]
