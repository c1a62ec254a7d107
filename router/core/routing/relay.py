"""Convert a message for a client of another vhost, and check it as it will arrive
(docs/concepts/conversions.md).

Law: a recipient gets nothing that its models refuse, and no more of a patient than its perimeter
may know. The sharing policy judges the message as sent (`decide`) and as delivered.
"""

from hashlib import blake2b
from math import inf
from typing import Final

import orjson

from router.conversions.crossing import reduce_message
from router.conversions.refusals import NotConvertible, refusal
from router.conversions.size_budget import SizeBudget
from router.conversions.vehicles import Fleet
from router.core.message.answers import FREE_TEXTS
from router.core.message.envelope import Unread, ValidMessage, read_json
from router.core.message.formats import convert_format
from router.core.message.perimeter import kept_inside, leaves_health, must_reduce, stays_in_health
from router.core.protocol.error_codes import Code, cause_of_converted
from router.core.protocol.field_names import mask_unknown_names
from router.core.routing.decide import (
    ERROR_KIND,
    Refusal,
    refused_by_reader,
    refused_sharing,
    refused_size,
    refused_use_case,
)
from router.core.routing.decisions import Convert, Refuse, Relay, Rules
from router.core.routing.fleets import fits
from router.names import NO_REFERENCE

_FROM_HEALTH: Final = {"RS-RI": "resourcesInfo", "RS-SR": "resourcesStatus"}
"""The models whose conversion needs earlier messages, and their root elements."""
_ABOUT_VEHICLES: Final = (*_FROM_HEALTH, "RC-RI")


def is_about_vehicles(convert: Convert) -> bool:
    """Return whether the message takes vehicles into the other perimeter."""
    return (
        convert.other.conversion.changes_perimeter
        and convert.reading.use_cases[0] in _ABOUT_VEHICLES
    )


def needs_fleet(convert: Convert) -> bool:
    """Return whether the conversion needs the sender's earlier messages about the case."""
    return (
        convert.other.conversion.changes_perimeter and convert.reading.use_cases[0] in _FROM_HEALTH
    )


def build_fleet_key(convert: Convert) -> str:
    """Return the name under which the case's vehicles are remembered, or "" if the conversion needs
    none."""
    return hash_case(convert.reading.text) if needs_fleet(convert) else ""


def hash_case(text: bytes) -> str:
    """Hash the sender, recipient and case of a valid message. An exercise never shares the hash of
    a real case."""
    envelope = orjson.loads(text)
    message = envelope["content"][0]["jsonContent"]["embeddedJsonContent"]["message"]
    case_ids = [
        message[root].get("caseId")
        for root in _FROM_HEALTH.values()
        if isinstance(message.get(root), dict)
    ]
    recipient = envelope["descriptor"]["explicitAddress"]["explicitAddressValue"]
    case = orjson.dumps((envelope["senderID"], recipient, envelope["distributionStatus"], case_ids))
    return blake2b(case, digest_size=16).hexdigest()


def convert_for_reader(
    convert: Convert, fleet: Fleet | None, rules: Rules, now: float = inf
) -> Relay | Refuse:
    """Return the messages for the other vhost, or the refusal. `fleet` is what is known under
    `build_fleet_key`, and `now` the time in epoch seconds, which matters only for what is
    remembered.
    """
    other = convert.other
    facts = convert.facts
    wanted = convert.reader.wire_format
    bodies = []
    budget = SizeBudget(rules.max_message_bytes)
    # A conversion to the fire service's models reduces a message itself. Another force may also
    # read the health models.
    is_leaving = must_reduce(convert.reading, convert.client, convert.reader)
    reduces = is_leaving and not (
        other.conversion.changes_perimeter and other.conversion.target.is_fire
    )
    try:
        made = other.conversion.convert(convert.reading.text, fleet, rules.max_message_bytes, now)
        if made.fleet is not None and not fits(made.fleet, rules.max_message_bytes):
            raise refusal("vehicles_too_large")
        lost = list(made.lost)
        filled = made.filled
        if convert.is_bare_answer:
            lost += FREE_TEXTS
        for text in made.messages:
            if reduces:
                text, removed, added = reduce_message(text)
                lost += removed
                filled += added
            found = read_json(text, other.pack, cause_of_converted)
            if isinstance(found, Unread):
                raise NotConvertible(found.cause)
            if (kept := _kept(found, convert, rules)) is not None:
                return _refuse(convert, kept)
            body, changed = convert_format(text, wanted, other.pack, rules.max_message_bytes)
            budget.take(len(body))  # XML is longer than the JSON that the conversion has counted
            bodies.append(body)
            lost += changed
            if (too_large := refused_size(body, convert.reader)) is not None:
                return _refuse(convert, too_large)
    except NotConvertible as error:
        return _refuse(convert, Refusal(rules.conversion_code(convert.client), error.cause))
    is_to_other_force = leaves_health(
        convert.client, convert.reader, convert.reading.envelope.recipient
    )
    drops_properties = (
        is_to_other_force or other.conversion.changes_perimeter or convert.is_bare_answer
    )
    return Relay(
        other.name,
        convert.queue,
        convert.expiration_ms,
        tuple(bodies),
        wanted,
        other.conversion.name,
        mask_unknown_names(lost, rules.pack, other.pack),
        convert.client,
        convert.client_id,
        facts,
        made.fleet,
        drops_properties,
        convert.reading.warnings,
        filled,
        _refuse(convert, Refusal(rules.conversion_code(convert.client), made.left_out))
        if made.left_out
        else None,
    )


def _refuse(convert: Convert, refusal: Refusal) -> Refuse:
    facts = convert.facts
    client = None if facts.kind == ERROR_KIND else convert.client
    reference = facts.reference or NO_REFERENCE
    return Refuse(
        refusal.code,
        refusal.cause,
        reference,
        client,
        convert.client_id,
        facts,
        is_declined=refusal.is_declined,
    )


def _kept(found: ValidMessage, convert: Convert, rules: Rules) -> Refusal | None:
    """Return why a converted message may not reach its recipient, or None."""
    reader = convert.reader
    is_inside = stays_in_health(reader, found.envelope.recipient)
    kept = None if is_inside else kept_inside(found, found.text, convert.other.pack)
    if kept is not None:
        return Refusal(Code.UNROUTABLE_MESSAGE, kept)
    return (
        refused_use_case(found.use_cases, convert.other.directory)
        or refused_sharing(
            found, convert.client_id, reader.id, rules.sharing, convert.is_bare_answer
        )
        or refused_by_reader(found.use_cases, reader)
    )
