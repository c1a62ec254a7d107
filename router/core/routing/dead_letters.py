"""The decisions about what the broker has dead-lettered, and about the watch's requests for
notices. Pure.

Law (docs/delivery.md#dead-letters): none of these is delivered. Each becomes an error report to its
sender.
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
"""The broker's reason for a message whose time to live is over."""


def from_inbox(delivery: Delivery, rules: Rules, now: float) -> Decision:
    """Report an inbox's dead letter to its sender (500), unless it is an error report itself.

    Wait if the directory lacks the sender: a forwarded message names its client, but not that
    client's naming.
    """
    owner = owner_of(delivery, rules)
    if owner is not None and not (owner.known or owner.kind):
        return Wait(owner.client.id)
    client, client_id = reported_to(delivery, rules)
    if is_poison(delivery):
        facts = NO_FACTS
        reference = scan_reference(delivery.body)
    else:
        found = read_envelope(
            delivery.body, written_in(delivery.properties, client) or Format.JSON, rules.pack
        )
        if found and delivery.home:  # report the id that the sender used, not the converted one
            found[0].distributionID = own_id(found[0].distributionID)
        facts = read_facts(found[0] if found else None, rules)
        reference = facts.reference or reference_id(delivery.body)
    if is_error_report(delivery.body):
        return Discard(names.REASON_DEAD_REPORT, client_id, facts)
    return Refuse(
        Code.DEAD_LETTER_QUEUED, death_cause(delivery), reference, client, client_id, facts
    )


def from_dispatch_queue(delivery: Delivery, rules: Rules, now: float) -> Decision:
    """Decide on a dispatch queue's dead letter, without decoding it.

    Refuse it if its client's own AMQP expiration ran out. Otherwise it hit the delivery limit: park
    it as poison.
    """
    if delivery.death()[0] != _EXPIRED or owner_of(delivery, rules) is None:
        return park(delivery, rules, names.REASON_POISON)
    client, client_id = reported_to(delivery, rules)
    text = death_cause(delivery)
    reference = scan_reference(delivery.body)
    return Refuse(Code.EXPIRED_MESSAGE_BEFORE_ROUTING, text, reference, client, client_id, NO_FACTS)


def from_parking(delivery: Delivery, rules: Rules, now: float) -> Decision:
    """Report that a parked message has ended, without decoding it."""
    client, client_id = reported_to(delivery, rules)
    properties = delivery.properties
    reference = properties.text(names.HEADER_REFERENCE) if properties is not None else ""
    reference = reference or scan_reference(delivery.body)  # retry queues do not keep that header
    facts = Facts(distribution_id=redact(reference))
    reason, queue = delivery.death()
    if client is None:
        return Discard(names.REASON_PARKED_EXPIRED, client_id, facts)
    # In parking; after 1.0, a retry queue may say so.
    has_expired = reason == _EXPIRED and not delivery.died_in_inbox
    text = cause("parked_expired") if has_expired else death_cause(delivery)
    report = Refuse(Code.DEAD_LETTER_QUEUED, text, reference, client, client_id, facts)
    return Discard(names.REASON_PARKED_EXPIRED, client_id, facts, report)


def from_watch(delivery: Delivery, rules: Rules, now: float) -> Decision:
    """Make the notice or final report that the watch asks for (docs/delivery.md#overdue).

    The request has its ids from an event, so they are redacted already. They go unchanged into the
    next event, by which every watch knows that the sender was told.
    """
    asked = (
        delivery.properties.text(names.HEADER_NOTICE_1_0) if delivery.properties is not None else ""
    )
    if asked not in ("", names.REASON_OVERDUE):
        return _from_1_0(delivery, rules, asked)
    overdue = msgspec.json.decode(delivery.body, type=Overdue)
    clients = rules.directory.routes.clients
    client, client_id = reported_to(delivery, rules)
    reference = overdue.distributionID
    recipient = overdue.recipient
    is_lost = overdue.reason is Reason.LOST
    facts = Facts(
        reference, overdue.senderID, recipient, use_case=overdue.use_case, case_id=overdue.case_id
    )
    # Only its hub is connected.
    is_unseen = overdue.reason is Reason.NOT_ACKNOWLEDGING and recipient not in clients
    known = msgspec.structs.replace(overdue, reason=Reason.UNKNOWN) if is_unseen else overdue
    text = overdue_cause(known, clients[recipient].phone if recipient in clients else "")
    # A message that was sent again may be lost again, and that report is no duplicate.
    identity = f"{reference} {recipient}" + f" lost {overdue.delivered_at}" * is_lost
    if client is not None and client.reports and not (client.notices or is_lost):
        client = None  # it takes no notices, so this one is recorded
    report = Refuse(
        Code.DEAD_LETTER_QUEUED, text, reference, client, client_id, facts, "", is_lost, identity
    )
    return Discard(overdue.reason.value, client_id, facts, report)


def _from_1_0(delivery: Delivery, rules: Rules, parked_for: str) -> Decision:
    """Make the report about a parked message that hubex 1.0 was still retrying when it was
    replaced."""
    (client, client_id) = reported_to(delivery, rules)
    reference = scan_reference(delivery.body)
    facts = Facts(redact(reference))
    is_dead = names.is_inbox(delivery.death()[1])
    text = death_cause(delivery) if is_dead else cause("parked", reason=parked_for)
    notice = Refuse(
        Code.DEAD_LETTER_QUEUED, text, reference, client, client_id, facts, is_final=is_dead
    )
    return Discard(names.REASON_OVERDUE, client_id, facts, notice)
