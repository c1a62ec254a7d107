"""The checks of a schema-valid message, in the order of docs/protocol.md#checks.

Each check returns a `Refusal`, or None to let the message pass. The `refused_…` functions are the
rules that other modules apply too, as `relay` does after a conversion.

To add a check, write a `_check_…` function, list it in `CHECKS`, and put the text of its refusal
in `protocol/error_codes.py` (docs/how-to/contributors/add-a-check.md).
"""

from collections.abc import Sequence
from typing import Final

from router.core.directory.clients import Client
from router.core.directory.sharing import EXERCISE, Sharing
from router.core.directory.vhost_view import Directory
from router.core.directory.vhosts import IN_ALL_PERIMETERS
from router.core.message.envelope import ValidMessage
from router.core.message.id_lengths import find_long_id
from router.core.message.perimeter import kept_inside, must_reduce
from router.core.protocol.error_codes import Code, cause, cut, utc_text
from router.core.protocol.field_names import mask_unknown_names
from router.core.routing.checked_message import CheckedMessage
from router.core.routing.decisions import Rules
from router.core.routing.refusals import ERROR_KIND, ERROR_REPORT, Refusal, is_valid_report


def _check_id_lengths(message: CheckedMessage, rules: Rules) -> Refusal | None:
    """Refuse a message with an id so long that it would make the recipient's answer large."""
    long_id = find_long_id(message.reading)
    if long_id is None:
        return None
    field = long_id.field
    if long_id.is_in_content:
        field = ", ".join(mask_unknown_names((field,), rules.pack))
    return Refusal(
        Code.INVALID_MESSAGE, cause("id_too_long", field=field, limit=long_id.max_characters)
    )


def _check_sender(message: CheckedMessage, rules: Rules) -> Refusal | None:
    """Refuse a message whose sender is not acceptable.

    The sender or the recipient must belong to the hub's own force, and only a partner hub may
    publish for another sender. A client of the hub's own force must also publish persistent
    messages, with a `distributionID` that begins with its id.
    """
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


def _check_kind(message: CheckedMessage, rules: Rules) -> Refusal | None:
    """Refuse a message whose `distributionKind` disagrees with its routing key or its content.

    That field of the envelope says whether the message is, for example, an acknowledgement.
    """
    envelope = message.reading.envelope
    use_cases = message.reading.use_cases
    used = message.owner.kind
    if used and used != message.kind:
        text = cause("kind_of_key", kind=envelope.distributionKind, used=used, wanted=message.kind)
        return Refusal(Code.INVALID_MESSAGE, text)
    if envelope.distributionKind == ERROR_KIND and not is_valid_report(envelope, use_cases):
        use_case = next(each for each in use_cases if each != ERROR_REPORT)
        return Refusal(Code.INVALID_MESSAGE, cause("error_kind", use_case=use_case))
    return None


def _check_expiry(message: CheckedMessage, rules: Rules) -> Refusal | None:
    """Refuse a message that has expired, or that the hub has kept for more than 24 hours.

    The second case concerns messages that return from a retry queue or from parking.
    """
    if message.life_ms <= 0.0:
        return Refusal(
            Code.EXPIRED_MESSAGE_BEFORE_ROUTING, cause("expired", now=utc_text(message.now))
        )
    if message.delivery.has_trusted_headers and message.delivery.left_ms(message.now) <= 0:
        return Refusal(Code.EXPIRED_MESSAGE_BEFORE_ROUTING, cause("kept_too_long"))
    return None


def _check_force(message: CheckedMessage, rules: Rules) -> Refusal | None:
    """Refuse health-only content that would leave the health services.

    The inbox of a fire or police hub counts as outside the health services, whoever the final
    recipient is. A message for another vhost is checked later, after its conversion (see `relay`).
    """
    route = message.route
    reading = message.reading
    if route is None or route.vhost != rules.vhost or not message.leaves_health:
        return None

    is_report = reading.use_cases == (ERROR_REPORT,)
    if is_report and must_reduce(reading, message.owner.client):
        return None  # `forwarding.py` removes the report's texts

    reason = kept_inside(reading, message.delivery.body, rules.pack)
    return None if reason is None else Refusal(Code.UNROUTABLE_MESSAGE, reason)


def _check_perimeter(message: CheckedMessage, rules: Rules) -> Refusal | None:
    """Refuse a type of message that may not be sent in this vhost."""
    return refused_use_case(message.reading.use_cases, rules.directory)


def _check_sharing(message: CheckedMessage, rules: Rules) -> Refusal | None:
    """Refuse a message that the operator's sharing policy forbids."""
    reader = message.recipient if message.route is None else message.route.reader.id
    return refused_sharing(
        message.reading, message.owner.client.id, reader, rules.sharing, message.is_bare_answer
    )


def _check_sandbox(message: CheckedMessage, rules: Rules) -> Refusal | None:
    """Refuse a message between a test client and a real client, unless that pair is allowed."""
    if message.route is None:
        return None
    return refused_sandbox(message.owner.client, message.route.reader)


def _check_recipient(message: CheckedMessage, rules: Rules) -> Refusal | None:
    """Refuse a message that has no route to its recipient, or that its reader has opted out of."""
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


def _check_has_id(message: CheckedMessage, rules: Rules) -> Refusal | None:
    """Refuse a message without an id, which no answer could name and no recipient tell apart."""
    if message.reading.envelope.distributionID.strip():
        return None
    return Refusal(Code.INVALID_MESSAGE, cause("id_empty"))


CHECKS: Final = (
    _check_id_lengths,
    _check_sender,
    _check_kind,
    _check_expiry,
    _check_force,
    _check_perimeter,
    # After the sender's checks, so that a forged senderID cannot probe another client's rights.
    _check_sharing,
    # These two come after the policy, so that its refusal does not reveal who is on the hub.
    _check_sandbox,
    _check_recipient,
    _check_has_id,
)


def refused_use_case(use_cases: Sequence[str], directory: Directory) -> Refusal | None:
    """Return a refusal if one of these message types may not be sent in this vhost."""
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
    """Return a refusal if the sharing policy forbids the message.

    `client_id` published the message, and `reader_id` would consume it. An answer whose free text
    is removed (`is_bare_answer`) is exempt from the rules, but not from the restriction on exercise
    traffic.
    """
    envelope = reading.envelope
    sender = envelope.senderID
    recipient = envelope.descriptor.explicitAddress.explicitAddressValue
    exercise = envelope.distributionStatus == "Exercise"
    use_cases = () if is_bare_answer else reading.use_cases
    forbidden = sharing.refused(client_id, sender, reader_id, recipient, use_cases, exercise)
    if forbidden is None:
        return None
    sender = cut(sender)
    recipient = cut(recipient)
    if forbidden.rule == EXERCISE:
        return Refusal(
            Code.UNROUTABLE_MESSAGE, cause("exercise", sender=sender, recipient=recipient), EXERCISE
        )
    text = cause(
        "sharing",
        rule=forbidden.rule,
        use_case=forbidden.use_case,
        sender=sender,
        recipient=recipient,
    )
    return Refusal(Code.UNROUTABLE_MESSAGE, text, forbidden.rule)


def refused_sandbox(client: Client, reader: Client) -> Refusal | None:
    """Return a refusal if a test client and a real client may not exchange this message."""
    if client.may_exchange_with(reader):
        return None
    if client.is_bench or reader.is_bench:
        return Refusal(Code.UNROUTABLE_MESSAGE, cause("bench_only"))
    if client.test:
        return Refusal(
            Code.UNROUTABLE_MESSAGE, cause("test_to_real", client=client.id, reader=reader.id)
        )
    return Refusal(
        Code.UNROUTABLE_MESSAGE, cause("real_to_test", client=client.id, reader=reader.id)
    )


def refused_by_reader(use_cases: Sequence[str], reader: Client) -> Refusal | None:
    """Return a refusal if the reading client has opted out of one of these message types.

    A client lists the types that it does not want in its setting `declines`.
    """
    for use_case in reader.declines:
        if use_case in use_cases:
            text = cause("declined", reader=reader.id, use_case=use_case)
            return Refusal(
                Code.UNROUTABLE_MESSAGE, text, is_declined=set(use_cases) <= set(reader.declines)
            )
    return None


def refused_size(body: bytes, reader: Client) -> Refusal | None:
    """Return a refusal if the body exceeds the size limit of the client that would read it."""
    if not reader.max_message_bytes or len(body) <= reader.max_message_bytes:
        return None
    text = cause("too_large_for", reader=reader.id, size=len(body), limit=reader.max_message_bytes)
    return Refusal(Code.UNROUTABLE_MESSAGE, text)
