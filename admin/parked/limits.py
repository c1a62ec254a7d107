"""Checks that reading the parking queue can neither lose a message nor fill the broker's memory.

A quorum queue counts each read as a delivery, drops a message that exceeds the delivery limit, and
shows a message's count only once it has been delivered.

Invariant (docs/how-to/replay-parked-messages.md): the queue is read only if its delivery limit is
too high ever to be reached.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, Final, NotRequired, TypedDict

from router.broker.foreign_policies import find_strongest
from router.broker.management import Management, ManagementError
from router.broker.objects import Policy
from router.broker.queues import NO_DELIVERY_LIMIT, POLICY_PREFIX, PRIORITY
from router.http_client import reused_connections
from router.names import PARKED

AT_ONCE_MAX_BYTES: Final = 256 * 1024 * 1024
"""The broker reads all that a consumer may take into its memory, however slow that consumer is."""
PREFETCH_MAX: Final = 65_535
"""The most that AMQP allows for one consumer. To a quorum queue, 0 means 2 000."""


class _Size(TypedDict):
    message_bytes: NotRequired[int]


class _Queue(TypedDict):
    arguments: dict[str, Any]
    policy: NotRequired[object]
    operator_policy: NotRequired[object]


def read_prefetch(api: Management, vhost: str, max_message_bytes: int) -> int:
    """Return how many parked messages one consumer may take: all, if the queue is known to fit."""
    with suppress(ManagementError):
        size = api.read(_Size, "queues", vhost, PARKED, columns="message_bytes")
        if "message_bytes" in size and size["message_bytes"] <= AT_ONCE_MAX_BYTES:
            return PREFETCH_MAX
    return min(PREFETCH_MAX, max(1, AT_ONCE_MAX_BYTES // max_message_bytes))


@reused_connections()
def read_danger(api: Management, vhost: str) -> str:
    """Ask the broker whether reading the parking queue could lose a message.

    Returns the text of `explain_danger`, which is "" if reading is safe. Raises ManagementError.
    """
    # The statistics of a queue name its policies too, but as they were up to 5 s ago.
    columns = ",".join(_Queue.__annotations__)
    queue = api.read(_Queue, "queues", vhost, PARKED, disable_stats="true", columns=columns)
    policies, operators = (
        api.read(list[Policy], which, vhost) for which in ("policies", "operator-policies")
    )
    return explain_danger(queue, policies, operators)


def explain_danger(
    queue: Mapping[str, Any], policies: Sequence[Policy], operators: Sequence[Policy]
) -> str:
    """Return which delivery limit could lose a parked message and how to lift it; "" if none."""
    limit = queue["arguments"].get("x-delivery-limit", NO_DELIVERY_LIMIT)
    if _is_low(limit):
        return (
            f"the queue was declared with x-delivery-limit={limit}. "
            "Move its messages to another queue with a shovel,"
            " delete it, run `hubex topology apply`, and move them back"
        )
    for policy in _find_ruling(queue, "operator_policy", operators):
        if _is_low(limit := policy.definition.get("delivery-limit", NO_DELIVERY_LIMIT)):
            return (
                f"operator policy {policy.name!r} sets delivery-limit={limit}. Take {PARKED} out "
                f"of its pattern, or give {PARKED} an operator policy with a priority above "
                f"{policy.priority} and delivery-limit={NO_DELIVERY_LIMIT}"
            )
    ruling = _find_ruling(queue, "policy", policies)
    for policy in ruling:
        limit = policy.definition.get("delivery-limit")
        if limit is None or _is_low(limit):
            sets = (
                "no delivery-limit, which means 20" if limit is None else f"delivery-limit={limit}"
            )
            overrules = policy.priority >= PRIORITY and not policy.name.startswith(POLICY_PREFIX)
            advice = (
                f"Give it a priority below {PRIORITY}"
                if overrules
                else "Run `hubex topology apply`"
            )
            return f"policy {policy.name!r} sets {sets}. {advice}"
    if ruling:
        return ""
    return (
        "the hub's policy is missing, so the broker's own limit holds. Run `hubex topology apply`"
    )


def _find_ruling(queue: Mapping[str, Any], field: str, policies: Sequence[Policy]) -> list[Policy]:
    """Return a list with the policy that applies to the parking queue; empty if none does.

    `field` is the key under which the API's answer `queue` names that policy.

    Not every RabbitMQ 4 names that policy without statistics. Then return the matching policies
    with the highest priority.
    """
    if field in queue:
        return [policy for policy in policies if policy.name == queue[field]]
    return find_strongest(policies, PARKED)


def _is_low(limit: str | int) -> bool:
    """Return whether a delivery limit is low enough to be reached by repeated reads.

    A negative value means no limit.
    """
    return 0 <= int(limit) < NO_DELIVERY_LIMIT
