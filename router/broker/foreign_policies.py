"""Finds policies that others set on the broker and that would overrule the hub's own. No I/O.

The broker applies to each object the one policy with the highest priority, and one operator policy
(set by a hosting team for every queue). If both set a limit, the lower limit holds; any other key
is taken from the operator policy.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from msgspec import Struct

from router.broker.objects import Policy, Queue
from router.broker.queues import NO_DELIVERY_LIMIT, POLICY_PREFIX, PRIORITY, hub_exchanges
from router.settings.strict import SettingsFault

LOSING: Final = frozenset(
    (
        "alternate-exchange",
        "dead-letter-exchange",
        "dead-letter-routing-key",
        "dead-letter-strategy",
        "delivery-limit",
        "expires",
        "max-age",
        "max-length",
        "max-length-bytes",
        "message-ttl",
        "overflow",
    )
)
"""The policy keys that can cause messages to be lost, redirected or refused."""
_NOT_FOR_STREAMS: Final = frozenset(
    (
        "dead-letter-exchange",
        "dead-letter-routing-key",
        "dead-letter-strategy",
        "delivery-limit",
        "expires",
        "max-in-memory-bytes",
        "max-in-memory-length",
        "max-length",
        "message-ttl",
        "overflow",
        "queue-master-locator",
        "queue-mode",
        "target-group-size",
    )
)
"""The keys that stop a policy from applying to streams."""
_APPLY_TO: Final = {
    "exchange": ("all", "exchanges"),
    "quorum": ("all", "queues", "quorum_queues"),
    "stream": ("all", "queues", "streams"),
}

Definition = Mapping[str, str | int]


class _Object(Struct, frozen=True):
    """A queue or an exchange of the hub, and the policy keys that it needs."""

    name: str
    kind: str
    wanted: Definition
    has_policy: bool


def find_overruling_policies(
    vhost: str,
    ours: Sequence[Policy],
    there: Iterable[Policy],
    operators: Iterable[Policy],
    queues: Iterable[Queue],
) -> Iterable[SettingsFault]:
    """Yield an error for each foreign policy that would change how the hub's messages are kept.

    `ours` are the policies that the hub wants, `there` the policies now on the broker, and
    `operators` the broker's operator policies. `queues` are the hub's queues.
    """
    objects = [_object(exchange.name, "exchange", {}, ours) for exchange in hub_exchanges()]
    for queue in queues:
        kind = "quorum"
        limits = {}
        if queue.stream_max_bytes:
            kind = "stream"
            limits = {"max-length-bytes": queue.stream_max_bytes}
        objects.append(_object(queue.name, kind, limits, ours))
    for policy in (policy for policy in there if not policy.name.startswith(POLICY_PREFIX)):
        ruled = [
            target
            for target in objects
            if _applies(policy, target) and (policy.priority >= PRIORITY or not target.has_policy)
        ]
        caught = next((target for target in ruled if target.has_policy), None)
        if caught:
            problem = f"would rule {caught.name} instead of the hub's own"
            yield SettingsFault(
                f"[{vhost}] policy {policy.name}", problem, f"a priority below {PRIORITY}"
            )
        else:
            yield from _changes(f"[{vhost}] policy {policy.name}", policy, ruled)
    for policy in operators:
        ruled = [target for target in objects if _applies(policy, target)]
        yield from _changes(f"[{vhost}] operator policy {policy.name}", policy, ruled)


def find_strongest(policies: Iterable[Policy], queue: str) -> list[Policy]:
    """Return the policies that match a quorum queue and have the highest priority.

    If there are several, the broker may apply any of them.
    """
    found = [policy for policy in policies if _applies(policy, _Object(queue, "quorum", {}, False))]
    highest = max((policy.priority for policy in found), default=0)
    return [policy for policy in found if policy.priority == highest]


def _object(name: str, kind: str, limits: Definition, ours: Iterable[Policy]) -> _Object:
    own = next(
        (policy for policy in ours if _applies(policy, _Object(name, kind, {}, False))), None
    )
    return _Object(name, kind, own.definition if own else limits, own is not None)


def _changes(where: str, policy: Policy, ruled: Iterable[_Object]) -> Iterable[SettingsFault]:
    """Yield an error that lists the keys which a foreign policy would change, if any."""
    changed: dict[str, list[str]] = {}
    for target in ruled:
        for key in sorted(LOSING & policy.definition.keys()):
            value = policy.definition[key]
            wanted = target.wanted.get(key)
            if isinstance(value, int) and isinstance(wanted, int):
                if key == "delivery-limit":
                    # Only a message that is itself requeued in a loop gets that far.
                    wanted = min(wanted, NO_DELIVERY_LIMIT)
                    if value < 0:  # no limit
                        continue
                value = min(value, wanted)
            if value != wanted:
                changed.setdefault(f"{key}={policy.definition[key]}", []).append(target.name)
    if changed:
        sets = ", ".join(f"{what} for {_counted(found)}" for what, found in changed.items())
        allowed = "a pattern that leaves the hub's queues out, or limits no lower than the hub's"
        yield SettingsFault(where, f"sets {sets}: messages would be lost or refused", allowed)


def _counted(found: list[str]) -> str:
    """Abbreviate a list of names, as in "hub.parked and 3 more"."""
    return found[0] if len(found) == 1 else f"{found[0]} and {len(found) - 1} more"


def _applies(policy: Policy, to: _Object) -> bool:
    if policy.apply_to not in _APPLY_TO[to.kind]:
        return False
    if to.kind == "stream" and policy.definition.keys() & _NOT_FOR_STREAMS:
        return False
    try:
        return re.search(policy.pattern, to.name) is not None
    except re.error:
        return True  # valid for the broker, not for Python: assume that it matches
