"""Decides what to do with dead letters, and with the watch's requests for overdue notices.

Invariant (docs/delivery/failures.md#dead-letters): none of these inputs is forwarded to a
recipient. Each becomes an error report to the sender of the original message, except that a dead
error report is never answered, and that a message which reached its delivery limit is parked.
"""

from typing import Final

import msgspec

from router import names
from router.conversions.context import own_id
from router.core.directory.clients import Format
from router.core.message.envelope import (
    is_error_report,
    read_envelope,
    reference_id,
    scan_reference,
)
from router.core.message.formats import written_in
from router.core.protocol.error_codes import Code, cause
from router.core.protocol.message_ids import redact
from router.core.protocol.overdue import Overdue, Reason, overdue_cause
from router.core.routing.decisions import (
    NO_FACTS,
    Decision,
    Discard,
    Facts,
    Refuse,
    Rules,
    Wait,
    read_facts,
)
from router.core.routing.delivery import Delivery
from router.core.routing.parking import death_cause, owner_of, park, reported_to
from router.core.routing.poison import is_poison

_EXPIRED: Final = "expired"
"""The reason that the broker writes in `x-death` when a message's TTL has run out."""


def from_inbox(delivery: Delivery, rules: Rules, now: float) -> Decision:
    """Tell the sender that the recipient's inbox dead-lettered its message.

    The error report has the code for dead letters, 500.

    A dead-lettered error report is discarded instead. If the sender is not in the directory yet,
    wait: a forwarded message carries its client's id, but not the naming scheme of that client's
    inboxes.
    """
    owner = owner_of(delivery, rules)
    if owner is not None and not (owner.known or owner.kind):
        return Wait(owner.client.id)
    client, client_id = reported_to(delivery, rules)
    if is_poison(delivery):
        facts = NO_FACTS
        reference = scan_reference(delivery.body)
    else:
        parsed = read_envelope(
            delivery.body, written_in(delivery.properties, client) or Format.JSON, rules.pack
        )
        if parsed and delivery.home:  # report the id that the sender used, not the converted one
            parsed[0].distributionID = own_id(parsed[0].distributionID)
        facts = read_facts(parsed[0] if parsed else None, rules)
        reference = facts.reference or reference_id(delivery.body)
    if is_error_report(delivery.body):
        return Discard(names.REASON_DEAD_REPORT, client_id, facts)
    return Refuse(
        Code.DEAD_LETTER_QUEUED, death_cause(delivery), reference, client, client_id, facts
    )


def from_dispatch_queue(delivery: Delivery, rules: Rules, now: float) -> Decision:
    """Decide on a message that a dispatch queue dead-lettered, without decoding the body.

    If the AMQP expiration that its client set has run out, refuse the message. Otherwise it has
    reached the queue's delivery limit, and is parked as poison. A message whose routing key is
    invalid is always parked as poison.
    """
    if delivery.death()[0] != _EXPIRED or owner_of(delivery, rules) is None:
        return park(delivery, rules, names.REASON_POISON)
    client, client_id = reported_to(delivery, rules)
    text = death_cause(delivery)
    reference = scan_reference(delivery.body)
    return Refuse(Code.EXPIRED_MESSAGE_BEFORE_ROUTING, text, reference, client, client_id, NO_FACTS)


def from_parking(delivery: Delivery, rules: Rules, now: float) -> Decision:
    """Report to the sender that its parked message has expired or was dropped.

    The body is not decoded. No report is sent if the message is itself an error report, or if its
    routing key is invalid.
    """
    client, client_id = reported_to(delivery, rules)
    properties = delivery.properties
    reference = properties.text(names.HEADER_REFERENCE) if properties is not None else ""
    reference = reference or scan_reference(delivery.body)  # retry queues do not keep that header
    facts = Facts(distribution_id=redact(reference))
    reason, _ = delivery.death()
    if client is None:
        return Discard(names.REASON_PARKED_EXPIRED, client_id, facts)

    has_expired = reason == _EXPIRED and not delivery.died_in_inbox
    text = cause("parked_expired") if has_expired else death_cause(delivery)
    report = Refuse(Code.DEAD_LETTER_QUEUED, text, reference, client, client_id, facts)
    return Discard(names.REASON_PARKED_EXPIRED, client_id, facts, report)


def from_watch(delivery: Delivery, rules: Rules, now: float) -> Decision:
    """Build the report about a late or lost message that `hubex watch` has requested.

    It is an overdue notice or, for a lost message, a final report (docs/delivery/watch.md#overdue).
    A notice for a client with `notices = false` is only logged.

    The watch took the ids in its request from an event, so they are already redacted. They go
    unchanged into the next event, from which every watch learns that the sender was notified.
    """
    overdue = msgspec.json.decode(delivery.body, type=Overdue)
    clients = rules.directory.routes.clients
    client, client_id = reported_to(delivery, rules)
    reference = overdue.distributionID
    recipient = overdue.recipient
    is_lost = overdue.reason is Reason.LOST
    facts = Facts(
        reference,
        overdue.senderID,
        recipient,
        use_case=overdue.use_case,
        case_id=overdue.case_id,
        is_exercise=overdue.is_exercise,
    )

    # For a recipient behind a partner hub, the watch only knows that the partner hub is connected.
    is_unseen = overdue.reason is Reason.NOT_ACKNOWLEDGING and recipient not in clients
    known = msgspec.structs.replace(overdue, reason=Reason.UNKNOWN) if is_unseen else overdue
    text = overdue_cause(known, clients[recipient].phone if recipient in clients else "")

    # A resent message may be lost again. The second report then needs an id of its own.
    identity = f"{reference} {recipient}" + f" lost {overdue.delivered_at}" * is_lost
    if client is not None and client.reports and not (client.notices or is_lost):
        client = None  # the client wants no notices, so this one is only logged
    report = Refuse(
        code=Code.DEAD_LETTER_QUEUED,
        cause=text,
        reference=reference,
        client=client,
        client_id=client_id,
        facts=facts,
        rule="",
        is_final=is_lost,
        identity=identity,
    )
    return Discard(overdue.reason.value, client_id, facts, report)
