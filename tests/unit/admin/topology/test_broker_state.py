"""Tests reading the broker's state from the API's answers."""

from typing import Any

import pytest

from admin.topology.broker_state import ActualQueue, read_actual, read_depth, read_vhost
from router.broker.objects import Binding
from tests.unit.admin.topology.fake_management import FakeManagement


@pytest.fixture
def api() -> FakeManagement:
    fake = FakeManagement()
    fake.put("vhosts", "v", body={})
    return fake


def test_reading_the_broker_state_ignores_fields_added_by_newer_rabbitmq_versions(
    api: FakeManagement,
) -> None:
    api.vhosts["v"]["queues"]["q"] = {
        "name": "q",
        "vhost": "v",
        "durable": True,
        "arguments": {"x-queue-type": "quorum"},
        "type": "quorum",
        "messages": 3,
        "message_bytes": 10,
        "leader": "n1",
        "new_in_5": {},
    }
    assert read_vhost(api, "v").queues == (
        ActualQueue("q", arguments={"x-queue-type": "quorum"}, messages=3, message_bytes=10),
    )


def test_reading_the_broker_state_skips_the_bindings_of_the_default_exchange(
    api: FakeManagement,
) -> None:
    api.vhosts["v"]["bindings"]["e", "q", "k"] = True
    assert read_vhost(api, "v").bindings == {Binding("e", "q", "k")}


def test_reading_the_broker_state_marks_a_missing_vhost_as_absent(api: FakeManagement) -> None:
    actual = read_actual(api, ["v", "w"])
    assert actual.vhosts["v"].exists and not actual.vhosts["w"].exists


@pytest.mark.parametrize(
    "nodes, free",
    [
        ([{"running": True, "disk_free": 10, "disk_free_limit": 4}], 6),
        ([{"running": True, "disk_free": 3, "disk_free_limit": 4}], 0),
        ([{"running": True, "disk_free": n, "disk_free_limit": 4} for n in (10, 7, 9)], 3),
        ([{"running": False, "disk_free": 5, "disk_free_limit": 4}], None),
        ([{"running": True}], None),
        (
            [{"running": True, "disk_free": "disk_free_monitoring_disabled", "disk_free_limit": 4}],
            None,
        ),
        ([{"running": True, "disk_free": 9, "disk_free_limit": 4}, {"running": True}], 5),
    ],
)
def test_free_disk_space_is_the_smallest_margin_above_the_disk_limit_among_the_running_nodes(
    api: FakeManagement, nodes: list[dict[str, Any]], free: int | None
) -> None:
    api.nodes = nodes
    assert read_actual(api, ["v"]).disk_free_bytes == free


def test_an_unreported_queue_depth_is_read_as_unknown_and_not_as_zero(api: FakeManagement) -> None:
    api.vhosts["v"]["queues"]["q"] = {"name": "q"}
    assert read_depth(api, "v", "q") is None and read_depth(api, "v", "absent") == 0
    api.depth("v", "q", 4)
    assert read_depth(api, "v", "q") == 4
