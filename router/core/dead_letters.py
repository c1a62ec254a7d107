"""The decisions about what the broker has dead-lettered, and about the watch's requests for notices. Pure.

Law (docs/delivery.md#dead-letters): none of these is delivered. Each becomes an error report to its sender.
"""

from typing import Final

import msgspec

from router import names
from router.conversions.context import own_id
from router.core.clients import Format
from router.core.decisions import NO_FACTS, Decision, Discard, Facts, Refuse, Rules, Wait, read_facts
from router.core.delivery import Delivery
from router.core.envelope import is_error_report, read_envelope, reference_id, scan_reference
from router.core.error_codes import Code, cause
from router.core.formats import written_in
from router.core.message_ids import redact
from router.core.overdue import Overdue, overdue_cause
from router.core.parking import death_cause, owner_of, park, reported_to
from router.core.poison import is_poison

_EXPIRED: Final = "expired"
"""The broker's reason for a message whose time to live is over."""
_FROM_1_0: Final = ("", *(delay.name for delay in names.RETRY_QUEUES))
"""Hubex 1.0 sent copies through these queues to try a report again, and its watch asked for notices with an empty
routing key. Neither says anything about a message's end."""


def from_inbox(delivery: Delivery, rules: Rules, now: float) -> Decision:
    """Report an inbox's dead letter to its sender (500), unless it is an error report itself.

    Wait if the directory lacks the sender: a forwarded message names its client, but not that client's naming.
    """
    owner = owner_of(delivery, rules)
    if owner is not None and not (owner.known or owner.kind):
        return Wait(owner.client.id)
    client, client_id = reported_to(delivery, rules)
    if is_poison(delivery):
        facts, reference = NO_FACTS, scan_reference(delivery.body)
    else:
        found = read_envelope(delivery.body, written_in(delivery.properties, client) or Format.JSON, rules.pack)
        if found and delivery.home:  # report the id that the sender used, not the converted one
            found[0].distributionID = own_id(found[0].distributionID)
        facts = read_facts(found[0] if found else None, rules)
        reference = facts.reference or reference_id(delivery.body)
    if is_error_report(delivery.body):
        return Discard(names.REASON_DEAD_REPORT, client_id, facts)
    return Refuse(Code.DEAD_LETTER_QUEUED, death_cause(delivery), reference, client, client_id, facts)


def from_dispatch_queue(delivery: Delivery, rules: Rules, now: float) -> Decision:
    """Decide on a dispatch queue's dead letter, without decoding it.

    Refuse it if its client's own AMQP expiration ran out. Otherwise it hit the delivery limit: park it as poison.
    """
    if delivery.death()[0] != _EXPIRED or owner_of(delivery, rules) is None:
        return park(delivery, rules, names.REASON_POISON)
    client, client_id = reported_to(delivery, rules)
    text, reference = death_cause(delivery), scan_reference(delivery.body)
    return Refuse(Code.EXPIRED_MESSAGE_BEFORE_ROUTING, text, reference, client, client_id, NO_FACTS)


def from_parking(delivery: Delivery, rules: Rules, now: float) -> Decision:
    """Report that a parked message has ended, without decoding it."""
    client, client_id = reported_to(delivery, rules)
    properties = delivery.properties
    reference = properties.text(names.HEADER_REFERENCE) if properties is not None else ""
    reference = reference or scan_reference(delivery.body)  # retry queues do not keep that header
    facts = Facts(distribution_id=redact(reference))
    reason, queue = delivery.death()
    if queue in _FROM_1_0:
        return Discard(names.REASON_DEAD_REPORT, client_id, facts)
    if client is None:
        return Discard(names.REASON_PARKED_EXPIRED, client_id, facts)
    text = cause("parked_expired") if (reason, queue) == (_EXPIRED, names.PARKED) else death_cause(delivery)
    report = Refuse(Code.DEAD_LETTER_QUEUED, text, reference, client, client_id, facts)
    return Discard(names.REASON_PARKED_EXPIRED, client_id, facts, report)


def from_watch(delivery: Delivery, rules: Rules, now: float) -> Decision:
    """Make the notice that the watch asks for (docs/delivery.md#overdue)."""
    overdue, clients = msgspec.json.decode(delivery.body, type=Overdue), rules.directory.routes.clients
    client, client_id = reported_to(delivery, rules)
    reference = overdue.distributionID
    facts = Facts(redact(reference), redact(overdue.senderID), redact(overdue.recipient))
    if client is None:
        return Discard(names.REASON_OVERDUE, client_id, facts)
    phone = clients[overdue.recipient].phone if overdue.recipient in clients else ""
    text, identity = overdue_cause(overdue, phone), f"{reference} {overdue.recipient}"
    notice = Refuse(Code.DEAD_LETTER_QUEUED, text, reference, client, client_id, facts, "", False, identity)
    return Discard(names.REASON_OVERDUE, client_id, facts, notice)
