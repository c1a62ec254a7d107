"""Writes what happens to each message to the log and to the metrics.

This code runs for every message, so it looks its metrics up once, at the start. It logs no payload
value except the ids, the parties and the use case.

Invariant: when a report is logged as undeliverable, that line may be all that remains of a message.
So the line is written out before the input is acknowledged (`write_records`).

A message that is forwarded at its first attempt has only one event, `forwarded`. Its `received`
event is deferred, and is written only if the message ends otherwise or its confirm is late
(docs/reference/logs.md#events).
"""

import re
import time
from collections.abc import Callable, Iterable
from datetime import UTC, datetime
from functools import lru_cache
from math import inf
from typing import Final

from router import names
from router.amqp.properties import Properties
from router.cause import RULES_OF_THE_HUB, BrokenRule, Cause
from router.core.directory.clients import Client
from router.core.limits.quota import Use
from router.core.message.invalid_bodies import warned_rules
from router.core.message.trial import TrialResult
from router.core.protocol.error_codes import Code, cut
from router.core.protocol.message_ids import redact
from router.core.protocol.overdue import Reason
from router.core.publishing.outcomes import Outcome, OutputKind
from router.core.routing.decisions import (
    Convert,
    Decision,
    Discard,
    Facts,
    Forward,
    Park,
    Refuse,
    Relay,
    Retry,
    Wait,
)
from router.core.routing.delivery import Delivery, Role, UndeliverableReason
from router.core.routing.parking import report_due
from router.observe import events
from router.observe.crash_output import traceback_of
from router.observe.events import ACTIONS, MESSAGES, Action, MessageEvent
from router.observe.logs import EventLog
from router.observe.message_metrics import MessageMetrics
from router.observe.metrics import FLUSH_SECONDS, Cell, Counts
from router.observe.sandbox import SandboxCopy
from validators import LEFT_OUT, NOMENCLATURE_RULE, Fault, field_of

DEFERRED_SECONDS: Final = 1.0
"""How long a `received` event is deferred. If the confirm comes first, it is never written."""
_TRACEPARENT: Final = re.compile(
    rb"\x0btraceparentS\x00\x00\x007(00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2})"
)
"""W3C Trace Context, version 00, as an entry of the AMQP headers table."""


class Recorder:
    """Logs and counts the messages of one vhost in one worker, on the event loop's thread."""

    def __init__(
        self,
        log: EventLog,
        counts: Counts,
        worker: int,
        vhost: str,
        clients: Iterable[Client] = (),
        send_counts: Callable[[], None] = lambda: None,
        offer_copy: Callable[[SandboxCopy], None] = lambda _: None,
        trial_failed: Callable[[TrialResult], None] = lambda _: None,
    ) -> None:
        """Create the recorder, and the series that must exist from the start.

        `send_counts` must send the changes of `counts` to the supervisor at once. `offer_copy` is
        called with each message that a test client has published, and `trial_failed` with each
        result of a trial that has an error.
        """
        self._offer_copy = offer_copy
        self._trial_failed = trial_failed
        self._test_clients: set[str] = set()
        self._log = log
        self._send_counts = send_counts
        self._write: Callable[[events.Event], None] = log.event
        self._deferred: dict[Delivery, Facts] = {}
        """The deliveries whose `received` event is not written yet, with the facts for it."""
        self._has_undeliverable = False
        """Whether the log line of an undeliverable report is not yet written out."""
        self._undeliverable_counters: set[Cell] = set()
        """The counters that those reports have raised."""
        self._counter_rose_at: dict[Cell, float] = {}
        """When each counter of undeliverable reports last rose, in monotonic seconds."""
        self._worker = worker
        self._vhost = vhost
        self._counts = counts
        self._tallies = MessageMetrics(counts, vhost, clients)
        self._received = counts.cell("hubex_messages_received_total", vhost)
        self._forwarded = counts.cell("hubex_messages_forwarded_total", vhost)
        self._possible_duplicates = counts.cell("hubex_possible_duplicates_total", vhost)
        self._delivery = counts.latency("hubex_delivery_seconds", vhost)
        self._confirm = counts.latency("hubex_confirm_seconds", vhost)
        self._outcomes: dict[tuple[OutputKind, Outcome], Cell] = {
            (kind, outcome): counts.cell(
                "hubex_publishes_total", vhost, kind.value, outcome.name.lower()
            )
            for kind in OutputKind
            for outcome in Outcome
        }
        self._at_seconds = time.time()
        # The series that alerts use start at 0, because `increase` ignores the first value of a
        # series.
        self._refused = {
            code: counts.cell("hubex_messages_refused_total", vhost, str(int(code)))
            for code in Code
        }
        for delay in names.RETRY_QUEUES:
            counts.cell("hubex_messages_retried_total", vhost, delay.name)
        for reason in (names.REASON_UNKNOWN_KEY, names.REASON_POISON):
            counts.cell("hubex_messages_parked_total", vhost, reason)

    def know(self, clients: Iterable[Client]) -> None:
        """Set the clients of the whole hub. Call this whenever the directory changes."""
        clients = tuple(clients)
        self._tallies.know(clients)
        # The copies of a load test would push those of the vendors' tests out of their queue.
        self._test_clients = {each.id for each in clients if each.test and not each.is_bench}

    def received(self, delivery: Delivery, wall: float) -> None:
        """Count a delivery that was just decided, and write or defer its `received` event.

        A message that a test client has published is also passed to `offer_copy`. A request of the
        watch for a report is ignored. `wall` is the current time in epoch seconds.
        """
        if delivery.role is Role.OVERDUE:
            return
        self._received.n += 1
        self._tallies.received(delivery)
        if wall - self._at_seconds >= 0.001 or wall < self._at_seconds:
            self._at_seconds = wall
        delivery.decided_at = self._at_seconds
        decision = delivery.decision
        # In any other queue, the body may be one that the hub has converted, or that another client
        # has sent.
        if decision.client_id in self._test_clients and delivery.role is Role.DISPATCH:
            self._offer_copy(SandboxCopy(self._vhost, decision.client_id, wall, delivery.body))
        if _is_first_forward(delivery):
            self._deferred[delivery] = decision.facts
        else:
            self._write_received(delivery, decision.facts)

    def write_deferred(self, wall: float) -> None:
        """Write the `received` events of the messages whose confirm is late or will never come.

        Call this regularly with the current epoch time, and with infinity when the worker stops.
        """
        for delivery in list(self._deferred):
            if abs(wall - delivery.decided_at) >= DEFERRED_SECONDS:  # the clock may be set back
                self._write_received(delivery, self._deferred.pop(delivery))

    def _write_received(self, delivery: Delivery, facts: Facts) -> None:
        event = self._event(Action.RECEIVED, delivery, facts, delivery.queue)
        event.body_sha256 = delivery.body_sha256
        event.attempt = delivery.attempt
        event.redelivered = delivery.redelivered
        self._write(event)

    def settled(self, delivery: Delivery, latency_seconds: float) -> None:
        """Log and count the outcome of a delivery, after all its publishes have been answered."""
        self._delivery.observe(latency_seconds)
        decision: Decision = delivery.decision
        deferred_facts = self._deferred.pop(delivery, None)
        if isinstance(decision, (Forward, Relay)):
            event = self._forward(delivery, decision)
            if deferred_facts is not None:
                event.body_sha256 = delivery.body_sha256
        else:
            if deferred_facts is not None:
                self._write_received(delivery, deferred_facts)
            assert not isinstance(decision, (Wait, Convert))  # a waiting message is not settled
            other = self._other_outcome(delivery, decision)
            if other is None:
                return
            event = other
        if decision.facts.trial is not None and not isinstance(decision, Retry):
            self._add_trial(event, decision.facts.trial)
        event.duration_ns = int(latency_seconds * 1e9)
        self._write(
            event if delivery.unreported is None else self._as_undeliverable(event, delivery)
        )

    def _forward(self, delivery: Delivery, decision: Forward | Relay) -> MessageEvent:
        """Count a message that is in its inbox, and return its event."""
        self._forwarded.n += 1
        self._tallies.forwarded(delivery, decision)
        if delivery.possible_duplicate:
            self._possible_duplicates.n += 1
        facts = decision.facts
        event = self._outcome_event(Action.FORWARDED, delivery, "", decision.queue)
        event.redelivered = delivery.redelivered
        event.not_persistent = delivery.transient
        event.life_ms = decision.expiration_ms or 0
        event.waited_ns = delivery.waited_ms * 1_000_000
        if facts.kind in names.ABOUT_ANOTHER:
            event.ack_refused = facts.ack_refused
            event.ack_step = facts.ack_step
        if decision.warnings:
            self._add_warnings(event, decision.warnings)
        if isinstance(decision, Relay) or decision.converted_to is not None:
            self._add_conversion(event, decision)
        return event

    def _add_conversion(self, event: MessageEvent, decision: Forward | Relay) -> None:
        """Count a change of format or of models, and describe it in the event."""
        if isinstance(decision, Forward):
            event.converted = decision.converted_to.value if decision.converted_to else ""
        else:
            event.converted = decision.conversion
            event.inbox_vhost = decision.vhost
            if decision.use_cases != (decision.facts.use_case,):
                event.delivered_as = decision.use_cases
            if decision.left_out is not None:
                event.status_code = int(decision.left_out.code)
                event.cause = _loggable_cause(decision.left_out)
        event.lost = ", ".join(decision.lost)
        event.filled = ", ".join(decision.filled)
        self._counts.cell("hubex_messages_converted_total", self._vhost, event.converted).n += 1

    def write_records(self) -> None:
        """Write the log out now if a report was logged as undeliverable since the last call.

        Call this before each batch of acknowledgements. The counter that raises the alert is also
        sent to the supervisor at once, unless it keeps rising: then the regular flush sends it.
        """
        if not self._has_undeliverable:
            return
        self._has_undeliverable = False
        now = time.monotonic()
        if any(
            now - self._counter_rose_at.get(cell, -inf) > FLUSH_SECONDS
            for cell in self._undeliverable_counters
        ):
            self._send_counts()
        self._counter_rose_at |= dict.fromkeys(self._undeliverable_counters, now)
        self._undeliverable_counters.clear()
        self._log.write_now()

    def _as_undeliverable(self, event: MessageEvent, delivery: Delivery) -> MessageEvent:
        """Count an undeliverable report, and add its addressee, code and cause to the event."""
        assert delivery.unreported is not None
        client_id, reason = delivery.unreported
        self._has_undeliverable = True
        counter = self._tallies.unreported(delivery, client_id)
        if counter is not None:
            self._undeliverable_counters.add(counter)
        event.unreported = str(reason)
        event.unreported_to = cut(client_id)
        event.text = events.UNDELIVERABLE_TEXTS.get(event.action, event.text)
        if event.level == "info":
            event.level = "warning"
        # After an internal error, do not build the report again: that may be what failed.
        if reason is not UndeliverableReason.BUG and (report := report_due(delivery)) is not None:
            event.status_code = int(report.code)
            event.cause = _loggable_cause(report)
        elif not event.status_code:  # a client's own report, whose cause is payload
            event.status_code = delivery.decision.facts.status_code
        return event

    def _add_trial(self, event: MessageEvent, result: TrialResult) -> None:
        event.trial_pack = result.pack
        event.trial_outcome = result.outcome
        event.trial_faults = result.faults
        if result.error:
            self._trial_failed(result)

    def _add_warnings(self, event: MessageEvent, warnings: tuple[Fault, ...]) -> None:
        """Add warnings to an event, and count each code that its published code list lacks.

        Both labels of the count, the field and the list, come from the pack, not from the message.
        """
        event.warnings = len(warnings)
        event.faults = warned_rules(warnings)
        for warning in warnings:
            if warning.rule == LEFT_OUT:
                event.text = events.LEFT_OUT_TEXT
            elif warning.rule == NOMENCLATURE_RULE:
                labels = self._vhost, field_of(warning), warning.expected
                self._counts.cell("hubex_nomenclature_warnings_total", *labels).n += 1

    def _other_outcome(
        self, delivery: Delivery, decision: Refuse | Park | Discard | Retry
    ) -> MessageEvent | None:
        """Count the outcome of a delivery that was not forwarded, and return its event, if any."""
        if isinstance(decision, Refuse):
            event = self._refusal(delivery, decision)
        elif isinstance(decision, Park):
            self._counts.cell("hubex_messages_parked_total", self._vhost, decision.reason).n += 1
            event = self._outcome_event(Action.PARKED, delivery, decision.reason, names.PARKED)
            if decision.refused is not None:
                self._add_refusal(event, decision.refused)
                event.faults = _own_faults(decision.refused)
            elif decision.client is not None:
                event.status_code = int(Code.DEAD_LETTER_QUEUED)
        elif isinstance(decision, Retry):
            delay = names.RETRY_QUEUES[min(delivery.attempt, len(names.RETRY_QUEUES) - 1)].name
            self._counts.cell("hubex_messages_retried_total", self._vhost, delay).n += 1
            if delivery.role is Role.OVERDUE:
                return None  # the watch's request is retried, not the message that it names
            event = self._outcome_event(Action.RETRIED, delivery, decision.reason, delay)
        elif decision.reason == names.REASON_PARKED_EXPIRED:
            event = self._discarded(Action.EXPIRED, delivery, decision)
        elif delivery.role is not Role.OVERDUE:
            event = self._discarded(Action.DISCARDED, delivery, decision)
        else:
            event = self._requested_report(delivery, decision)
        if delivery.role is not Role.OVERDUE:
            self._tallies.ended(delivery)
        return event

    def _event(self, action: str, delivery: Delivery, facts: Facts, queue: str) -> MessageEvent:
        """Build an event with the fields that every step of a message has."""
        decision = delivery.decision
        level, text, outcome = ACTIONS[action]
        at = _utc(delivery.decided_at or time.time())
        event = MessageEvent(
            at,
            level,
            text,
            action,
            MESSAGES,
            self._worker,
            self._vhost,
            distribution_id=facts.distribution_id or _reference(decision),
            message_id=facts.message_id,
            case_id=facts.case_id,
            references=facts.references,
            sender=facts.sender,
            recipient=facts.recipient,
            kind=facts.kind,
            use_case=facts.use_case,
            client=cut(decision.client_id),
            queue=queue,
            body_bytes=len(delivery.body),
        )
        event.outcome = outcome
        event.replayed = delivery.replayed
        return event

    def _outcome_event(
        self, action: str, delivery: Delivery, reason: str, queue: str = ""
    ) -> MessageEvent:
        """Build an event with the fields that every outcome has."""
        facts = delivery.decision.facts
        event = self._event(action, delivery, facts, queue)
        event.reason = reason
        event.exercise = facts.is_exercise
        event.possible_duplicate = delivery.possible_duplicate
        if delivery.properties is not None and delivery.properties.headers.texts:
            event.traceparent = _traceparent(delivery.properties)
        event.more_references = facts.more_references
        return event

    def _refusal(self, delivery: Delivery, refusal: Refuse) -> MessageEvent:
        """Count a refusal, and return its event."""
        self._refused[refusal.code].n += 1
        inbox = (
            refusal.client.inbox(names.INFO)
            if refusal.client is not None and delivery.unreported is None
            else ""
        )
        event = self._outcome_event(Action.REFUSED, delivery, refusal.code.name, inbox)
        self._add_refusal(event, refusal)
        if refusal.reference == names.NO_REFERENCE:  # nothing else tells this message from another
            event.body_sha256 = delivery.body_sha256
        if delivery.role is Role.DEAD_INBOX:
            reason, died_in = delivery.death()
            self._tallies.dead_letter(died_in)
            event.reason = cut(reason)
            event.dead_in = cut(died_in)
            return event
        event.faults = refusal.broken_rules
        if refusal.code is not Code.DEAD_LETTER_QUEUED and not refusal.lacks_conversion:
            self._tallies.refused(refusal)
        return event

    def _add_refusal(self, event: MessageEvent, refusal: Refuse) -> None:
        """Add a refusal's code, cause and sharing rule to an event, and `over_quota`."""
        event.status_code = int(refusal.code)
        event.cause = _loggable_cause(refusal)
        event.rule = refusal.rule
        event.over_quota = refusal.is_over_quota

    def _discarded(self, action: str, delivery: Delivery, decision: Discard) -> MessageEvent:
        self._counts.cell("hubex_messages_discarded_total", self._vhost, decision.reason).n += 1
        return self._outcome_event(action, delivery, decision.reason)

    def _requested_report(self, delivery: Delivery, decision: Discard) -> MessageEvent:
        """Return the event of a report about a late or lost message, as `hubex watch` requested."""
        report = decision.report
        is_sent = delivery.unreported is None
        if decision.reason == Reason.LOST:
            action = Action.LOST
        else:
            action = Action.NOTICED if is_sent else Action.UNREPORTED
        event = self._outcome_event(action, delivery, decision.reason)
        event.body_bytes = 0  # the body is the request's
        if is_sent and report is not None and report.client is not None:
            event.status_code = int(report.code)
            event.cause = _loggable_cause(report)
        return event

    def outcome(self, kind: OutputKind, outcome: Outcome, latency_seconds: float) -> None:
        """Count the outcome of a publish."""
        self._outcomes[kind, outcome].n += 1
        self._confirm.observe(latency_seconds)

    def parking_full(self, delivery: Delivery) -> None:
        """Log that a message cannot be parked because the parking queue is full."""
        text = "there is no room to park a message"
        self.notice(
            "warning", "parking_full", text, distribution_id=delivery.decision.facts.distribution_id
        )

    def quota_warning(self, use: Use, used_ratio: float) -> None:
        """Log that a sender has used half of a quota."""
        self.notice(
            "warning",
            "quota_warning",
            "a sender has much waiting unread in a queue; at 100 % its next messages are refused",
            client=cut(use.client),
            sender=cut(use.party or use.client),
            queue=use.queue,
            percent=int(100 * used_ratio),
        )

    def held(self, delivery: Delivery, reason: str) -> None:
        """Log that a message is held: kept unacknowledged in the worker until its next attempt.

        The cause is strict order, an unknown client, or a lack of space in other queues.
        """
        facts = delivery.decision.facts
        self.notice(
            "warning",
            "held",
            "a message waits in its queue and is tried again; "
            "a strict or unknown client's next ones wait behind it",
            reason=reason,
            client=cut(delivery.decision.client_id),
            distribution_id=facts.distribution_id,
            sender=facts.sender,
        )

    def task_failed(self, error: BaseException) -> None:
        """Log that a task or a callback of the session raised an unexpected error."""
        self.notice(
            "error",
            "internal_error",
            "a task of the session failed",
            error=type(error).__name__,
            place=traceback_of(error),
        )

    def bug(self, delivery: Delivery, error: BaseException) -> None:
        """Log that a decision raised an unexpected error."""
        self.notice(
            "error",
            "internal_error",
            "a decision failed: the message is parked if it can be, and else recorded",
            error=type(error).__name__,
            place=traceback_of(error).partition(" < ")[0],
            body_sha256=delivery.body_sha256,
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


def _is_first_forward(delivery: Delivery) -> bool:
    """Return whether the `forwarded` event will hold all the facts of the `received` event.

    `MessageEvent.steps` relies on these conditions to rebuild the `received` event.
    """
    decision = delivery.decision
    if not isinstance(decision, (Forward, Convert)):
        return False
    came_before = delivery.attempt or delivery.redelivered or delivery.replayed
    return not came_before and delivery.queue == decision.client.dispatch_queue


@lru_cache(maxsize=256)
def _utc(seconds: float) -> datetime:
    """Convert epoch seconds. Cached, because the deliveries of one millisecond share their time."""
    return datetime.fromtimestamp(seconds, UTC)


def _traceparent(properties: Properties) -> str:
    """Return the header `traceparent`, or "" if it is missing or malformed.

    A malformed header could hold any text, and must not reach the log.
    """
    entry = properties.headers.texts.get("traceparent")
    found = _TRACEPARENT.match(entry) if entry else None
    return found[1].decode() if found else ""


def _loggable_cause(report: Refuse) -> str:
    """Return a report's cause without anything that the sender wrote, or "" if it is no `Cause`."""
    return report.cause.logged if isinstance(report.cause, Cause) else ""


def _own_faults(refusal: Refuse) -> tuple[BrokenRule, ...]:
    """Return the faults of a parked error report that its sender has to mend."""
    if refusal.code is Code.DEAD_LETTER_QUEUED:
        return ()
    return tuple(each for each in refusal.broken_rules if each[1] not in RULES_OF_THE_HUB)


def _reference(decision: Decision) -> str:
    """Return the distributionID found in the bytes of an unreadable body, or ""."""
    found = decision.reference if isinstance(decision, Refuse | Park) else ""
    return redact(found) if found != names.NO_REFERENCE else ""
