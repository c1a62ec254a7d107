"""The versions of RabbitMQ that the hub refuses, and why. Pure."""

import re
import sys
from typing import Final, NamedTuple

from router.names import LOCAL_CLUSTER_NAME
from router.settings.strict import SettingsFault


class Refusal(NamedTuple):
    """A refused range of versions, from `first` up to but excluding `end`."""

    first: tuple[int, ...]
    end: tuple[int, ...]
    why: str
    instead: str


REFUSALS: Final = (
    Refusal(
        (0,),
        (4, 0),
        "does not check CC and BCC headers against a client's rights, so one client can fill the queues of all",
        "RabbitMQ 4.0 to 4.2 (docs/operation.md#move-to-a-new-broker)",
    ),
    Refusal(
        (4, 3),
        (sys.maxsize,),
        "is not supported yet: it holds messages back for a minute when a node is lost",
        "RabbitMQ 4.2 (deploy/rabbitmq/README.md#versions)",
    ),
)


def version_faults(version: str, cluster_name: str) -> list[SettingsFault]:
    """Return the reasons against a broker, from what it says of itself. `version` is like "4.2.5" or "4.3.0-rc.1"."""
    if cluster_name == LOCAL_CLUSTER_NAME:
        return []
    numbers = tuple(map(int, re.findall(r"\d+", version)[:3]))
    return [
        SettingsFault(f"RabbitMQ {version}", refusal.why, refusal.instead)
        for refusal in REFUSALS
        if refusal.first <= numbers < refusal.end
    ]
