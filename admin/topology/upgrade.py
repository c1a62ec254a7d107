"""Plans the move of clients from the shared dispatch queues of release 2.0 to their own queues.

See docs/delivery.md#upgrade-from-20. This module does no I/O.

Invariant: at every moment, each routing key leads to exactly one queue. RabbitMQ cannot replace a
binding in one step: binding first would copy messages, and unbinding first would send them out of
order through `dispatch.unknown`. So the new bindings are first made on an alternate exchange, which
a key reaches at the instant when it loses its old binding.

A command may die after any step. The next command sees what is left, and finishes the move.
"""

from collections.abc import Iterable, Mapping
from datetime import datetime

from admin.topology import operations
from admin.topology.broker_state import Actual, ActualVhost
from admin.topology.desired import DesiredVhost
from admin.topology.operations import Operation
from router import names
from router.broker.objects import Binding
from router.broker.queues import entrance_policy
from router.core.directory.release_2_0 import COUNT_DELAY_SECONDS
from router.core.directory.version import Version


def undrained_queues(
    before: Version | None, actual: Actual, now: datetime
) -> Mapping[str, tuple[str, ...]]:
    """Return, by vhost, the shared queues that routers must empty before the clients' queues."""
    by_vhost = {name: _shared_queues(vhost) for name, vhost in actual.vhosts.items()}
    return {
        name: queues
        for name, queues in by_vhost.items()
        if queues and not _is_drained(before, actual.vhosts[name], now)
    }


def _is_drained(before: Version | None, vhost: ActualVhost, now: datetime) -> bool:
    """Return whether a vhost's shared queues are empty and will stay empty.

    They must have been unbound for long enough that their message counts can be trusted.
    """
    if (
        before is None
        or not before.has_client_queues
        or any(map(_leads_to_shared_queue, vhost.bindings))
    ):
        return False
    if vhost.name not in before.shared_queues:
        return True
    is_count_fresh = (now - before.at).total_seconds() >= COUNT_DELAY_SECONDS
    shared = _shared_queues(vhost)
    return is_count_fresh and all(
        queue.messages == 0 for queue in vhost.queues if queue.name in shared
    )


def switch(desired: DesiredVhost, actual: ActualVhost) -> Iterable[Operation]:
    """Yield the operations that divert new messages from the shared queues to the clients' own.

    The clients' own dispatch queues must exist already.
    """
    vhost = desired.name
    old_bindings = sorted(
        filter(_leads_to_shared_queue, actual.bindings), key=lambda each: (each.queue, each.key)
    )
    if not old_bindings and not _has_upgrade_exchange(actual):
        return

    yield operations.CreateUpgradeExchange(vhost)
    yield operations.PutPolicy(vhost, entrance_policy(names.UPGRADE_EXCHANGE), entrance_policy())
    for binding in desired.bindings:
        if binding.source == names.ENTRANCE:
            yield operations.Bind(
                vhost, Binding(names.UPGRADE_EXCHANGE, binding.queue, binding.key)
            )
    # A message in a retry queue returns by the name of its shared queue. `dispatch.unknown` serves
    # every client.
    for queue in _shared_queues(actual):
        yield operations.Bind(vhost, Binding(names.SHARD_EXCHANGE, names.UNKNOWN_QUEUE, queue))
    for binding in old_bindings:
        yield operations.Unbind(vhost, binding)


def clean_up(actual: ActualVhost, version: Version) -> Iterable[Operation]:
    """Yield the operations that remove the upgrade's exchange and the drained shared queues.

    The clients' routing keys must be bound on `hubsante` before these operations run.
    """
    if _has_upgrade_exchange(actual) or any(map(_leads_to_shared_queue, actual.bindings)):
        yield operations.PutPolicy(
            actual.name, entrance_policy(), entrance_policy(names.UPGRADE_EXCHANGE)
        )
        yield operations.DeleteExchange(actual.name, names.UPGRADE_EXCHANGE)
    if actual.name not in version.shared_queues:
        for queue in _shared_queues(actual):
            yield operations.DeleteSharedQueue(actual.name, queue)


def manages_binding(binding: Binding) -> bool:
    """Return whether a binding belongs to the upgrade, so that the ordinary plan must skip it."""
    is_for_old_retries = binding.source == names.SHARD_EXCHANGE and names.is_shared_dispatch_queue(
        binding.key
    )
    return (
        is_for_old_retries
        or binding.source == names.UPGRADE_EXCHANGE
        or _leads_to_shared_queue(binding)
    )


def _shared_queues(vhost: ActualVhost) -> tuple[str, ...]:
    return tuple(
        sorted(queue.name for queue in vhost.queues if names.is_shared_dispatch_queue(queue.name))
    )


def _leads_to_shared_queue(binding: Binding) -> bool:
    is_from_hub_exchange = binding.source in (names.ENTRANCE, names.SHARD_EXCHANGE)
    return is_from_hub_exchange and names.is_shared_dispatch_queue(binding.queue)


def _has_upgrade_exchange(vhost: ActualVhost) -> bool:
    return any(exchange.name == names.UPGRADE_EXCHANGE for exchange in vhost.exchanges)
