"""Finds the delivery limit under which a reading of the parked messages could lose one.

Law (docs/how-to/replay-parked-messages.md): a quorum queue counts each reading as a delivery, and
tells a message's count only when it is too late. So nobody reads unless the limit is one that is
never reached.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from router.broker.foreign_policies import find_strongest
from router.broker.management import Management
from router.broker.objects import Policy, policies_in
from router.broker.queues import NO_DELIVERY_LIMIT, POLICY_PREFIX, PRIORITY
from router.names import PARKED


def read_danger(api: Management, vhost: str) -> str:
    """Ask the broker for what `explain_danger` needs. Raises ManagementError."""
    # The statistics of a queue name its policies too, but as they were up to 5 s ago.
    queue = api.get("queues", vhost, PARKED, disable_stats="true")
    return explain_danger(
        queue, *(policies_in(api.get(which, vhost)) for which in ("policies", "operator-policies"))
    )


def explain_danger(
    queue: Mapping[str, Any], policies: Sequence[Policy], operators: Sequence[Policy]
) -> str:
    """Say which limit could lose a message, and how to lift it; return "" if there is none."""
    limit = queue["arguments"].get("x-delivery-limit", NO_DELIVERY_LIMIT)
    if limit < NO_DELIVERY_LIMIT:  # RabbitMQ 3 takes -1 for 0 here
        return (
            f"the queue was declared with x-delivery-limit={limit}. "
            "Move its messages to another queue with a shovel,"
            " delete it, run `hubex topology apply`, and move them back"
        )
    for policy in _find_ruling(queue, "operator_policy", operators):
        if _is_low(limit := policy.definition.get("delivery-limit", NO_DELIVERY_LIMIT)):
            return (
                f"operator policy {policy.name!r} sets delivery-limit={limit}. "
                f"Take {PARKED} out of its pattern, or"
                f" give {PARKED} an operator policy with a priority above {policy.priority} and"
                f" delivery-limit={NO_DELIVERY_LIMIT}"
            )
    ruling = _find_ruling(queue, "policy", policies)
    for policy in ruling:
        limit = policy.definition.get("delivery-limit")
        if limit is None or _is_low(limit):
            sets = (
                "no delivery-limit, which is 20 on RabbitMQ 4"
                if limit is None
                else f"delivery-limit={limit}"
            )
            overrules = policy.priority >= PRIORITY and not policy.name.startswith(POLICY_PREFIX)
            advice = (
                f"Give it a priority below {PRIORITY}"
                if overrules
                else "Run `hubex topology apply`"
            )
            return f"policy {policy.name!r} sets {sets}. {advice}"
    return (
        ""
        if ruling
        else (
            "the hub's policy is missing, so the broker's own limit holds. "
            "Run `hubex topology apply`"
        )
    )


def _find_ruling(queue: Mapping[str, Any], field: str, policies: Sequence[Policy]) -> list[Policy]:
    """Return the policy that the broker names for the queue. An older broker names none without
    statistics."""
    if field in queue:
        return [policy for policy in policies if policy.name == queue[field]]
    return find_strongest(policies, PARKED)


def _is_low(limit: str | int) -> bool:
    """Return whether readings can reach a policy's limit. Only RabbitMQ 4 takes a negative one,
    which means none."""
    return 0 <= int(limit) < NO_DELIVERY_LIMIT
