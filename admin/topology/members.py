"""Has the broker's nodes make the members that quorum queues and streams lack on them.

The management API cannot add a member to a stream, so each node does the work (hubex_members.erl).
This comes before all else, because the directory cannot be read through a node that lacks its
member.
"""

import time
from collections.abc import Callable
from typing import Final

from router.broker.management import Management, ManagementError
from router.broker.monitor import Monitor
from router.observe.audit import Audit
from router.settings.config import Config

REQUEST: Final = "hubex_repair_members"
"""The global parameter that the nodes watch."""
STALL_SECONDS: Final = 120.0
"""A node reports again when it has tried all its queues, and a new member first copies its queue's
messages."""


def planned_members(api: Management) -> list[str]:
    """Return a line of the plan for each vhost in which a node lacks members. A node in maintenance
    is left alone."""
    return [
        f"+ [{vhost}] members on {node.name}: {lack.count}, such as that of {lack.first}"
        for node in Monitor(api).nodes()
        if node.running and not node.being_drained and (guard := node.guard())
        for vhost, lack in sorted((guard.lacks or {}).items())
    ]


def repair_members(config: Config, api: Management, say: Callable[[str], None]) -> bool:
    """Ask the nodes for the members that they lack, and wait until they have them. Returns whether
    any lacked.

    Raises AuditError, and ManagementError when the nodes make no progress; they go on trying.
    """
    lacking = planned_members(api)
    if not lacking:
        return False
    Audit.of(config).note("topology apply", changes=lacking)
    for line in lacking:
        say(line)
    api.put("global-parameters", REQUEST, body={"value": str(time.time())})
    changed_at = time.monotonic()
    while left := planned_members(api):
        if left != lacking:
            lacking = left
            changed_at = time.monotonic()
        if time.monotonic() - changed_at > STALL_SECONDS:
            raise ManagementError(
                f"not made yet: {'; '.join(left)}. The node goes on trying, "
                "and its log says why (hubex_members)"
            )
        time.sleep(1.0)
    return True
