"""The decision: `(delivery, rules, now) -> Forward | Convert | Refuse | Wait | Retry | Park |
Discard`.

Pure; the checks of docs/protocol.md#checks in their order.

Law: every delivery gets exactly one decision, whatever its bytes. A message is forwarded as it
came, or in the other format if its recipient reads that one.
"""

from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from msgspec import Struct, structs

from router import names
from router.conversions.crossing import reduce_message
from router.conversions.refusals import NotConvertible
from router.core.directory.clients import Client, Format, KeyOwner, Ordering
from router.core.directory.routes import Route
from router.core.directory.sharing import EXERCISE, Sharing
from router.core.directory.vhost_view import Directory
from router.core.directory.vhosts import IN_ALL_PERIMETERS
from router.core.message.answers import FREE_TEXTS, bare_answer, passes_only_as_answer
from router.core.message.envelope import (
    Envelope,
    ValidMessage,
    is_error_report,
    read_json,
    read_xml,
    reference_id,
    scan_answered,
    scan_kind,
)
from router.core.message.formats import (
    CONTENT_TYPE,
    FORMATS,
    convert_format,
    normalize_xml_prolog,
    written_in,
)
from router.core.message.id_lengths import find_long_id
from router.core.message.perimeter import (
    count_strings,
    kept_inside,
    leaves_health,
    must_reduce,
    stays_in_health,
)
from router.core.protocol.error_codes import Code, cause, cut, utc_text
from router.core.protocol.field_names import mask_unknown_names
from router.core.protocol.message_ids import (
    ABOUT_ANOTHER,
    read_references,
    reference_to,
    within_limit,
)
from router.core.protocol.overdue import ANSWERS, most_urgent
from router.core.routing import dead_letters
from router.core.routing.decisions import (
    NO_FACTS,
    Convert,
    Decision,
    Discard,
    Facts,
    Forward,
    Refuse,
    Relay,
    Retry,
    Rules,
    Wait,
    read_facts,
)
from router.core.routing.delivery import NORMAL_PRIORITY_MAX, Delivery, Role
from router.core.routing.parking import park
from router.core.routing.poison import is_poison
from validators import LEFT_OUT

_XML: Final = Format.XML  # looked up once, as in `delivery`
ERROR_KIND: Final = "Error"
ERROR_REPORT: Final = "RS-ERROR"


def decide(delivery: Delivery, rules: Rules, now: float) -> Decision:
    """Decide what to do with a delivery. `now` is epoch seconds."""
    return _BY_ROLE[delivery.role](delivery, rules, now)


def unroutable(forward: Forward | Relay) -> Refuse:
    """Refuse a message whose mandatory publish was returned because the recipient's inbox does not
    exist."""
    return _refuse_routed(forward, cause("no_inbox", queue=forward.queue), is_over_quota=False)


def over_quota(decision: Forward | Convert) -> Refuse:
    """Refuse a message because its client has too much unread in the recipient's inbox
    (docs/delivery.md#quota)."""
    text = cause("over_quota", reader=names.reader_of(decision.queue), queue=decision.queue)
    return _refuse_routed(decision, text, is_over_quota=True)


def _refuse_routed(
    decision: Forward | Relay | Convert, text: str, *, is_over_quota: bool
) -> Refuse:
    """Refuse a valid message that cannot enter its inbox. Its client gets a report, unless it is a
    report itself."""
    facts = decision.facts
    client = None if facts.kind == ERROR_KIND else decision.client
    reference = facts.reference or names.NO_REFERENCE
    code = Code.UNROUTABLE_MESSAGE
    return Refuse(
        code, text, reference, client, decision.client_id, facts, is_over_quota=is_over_quota
    )


def _refuse_unread(
    code: Code, text: str, reference: str, client: Client, delivery: Delivery, facts: Facts
) -> Refuse:
    """Refuse a message that could not be read. Its client gets a report, unless the message is a
    report itself."""
    reported_to = None if is_error_report(delivery.body) else client
    return Refuse(
        code, text, reference, reported_to, client.id, _with_answered(facts, delivery.body)
    )


def _with_answered(facts: Facts, body: bytes) -> Facts:
    """Add to the facts of a refused message which messages it answers.

    Without them, the watch would call the client silent (docs/delivery.md#overdue).
    """
    answered = () if facts.references else scan_answered(body)
    if not answered:
        return facts
    first, *more = within_limit(map(reference_to, answered))
    kind = facts.kind or scan_kind(body)
    return structs.replace(facts, kind=kind, references=first.about, more_references=tuple(more))


# ---- a client's message --------------------------------------------------------------------------


def _from_dispatch_queue(delivery: Delivery, rules: Rules, now: float) -> Decision:
    if delivery.redelivered and is_poison(delivery):
        return park(delivery, rules, names.REASON_POISON)
    owner = rules.directory.owners.get(delivery.publish_key)
    if owner is None:
        return Wait(delivery.publisher)
    return _from_client(delivery, rules, now, owner)


def _from_unknown(delivery: Delivery, rules: Rules, now: float) -> Decision:
    """Decide on a message that returns from a retry queue, or whose key matched no dispatch queue.

    A known client's message is routed as usual.
    """
    decision = _from_dispatch_queue(delivery, rules, now)
    return (
        park(delivery, rules, names.REASON_UNKNOWN_KEY) if isinstance(decision, Wait) else decision
    )


def _from_client(delivery: Delivery, rules: Rules, now: float, owner: KeyOwner) -> Decision:
    """Run the checks that need no body, then read the body."""
    if delivery.properties is None:
        code = Code.INVALID_MESSAGE
        text = cause("properties")
    elif delivery.has_copies:
        code = Code.SENDER_INCONSISTENCY
        text = cause("copies")
    elif delivery.overtakes and owner.client.ordering is Ordering.STRICT:
        code = Code.INVALID_MESSAGE
        text = cause("priority", most=NORMAL_PRIORITY_MAX)
    elif len(delivery.body) > rules.max_message_bytes:
        code = Code.INVALID_MESSAGE
        text = cause("too_large", limit=rules.max_message_bytes)
    else:
        form = FORMATS.get(delivery.properties.content_type or "") or written_in(
            delivery.properties, owner.client
        )
        if form is not None:
            return _read(delivery, form, rules, now, owner)
        code = Code.NOT_ALLOWED_CONTENT_TYPE
        text = cause("content_type")
    return _refuse_unread(code, text, reference_id(delivery.body), owner.client, delivery, NO_FACTS)


class _Message(Struct, gc=False):
    """A valid message, as the checks see it. `kind` is its inbox kind, `life_ms` the time until
    `dateTimeExpires`."""

    delivery: Delivery
    owner: KeyOwner
    reading: ValidMessage
    recipient: str
    kind: str
    life_ms: float
    route: Route | None
    now: float
    is_bare_answer: bool = False
    """It passes the sharing policy only as an answer (`answers`)."""


class Refusal(NamedTuple):
    """Why a check refuses a message. `rule` names the rule of the sharing policy, if that refuses
    it."""

    code: Code
    cause: str
    rule: str = ""
    is_declined: bool = False
    """The recipient declines all that the message holds."""


def _read(delivery: Delivery, form: Format, rules: Rules, now: float, owner: KeyOwner) -> Decision:
    """Parse and validate a message, run the checks in their order, and route it."""
    found = (read_xml if form is _XML else read_json)(delivery.body, rules.pack)
    if not isinstance(found, ValidMessage):
        facts = read_facts(found.envelope, rules)
        return _refuse_unread(
            found.code, found.cause, found.reference, owner.client, delivery, facts
        )
    envelope = found.envelope
    about = read_references(envelope.content) if envelope.distributionKind in ABOUT_ANOTHER else ()
    facts = read_facts(envelope, rules, most_urgent(rules.deadlines, found.use_cases), about)
    recipient = envelope.descriptor.explicitAddress.explicitAddressValue
    kind = names.KIND_OF_DISTRIBUTION[envelope.distributionKind]
    life_ms = (found.expires - now) * 1000.0
    message = _Message(
        delivery, owner, found, recipient, kind, life_ms, rules.directory.route(recipient), now
    )
    if about and message.route is not None:
        message.is_bare_answer = passes_only_as_answer(
            found, owner.client, message.route.reader, rules.sharing
        )
    for check in _CHECKS:
        if (refusal := check(message, rules)) is not None:
            return _refuse(message, refusal, facts)
    return _send(message, form, rules, facts)


def _refuse(message: _Message, refusal: Refusal, facts: Facts) -> Refuse:
    client = message.owner.client
    reading = message.reading
    reported_to = None if _is_report(reading.envelope, reading.use_cases) else client
    reference = facts.reference or names.NO_REFERENCE
    if any(use_case in ANSWERS for use_case in reading.use_cases):
        facts = _with_answered(facts, reading.text)
    code, text, rule, is_declined = refusal
    return Refuse(
        code, text, reference, reported_to, client.id, facts, rule, is_declined=is_declined
    )


def _send(message: _Message, form: Format, rules: Rules, facts: Facts) -> Decision:
    """Forward a message that passed the checks, in its reader's format, or have it converted for
    another vhost."""
    delivery = message.delivery
    client = message.owner.client
    found = message.reading
    route = message.route
    assert route is not None  # `_check_recipient`
    life_ms = (
        min(message.life_ms, delivery.left_ms(message.now))
        if delivery.has_trusted_headers
        else message.life_ms
    )
    expiration_ms = (int(life_ms) or 1) if life_ms < rules.inbox_ttl_ms else None
    if message.kind == names.INFO and not route.reader.reports:
        return Discard(names.REASON_READS_NO_REPORTS, client.id, facts, unread_by=route.reader.id)
    queue = route.inboxes[message.kind]
    if message.is_bare_answer:
        message.reading = found = structs.replace(found, text=bare_answer(found.text))
    if route.vhost != rules.vhost:
        other = rules.other_vhosts.get(route.vhost)
        if other is None:
            return Retry(names.REASON_PACK_MISSING, client.id, facts)
        return Convert(
            other,
            route.reader,
            found,
            queue,
            expiration_ms,
            client,
            client.id,
            facts,
            message.is_bare_answer,
        )
    try:
        body, converted_to, lost, filled = _write_for_reader(message, route, form, rules)
    except NotConvertible as error:
        return _refuse(message, Refusal(rules.conversion_code(client), error.cause), facts)
    warnings = found.warnings
    if warnings and converted_to is None:  # an XML recipient still gets what JSON would leave out
        warnings = tuple(warning for warning in warnings if warning.rule != LEFT_OUT)
    if route.reader.max_message_bytes and (refusal := refused_size(body, route.reader)) is not None:
        return _refuse(message, refusal, facts)
    content_type = CONTENT_TYPE[route.format]
    drops_properties = message.is_bare_answer or leaves_health(
        client, route.reader, message.recipient
    )
    return Forward(
        queue,
        expiration_ms,
        body,
        content_type,
        converted_to,
        warnings,
        client,
        client.id,
        facts,
        lost,
        filled,
        drops_properties,
    )


def _write_for_reader(
    message: _Message, route: Route, form: Format, rules: Rules
) -> tuple[bytes, Format | None, tuple[str, ...], tuple[str, ...]]:
    """Return the body for a reader on the same vhost, its format if the hub wrote it, and the lost
    and the filled fields. Raises NotConvertible.
    """
    found = message.reading
    text = message.reading.text
    rewrite = route.format is not form
    lost: tuple[str, ...] = ()
    filled: tuple[str, ...] = ()
    if must_reduce(found, message.owner.client, route.reader):
        text, lost, filled = reduce_message(text)
        may_have_comments = form is _XML and ERROR_REPORT in found.use_cases
        # The parser keeps the last of two equal fields, so the first could hide anything.
        rewrite = (
            rewrite
            or bool(lost)
            or may_have_comments
            or count_strings(text) != count_strings(found.text)
        )
    if message.is_bare_answer:
        rewrite = True
        lost = lost + FREE_TEXTS
    if not rewrite:
        return (
            normalize_xml_prolog(message.delivery.body) if form is _XML else message.delivery.body,
            None,
            (),
            (),
        )
    body, changed = convert_format(text, route.format, rules.pack, rules.max_message_bytes)
    return (
        body,
        route.format,
        mask_unknown_names(lost + changed, rules.pack) if lost or changed else (),
        filled,
    )


# ---- the checks of a valid message (docs/protocol.md#checks) -------------------------------------


def _check_id_lengths(message: _Message, rules: Rules) -> Refusal | None:
    """Refuse an id so long that it would make the recipient's answer large."""
    long_id = find_long_id(message.reading)
    if long_id is None:
        return None
    field = (
        ", ".join(mask_unknown_names((long_id.field,), rules.pack))
        if long_id.is_in_content
        else long_id.field
    )
    return Refusal(
        Code.INVALID_MESSAGE, cause("id_too_long", field=field, limit=long_id.max_characters)
    )


def _check_sender(message: _Message, rules: Rules) -> Refusal | None:
    """Refuse a message that its client may not send in this name, or in this way."""
    envelope = message.reading.envelope
    owner = message.owner
    directory = rules.directory
    sender = envelope.senderID
    client = owner.client
    routes = directory.routes
    if not (routes.is_own(sender) or routes.is_own(message.recipient)):
        return Refusal(Code.UNROUTABLE_MESSAGE, cause("no_own_actor", force=directory.force))
    if sender != client.id:
        if not client.speaks_for:
            return Refusal(Code.SENDER_INCONSISTENCY, cause("sender", client=client.id))
        if sender in routes.clients and not routes.is_own(sender):
            return Refusal(Code.SENDER_INCONSISTENCY, cause("sender_taken", sender=cut(sender)))
        if not routes.speaks_for(client, sender):
            return Refusal(
                Code.SENDER_INCONSISTENCY,
                cause("sender_carried", senders=", ".join(client.speaks_for)),
            )
    elif owner.is_own:
        if message.delivery.transient:
            return Refusal(Code.DELIVERY_MODE_INCONSISTENCY, cause("not_persistent"))
        if not envelope.distributionID.startswith(f"{sender}_"):
            return Refusal(Code.INVALID_MESSAGE, cause("id_prefix", prefix=f"{sender}_"))
    return None


def _check_kind(message: _Message, rules: Rules) -> Refusal | None:
    """Refuse a distributionKind that does not fit the routing key or the content."""
    envelope = message.reading.envelope
    use_cases = message.reading.use_cases
    used = message.owner.kind
    if used and used != message.kind:
        text = cause("kind_of_key", kind=envelope.distributionKind, used=used, wanted=message.kind)
        return Refusal(Code.INVALID_MESSAGE, text)
    if envelope.distributionKind == ERROR_KIND and not _is_report(envelope, use_cases):
        use_case = next(each for each in use_cases if each != ERROR_REPORT)
        return Refusal(Code.INVALID_MESSAGE, cause("error_kind", use_case=use_case))
    return None


def _check_expiry(message: _Message, rules: Rules) -> Refusal | None:
    """Refuse a message that has expired, or that comes back from a retry or from parking after a
    day."""
    if message.life_ms <= 0.0:
        return Refusal(
            Code.EXPIRED_MESSAGE_BEFORE_ROUTING, cause("expired", now=utc_text(message.now))
        )
    if message.delivery.has_trusted_headers and message.delivery.left_ms(message.now) <= 0:
        return Refusal(Code.EXPIRED_MESSAGE_BEFORE_ROUTING, cause("kept_too_long"))
    return None


def _check_force(message: _Message, rules: Rules) -> Refusal | None:
    """Refuse what may not leave the health force. The inbox of another force's hub is outside,
    whoever is behind it.

    A message for another vhost is checked after its conversion (`relay`).
    """
    route = message.route
    reading = message.reading
    if (
        route is None
        or route.vhost != rules.vhost
        or stays_in_health(route.reader, message.recipient)
    ):
        return None
    if reading.use_cases == (ERROR_REPORT,) and must_reduce(
        reading, message.owner.client, route.reader
    ):
        return None  # `_send` removes its texts
    kept = kept_inside(reading, message.delivery.body, rules.pack)
    return None if kept is None else Refusal(Code.UNROUTABLE_MESSAGE, kept)


def _check_perimeter(message: _Message, rules: Rules) -> Refusal | None:
    return refused_use_case(message.reading.use_cases, rules.directory)


def _check_sharing(message: _Message, rules: Rules) -> Refusal | None:
    reader = message.recipient if message.route is None else message.route.reader.id
    return refused_sharing(
        message.reading, message.owner.client.id, reader, rules.sharing, message.is_bare_answer
    )


def _check_sandbox(message: _Message, rules: Rules) -> Refusal | None:
    return (
        None
        if message.route is None
        else refused_sandbox(message.owner.client, message.route.reader)
    )


def _check_recipient(message: _Message, rules: Rules) -> Refusal | None:
    """Refuse a message that has no route, or that its reader declines."""
    if message.route is not None:
        return refused_by_reader(message.reading.use_cases, message.route.reader)
    directory = rules.directory
    recipient = message.recipient
    if recipient in directory.routes.clients or directory.routes.partner_of(recipient) is not None:
        text = cause("no_route", recipient=cut(recipient), perimeter=directory.perimeter.name)
    elif recipient in directory.removed:
        text = cause("removed", recipient=recipient)
    else:
        text = cause("unknown_recipient", recipient=cut(recipient))
    return Refusal(Code.UNROUTABLE_MESSAGE, text)


_CHECKS: Final = (
    _check_id_lengths,
    _check_sender,
    _check_kind,
    _check_expiry,
    _check_force,
    _check_perimeter,
    # After the sender's checks, so that nobody learns another's rights by taking its name.
    _check_sharing,
    # These two are last, so that a refusal by the policy does not tell who is on the hub.
    _check_sandbox,
    _check_recipient,
)


def _is_report(envelope: Envelope, use_cases: Sequence[str]) -> bool:
    """Return whether a valid message is an error report. `is_error_report` is for all other
    messages."""
    return envelope.distributionKind == ERROR_KIND and all(
        case == ERROR_REPORT for case in use_cases
    )


def refused_use_case(use_cases: Sequence[str], directory: Directory) -> Refusal | None:
    """Refuse a use case that the vhost's perimeter does not carry."""
    for use_case in use_cases:
        if not directory.carries(use_case):
            perimeter = directory.perimeter
            carried = ", ".join((*perimeter.use_cases, *IN_ALL_PERIMETERS))
            text = cause(
                "not_carried",
                use_case=use_case,
                vhost=directory.vhost,
                perimeter=perimeter.name,
                carried=carried,
            )
            return Refusal(Code.UNROUTABLE_MESSAGE, text)
    return None


def refused_sharing(
    reading: ValidMessage,
    client_id: str,
    reader_id: str,
    sharing: Sharing,
    is_bare_answer: bool = False,
) -> Refusal | None:
    """Refuse what the sharing policy forbids. `client_id` published the message, and `reader_id`
    would read it.

    No rule applies to a bare answer, but the limit on exercise traffic does.
    """
    envelope = reading.envelope
    sender = envelope.senderID
    recipient = envelope.descriptor.explicitAddress.explicitAddressValue
    exercise = envelope.distributionStatus == "Exercise"
    use_cases = () if is_bare_answer else reading.use_cases
    unshared = sharing.refused(client_id, sender, reader_id, recipient, use_cases, exercise)
    if unshared is None:
        return None
    sender = cut(sender)
    recipient = cut(recipient)
    if unshared.rule == EXERCISE:
        return Refusal(
            Code.UNROUTABLE_MESSAGE, cause("exercise", sender=sender, recipient=recipient), EXERCISE
        )
    text = cause(
        "sharing",
        rule=unshared.rule,
        use_case=unshared.use_case,
        sender=sender,
        recipient=recipient,
    )
    return Refusal(Code.UNROUTABLE_MESSAGE, text, unshared.rule)


def refused_sandbox(client: Client, reader: Client) -> Refusal | None:
    """Refuse a message between a test client and a real one, unless the directory allows the
    pair."""
    if client.may_exchange_with(reader):
        return None
    if client.test:
        return Refusal(
            Code.UNROUTABLE_MESSAGE, cause("test_to_real", client=client.id, reader=reader.id)
        )
    return Refusal(
        Code.UNROUTABLE_MESSAGE, cause("real_to_test", client=client.id, reader=reader.id)
    )


def refused_by_reader(use_cases: Sequence[str], reader: Client) -> Refusal | None:
    """Refuse a use case that its reader declines."""
    for use_case in reader.declines:
        if use_case in use_cases:
            text = cause("declined", reader=reader.id, use_case=use_case)
            return Refusal(
                Code.UNROUTABLE_MESSAGE, text, is_declined=set(use_cases) <= set(reader.declines)
            )
    return None


def refused_size(body: bytes, reader: Client) -> Refusal | None:
    """Refuse a body above the limit of the client that would read it."""
    if not reader.max_message_bytes or len(body) <= reader.max_message_bytes:
        return None
    text = cause("too_large_for", reader=reader.id, size=len(body), limit=reader.max_message_bytes)
    return Refusal(Code.UNROUTABLE_MESSAGE, text)


_BY_ROLE: Final[dict[Role, Callable[[Delivery, Rules, float], Decision]]] = {
    Role.DISPATCH: _from_dispatch_queue,
    Role.UNKNOWN: _from_unknown,
    Role.DEAD_INBOX: dead_letters.from_inbox,
    Role.DEAD_SHARD: dead_letters.from_dispatch_queue,
    Role.DEAD_PARKED: dead_letters.from_parking,
    Role.OVERDUE: dead_letters.from_watch,
}
