"""Writes what happens to messages into the log and the metrics.

It is called for each message, so metrics are looked up once at the start. No value of a payload is recorded except the
ids, the parties and the use case.
"""

import re
import time
from collections.abc import Callable, Iterable
from datetime import UTC, datetime
from functools import lru_cache
from hashlib import sha256
from typing import Any, Final

from router import names
from router.cause import Cause
from router.core.clients import Client
from router.core.decisions import Convert, Decision, Discard, Forward, Park, Refuse, Relay, Retry, Wait
from router.core.delivery import Delivery, Role
from router.core.error_codes import MAX_ID_CHARACTERS, Code, cut
from router.core.message_ids import redact
from router.core.outcomes import Outcome, OutputKind
from router.observe import events
from router.observe.crash_output import traceback_of
from router.observe.events import ACTIONS, MESSAGES, Action
from router.observe.logs import EventLog
from router.observe.message_metrics import MessageMetrics
from router.observe.metrics import Cell, Counts
from validators import LEFT_OUT, NOMENCLATURE_RULE, Fault, field_of

_TRACEPARENT: Final = re.compile(rb"\x0btraceparentS\x00\x00\x007(00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2})")
"""W3C Trace Context, version 00, as an entry of the AMQP headers table."""
_OVERDUE: Final = Role.OVERDUE  # looked up once, as in `delivery`
_RECEIVED_TEXT: Final = ACTIONS[Action.RECEIVED][1]
_FORWARDED_TEXT: Final = ACTIONS[Action.FORWARDED][1]


class Recorder:
    """Records the messages of one vhost in one worker. Belongs to the event loop's thread."""

    def __init__(self, log: EventLog, counts: Counts, worker: int, vhost: str, clients: Iterable[Client] = ()) -> None:
        self._write: Callable[[events.Event], None] = log.event
        self._worker, self._vhost, self._counts = worker, vhost, counts
        self._tallies = MessageMetrics(counts, vhost, clients)
        self._received = counts.cell("hubex_messages_received_total", vhost)
        self._forwarded = counts.cell("hubex_messages_forwarded_total", vhost)
        self._marked = counts.cell("hubex_possible_duplicates_total", vhost)
        self._expired = counts.cell("hubex_messages_expired_total", vhost)
        self._delivery = counts.latency("hubex_delivery_seconds", vhost)
        self._confirm = counts.latency("hubex_confirm_seconds", vhost)
        self._outcomes: dict[tuple[OutputKind, Outcome], Cell] = {
            (kind, outcome): counts.cell("hubex_publishes_total", vhost, kind.value, outcome.name.lower())
            for kind in OutputKind
            for outcome in Outcome
        }
        self._bind_rare()
        self._at_seconds = time.time()

    def _bind_rare(self) -> None:
        """Start the series that alerts use at 0, because `increase` ignores the first value of a series."""
        for code in Code:
            self._counts.cell("hubex_messages_refused_total", self._vhost, str(int(code)))
        for delay in names.RETRY_QUEUES:
            self._counts.cell("hubex_messages_retried_total", self._vhost, delay.name)
        for reason in (names.REASON_UNKNOWN_KEY, names.REASON_POISON):
            self._counts.cell("hubex_messages_parked_total", self._vhost, reason)

    def know(self, clients: Iterable[Client]) -> None:
        """Set the clients of the whole hub."""
        self._tallies.know(clients)

    def received(self, delivery: Delivery, wall: float) -> None:
        """Record a delivery that was just decided. `wall` is seconds since 1970."""
        if delivery.role is _OVERDUE:
            return
        self._received.n += 1
        self._tallies.received(delivery, wall)
        if wall - self._at_seconds >= 0.001 or wall < self._at_seconds:
            self._at_seconds = wall
        delivery.decided_at = self._at_seconds
        facts = delivery.decision.facts
        body = delivery.body
        self._write(
            events.MessageEvent(
                _utc(self._at_seconds),
                "info",
                _RECEIVED_TEXT,
                "received",
                MESSAGES,
                self._worker,
                self._vhost,
                facts.distribution_id or _reference(delivery.decision),
                facts.message_id,
                facts.case_id,
                facts.references,
                facts.sender,
                facts.recipient,
                facts.kind,
                facts.use_case,
                delivery.decision.client_id[:MAX_ID_CHARACTERS],
                delivery.queue,
                sha256(body).hexdigest(),
                len(body),
                delivery.attempt,
                delivery.redelivered,
                delivery.replayed,
            )
        )

    def settled(self, delivery: Delivery, latency_seconds: float) -> None:
        """Record the outcome of a delivery whose outputs are all done."""
        self._delivery.observe(latency_seconds)
        decision: Decision = delivery.decision
        if delivery.unreported is not None:
            self._tallies.unreported(delivery.unreported.client_id)
        if not isinstance(decision, (Forward, Relay)):
            assert not isinstance(decision, Wait | Convert)  # a waiting message is not settled
            if delivery.role is _OVERDUE:
                self._reported(decision)
                return
            self._tallies.ended(decision)
            self._settled_otherwise(delivery, decision, int(latency_seconds * 1e9))
            return
        self._forwarded.n += 1
        self._tallies.forwarded(decision)
        if delivery.possible_duplicate:
            self._marked.n += 1
        if isinstance(decision, Forward):
            converted = decision.converted_to.value if decision.converted_to is not None else ""
            inbox_vhost = ""
        else:
            converted, inbox_vhost = decision.conversion, decision.vhost
        if converted:
            self._counts.cell("hubex_messages_converted_total", self._vhost, converted).n += 1
        facts = decision.facts
        text = _FORWARDED_TEXT
        for warning in decision.warnings:
            self._warned(warning)
            if warning.rule == LEFT_OUT:
                text = events.LEFT_OUT_TEXT
        event = events.MessageEvent(
            _utc(delivery.decided_at or self._at_seconds),
            "info",
            text,
            "forwarded",
            MESSAGES,
            self._worker,
            self._vhost,
            facts.distribution_id,
            facts.message_id,
            facts.case_id,
            facts.references,
            facts.sender,
            facts.recipient,
            facts.kind,
            facts.use_case,
            decision.client_id,
            decision.queue,
            "",
            len(delivery.body),
            0,
            delivery.redelivered,
            False,
            delivery.possible_duplicate,
            events.SUCCESS,
            int(latency_seconds * 1e9),
            delivery.transient,
            converted,
            ", ".join(decision.lost),
            ", ".join(decision.filled),
            len(decision.warnings),
            facts.ack_refused,
            facts.ack_step,
            inbox_vhost,
            _traceparent(delivery),
            decision.expiration_ms or 0,
        )
        self._write(event)

    def _reported(self, decision: Decision) -> None:
        """Log a report that was sent apart from its message. It is no step of that message, whose state stays."""
        if isinstance(decision, Discard) and decision.report is not None:
            self._counts.cell("hubex_messages_discarded_total", self._vhost, decision.reason).n += 1
            facts = {"distribution_id": decision.facts.distribution_id, "client": cut(decision.client_id)}
            self.notice("info", decision.reason, "a sender was told that its message has not arrived yet", **facts)

    def _warned(self, warning: Fault) -> None:
        """Count a code outside its nomenclature. Both labels come from the pack: the field and the list."""
        if warning.rule == NOMENCLATURE_RULE:
            labels = self._vhost, field_of(warning), warning.expected
            self._counts.cell("hubex_nomenclature_warnings_total", *labels).n += 1

    def _settled_otherwise(
        self, delivery: Delivery, decision: Refuse | Park | Discard | Retry, duration_ns: int
    ) -> None:
        if isinstance(decision, Refuse):
            action, fields = Action.REFUSED, self._count_refusal(delivery, decision)
        elif isinstance(decision, Park):
            self._counts.cell("hubex_messages_parked_total", self._vhost, decision.reason).n += 1
            code = int(Code.DEAD_LETTER_QUEUED) if decision.client is not None else 0
            action, fields = Action.PARKED, {"queue": names.PARKED, "status_code": code, "reason": decision.reason}
            if decision.refused is not None:
                fields |= {"status_code": int(decision.refused.code), **self._why_refused(decision.refused)}
        elif isinstance(decision, Discard):
            self._counts.cell("hubex_messages_discarded_total", self._vhost, decision.reason).n += 1
            action, fields = Action.DISCARDED, {"reason": decision.reason}
            if decision.reason == names.REASON_PARKED_EXPIRED:
                action = Action.EXPIRED
                self._expired.n += 1
            elif decision.reason == names.REASON_READS_NO_REPORTS:
                fields |= {"status_code": decision.facts.status_code, "level": "warning", "text": events.UNREAD_TEXT}
        else:
            delay = names.RETRY_QUEUES[min(delivery.attempt, len(names.RETRY_QUEUES) - 1)].name
            self._counts.cell("hubex_messages_retried_total", self._vhost, delay).n += 1
            action, fields = Action.RETRIED, {"queue": delay, "reason": decision.reason}
        facts = decision.facts
        self._write(
            events.message_event(
                action,
                at=_utc(delivery.decided_at or self._at_seconds),
                worker=self._worker,
                vhost=self._vhost,
                distribution_id=facts.distribution_id or _reference(decision),
                message_id=facts.message_id,
                case_id=facts.case_id,
                references=facts.references,
                sender=facts.sender,
                recipient=facts.recipient,
                kind=facts.kind,
                use_case=facts.use_case,
                client=cut(decision.client_id),
                body_bytes=len(delivery.body),
                possible_duplicate=delivery.possible_duplicate,
                duration_ns=duration_ns,
                traceparent=_traceparent(delivery),
                **fields,
            )
        )

    def _count_refusal(self, delivery: Delivery, refusal: Refuse) -> dict[str, Any]:
        """Count a refusal, and return the fields that only its event has."""
        self._counts.cell("hubex_messages_refused_total", self._vhost, str(int(refusal.code))).n += 1
        fields = {"status_code": int(refusal.code), "reason": refusal.code.name, **self._why_refused(refusal)}
        if refusal.reference == names.NO_REFERENCE:  # nothing else tells this message from another
            fields["body_sha256"] = sha256(delivery.body).hexdigest()
        if refusal.client is not None and delivery.unreported is None:
            fields["queue"] = refusal.client.inbox(names.INFO)
        else:
            fields["text"] = events.UNTOLD_TEXT
        if delivery.role is Role.DEAD_INBOX:
            reason, inbox = delivery.death()
            self._tallies.dead_letter(inbox)
            fields |= {"reason": cut(reason), "dead_in": cut(inbox)}
        return fields

    def _why_refused(self, refusal: Refuse) -> dict[str, Any]:
        """Return the cause and the rule of a refusal as fields of an event, and count that rule."""
        if refusal.rule:
            self._counts.cell("hubex_sharing_refusals_total", self._vhost, refusal.rule).n += 1
        return {"rule": refusal.rule, "cause": refusal.cause.logged if isinstance(refusal.cause, Cause) else ""}

    def outcome(self, kind: OutputKind, outcome: Outcome, latency_seconds: float) -> None:
        """Count the outcome of a publish."""
        self._outcomes[kind, outcome].n += 1
        self._confirm.observe(latency_seconds)

    def parking_full(self, delivery: Delivery) -> None:
        """Log that parking has no room for a message."""
        text = "there is no room to park a message"
        self.notice("warning", "parking_full", text, distribution_id=delivery.decision.facts.distribution_id)

    def held(self, delivery: Delivery, reason: str) -> None:
        """Log that a message begins to wait in its queue: for strict order, an unknown client, or lack of room."""
        facts = delivery.decision.facts
        self.notice(
            "warning",
            "held",
            "a message waits in its queue and is tried again; a strict or unknown client's next ones wait behind it",
            reason=reason,
            client=cut(delivery.decision.client_id),
            distribution_id=facts.distribution_id,
            sender=facts.sender,
        )

    def bug(self, delivery: Delivery, error: BaseException) -> None:
        """Log that a decision raised an unexpected error."""
        self.notice(
            "error",
            "internal_error",
            "a decision failed: the message is parked",
            error=type(error).__name__,
            place=traceback_of(error).partition(" < ")[0],
            body_sha256=sha256(delivery.body).hexdigest(),
        )

    def notice(self, level: events.Level, name: str, text: str, **facts: events.Fact) -> None:
        """Log an operational fact of this vhost."""
        self._write(
            events.Notice(
                at=datetime.now(UTC),
                worker=self._worker,
                vhost=self._vhost,
                level=level,
                action=name,
                text=text,
                facts=facts,
            )
        )


@lru_cache(maxsize=256)
def _utc(seconds: float) -> datetime:
    """Convert epoch seconds. Cached, because the deliveries of one millisecond share their time."""
    return datetime.fromtimestamp(seconds, UTC)


def _traceparent(delivery: Delivery) -> str:
    """Return the header `traceparent`, or "" if it is missing or malformed: then it could hold any text."""
    entry = delivery.properties.headers.texts.get("traceparent") if delivery.properties is not None else None
    found = _TRACEPARENT.match(entry) if entry else None
    return found[1].decode() if found else ""


def _reference(decision: Decision) -> str:
    """Return the distributionID found in the bytes of an unreadable body, or ""."""
    found = decision.reference if isinstance(decision, Refuse | Park) else ""
    return redact(found) if found != names.NO_REFERENCE else ""
