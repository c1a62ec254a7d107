"""Builds the publishes that a decision requires, with their exchange, queue, properties and body.

What is retried or parked is always the input as it came, never an output.
"""

from functools import lru_cache
from typing import Final

from msgspec import Struct

from router import names
from router.amqp.headers import entry
from router.amqp.properties import (
    CONVERSION_MAX_BYTES,
    Properties,
    encode_halves,
    own,
    pack_number,
    with_content_type,
)
from router.conversions.context import own_id
from router.core.directory.clients import Client
from router.core.limits.quota import InboxAccount
from router.core.message.envelope import read_envelope, scan_sender
from router.core.message.formats import CONTENT_TYPE, written_in
from router.core.message.report import Report, report, report_id
from router.core.protocol.overdue import Reason
from router.core.publishing.outcomes import Outcome, OutputKind
from router.core.routing.decisions import Discard, Forward, Park, Refuse, Relay, Rules
from router.core.routing.delivery import Delivery, Role
from router.core.routing.poison import is_poison
from validators import Pack

_POSSIBLE_DUPLICATE: Final = entry(names.HEADER_POSSIBLE_DUPLICATE, True)
_NOT_FINAL: Final = entry(names.HEADER_NOT_FINAL, True)
_FIRST_SEEN: Final = entry(names.HEADER_FIRST_SEEN, 0)[:-8]
"""The encoded header without its 8-byte value."""
_FORWARD: Final = OutputKind.FORWARD  # looked up once, as in `delivery`
_NO_PROPERTIES: Final = own("application/octet-stream")
"""Stands in for properties that cannot be read, when their message is parked."""
_INFO_INBOX: Final = f".{names.INFO}"
MAX_HISTORY_CHARACTERS: Final = 512
_usual_entry: Final = lru_cache(maxsize=4096)(entry)
"""For headers that many messages share: the client and its vhost."""


class Output(Struct, eq=False):
    """One publish: `first` and `last` are the halves of its properties around the publish
    number."""

    kind: OutputKind
    delivery: Delivery
    exchange: str
    queue: str
    first: bytes
    last: bytes
    body: bytes
    published_at: float = 0.0
    returned: bool = False
    then: "Output | None" = None
    """Published once this one is confirmed."""
    vhost: str = ""
    """Another vhost that it is published in."""
    unit: "list[Output] | None" = None
    """The outputs that must all be confirmed with this one, if the input has several."""
    answer: Outcome | None = None
    """Its outcome, kept until the rest of its unit is answered."""
    account: InboxAccount | None = None
    """The account in which it counts as unread once it is confirmed."""

    @property
    def goes_to_info(self) -> bool:
        """Whether it is an error report, the hub's own or a client's."""
        return self.exchange == names.INBOX_EXCHANGE and self.queue.endswith(_INFO_INBOX)

    def properties(self, number: int) -> bytes:
        """Return the encoded properties with this publish number."""
        return b"".join((self.first, pack_number(number), self.last))


def forward(delivery: Delivery, decision: Forward, rules: Rules, now: float) -> Output:
    """Return the publish of a message to its inbox."""
    properties = _forwarded_properties(delivery, decision, decision.content_type)
    headers = _hub_headers(delivery, decision.client, now)
    if properties.headers.texts:
        headers += properties.client_headers(rules.forwarded_headers)
    if decision.converted_to is not None:
        headers += _conversion_header(decision.converted_to.value, decision.lost, decision.filled)
    first, last = encode_halves(properties, headers, decision.expiration_ms)
    return Output(
        _FORWARD, delivery, names.INBOX_EXCHANGE, decision.queue, first, last, decision.body
    )


def relay(delivery: Delivery, decision: Relay, rules: Rules, now: float) -> list[Output]:
    """Return the publishes of converted messages to their inbox in another vhost: one unit."""
    properties = _forwarded_properties(delivery, decision, CONTENT_TYPE[decision.format])
    headers = b"".join(
        (
            _hub_headers(delivery, decision.client, now),
            _usual_entry(names.HEADER_VHOST, rules.vhost),
            _conversion_header(decision.conversion, decision.lost, decision.filled),
            properties.client_headers(rules.forwarded_headers),
        )
    )
    halves = encode_halves(properties, headers, decision.expiration_ms)
    unit: list[Output] = []
    for body in decision.bodies:
        made = Output(
            OutputKind.RELAY, delivery, names.INBOX_EXCHANGE, decision.queue, *halves, body
        )
        made.vhost = decision.vhost
        made.unit = unit if len(decision.bodies) > 1 else None
        unit.append(made)
    return unit


def _forwarded_properties(
    delivery: Delivery, decision: Forward | Relay, content_type: str
) -> Properties:
    """Return the properties of which the recipient gets the ids and the listed headers."""
    assert delivery.properties is not None  # a message whose properties cannot be read is refused
    return (
        own(content_type)
        if decision.drops_properties
        else with_content_type(delivery.properties, content_type)
    )


def collect(output: Output, outcome: Outcome) -> tuple[Output, Outcome] | None:
    """Note the answer to one output of a unit. When all have theirs, return the first that failed,
    or else this one."""
    output.answer, unit = outcome, output.unit or []
    if any(each.answer is None for each in reversed(unit)):
        return None
    output = next((each for each in unit if each.answer is not Outcome.CONFIRMED), output)
    # It and its outputs refer to each other: only a garbage collection would free them.
    unit.clear()
    return output, output.answer or outcome


def _conversion_header(conversion: str, lost: tuple[str, ...], filled: tuple[str, ...]) -> bytes:
    """Encode `x-hub-conversion`. When it is too long, cut the list of lost fields: the rules bound
    the other one."""
    first = f"{conversion}; lost: {', '.join(lost)}" if lost else conversion
    last = f"; filled: {', '.join(filled)}"[: CONVERSION_MAX_BYTES // 2] if filled else ""
    room = CONVERSION_MAX_BYTES - len(last.encode())
    return entry(names.HEADER_CONVERSION, first.encode()[:room].decode(errors="ignore") + last)


def _hub_headers(delivery: Delivery, client: Client, now: float) -> bytes:
    """Encode the headers that every message in an inbox has."""
    first_seen = pack_number(delivery.first_seen_ms or int(now * 1000))
    mark = _POSSIBLE_DUPLICATE if delivery.possible_duplicate else b""
    if client.speaks_for:
        mark += _not_final_header(delivery)
    return b"".join((_usual_entry(names.HEADER_CLIENT, client.id), _FIRST_SEEN, first_seen, mark))


def _not_final_header(delivery: Delivery) -> bytes:
    """Return the header by which a partner hub's report is only a notice, if the input has it."""
    return (
        _NOT_FINAL
        if (delivery.properties or _NO_PROPERTIES).value(names.HEADER_NOT_FINAL) is True
        else b""
    )


def record(delivery: Delivery, body: bytes) -> Output:
    """Return the publish of a record about vehicles to its stream."""
    return Output(
        OutputKind.RECORD,
        delivery,
        names.CASES,
        names.CASES,
        *encode_halves(own("application/json"), b"", None),
        body,
    )


def build_parked_copy(delivery: Delivery, decision: Park, rules: Rules, now: float) -> Output:
    """Return the publish of a parked copy."""
    headers = _history(delivery, decision.reason, now) + b"".join(
        (
            entry(names.HEADER_REASON, decision.reason),
            entry(names.HEADER_REFERENCE, decision.reference),
            entry(names.HEADER_PARKED_AT, int(now * 1000)),
        )
    )
    properties = delivery.properties or _NO_PROPERTIES
    halves = encode_halves(properties, headers, _parked_ms(delivery, decision, rules.pack, now))
    return Output(OutputKind.PARK, delivery, names.PARKED, names.PARKED, *halves, delivery.body)


def retry(delivery: Delivery, reason: str, now: float) -> Output | None:
    """Return the publish of the input to its next retry queue, or None if it has none
    (docs/delivery.md#retries).

    An input whose report failed repeats the longest delay.
    """
    attempt = delivery.attempt
    delays = names.RETRY_QUEUES
    is_last = attempt >= len(delays) and reason != names.REASON_REPORT_FAILED
    if is_last or delivery.properties is None or is_poison(delivery):
        return None
    headers = _history(delivery, reason, now) + entry(names.HEADER_ATTEMPT, attempt + 1)
    if delivery.role in (Role.DEAD_SHARD, Role.DEAD_PARKED) and not delivery.died_in_inbox:
        headers += entry(names.HEADER_DEATH, " ".join(delivery.death()))
    halves = encode_halves(delivery.properties, headers, None)
    delay = delays[min(attempt, len(delays) - 1)]
    return Output(
        OutputKind.RETRY, delivery, delay.name, _return_queue(delivery), *halves, delivery.body
    )


def _return_queue(delivery: Delivery) -> str:
    """Return the queue to which a retry queue gives an input back after the delay.

    A client can keep its own dispatch queue full, and a retry that cannot return there would hold
    up the retries of all other clients. Only a message of a sequence must return to the worker that
    has the rest of that sequence.
    """
    if delivery.role is Role.DISPATCH and not delivery.sequence:
        return names.UNKNOWN_QUEUE
    return delivery.queue


def _history(delivery: Delivery, reason: str, now: float) -> bytes:
    """Encode the headers of a retried or parked copy: its publisher, when it was first seen, and
    its history."""
    properties = delivery.properties
    origin = names.ORIGIN_CLIENT
    before = ""
    if properties is not None and delivery.has_trusted_headers:
        origin = properties.text(names.HEADER_ORIGIN) or origin
        before = properties.text(names.HEADER_HISTORY)
    history = f"{before}{int(now * 1000)} {reason};"[-MAX_HISTORY_CHARACTERS:]
    return b"".join(
        (
            encode_publisher_headers(delivery),
            entry(names.HEADER_FIRST_SEEN, delivery.first_seen_ms or int(now * 1000)),
            entry(names.HEADER_ORIGIN, origin),
            entry(names.HEADER_HISTORY, history),
        )
    )


def encode_publisher_headers(delivery: Delivery) -> bytes:
    """Encode the headers that say who published an input and how, and the client's own."""
    name, kind = names.sender_of(delivery.publish_key)
    client_id = delivery.decision.client_id or name
    said = [kind] * bool(kind) + [names.PUBLISHED_COPIES] * delivery.has_copies
    said += [names.PUBLISHED_TRANSIENT] * delivery.transient
    client = (
        entry(names.HEADER_CLIENT, client_id)
        + (delivery.properties or _NO_PROPERTIES).all_client_headers()
    )
    client += _not_final_header(delivery)
    if delivery.home:
        client += entry(names.HEADER_VHOST, delivery.home)
    if delivery.died_in_inbox:
        client += entry(names.HEADER_DEATH, " ".join(delivery.death()))
    return client + entry(names.HEADER_PUBLISHED, " ".join(said)) if said else client


def _parked_ms(delivery: Delivery, decision: Park, pack: Pack, now: float) -> int | None:
    """Return a parked copy's TTL: until `dateTimeExpires`, within the hub's 24 hours. None means
    the queue's TTL.

    The cap also protects the channel, which the broker closes for a TTL of more than a century. A
    refused report stays for an operator whatever its own expiry.
    """
    most_ms = max(1, delivery.left_ms(now))
    form = written_in(delivery.properties, decision.client)
    if (
        form is not None
        and decision.refused is None
        and decision.reason not in names.REASONS_UNDECODED
    ):
        read = read_envelope(delivery.body, form, pack)
        if read is not None:
            return min(max(1, int((read[1] - now) * 1000)), most_ms)
    return most_ms if most_ms < names.KEPT_MAX_MS else None


def build_report(
    delivery: Delivery, said: Refuse, client: Client, rules: Rules, now: float
) -> Output:
    """Return the publish of an error report to the client that published the message. If that
    client is a partner hub, address the report to the sender behind it.
    """
    is_lost = isinstance(delivery.decision, Discard) and delivery.decision.reason == Reason.LOST
    is_stored = isinstance(delivery.decision, Park | Relay) or (
        delivery.role is Role.OVERDUE and not is_lost
    )
    kind = OutputKind.NOTICE if is_stored else OutputKind.REPORT
    code = said.code
    cause = said.cause
    reference = said.reference
    directory = rules.home_directory(delivery.home)
    route = directory.report_route(client)
    recipient = client.id
    if delivery.home:
        reference = own_id(reference)
    if client.speaks_for and directory.routes.speaks_for(
        client, sender := scan_sender(delivery.body)
    ):
        recipient = sender
    if said.identity:
        identifier = report_id(
            directory.hub_id, said.identity.encode(errors="replace"), client.id, 0.0
        )
    else:
        identifier = report_id(directory.hub_id, delivery.body, delivery.publish_key, now)
    # JSON encoders take no `Cause`.
    about = Report(route.reader, recipient, code, str(cause), reference)
    content_type, body = report(about, identifier, rules.pack_in(route.vhost), now)
    headers = (_POSSIBLE_DUPLICATE if delivery.possible_duplicate else b"") + (
        b"" if said.is_final else _NOT_FINAL
    )
    halves = encode_halves(own(content_type), headers, None)
    made = Output(kind, delivery, names.INBOX_EXCHANGE, route.inboxes[names.INFO], *halves, body)
    made.vhost = "" if route.vhost == rules.vhost else route.vhost
    return made
