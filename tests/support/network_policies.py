"""Who may talk to whom in a cluster: network policies as Kubernetes reads them."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from tests.support.deployment import Cluster, Object

SIDES: Final = {"Egress": ("egress", "to"), "Ingress": ("ingress", "from")}
Labels = Mapping[str, str]


def may_reach(cluster: Cluster, source: Labels, target: Labels, port: int) -> bool:
    """Whether a pod with these labels may open a connection to another one's port."""
    return _lets(cluster, "Egress", source, target, port) and _lets(
        cluster, "Ingress", target, source, port
    )


def _lets(cluster: Cluster, side: str, subject: Labels, peer: Labels, port: int) -> bool:
    """Without a policy for a pod all passes; with some, what one of them allows."""
    rules, peers = SIDES[side]
    selecting = [
        spec for spec in _policies(cluster, side) if _selects(spec["podSelector"], subject)
    ]
    return not selecting or any(
        _is_port(rule, port)
        and (peers not in rule or any(_is_peer(each, peer) for each in rule[peers]))
        for spec in selecting
        for rule in spec.get(rules, ())
    )


def _policies(cluster: Cluster, side: str) -> Iterator[Object]:
    return (
        each["spec"] for each in cluster.all("NetworkPolicy") if side in each["spec"]["policyTypes"]
    )


def _is_port(rule: Object, port: int) -> bool:
    return "ports" not in rule or any(
        each.get("protocol", "TCP") == "TCP"
        and each["port"] <= port <= each.get("endPort", each["port"])
        for each in rule["ports"]
    )


def _is_peer(peer: Object, labels: Labels) -> bool:
    """Of pods in the same namespace."""
    return "podSelector" in peer and _selects(peer["podSelector"], labels)


def _selects(selector: dict[str, Any], labels: Labels) -> bool:
    expressions = selector.get("matchExpressions", ())
    assert all(each["operator"] == "In" for each in expressions)
    return selector.get("matchLabels", {}).items() <= labels.items() and all(
        labels.get(each["key"]) in each["values"] for each in expressions
    )
