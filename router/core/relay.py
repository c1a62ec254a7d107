"""A message for a client of another vhost: converted, and judged as it will arrive (docs/conversions.md).

Law: a recipient gets nothing that its models refuse, and of a patient no more than its perimeter may know. The sharing
policy judges the message as sent (`decide`) and as delivered.
"""

from typing import Final

import orjson

from router.conversions.refusals import NotConvertible
from router.conversions.vehicles import Fleet
from router.core.decide import ERROR_KIND, refused_sharing, refused_size
from router.core.decisions import Convert, Refuse, Relay, Rules
from router.core.envelope import Reading, Unread, read_json
from router.core.error_codes import Code, cause, cause_of_converted, conversion_code
from router.core.formats import converted
from router.core.perimeter import kept_inside
from router.names import HEALTH_PREFIX, NO_REFERENCE

ABOUT_VEHICLES: Final = {"RS-RI": "resourcesInfo", "RS-SR": "resourcesStatus", "RC-RI": "resourcesInfoCisu"}
"""Models, and their root elements."""


def fleet_key(convert: Convert) -> str:
    """By whom, for whom and in which case vehicles are told of; "" when the conversion needs no earlier message."""
    reading = convert.reading
    if not convert.other.conversion.changes_perimeter or (root := ABOUT_VEHICLES.get(reading.use_cases[0])) is None:
        return ""
    message = orjson.loads(reading.text)["content"][0]["jsonContent"]["embeddedJsonContent"]["message"]
    return f"{reading.envelope.senderID} {reading.envelope.recipient} {message.get(root, {}).get('caseId')}"


def relayed(convert: Convert, fleet: Fleet | None, rules: Rules) -> Relay | Refuse:
    """What goes to the other vhost. `fleet`: what the recipient knows of the vehicles, by `fleet_key`."""
    other, facts = convert.other, convert.facts
    refused = None
    wanted = other.directory.formats[convert.reader]
    bodies = []
    try:
        made = other.conversion.convert(convert.reading.text, fleet)
        if made.fleet is not None:
            # The broker closes a channel that publishes a longer record. Measured before compression, to be safe.
            if made.fleet.most_bytes() + len(orjson.dumps(fleet_key(convert))) > rules.max_message_bytes:
                raise NotConvertible(cause("vehicles_too_large"))
        lost = list(made.lost)
        for text in made.messages:
            found = read_json(text, other.pack, cause_of_converted)
            if isinstance(found, Unread):
                raise NotConvertible(found.cause)
            if (kept := _kept(found, convert, rules)) is not None:
                refused = Code.UNROUTABLE_MESSAGE
                raise NotConvertible(kept)
            body, changed = converted(text, wanted, other.pack, rules.max_message_bytes)
            bodies.append(body)
            lost += [field for field in changed if field not in lost]
            if (too_large := refused_size(bodies[-1], other.directory, convert.reader)) is not None:
                refused = too_large[0]
                raise NotConvertible(too_large[1])
    except NotConvertible as error:
        reference = facts.reference or NO_REFERENCE
        client = None if facts.kind == ERROR_KIND else convert.client
        return Refuse(refused or conversion_code(rules.pack), error.cause, reference, client, convert.client_id, facts)
    return Relay(
        other.name,
        convert.queue,
        convert.expiration_ms,
        tuple(bodies),
        wanted,
        other.conversion.name,
        tuple(lost),
        convert.client,
        convert.client_id,
        facts,
        made.fleet,
        other.conversion.changes_perimeter,
        convert.reading.warnings,
        made.filled,
    )


def _kept(found: Reading, convert: Convert, rules: Rules) -> str | None:
    """Why a converted message may not reach its recipient."""
    envelope = found.envelope
    recipient, reader = envelope.recipient, convert.reader
    is_inside = recipient.startswith(HEALTH_PREFIX) and reader.startswith(HEALTH_PREFIX)
    kept = None if is_inside else kept_inside(found, found.text, convert.other.pack)
    if kept is not None:
        return kept
    exercise = envelope.distributionStatus == "Exercise"
    unshared = rules.sharing.refused(convert.client_id, envelope.senderID, reader, recipient, found.use_cases, exercise)
    return None if unshared is None else refused_sharing(unshared, envelope, recipient)[1]
