"""Shows what the hub would do with a message, using the router's own code. Nothing is sent."""

from collections.abc import Iterable
from datetime import datetime

from msgspec import Struct

from clientlib.connect import ClientError
from clientlib.language import translate_cause
from clientlib.message_file import MessageFile
from clientlib.messages import summary
from clientlib.send import publish_key
from router import names
from router.amqp.properties import encode_halves, own, pack_number
from router.core.directory.clients import Client
from router.core.routing.checks import refused_sandbox
from router.core.routing.decide import decide
from router.core.routing.decisions import Convert, Discard, Forward, Refuse, Relay, Retry, Rules
from router.core.routing.delivery import Delivery, Role
from router.core.routing.relay import convert_for_reader


class RouteVerdict(Struct, frozen=True):
    """What would happen in one vhost to a given message, or to messages for a given recipient.

    For a message, `passes` is true if it would be delivered. For a recipient, `passes` is true if
    the sender has a route to it, even if some types of message are refused on that route. `facts`
    are (label, text) pairs to print.
    """

    passes: bool
    facts: list[tuple[str, str]]


def publisher_of(rules: Rules, sender: str) -> Client | None:
    """Return the client that publishes a sender's messages: the sender, or its partner hub.

    The result is None if the vhost has no such client.
    """
    directory = rules.directory
    partner = directory.routes.partner_of(sender)
    return directory.by_id.get(sender if partner is None else partner.id)


def describe_route(rules: Rules, client: Client, sender: str, recipient: str) -> RouteVerdict:
    """Describe the route to a recipient, and which message types may not be sent on it.

    If the hub would refuse every message to this recipient, the verdict gives the reason instead.
    """
    directory = rules.directory
    route = directory.route(recipient)
    if not (directory.routes.is_own(sender) or directory.routes.is_own(recipient)):
        reason = (
            f"501: neither the sender nor the recipient is of this hub's force ({directory.force})"
        )
        return RouteVerdict(False, [("refused", reason), *_reports(rules, client)])
    if route is None:
        reason = f"501: {recipient} does not receive in the perimeter {directory.perimeter.name}"
        return RouteVerdict(False, [("refused", reason), *_reports(rules, client)])
    if (refusal := refused_sandbox(client, route.reader)) is not None:
        reason = f"{refusal.code:d}: {translate_cause(refusal.cause)}"
        return RouteVerdict(False, [("refused", reason), *_reports(rules, client)])
    other = rules.other_vhosts.get(route.vhost)
    facts = [
        ("inbox", f"{route.inboxes[names.MESSAGE]} in {route.vhost}, {route.format}"),
        ("conversion", "none" if other is None else other.conversion.name),
    ]
    forbidden: dict[str, list[str]] = {}
    for use_case in filter(
        directory.carries, (case.model for case in rules.pack.manifest.use_cases)
    ):
        if refused := rules.sharing.refused(
            client.id, sender, route.reader.id, recipient, (use_case,), False
        ):
            forbidden.setdefault(refused.rule, []).append(use_case)
    facts += [
        ("forbidden", f"{', '.join(use_cases)} (rule {rule})")
        for rule, use_cases in forbidden.items()
    ]
    facts += [("declined", ", ".join(route.reader.declines))] * bool(route.reader.declines)
    return RouteVerdict(True, [*facts, *_reports(rules, client)])


def describe_message(
    rules: Rules, client: Client, sender: str, recipient: str, file: MessageFile, now: datetime
) -> RouteVerdict:
    """Describe what the hub would do now with a message, which may lack its envelope.

    The answer assumes that the hub has stored no vehicles from earlier messages of the same
    emergency case.
    """
    try:
        message = file.addressed(rules.pack, sender, recipient, now)
    except ClientError as error:
        # Another vhost of the sender may have the models in which the file is written.
        return RouteVerdict(False, [("not sent", str(error))])
    decision = decision_about(rules, client, message, now)
    match decision:
        case Refuse():
            facts = [
                ("refused", f"{decision.code:d} {decision.code.name}"),
                ("cause", translate_cause(decision.cause)),
            ]
            facts += [("rule", decision.rule)] * bool(decision.rule)
            if decision.client is None:
                return RouteVerdict(
                    False, [*facts, ("parked", "nobody gets a report about an error report")]
                )
            return RouteVerdict(False, [*facts, *_reports(rules, client)])
        case Forward():
            conversion = f"to {decision.converted_to}" if decision.converted_to else "none"
            facts = [("inbox", f"{decision.queue} in {rules.vhost}"), ("conversion", conversion)]
            return RouteVerdict(True, [*facts, *_listed("lost", decision.lost)])
        case Relay():
            conversion = f"{decision.conversion}, {decision.format}"
            facts = [("inbox", f"{decision.queue} in {decision.vhost}"), ("conversion", conversion)]
            return RouteVerdict(
                True, [*facts, *_listed("lost", decision.lost), *_listed("filled", decision.filled)]
            )
        case Discard():
            return RouteVerdict(False, [("recorded", f"{decision.unread_by} reads no reports")])
    return RouteVerdict(False, [("retried", decision.reason)])


def decision_about(
    rules: Rules, client: Client, message: bytes, now: datetime
) -> Forward | Relay | Refuse | Retry | Discard:
    """Return what the router would decide if the client published `message` now."""
    decision = decision_before_conversion(rules, client, message, now)
    return convert_for_reader(decision, None, rules) if isinstance(decision, Convert) else decision


def decision_before_conversion(
    rules: Rules, client: Client, message: bytes, now: datetime
) -> Forward | Convert | Refuse | Retry | Discard:
    """Return the router's decision, or the conversion that it would make to reach one."""
    read = summary(message)
    first, last = encode_halves(own(read.content_type), b"", None)
    key = publish_key(client, read.kind or names.MESSAGE)
    properties = first + pack_number(0) + last
    delivery = Delivery(
        queue="",
        role=Role.DISPATCH,
        tag=1,
        redelivered=False,
        exchange=names.ENTRANCE,
        routing_key=key,
        raw_properties=properties,
        body=message,
        received_at=0.0,
    )
    decision = decide(delivery, rules, now.timestamp())
    # No other decision is possible for the first delivery of a known client's message.
    assert isinstance(decision, Forward | Convert | Refuse | Retry | Discard)
    return decision


def _reports(rules: Rules, client: Client) -> Iterable[tuple[str, str]]:
    """Yield the (label, text) pair that says where the client's error reports would go."""
    route = rules.directory.report_route(client)
    yield (
        "reports to",
        f"{route.inboxes[names.INFO]} in {route.vhost}"
        if client.reports
        else "the log: it reads none",
    )


def _listed(label: str, fields: Iterable[str]) -> list[tuple[str, str]]:
    return [(label, field) for field in fields]
