"""Tests of the health of the broker's nodes, whichever node answers the request."""

import json
from typing import Any

import pytest

from router.broker.node_report import GUARD, Application, ListedNode
from router.status.health import Health
from router.status.nodes import APPROVED_TAG, CUT_SECONDS, Nodes, administrator_parts
from router.status.reasons import Why

WELL = {"accepts_amqp10": False, "peers": [], "has_cluster_tls": True, "broken": {}}


def node(name: str, peers: str, closed: dict[str, int] | None = None, **more: Any) -> ListedNode:
    """Return a node's report. `peers` has one letter for each node that it reaches."""
    facts = WELL | {"peers": list(peers), "closed": closed or {}}
    return ListedNode(name, True, applications=(Application(GUARD, json.dumps(facts)),), **more)


def said(nodes: list[ListedNode], after_seconds: float = CUT_SECONDS) -> list[tuple[Health, str]]:
    seen = Nodes()
    seen.parts(nodes, 0.0)
    return [(part.health, part.why) for part in seen.parts(nodes, after_seconds)]


def test_health_lists_each_broker_node_with_its_problem() -> None:
    stock = ListedNode("c", True, applications=(Application("rabbit"),))
    assert said(
        [
            node("a", "bcd"),
            node("b", "acd", mem_alarm=True),
            stock,
            ListedNode("d", True),
            ListedNode("e"),
        ]
    ) == [
        (Health.UP, ""),
        (Health.DEGRADED, "memory alarm: publishers are blocked"),
        (Health.DEGRADED, Why.NO_GUARD()),
        (Health.DEGRADED, "not known: it has reported no figures yet"),
        (Health.DOWN, Why.UNREACHED()),
    ]


@pytest.mark.parametrize("b", [node("b", "c"), ListedNode("b")], ids=["c answers", "a answers"])
def test_health_reports_a_network_partition_on_both_affected_nodes(b: ListedNode) -> None:
    assert said([node("a", "c"), b, node("c", "ab")]) == [
        (Health.DEGRADED, "its link to b is cut"),
        (Health.DEGRADED, "its link to a is cut"),
        (Health.UP, ""),
    ]


def test_a_node_that_just_stopped_is_reported_as_down_and_not_as_partitioned() -> None:
    assert said([node("a", "c"), ListedNode("b"), node("c", "ab")], CUT_SECONDS - 1)[1] == (
        Health.DOWN,
        Why.UNREACHED(),
    )


def test_a_cluster_node_that_reaches_no_other_node_is_degraded() -> None:
    assert said([node("a", ""), ListedNode("b"), ListedNode("c")])[0] == (
        Health.DEGRADED,
        "it reaches no other node",
    )
    assert said([node("a", "")]) == [(Health.UP, "")]


def test_a_node_without_inter_node_tls_is_degraded_unless_it_has_no_peers() -> None:
    in_clear = guarded(peers=["b"], has_cluster_tls=False)
    assert said([in_clear, node("b", "a")]) == [(Health.DEGRADED, Why.IN_CLEAR()), (Health.UP, "")]
    assert said([in_clear]) == [(Health.UP, "")]


def test_health_names_a_client_that_a_node_disconnected_since_the_first_poll() -> None:
    seen = Nodes()
    assert seen.parts([node("a", "", {"x": 5, "y": 5})], 0.0)[0].health is Health.UP
    (part,) = seen.parts([node("a", "", {"x": 5, "y": 9})], 3.0)
    assert (part.health, part.why) == (
        Health.UP,
        "it has disconnected y, which held too much of its memory",
    )


def guarded(running: bool = True, **facts: Any) -> ListedNode:
    facts = WELL | facts
    return ListedNode("a", running, applications=(Application(GUARD, json.dumps(facts)),))


def test_health_flags_unapproved_broker_administrators_and_always_flags_guest() -> None:
    users = {"ours": [], "eve": ["monitoring"], "alice": [APPROVED_TAG], "guest": [APPROVED_TAG]}
    parts = administrator_parts(
        [guarded(administrators=users), guarded(False, administrators={"gone": []})], "ours"
    )
    assert {part.name: part.health for part in parts} == {
        "alice": "UP",
        "eve": "DEGRADED",
        "guest": "DEGRADED",
    }


def test_a_stopped_node_that_its_peers_still_reach_is_reported_as_starting_after_a_delay() -> None:
    nodes = [node("a", "bc"), ListedNode("b"), node("c", "ab")]
    assert said(nodes, CUT_SECONDS - 1)[1] == (Health.DOWN, Why.UNREACHED()), (
        "its peers may not have noticed its end yet"
    )
    assert said(nodes, CUT_SECONDS)[1] == (Health.DOWN, Why.STARTING())


def test_health_flags_a_node_with_modules_of_another_release_if_the_hubs_release_is_known() -> None:
    def with_modules(name: str, **facts: str) -> ListedNode:
        return ListedNode(name, True, applications=(Application(GUARD, json.dumps(WELL | facts)),))

    def why(node: ListedNode, modules: str) -> str:
        return Nodes().parts([node], 0.0, modules)[0].why

    assert why(with_modules("a", modules="new"), "new") == ""
    assert (
        why(with_modules("a", modules="old"), "new")
        == why(with_modules("a"), "new")
        == Why.OTHER_RELEASE()
    )
    assert why(with_modules("a", modules="old"), "") == ""
