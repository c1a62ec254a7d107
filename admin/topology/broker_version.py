"""Decides whether a RabbitMQ version is too old for the hub. Does no I/O."""

from collections.abc import Sequence
from typing import Final

from admin.topology.answers import FeatureFlag, NodeFacts
from router.broker.objects import series_of
from router.names import LOCAL_CLUSTER_NAME
from router.settings.strict import SettingsFault

OLDEST: Final = (4, 0)
OLDEST_FOR_PRODUCTION: Final = (4, 3)
OLDEST_WITH_DELAY: Final = (4, 3)
FLAG_WITH_DELAY: Final = "rabbitmq_4.3.0"
WHY: Final = (
    "does not check CC and BCC headers against a client's rights, "
    "so one client can fill the queues of all"
)
INSTEAD: Final = "RabbitMQ 4.3 (docs/how-to/move-to-a-new-broker.md)"


def version_faults(version: str) -> list[SettingsFault]:
    """Return the reasons to refuse a broker's version."""
    is_too_old = (0,) <= series_of(version) < OLDEST
    return [SettingsFault(f"RabbitMQ {version}", WHY, INSTEAD)] if is_too_old else []


def version_warnings(version: str, cluster_name: str) -> list[str]:
    """Return a warning for RabbitMQ 4.0 to 4.2, unless the cluster is a local one."""
    if (
        cluster_name == LOCAL_CLUSTER_NAME
        or not OLDEST <= series_of(version) < OLDEST_FOR_PRODUCTION
    ):
        return []
    return [
        f"warning: RabbitMQ {version} can lose confirmed messages after a partition, and one "
        "client can fill its disk: upgrade to 4.3 (docs/how-to/upgrade.md#rabbitmq)"
    ]


def all_nodes_can_delay(nodes: Sequence[NodeFacts], feature_flags: Sequence[FeatureFlag]) -> bool:
    """Return whether all nodes can delay a nacked message, given the management API's lists.

    A node that is down or has just started names no version. The feature flag answers for it, but
    nothing enables that flag after an upgrade.
    """
    if FeatureFlag(FLAG_WITH_DELAY, "enabled") in feature_flags:
        return True
    return min(map(_series_of_node, nodes), default=()) >= OLDEST_WITH_DELAY


def _series_of_node(node: NodeFacts) -> tuple[int, ...]:
    for application in node.applications:
        if application.name == "rabbit":
            return series_of(application.version)
    return ()
