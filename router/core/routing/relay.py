"""Converts a message for a client of another vhost, and checks the converted message.

See docs/concepts/conversions.md.

Invariant: a recipient gets nothing that is invalid in its own models, and no more patient data than
its perimeter allows. The sharing policy is applied twice: to the message as sent (in `checks`), and
here to the message as delivered.
"""

from hashlib import blake2b
from math import inf
from typing import Final

import orjson

from router.conversions.context import Element
from router.conversions.crossing import reduce_message
from router.conversions.refusals import NotConvertible, refusal
from router.conversions.size_budget import SizeBudget
from router.conversions.vehicles import Fleet
from router.core.message.answers import FREE_TEXTS
from router.core.message.envelope import Unread, ValidMessage, read_json
from router.core.message.formats import convert_format
from router.core.message.perimeter import kept_inside, must_reduce
from router.core.protocol.error_codes import Code, cause_of_converted
from router.core.protocol.field_names import mask_unknown_names
from router.core.routing.checks import (
    refused_by_reader,
    refused_sharing,
    refused_size,
    refused_use_case,
)
from router.core.routing.decisions import Convert, Refuse, Relay, Rules
from router.core.routing.fleets import fits
from router.core.routing.refusals import Refusal, not_converted, refuse_routed

_FROM_HEALTH: Final = {"RS-RI": "resourcesInfo", "RS-SR": "resourcesStatus"}
"""The models whose conversion needs earlier messages, and their root elements."""
_ABOUT_VEHICLES: Final = (*_FROM_HEALTH, "RC-RI")


def is_about_vehicles(convert: Convert) -> bool:
    """Return whether the message is a vehicle list or status that crosses to another perimeter."""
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
    """Return the key of the case's vehicle state, or "" if the conversion needs no such state."""
    return hash_case(convert.reading.text) if needs_fleet(convert) else ""


def hash_case(text: bytes) -> str:
    """Hash the sender, recipient and case id of a valid message.

    The case id is read only from a vehicle list (RS-RI) or a status (RS-SR). An exercise never gets
    the same hash as a real case.
    """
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
    convert: Convert,
    fleet: Fleet | None,
    rules: Rules,
    now: float = inf,
    parsed: Element | None = None,
) -> Relay | Refuse:
    """Convert a message for the other vhost, and return the decision to relay or to refuse it.

    `fleet` is the vehicle state stored under `build_fleet_key`. `now` is in epoch seconds, and
    affects only the new vehicle state. `parsed` is the result of `ValidMessage.take_parsed`.
    """
    other = convert.other
    facts = convert.facts
    wanted = convert.reader.wire_format
    bodies = []
    use_cases: tuple[str, ...] = ()
    budget = SizeBudget(rules.max_message_bytes)

    is_leaving = convert.leaves_health
    # A conversion to the fire service's models removes health-only parts by itself. A client of
    # another force may also read the health models: then these parts must be removed here.
    is_reduced_already = other.conversion.changes_perimeter and other.conversion.target.is_fire
    reduces = is_leaving and not is_reduced_already and must_reduce(convert.reading, convert.client)
    try:
        converted = other.conversion.convert(
            convert.reading.text, fleet, rules.max_message_bytes, now, parsed
        )
        if converted.fleet is not None and not fits(converted.fleet, rules.max_message_bytes):
            raise refusal("vehicles_too_large")
        lost = list(converted.lost)
        filled = converted.filled
        if convert.is_bare_answer:
            lost += FREE_TEXTS
        for text in converted.messages:
            if reduces:
                text, removed, added = reduce_message(text, other.pack.manifest)
                lost += removed
                filled += added
            checked = read_json(text, other.pack, cause_of_converted)
            if isinstance(checked, Unread):
                raise NotConvertible(checked.cause)
            forbidden = _kept(checked, convert, rules, is_leaving)
            if forbidden is not None:
                return refuse_routed(convert, forbidden)

            body, changed = convert_format(
                text,
                wanted,
                other.pack,
                rules.max_message_bytes,
                None if reduces else converted.parsed,
            )
            budget.take(len(body))  # XML is longer than the JSON that the conversion has counted
            bodies.append(body)
            use_cases += checked.use_cases
            lost += changed
            too_large = refused_size(body, convert.reader)
            if too_large is not None:
                return refuse_routed(convert, too_large)
    except NotConvertible as error:
        return refuse_routed(convert, not_converted(error.cause, convert.client, rules))

    drops_properties = is_leaving or other.conversion.changes_perimeter or convert.is_bare_answer
    left_out = None
    if converted.left_out:
        left_out = refuse_routed(convert, not_converted(converted.left_out, convert.client, rules))
    return Relay(
        other.name,
        convert.queue,
        expiration_ms=convert.expiration_ms,
        bodies=tuple(bodies),
        format=wanted,
        conversion=other.conversion.name,
        lost=mask_unknown_names(lost, rules.pack, other.pack),
        client=convert.client,
        client_id=convert.client_id,
        facts=facts,
        fleet=converted.fleet,
        drops_properties=drops_properties,
        warnings=convert.reading.warnings,
        filled=filled,
        left_out=left_out,
        use_cases=tuple(dict.fromkeys(use_cases)),
    )


def _kept(
    converted: ValidMessage, convert: Convert, rules: Rules, is_leaving: bool
) -> Refusal | None:
    """Return the refusal if a converted message may not reach its recipient, or else None."""
    reader = convert.reader
    reason = kept_inside(converted, converted.text, convert.other.pack) if is_leaving else None
    if reason is not None:
        return Refusal(Code.UNROUTABLE_MESSAGE, reason)
    return (
        refused_use_case(converted.use_cases, convert.other.directory)
        or refused_sharing(
            converted, convert.client_id, reader.id, rules.sharing, convert.is_bare_answer
        )
        or refused_by_reader(converted.use_cases, reader)
    )
