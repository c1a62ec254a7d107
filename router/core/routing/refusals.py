"""Builds the decision to refuse a message, which says why, and who gets the error report.

Invariant: an error report is never answered with another error report.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec import structs

from router import names
from router.cause import NO_CONVERSION, Cause
from router.core.directory.clients import Client
from router.core.message.envelope import Envelope, is_error_report, scan_answered, scan_kind
from router.core.protocol.error_codes import Code, cause
from router.core.protocol.message_ids import reference_to, within_limit
from router.core.protocol.overdue import ANSWERS
from router.core.routing.checked_message import CheckedMessage
from router.core.routing.decisions import Convert, Facts, Forward, Refuse, Relay, Rules
from router.core.routing.delivery import Delivery

ERROR_KIND: Final = "Error"
ERROR_REPORT: Final = "RS-ERROR"


class Refusal(NamedTuple):
    """The result of a failed check: the error code, and the text for the error report.

    `rule` is the name of the sharing policy's rule, if the policy refused the message.
    """

    code: Code
    cause: str
    rule: str = ""
    is_declined: bool = False
    """Whether the recipient has opted out of every type of content in the message."""


def unroutable(forward: Forward | Relay) -> Refuse:
    """Refuse a message that the broker returned because the recipient's inbox does not exist."""
    return refuse_routed(
        forward, Refusal(Code.UNROUTABLE_MESSAGE, cause("no_inbox", queue=forward.queue))
    )


def over_quota(decision: Forward | Convert) -> Refuse:
    """Refuse a message because its client has used up its quota in the recipient's inbox.

    The quota limits unread messages (docs/delivery/limits.md#quota).
    """
    text = cause("over_quota", reader=names.reader_of(decision.queue), queue=decision.queue)
    return refuse_routed(decision, Refusal(Code.UNROUTABLE_MESSAGE, text), is_over_quota=True)


def not_converted(text: str, client: Client, rules: Rules) -> Refusal:
    """Refuse a client's valid message because it cannot be written for its reader.

    `text` says why. The rule is always `NO_CONVERSION`, also if the result broke rules of the
    reader's models, because the client's own message has broken none.
    """
    explained = Cause(text, text.logged if isinstance(text, Cause) else "")
    explained.broken_rules = (("", NO_CONVERSION),)
    return Refusal(rules.conversion_code(client), explained)


def refuse_routed(
    decision: Forward | Relay | Convert, refusal: Refusal, *, is_over_quota: bool = False
) -> Refuse:
    """Refuse a valid message that cannot be put into the recipient's inbox.

    The client gets an error report, unless the message is itself an error report.
    """
    facts = decision.facts
    client = None if facts.kind == ERROR_KIND else decision.client
    reference = facts.reference or names.NO_REFERENCE
    code, text, rule, is_declined = refusal
    return Refuse(
        code,
        text,
        reference,
        client,
        decision.client_id,
        facts,
        rule,
        is_over_quota=is_over_quota,
        is_declined=is_declined,
    )


def refuse_unread(
    code: Code, text: str, reference: str, client: Client, delivery: Delivery, facts: Facts
) -> Refuse:
    """Refuse a message whose body was not parsed, or is invalid.

    The client gets an error report, unless the message is itself an error report.
    """
    report_to = None if is_error_report(delivery.body) else client
    return Refuse(code, text, reference, report_to, client.id, _with_answered(facts, delivery.body))


def refuse_checked(message: CheckedMessage, refusal: Refusal, facts: Facts) -> Refuse:
    """Turn a failed check into the decision to refuse the message."""
    client = message.owner.client
    reading = message.reading
    reported_to = None if is_valid_report(reading.envelope, reading.use_cases) else client
    reference = facts.reference or names.NO_REFERENCE
    if any(use_case in ANSWERS for use_case in reading.use_cases):
        facts = _with_answered(facts, reading.text)
    code, text, rule, is_declined = refusal
    return Refuse(
        code, text, reference, reported_to, client.id, facts, rule, is_declined=is_declined
    )


def _with_answered(facts: Facts, body: bytes) -> Facts:
    """Add to a refused answer's loggable fields the ids of the messages that it answers.

    An answer is an acknowledgement or an error report. Without these ids, the watch would report
    that the client never answered (docs/delivery/watch.md#overdue).
    """
    answered = () if facts.references else scan_answered(body)
    if not answered:
        return facts
    first, *more = within_limit(map(reference_to, answered))
    kind = facts.kind or scan_kind(body)
    return structs.replace(facts, kind=kind, references=first.about, more_references=tuple(more))


def is_valid_report(envelope: Envelope, use_cases: Sequence[str]) -> bool:
    """Return whether a valid message is an error report.

    For a body that is invalid or was not parsed, use `is_error_report`.
    """
    return envelope.distributionKind == ERROR_KIND and all(
        case == ERROR_REPORT for case in use_cases
    )
