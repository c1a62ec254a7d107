"""The health report names the nodes on which queues or streams have no member."""

import json
from typing import Any

from router.broker.node_report import GUARD, Application, ListedNode
from router.status.health import Health
from router.status.members import member_parts
from router.status.reasons import Why

THREE_LACK = {"v": {"count": 2, "first": "dispatch.00"}, "w": {"count": 1, "first": "hub.cases"}}


def node(name: str, lacks: dict[str, Any] | None, **more: Any) -> ListedNode:
    facts = {
        "accepts_amqp10": False,
        "peers": [],
        "has_cluster_tls": True,
        "broken": {},
        "lacks": lacks,
    }
    return ListedNode(name, True, applications=(Application(GUARD, json.dumps(facts)),), **more)


def said(*nodes: ListedNode) -> dict[str, str]:
    parts = list(member_parts(nodes, {"v", "w"}))
    assert all((part.health is Health.UP) == (not part.why) for part in parts)
    return {part.name: part.why for part in parts}


def test_health_lists_missing_queue_replicas_per_running_node_for_the_hub_vhosts_only() -> None:
    elsewhere = {"of another hub": {"count": 5, "first": "dispatch.00"}}
    assert said(node("a", elsewhere), node("b", THREE_LACK | elsewhere), ListedNode("stopped")) == {
        "a": "",
        "b": (
            "queues and streams without their member here: 3, such as dispatch.00 of v: "
            "`hubex topology apply`"
        ),
    }


def test_queue_replica_health_flags_a_node_that_has_not_reported_or_is_in_maintenance() -> None:
    nodes = node("a", None), ListedNode("b", True), node("c", THREE_LACK, being_drained=True)
    assert said(*nodes) == {"a": Why.NOT_REPORTED(), "b": Why.NOT_REPORTED(), "c": Why.DRAINED()}


def test_queue_replica_health_flags_a_two_node_cluster_and_skips_a_single_node() -> None:
    assert said(node("a", {}), node("b", {})) == {"all": Why.TWO_NODES(), "a": "", "b": ""}
    assert said(node("a", None)) == {}
