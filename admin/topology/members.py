"""Asks the broker's nodes to create their missing members (replicas) of quorum queues and streams.

The management API cannot add a member to a stream, so each node does the work itself
(hubex_members.erl). This is the first step of `apply`, because the directory cannot be read through
a node that lacks its member of the directory's stream.
"""

import time
from collections.abc import Callable
from typing import Final

from router.broker.management import Management, ManagementError
from router.broker.monitor import Monitor
from router.observe.audit import Audit
from router.settings.config import Config

REQUEST: Final = "hubex_repair_members"
"""The global parameter that the nodes watch: a new value asks them to repair their members."""
STALL_SECONDS: Final = 120.0
"""How long to wait without any progress before the repair counts as failed.

The wait is long because a node reports only after it has tried all its queues, and a new member
first copies its queue's messages.
"""


def planned_members(api: Management) -> list[str]:
    """Return one line of the plan for each node and vhost with missing members.

    A node in maintenance mode is skipped.
    """
    lines = []
    for node in Monitor(api).nodes():
        is_serving = node.running and not node.being_drained
        guard = node.guard() if is_serving else None
        if guard is None or not guard.lacks:
            continue
        for vhost, lack in sorted(guard.lacks.items()):
            members = f"{lack.count}, such as that of {lack.first}"
            lines.append(f"+ [{vhost}] members on {node.name}: {members}")
    return lines


def repair_members(config: Config, api: Management, say: Callable[[str], None]) -> bool:
    """Ask the nodes to create their missing members, and wait until they have done so.

    Returns whether any member was missing. Raises AuditError, and ManagementError if the nodes make
    no progress; the nodes then go on trying.
    """
    lacking = planned_members(api)
    if not lacking:
        return False
    with Audit.of(config).begin("topology apply", changes=lacking):
        for line in lacking:
            say(line)
        _request_and_await(api, lacking)
    return True


def _request_and_await(api: Management, lacking: list[str]) -> None:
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
