"""Prepares a message that has passed all checks for its reader: the inbox, the expiry and the body.

Invariant: within a vhost, a message is forwarded as it came, or converted between JSON and XML if
its recipient reads the other format. Only a message that leaves the health services, or an answer
that the sharing policy restricts, may have parts removed. XML that leaves the health services is
written anew from its checked fields.
"""

from msgspec import structs

from router import names
from router.conversions.crossing import reduce_message
from router.conversions.refusals import NotConvertible
from router.core.directory.clients import Format
from router.core.directory.routes import Route
from router.core.message.answers import FREE_TEXTS, bare_answer
from router.core.message.formats import (
    CONTENT_TYPE,
    convert_format,
    normalize_xml_prolog,
    write_xml_anew,
)
from router.core.message.perimeter import count_strings, leaves_whole, must_reduce
from router.core.protocol.field_names import mask_unknown_names
from router.core.routing.checked_message import CheckedMessage
from router.core.routing.checks import refused_size
from router.core.routing.decisions import Convert, Decision, Discard, Facts, Forward, Retry, Rules
from router.core.routing.refusals import not_converted, refuse_checked
from validators import LEFT_OUT


def route_message(message: CheckedMessage, form: Format, rules: Rules, facts: Facts) -> Decision:
    """Return the decision for a message that has passed all checks.

    Normally that is `Forward`, with the body in the reader's format, or `Convert` if the reader is
    in another vhost. The message can still be refused here, if it cannot be written for the reader.
    An error report for a client that reads none is discarded. If the worker lacks the other vhost's
    pack, the message is retried.
    """
    delivery = message.delivery
    client = message.owner.client
    reading = message.reading
    route = message.route
    assert route is not None  # `_check_recipient` has refused messages without a route

    life_ms = message.life_ms
    if delivery.has_trusted_headers:  # a retry or a replay does not extend the hub's 24 hours
        life_ms = min(life_ms, delivery.left_ms(message.now))
    expiration_ms = (int(life_ms) or 1) if life_ms < rules.inbox_ttl_ms else None

    if message.kind == names.INFO and not route.reader.reports:
        return Discard(names.REASON_READS_NO_REPORTS, client.id, facts, unread_by=route.reader.id)
    queue = route.inboxes[message.kind]
    if message.is_bare_answer:
        reading = structs.replace(reading, text=bare_answer(reading.text), parsed=None)
        message.reading = reading

    if route.vhost != rules.vhost:
        other = rules.other_vhosts.get(route.vhost)
        if other is None:
            return Retry(names.REASON_PACK_MISSING, client.id, facts)
        return Convert(
            other=other,
            reader=route.reader,
            reading=reading,
            queue=queue,
            expiration_ms=expiration_ms,
            client=client,
            client_id=client.id,
            facts=facts,
            leaves_health=message.leaves_health,
            is_bare_answer=message.is_bare_answer,
        )

    try:
        body, converted_to, lost, filled = _write_for_reader(message, route, form, rules)
    except NotConvertible as error:
        return refuse_checked(message, not_converted(error.cause, client, rules), facts)

    warnings = reading.warnings
    if warnings and converted_to is None:  # an XML recipient still gets what JSON would leave out
        warnings = tuple(warning for warning in warnings if warning.rule != LEFT_OUT)
    if route.reader.max_message_bytes:
        refusal = refused_size(body, route.reader)
        if refusal is not None:
            return refuse_checked(message, refusal, facts)

    content_type = CONTENT_TYPE[route.format]
    drops_properties = message.is_bare_answer or message.leaves_health
    return Forward(
        queue=queue,
        expiration_ms=expiration_ms,
        body=body,
        content_type=content_type,
        converted_to=converted_to,
        warnings=warnings,
        client=client,
        client_id=client.id,
        facts=facts,
        lost=lost,
        filled=filled,
        drops_properties=drops_properties,
    )


def _write_for_reader(
    message: CheckedMessage, route: Route, form: Format, rules: Rules
) -> tuple[bytes, Format | None, tuple[str, ...], tuple[str, ...]]:
    """Prepare the body for a reader in the same vhost. Raises NotConvertible.

    Return the body, its format (None if the hub did not rewrite it), the fields that were removed
    or changed, and the fields that the hub filled in.
    """
    reading = message.reading
    text = message.reading.text
    rewrite = route.format is not form
    lost: tuple[str, ...] = ()
    filled: tuple[str, ...] = ()
    if message.leaves_health and must_reduce(reading, message.owner.client):
        text, lost, filled = reduce_message(text, rules.pack.manifest)
        # Fewer strings after parsing reveal a repeated key, whose first value could hide anything.
        rewrite = rewrite or bool(lost) or count_strings(text) != count_strings(reading.text)
    if message.is_bare_answer:
        rewrite = True
        lost = lost + FREE_TEXTS

    if not rewrite:
        body = message.delivery.body
        if form is not Format.XML:
            return body, None, (), ()
        if not message.leaves_health or leaves_whole(reading):
            return normalize_xml_prolog(body), None, (), ()
        written = write_xml_anew(body, rules.pack, rules.max_message_bytes)
        return written, None if written == body else Format.XML, (), ()

    body, changed = convert_format(text, route.format, rules.pack, rules.max_message_bytes)
    if lost or changed:
        lost = mask_unknown_names(lost + changed, rules.pack)
    return body, route.format, lost, filled
