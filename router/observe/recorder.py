"""Writes what happens to messages into the log and the metrics.

It is called for each message, so metrics are looked up once at the start. No value of a payload is recorded except the
ids, the parties and the use case.
"""

from collections.abc import Callable, Iterable
from datetime import UTC, datetime
from hashlib import sha256
from typing import Any

from router import names
from router.core.clients import Client
from router.core.decisions import Convert, Decision, Discard, Forward, Park, Refuse, Relay, Retry, Wait
from router.core.delivery import Delivery, Role
from router.core.envelope import is_error_report
from router.core.error_codes import MAX_ID_CHARACTERS, Code, cut
from router.core.message_ids import redacted
from router.core.outcomes import Outcome, OutputKind, Step
from router.core.outputs import Output
from router.observe import events
from router.observe.crash_output import traceback_of
from router.observe.logs import EventLog
from router.observe.message_metrics import MessageMetrics
from router.observe.metrics import Cell, Counts
from validators import LEFT_OUT, NOMENCLATURE_RULE, Fault, field_of


class Recorder:
    """For one vhost in one worker. Belongs to the event loop's thread."""

    def __init__(self, log: EventLog, counts: Counts, worker: int, vhost: str, clients: Iterable[Client] = ()) -> None:
        self._write: Callable[[events.Event], None] = log.event
        self._worker, self._vhost, self._counts = worker, vhost, counts
        self._tallies = MessageMetrics(counts, vhost, clients)
        self._received = counts.cell("hubex_messages_received_total", vhost)
        self._forwarded = counts.cell("hubex_messages_forwarded_total", vhost)
        self._marked = counts.cell("hubex_possible_duplicates_total", vhost)
        self._unreported = counts.cell("hubex_unreported_total", vhost)
        self._expired = counts.cell("hubex_messages_expired_total", vhost)
        self._delivery = counts.latency("hubex_delivery_seconds", vhost)
        self._confirm = counts.latency("hubex_confirm_seconds", vhost)
        self._outcomes: dict[tuple[OutputKind, Outcome], Cell] = {
            (kind, outcome): counts.cell("hubex_publishes_total", vhost, kind.value, outcome.name.lower())
            for kind in OutputKind
            for outcome in Outcome
        }
        self._bind_rare()
        self._at_seconds = 0.0
        self._at = datetime.now(UTC)

    def _bind_rare(self) -> None:
        """Series that alerts use begin at 0, because `increase` ignores the first value of a series."""
        for code in Code:
            self._counts.cell("hubex_messages_refused_total", self._vhost, str(int(code)))
        for delay in names.RETRY_QUEUES:
            self._counts.cell("hubex_messages_retried_total", self._vhost, delay.name)
        for reason in (names.REASON_UNKNOWN_KEY, names.REASON_POISON):
            self._counts.cell("hubex_messages_parked_total", self._vhost, reason)

    def know(self, clients: Iterable[Client]) -> None:
        """Set the clients of the directory."""
        self._tallies.know(clients)

    def received(self, delivery: Delivery, wall: float) -> None:
        """A delivery was decided. `wall` is seconds since 1970."""
        self._received.n += 1
        self._tallies.received(delivery, wall)
        if wall - self._at_seconds >= 0.001 or wall < self._at_seconds:
            self._at_seconds, self._at = wall, datetime.fromtimestamp(wall, UTC)
        facts = delivery.decision.facts
        body = delivery.body
        level, text, action, dataset = events.RECEIVED
        self._write(
            events.Received(
                self._at,
                level,
                text,
                action,
                dataset,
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
                False,  # possible duplicates are logged when they are settled
                delivery.redelivered,
                delivery.replayed,
            )
        )

    def settled(self, delivery: Delivery, latency_seconds: float) -> None:
        """A delivery was acknowledged, because all its outputs are done."""
        self._delivery.observe(latency_seconds)
        decision: Decision = delivery.decision
        if not isinstance(decision, (Forward, Relay)):
            assert not isinstance(decision, Wait | Convert)  # a waiting message is not settled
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
        level, text, action, dataset = events.FORWARDED
        for warning in decision.warnings:
            self._warned(warning)
            if warning.rule == LEFT_OUT:
                text = events.LEFT_OUT_TEXT
        event = events.Forwarded(
            self._at,
            level,
            text,
            action,
            dataset,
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
        )
        self._write(event)

    def _warned(self, warning: Fault) -> None:
        """Count a code outside its nomenclature. Both labels come from the pack: the field and the list."""
        if warning.rule == NOMENCLATURE_RULE:
            labels = self._vhost, field_of(warning), warning.expected
            self._counts.cell("hubex_nomenclature_warnings_total", *labels).n += 1

    def _common(self, delivery: Delivery, decision: Refuse | Park | Discard | Retry) -> dict[str, Any]:
        """What all events about a message that was not forwarded have."""
        facts = decision.facts
        return {
            "at": self._at,
            "worker": self._worker,
            "vhost": self._vhost,
            "distribution_id": facts.distribution_id or _reference(decision),
            "message_id": facts.message_id,
            "case_id": facts.case_id,
            "references": facts.references,
            "sender": facts.sender,
            "recipient": facts.recipient,
            "kind": facts.kind,
            "use_case": facts.use_case,
            "client": cut(decision.client_id),
            "body_bytes": len(delivery.body),
            "possible_duplicate": delivery.possible_duplicate,
        }

    def _settled_otherwise(
        self, delivery: Delivery, decision: Refuse | Park | Discard | Retry, duration_ns: int
    ) -> None:
        vhost, cell = self._vhost, self._counts.cell
        common = self._common(delivery, decision)
        if isinstance(decision, Refuse):
            cell("hubex_messages_refused_total", vhost, str(int(decision.code))).n += 1
            queue = decision.client.inbox(names.INFO) if decision.client is not None else ""
            if decision.client is None and is_error_report(delivery.body):
                common["text"] = "error report refused: nobody gets a report about a report"
            elif decision.client is None:
                self._unreported.n += 1
            if decision.rule:
                cell("hubex_sharing_refusals_total", vhost, decision.rule).n += 1
            reason, dead_in = decision.code.name, ""
            if delivery.role is Role.DEAD_INBOX:
                reason, dead_in = delivery.death()
                self._tallies.dead_letter(dead_in)
            self._write(
                events.Refused(
                    **common,
                    queue=queue,
                    status_code=int(decision.code),
                    reason=cut(reason),
                    rule=decision.rule,
                    dead_in=cut(dead_in),
                    duration_ns=duration_ns,
                )
            )
        elif isinstance(decision, Park):
            cell("hubex_messages_parked_total", vhost, decision.reason).n += 1
            reported = int(Code.DEAD_LETTER_QUEUED) if decision.client is not None else 0
            self._write(
                events.Parked(
                    **common, queue=names.PARKED, status_code=reported, reason=decision.reason, duration_ns=duration_ns
                )
            )
        elif isinstance(decision, Discard):
            self._discarded(decision, common)
        else:
            delay = names.RETRY_QUEUES[min(delivery.attempt, len(names.RETRY_QUEUES) - 1)].name
            cell("hubex_messages_retried_total", vhost, delay).n += 1
            self._write(events.Retried(**common, queue=delay, reason=decision.reason, duration_ns=duration_ns))

    def _discarded(self, decision: Discard, common: dict[str, Any]) -> None:
        self._counts.cell("hubex_messages_discarded_total", self._vhost, decision.reason).n += 1
        if decision.reason == names.REASON_REPORT_RETRIED:
            return  # the message itself is still parked
        if decision.reason == names.REASON_PARKED_EXPIRED:
            self._expired.n += 1
            self._unreported.n += decision.report is None
            self._write(events.Expired(**common, reason=decision.reason))
            return
        self._write(events.Discarded(**common, reason=decision.reason))

    def outcome(self, kind: OutputKind, outcome: Outcome, latency_seconds: float) -> None:
        """A publish ended, after `latency_seconds`."""
        self._outcomes[kind, outcome].n += 1
        self._confirm.observe(latency_seconds)

    def replaced(self, output: Output, outcome: Outcome, step: Step) -> None:
        """A publish failed. What the hub does instead is recorded by itself."""
        if step is Step.DONE_UNREPORTED:
            self._unreported.n += 1
            self.notice("warning", "report_undeliverable", "an error report has no inbox to go to", queue=output.queue)
        elif step is Step.RETURN_TO_SENDER:
            text = "there is no room to park a message: its sender is told that it will not be delivered"
            self.notice("warning", "parking_full", text, distribution_id=output.delivery.decision.facts.distribution_id)

    def held(self, delivery: Delivery, reason: str) -> None:
        """A message waits in its queue for the first time: in strict order, because its client is unknown, or because
        neither retry nor parking has room."""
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
        """A decision failed by a bug of ours."""
        self.notice(
            "error",
            "internal_error",
            "a decision failed: the message is parked",
            error=type(error).__name__,
            place=traceback_of(error).partition(" < ")[0],
            body_sha256=sha256(delivery.body).hexdigest(),
        )

    def notice(self, level: events.Level, name: str, text: str, **facts: events.Fact) -> None:
        """An operational fact of this vhost."""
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


def _reference(decision: Decision) -> str:
    """The distributionID found in the bytes of an unreadable body; "" when there is none."""
    found = decision.reference if isinstance(decision, Refuse | Park) else ""
    return redacted(found) if found != names.NO_REFERENCE else ""
