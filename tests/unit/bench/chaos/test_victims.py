"""Tests the choice of victims that depends on the broker's queue leaders."""

from types import SimpleNamespace
from typing import Any

from bench.chaos.victims import Victims

NODES = [SimpleNamespace(name="first"), SimpleNamespace(name="second")]
LEADERS = {
    "dispatch.fr.health.a": "first",
    "fr.health.a.in.ack": "second",
    "fr.health.a.in.info": "second",
}


def test_chaos_ranks_nodes_by_ascending_number_of_hub_queues_led_and_does_not_count_inboxes() -> (
    None
):
    hub: Any = SimpleNamespace(vhost="v")
    cluster: Any = SimpleNamespace(nodes=NODES, leaders=lambda vhost: LEADERS)
    router: Any = None
    power: Any = None
    assert [node.name for node in Victims(cluster, hub, router, power)._ranked()] == [
        "second",
        "first",
    ]
