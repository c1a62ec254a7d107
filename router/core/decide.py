"""The decision: `(delivery, rules, now) -> Forward | Convert | Refuse | Wait | Park | Discard`.

Pure; the checks of docs/protocol.md#checks in their order.

Law: every delivery gets exactly one decision, whatever its bytes. A message is forwarded as it came, or in the other
format if its recipient reads that one.
"""

from collections.abc import Callable, Sequence
from typing import Final

from router import names
from router.conversions.context import own_id
from router.conversions.refusals import NotConvertible
from router.core.clients import Client, Format, KeyOwner, Ordering, owner_by_key
from router.core.decisions import (
    POISON_PARK_COUNT,
    Convert,
    Decision,
    Discard,
    Facts,
    Forward,
    Park,
    Refuse,
    Relay,
    Rules,
    Wait,
)
from router.core.delivery import KEPT_MAX_MS, NORMAL_PRIORITY_MAX, Delivery, Role
from router.core.directory import Directory
from router.core.envelope import (
    Envelope,
    Reading,
    is_error_report,
    read_envelope,
    read_json,
    read_xml,
    reference_id,
    scan_reference,
)
from router.core.error_codes import MAX_ID_CHARACTERS, Code, cause, conversion_code, cut
from router.core.formats import CONTENT_TYPE, FORMATS, converted, readable, written_in
from router.core.message_ids import (
    ABOUT_ANOTHER,
    ABOUT_NONE,
    CASE_ID,
    MESSAGE_ID,
    Reference,
    first_id,
    look_like_ids,
    redacted,
    referenced,
)
from router.core.perimeter import kept_inside
from router.core.sharing import EXERCISE, Refused
from validators import LEFT_OUT

_NOTHING: Final = Facts()
_HEALTH: Final = names.HEALTH_PREFIX  # looked up once, as in `delivery`
_XML: Final = Format.XML
ERROR_KIND: Final = "Error"
ERROR_REPORT: Final = "RS-ERROR"


def decide(delivery: Delivery, rules: Rules, now: float) -> Decision:
    """The one decision on a delivery. `now` is epoch seconds."""
    if delivery.delivery_count >= POISON_PARK_COUNT and delivery.role is not Role.DEAD_PARKED:
        return park(delivery, rules, names.REASON_POISON)
    return _BY_ROLE[delivery.role](delivery, rules, now)


def park(delivery: Delivery, rules: Rules, reason: str, facts: Facts = _NOTHING) -> Park:
    """Parked without decoding the body: the reference is scanned from the raw bytes."""
    client, client_id = _reported_to(delivery, rules)
    return Park(reason, facts.reference or scan_reference(delivery.body), client, client_id, facts)


def unroutable(forward: Forward | Relay) -> Refuse:
    """The recipient's inbox does not exist: the mandatory publish came back."""
    text, facts = cause("no_inbox", queue=forward.queue), forward.facts
    client = None if facts.kind == ERROR_KIND else forward.client
    reference = facts.reference or names.NO_REFERENCE
    return Refuse(Code.UNROUTABLE_MESSAGE, text, reference, client, forward.client_id, facts)


def not_stored(parked: Park) -> Refuse:
    """There is no room to park it: its sender has to know that nobody keeps it."""
    text = cause("unkept", reason=parked.reason)
    return Refuse(Code.DEAD_LETTER_QUEUED, text, parked.reference, parked.client, parked.client_id, parked.facts)


def _refuse_unread(code: Code, text: str, reference: str, client: Client, delivery: Delivery, facts: Facts) -> Refuse:
    """Reported to the client, unless the message is a report itself."""
    reported_to = None if is_error_report(delivery.body) else client
    return Refuse(code, text, reference, reported_to, client.id, facts)


def _reported_to(delivery: Delivery, rules: Rules) -> tuple[Client | None, str]:
    """Who gets the reports about a message, and the id of who published it."""
    owner = _owner(delivery, rules)
    if owner is None or is_error_report(delivery.body):
        return None, delivery.publisher
    return owner.client, owner.client.id


def _owner(delivery: Delivery, rules: Rules) -> KeyOwner | None:
    """The client that published it, by its key, also if the directory does not know it. None where no client can have
    this key."""
    directory = rules.directory
    if (home := rules.other_vhost(delivery.home)) is not None:
        directory = home.directory
    return directory.owners.get(delivery.publish_key) or owner_by_key(delivery.publish_key)


# ---- a client's message in its dispatch queue ----------------------------------------------------


def _from_shard(delivery: Delivery, rules: Rules, now: float) -> Decision:
    owner = rules.directory.owners.get(delivery.publish_key)
    if owner is None:
        return Wait(delivery.publisher)
    return _from_client(delivery, rules, now, owner)


def _from_client(delivery: Delivery, rules: Rules, now: float, owner: KeyOwner) -> Decision:
    """The checks that need no body, then those that do."""
    if delivery.properties is None:
        code, text = Code.INVALID_MESSAGE, cause("properties")
    elif delivery.has_copies:
        code, text = Code.SENDER_INCONSISTENCY, cause("copies")
    elif delivery.overtakes and owner.client.ordering is Ordering.STRICT:
        code, text = Code.INVALID_MESSAGE, cause("priority", most=NORMAL_PRIORITY_MAX)
    elif len(delivery.body) > rules.max_message_bytes:
        code, text = Code.INVALID_MESSAGE, cause("too_large", limit=rules.max_message_bytes)
    else:
        form = FORMATS.get(delivery.properties.content_type or "") or written_in(delivery.properties, owner.client)
        if form is not None:
            return _read(delivery, form, rules, now, owner)
        code, text = Code.NOT_ALLOWED_CONTENT_TYPE, cause("content_type")
    return _refuse_unread(code, text, reference_id(delivery.body), owner.client, delivery, _NOTHING)


def _read(delivery: Delivery, form: Format, rules: Rules, now: float, owner: KeyOwner) -> Decision:
    """Parse, validate, then the checks on what was read."""
    found = (read_xml if form is _XML else read_json)(delivery.body, rules.pack)
    if not isinstance(found, Reading):
        facts = _facts(found.envelope, rules)
        return _refuse_unread(found.code, found.cause, found.reference, owner.client, delivery, facts)
    envelope, use_cases = found.envelope, found.use_cases
    about = referenced(envelope.content) if envelope.distributionKind in ABOUT_ANOTHER else ABOUT_NONE
    facts = _facts(envelope, rules, use_cases[0], about)
    recipient = envelope.descriptor.explicitAddress.explicitAddressValue
    kind = names.KIND_OF_DISTRIBUTION[envelope.distributionKind]
    reader, reads, other = recipient, rules.directory.formats.get(recipient), None
    if reads is None:
        other, reader = rules.way_to(recipient)
        reads = None if other is not None else rules.directory.formats.get(reader)
    life_ms = (found.expires - now) * 1000.0
    rule = ""
    refused = _refused_sender(envelope, recipient, delivery, owner, rules)
    if refused is None and (owner.kind != kind or envelope.distributionKind == ERROR_KIND):
        refused = _refused_kind(envelope, kind, owner, use_cases)
    if refused is None and life_ms <= 0.0:
        refused = Code.EXPIRED_MESSAGE_BEFORE_ROUTING, cause("expired")
    if delivery.believed:  # back from a retry or from parking
        life_ms = min(life_ms, delivery.left_ms(now))
        if refused is None and life_ms <= 0.0:
            refused = Code.EXPIRED_MESSAGE_BEFORE_ROUTING, cause("kept_too_long")
    # The inbox of another force's hub is outside too, whoever is behind it.
    if refused is None and other is None and not (recipient.startswith(_HEALTH) and reader.startswith(_HEALTH)):
        kept = kept_inside(found, delivery.body, rules.pack)
        refused = None if kept is None else (Code.UNROUTABLE_MESSAGE, kept)
    if refused is None:
        # After the checks of the sender, so that nobody learns another's rights by taking its name. Before those of
        # the recipient, so that a refusal does not tell who is on the hub.
        exercise = envelope.distributionStatus == "Exercise"
        unshared = rules.sharing.refused(owner.client.id, envelope.senderID, reader, recipient, use_cases, exercise)
        if unshared is not None:
            rule, refused = unshared.rule, refused_sharing(unshared, envelope, recipient)
        elif reads is None and other is None:
            refused = _refused_recipient(recipient, rules, kind)
    converted_to = reads if reads is not form else None
    body = delivery.body
    lost: tuple[str, ...] = ()
    if refused is None and converted_to is not None:
        try:
            body, lost = converted(found.text, converted_to, rules.pack, rules.max_message_bytes)
        except NotConvertible as error:
            refused = conversion_code(rules.pack), error.cause
    elif form is _XML:
        body = readable(body)
    if refused is None and reader in rules.directory.size_limits:
        refused = refused_size(body, rules.directory, reader)
    if refused is not None:
        reference = facts.reference or names.NO_REFERENCE
        client = None if _is_report(envelope, use_cases) else owner.client
        return Refuse(*refused, reference, client, owner.client.id, facts, rule)
    expiration_ms = (int(life_ms) or 1) if life_ms < rules.inbox_ttl_ms else None
    if other is not None:
        queue = other.directory.inboxes[reader, kind]
        return Convert(other, reader, found, queue, expiration_ms, owner.client, owner.client.id, facts)
    # A recipient that the directory does not know gets a queue name that no queue has: the publish is returned.
    queue = rules.directory.inboxes.get((reader, kind)) or names.in_out_inbox(recipient, kind)
    warnings = found.warnings
    if warnings and converted_to is None:  # who reads XML gets what JSON has no place for
        warnings = tuple(warning for warning in warnings if warning.rule != LEFT_OUT)
    content_type = CONTENT_TYPE[converted_to or form]
    return Forward(
        queue, expiration_ms, body, content_type, converted_to, warnings, owner.client, owner.client.id, facts, lost
    )


def _facts(envelope: Envelope | None, rules: Rules, use_case: str = "", answers: Reference = ABOUT_NONE) -> Facts:
    if envelope is None:
        return _NOTHING
    content = bytes(envelope.content)
    identifier, sender = envelope.distributionID, envelope.senderID
    recipient = envelope.descriptor.explicitAddress.explicitAddressValue
    reference, message_id, about = identifier[:MAX_ID_CHARACTERS], first_id(content, MESSAGE_ID), answers.about
    if message_id == identifier:
        message_id = ""
    if not look_like_ids(identifier + about):
        identifier, about = redacted(identifier), redacted(about)
    known = rules.directory.by_id  # some of its ids may have characters that others have not
    return Facts(
        identifier,
        sender if sender in known else redacted(sender),
        recipient if recipient in known else redacted(recipient),
        envelope.distributionKind,
        use_case,
        about,
        message_id,
        first_id(content, CASE_ID),
        reference,
        answers.refused,
        answers.step,
    )


def _refused_sender(
    envelope: Envelope, recipient: str, delivery: Delivery, owner: KeyOwner, rules: Rules
) -> tuple[Code, str] | None:
    sender, client = envelope.senderID, owner.client
    force = rules.directory.force
    if not (sender.startswith(force) or recipient.startswith(force)):
        return Code.UNROUTABLE_MESSAGE, cause("no_own_actor", force=force)
    if owner.is_own:
        if sender != client.id:
            return Code.SENDER_INCONSISTENCY, cause("sender", client=client.id)
        if delivery.transient:
            return Code.DELIVERY_MODE_INCONSISTENCY, cause("not_persistent")
        if not envelope.distributionID.startswith(f"{sender}_"):
            return Code.INVALID_MESSAGE, cause("id_prefix", prefix=f"{client.id}_")
    elif sender != client.id:
        if not rules.directory.carries(client, sender):
            return Code.SENDER_INCONSISTENCY, cause("sender_carried", senders=client.carried)
        if sender in rules.directory.by_id or any(sender in other.directory.by_id for other in rules.other_vhosts):
            return Code.SENDER_INCONSISTENCY, cause("sender_taken", sender=cut(sender))
    return None


def _refused_kind(envelope: Envelope, kind: str, owner: KeyOwner, use_cases: Sequence[str]) -> tuple[Code, str] | None:
    if owner.kind and owner.kind != kind:
        text = cause("kind_of_key", kind=envelope.distributionKind, used=owner.kind, wanted=kind)
        return Code.INVALID_MESSAGE, text
    if envelope.distributionKind == ERROR_KIND and not _is_report(envelope, use_cases):
        return Code.INVALID_MESSAGE, cause("error_kind", use_case=next(c for c in use_cases if c != ERROR_REPORT))
    return None


def _is_report(envelope: Envelope, use_cases: Sequence[str]) -> bool:
    """Of a valid message; `is_error_report` is for all others."""
    return envelope.distributionKind == ERROR_KIND and all(case == ERROR_REPORT for case in use_cases)


def refused_sharing(unshared: Refused, envelope: Envelope, recipient: str) -> tuple[Code, str]:
    """The code and the cause for what the sharing policy refuses."""
    sender, recipient = cut(envelope.senderID), cut(recipient)
    if unshared.rule == EXERCISE:
        return Code.UNROUTABLE_MESSAGE, cause("exercise", sender=sender, recipient=recipient)
    text = cause("sharing", rule=unshared.rule, use_case=unshared.use_case, sender=sender, recipient=recipient)
    return Code.UNROUTABLE_MESSAGE, text


def refused_size(body: bytes, directory: Directory, reader: str) -> tuple[Code, str] | None:
    """Return the code and the cause for a body above the limit of the client that would read it; None if it fits."""
    limit_bytes = directory.size_limits.get(reader)
    if limit_bytes is None or len(body) <= limit_bytes:
        return None
    return Code.UNROUTABLE_MESSAGE, cause("too_large_for", reader=reader, size=len(body), limit=limit_bytes)


def _refused_recipient(recipient: str, rules: Rules, kind: str) -> tuple[Code, str] | None:
    """Of a recipient that is not in the directory: the publish will come back, if its key can be written at all. Who
    was removed lately still has queues, but nobody reads them."""
    if recipient in rules.directory.removed:
        return Code.UNROUTABLE_MESSAGE, cause("removed", recipient=recipient)
    if len(names.in_out_inbox(recipient, kind).encode("utf-8", "replace")) > names.NAME_MAX_BYTES:
        return Code.UNROUTABLE_MESSAGE, cause("recipient_name")
    return None


# ---- the other queues ----------------------------------------------------------------------------


def _from_unknown(delivery: Delivery, rules: Rules, now: float) -> Decision:
    """The entrance had no shard for its key. That of a client waits here while the shards are made anew."""
    owner = _owner(delivery, rules)
    if owner is None or not owner.known:
        return park(delivery, rules, names.REASON_UNKNOWN_KEY)
    return _from_client(delivery, rules, now, owner)


def _from_dead_inbox(delivery: Delivery, rules: Rules, now: float) -> Decision:
    """What an inbox dead-lettered: 500 to the sender, but never about an error report. What was forwarded names its
    client and not its naming, so that of an unknown one waits here, too."""
    owner = _owner(delivery, rules)
    if owner is not None and not (owner.known or owner.kind):
        return Wait(owner.client.id)
    client, client_id = _reported_to(delivery, rules)
    form = written_in(delivery.properties, client) or Format.JSON
    found = read_envelope(delivery.body, form, rules.pack)
    if found and delivery.home:  # its sender knows it by its own id
        found[0].distributionID = own_id(found[0].distributionID)
    facts = _facts(found[0] if found else None, rules)
    if is_error_report(delivery.body):
        return Discard("dead_report", client_id, facts)
    reason, queue = delivery.death()
    reference = facts.reference or reference_id(delivery.body)
    text = cause("dead_letter", reason=reason, queue=queue)
    return Refuse(Code.DEAD_LETTER_QUEUED, text, reference, client, client_id, facts)


def _from_dead_shard(delivery: Delivery, rules: Rules, now: float) -> Decision:
    """The broker's own delivery limit struck: parked without decoding. Or it expired, for its client
    had given it an AMQP expiration."""
    reason, queue = delivery.death()
    if reason != "expired" or _owner(delivery, rules) is None:
        return park(delivery, rules, names.REASON_POISON)
    client, client_id = _reported_to(delivery, rules)
    text, reference = cause("dead_letter", reason=reason, queue=queue), scan_reference(delivery.body)
    return Refuse(Code.EXPIRED_MESSAGE_BEFORE_ROUTING, text, reference, client, client_id, _NOTHING)


def _from_dead_parked(delivery: Delivery, rules: Rules, now: float) -> Decision:
    """A parked message expired: count it, and report that to its sender, who was told that it might still be delivered.
    For two days only: a sender whose inbox stayed full that long reads nothing."""
    client, client_id = _reported_to(delivery, rules)
    properties = delivery.properties
    reference = properties.text(names.HEADER_REFERENCE) if properties is not None else ""
    reference = reference or scan_reference(delivery.body)  # retry queues do not keep that header
    facts = Facts(distribution_id=redacted(reference))
    if client is None or delivery.left_ms(now) < -KEPT_MAX_MS:
        return Discard(names.REASON_PARKED_EXPIRED, client_id, facts)
    text = cause("parked_expired")
    report = Refuse(Code.DEAD_LETTER_QUEUED, text, reference, client, client_id, facts)
    return Discard(names.REASON_PARKED_EXPIRED, client_id, facts, report)


_BY_ROLE: Final[dict[Role, Callable[[Delivery, Rules, float], Decision]]] = {
    Role.SHARD: _from_shard,
    Role.UNKNOWN: _from_unknown,
    Role.DEAD_INBOX: _from_dead_inbox,
    Role.DEAD_SHARD: _from_dead_shard,
    Role.DEAD_PARKED: _from_dead_parked,
}
