"""Decides on messages that the hub cannot deliver, and whom to notify
(docs/delivery/failures.md#parking).

Nothing here decodes a body, because decoding may be the step that failed.
"""

from router import names
from router.core.directory.clients import Client, KeyOwner, owner_by_key
from router.core.message.envelope import is_error_report, scan_reference
from router.core.protocol.error_codes import Code, cause
from router.core.routing.decisions import NO_FACTS, Discard, Facts, Park, Refuse, Relay, Rules
from router.core.routing.delivery import Delivery


def owner_of(delivery: Delivery, rules: Rules) -> KeyOwner | None:
    """Return the client that owns the delivery's routing key, or None if the key is invalid.

    A client that is not in the directory is inferred from the key.
    """
    owners = rules.home_directory(delivery.home).owners
    return owners.get(delivery.publish_key) or owner_by_key(delivery.publish_key)


def reported_to(delivery: Delivery, rules: Rules) -> tuple[Client | None, str]:
    """Return the client to send error reports about a message to, and the publisher's id.

    The client is None if the routing key is invalid, or if the message is itself an error report.
    """
    owner = owner_of(delivery, rules)
    if owner is None:
        return None, delivery.publisher
    return None if is_error_report(delivery.body) else owner.client, owner.client.id


def park(delivery: Delivery, rules: Rules, reason: str, facts: Facts = NO_FACTS) -> Park:
    """Decide to park a delivery. Unless `facts` has its id, the raw bytes are scanned for it."""
    client, client_id = reported_to(delivery, rules)
    return Park(reason, facts.reference or scan_reference(delivery.body), client, client_id, facts)


def park_refused_report(refused: Refuse) -> Park:
    """Decide to park a client's error report that the hub has refused.

    The hub never answers a report with a report, so an operator must see it instead.
    """
    return Park(
        names.REASON_REPORT_REFUSED,
        refused.reference,
        None,
        refused.client_id,
        refused.facts,
        refused,
    )


def not_stored(parked: Park) -> Refuse:
    """Refuse a message that could not be parked, with a report that it will never be delivered.

    For an error report that the hub had already refused, return that refusal.
    """
    if parked.refused is not None:
        return parked.refused
    text = cause("unkept", reason=parked.reason)
    return Refuse(
        Code.DEAD_LETTER_QUEUED,
        text,
        parked.reference,
        parked.client,
        parked.client_id,
        parked.facts,
    )


def death_cause(delivery: Delivery) -> str:
    """Return the error text that says which queue dead-lettered a message, and for what reason."""
    reason, queue = delivery.death()
    if reason == "expired":
        return cause("expired_in_queue", queue=queue)
    if reason == "rejected" and queue == names.PARKED:
        return cause("dropped_from_parking", queue=queue)
    if reason == "rejected":
        # The broker does not say who did it, and `hubex clients remove --force` rejects too.
        return cause("rejected_in_inbox", queue=queue)
    return cause("dead_letter", reason=reason, queue=queue)


def report_due(delivery: Delivery) -> Refuse | None:
    """Return the error report to send once the delivery's other publishes are confirmed, if any."""
    decision = delivery.decision
    if isinstance(decision, Refuse):
        return decision
    if isinstance(decision, Discard):
        return decision.report
    if isinstance(decision, Relay):
        return decision.left_out
    if not isinstance(decision, Park) or decision.client is None:
        return None
    is_dead = delivery.died_in_inbox  # replaying a dead letter only repeats its report
    text = death_cause(delivery) if is_dead else cause("parked", reason=decision.reason)
    client = decision.client
    facts = decision.facts
    return Refuse(
        Code.DEAD_LETTER_QUEUED,
        text,
        decision.reference,
        client,
        client.id,
        facts,
        is_final=is_dead,
    )
