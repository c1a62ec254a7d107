"""Decides whether a RabbitMQ version is too old to be safe for the hub. Does no I/O."""

from typing import Final

from router.broker.objects import series_of
from router.names import LOCAL_CLUSTER_NAME
from router.settings.strict import SettingsFault

OLDEST: Final = (4, 0)
WHY: Final = (
    "does not check CC and BCC headers against a client's rights, "
    "so one client can fill the queues of all"
)
INSTEAD: Final = "RabbitMQ 4.3 (docs/how-to/move-to-a-new-broker.md)"


def version_faults(version: str, cluster_name: str) -> list[SettingsFault]:
    """Return the reasons to refuse a broker's version. The local demo broker is never refused."""
    is_too_old = (0,) <= series_of(version) < OLDEST
    is_refused = is_too_old and cluster_name != LOCAL_CLUSTER_NAME
    return [SettingsFault(f"RabbitMQ {version}", WHY, INSTEAD)] if is_refused else []
