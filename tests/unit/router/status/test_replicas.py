"""Which other replicas there are, and which were there."""

from typing import Any

from router.broker.management import Management, Unreachable
from router.core.assignment import consumer_tag
from router.process.heartbeat import machine_of, new_replica_name
from router.status import replicas
from router.status.health import Health
from router.status.replicas import Replicas

OWN, TWIN, OTHER = "hub-1-00000001", "hub-1-00000002", "hub-2-00000003"


class Api(Management):
    """The management API's answers, without one: workers by vhost."""

    def __init__(self, **workers: list[str]) -> None:
        self.workers = workers

    def get(self, *path: str) -> Any:
        _, vhost = path
        if vhost not in self.workers:
            raise Unreachable("nobody is there")
        tags = [consumer_tag(worker, "dispatch.00") for worker in self.workers[vhost]] + ["a client's"]
        return [{"queue": {"name": "dispatch.00"}, "consumer_tag": tag, "active": False} for tag in tags]


def told(found: Replicas, now: float) -> list[tuple[str, Health, str]]:
    return [(part.name, part.health, part.why) for part in found.parts(OWN, now)]


def test_machines_of_all_vhosts_without_the_own_replica() -> None:
    api = Api(v=[f"{OWN}-0", f"{OTHER}-0", f"{TWIN}-0"], w=[f"{OWN}-1", f"{OTHER}-1", f"{OTHER}-0"])
    assert told(Replicas(api, ["v", "w"]), 0.0) == [
        ("hub-1", Health.UP, "1 of 1 workers read"),
        ("hub-2", Health.UP, "2 of 2 workers read"),
    ]
    assert told(Replicas(Api(v=[f"{OWN}-0"]), ["v"]), 0.0) == []


def test_who_was_there_is_missed_for_a_while() -> None:
    api = Api(v=[f"{OTHER}-0", f"{OTHER}-1"])
    found = Replicas(api, ["v"])
    assert told(found, 0.0) == [("hub-2", Health.UP, "2 of 2 workers read")]
    api.workers["v"] = [f"{OTHER}-1"]
    assert told(found, 5.0) == [("hub-2", Health.DEGRADED, "1 of 2 workers read")]
    api.workers["v"] = []
    assert told(found, 65.0) == [("hub-2", Health.DOWN, "none of its workers has read anything for 60 s")]
    api.workers["v"] = ["hub-2-00000009-0", "hub-2-00000009-1"]  # started again, under a new name
    assert told(found, 70.0) == [("hub-2", Health.UP, "2 of 2 workers read")]
    api.workers["v"] = ["hub-2-00000009-0"]
    assert told(found, 71.0 + replicas.REMEMBERED_SECONDS) == [("hub-2", Health.UP, "1 of 1 workers read")]
    api.workers["v"] = []
    assert told(found, 73.0 + 2 * replicas.REMEMBERED_SECONDS) == []


def test_what_cannot_be_asked_is_said_to_be_so() -> None:
    assert told(Replicas(None, ["v"]), 0.0) == [
        ("elsewhere", Health.DEGRADED, "not known: management.password is not set")
    ]
    assert told(Replicas(Api(), ["v"]), 0.0) == [("elsewhere", Health.DEGRADED, "not known: nobody is there")]


def test_a_worker_is_called_by_its_machine() -> None:
    name = new_replica_name()
    assert "." not in name and name != new_replica_name()
    assert machine_of(f"{name}-12") == name.rpartition("-")[0]
