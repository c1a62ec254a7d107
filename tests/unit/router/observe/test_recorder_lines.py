"""Tests of the log lines for unusual outcomes: undeliverable reports, notices, held messages."""

from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import msgspec
import pytest
from msgspec.structs import replace

from router.cause import Cause
from router.core.directory.clients import Format
from router.core.message.envelope import Unread, read_xml
from router.core.protocol.error_codes import Code, cause, cause_of
from router.core.protocol.traffic import Traffic
from router.core.routing.decide import decide
from router.core.routing.decisions import Decision, Discard, Facts, Park, Refuse, Relay, Retry
from router.core.routing.delivery import Role, UndeliverableReason, UndeliverableReport
from router.core.routing.parking import park_refused_report
from router.names import REASON_UNKNOWN_KEY
from router.observe.logs import EventLog
from router.observe.metrics import Counts
from router.observe.recorder import Recorder
from tests.support.messages import encoded, message
from tests.unit.router.core.making import (
    NOW,
    SAMU,
    SDIS,
    EasyPack,
    body,
    delivery,
    error,
    rules,
    when,
)
from validators import Fault


def routes_of(
    tmp_path: Path, tell: Callable[[Recorder], None]
) -> tuple[list[dict[str, Any]], Counts]:
    """Return the log lines and the counts that a recorder produces for the given calls."""
    log, counts = EventLog(str(tmp_path / "log")), Counts()
    tell(Recorder(log, counts, 0, "v"))
    assert log.close()
    return [
        msgspec.json.decode(line) for line in (tmp_path / "log").read_bytes().splitlines()
    ], counts


def test_a_refused_error_report_is_logged_as_parked_with_its_cause(tmp_path: Path) -> None:
    def tell(recorder: Recorder) -> None:
        late = body(distributionKind="Error", content=[error()], dateTimeExpires=when(-1))
        taken = delivery(late, SAMU.publish_keys[2])
        refused = decide(taken, rules(EasyPack()), NOW)
        assert isinstance(refused, Refuse)
        taken.decision = park_refused_report(refused)
        recorder.settled(taken, 0.001)

    (line,), counts = routes_of(tmp_path, tell)
    assert (line["event.action"], line["event.reason"], line["hubex.status_code"]) == (
        "parked",
        "report_refused",
        400,
    )
    assert "dateTimeExpires is past" in line["hubex.cause"] and line["hubex.client"] == SAMU.id
    assert counts.cell("hubex_messages_parked_total", "v", "report_refused").n == 1


FACTS = Facts(f"{SAMU.id}_1", SAMU.id, SDIS.id)
REPORT = Refuse(
    Code.DEAD_LETTER_QUEUED, Cause("Dupont", "why"), FACTS.distribution_id, SAMU, SAMU.id, FACTS
)
WITH_REPORT: dict[str, tuple[Role, Decision]] = {
    "refused": (Role.DISPATCH, REPORT),
    "parked": (Role.DISPATCH, Park("poison", FACTS.distribution_id, SAMU, SAMU.id, FACTS)),
    "expired": (Role.DEAD_PARKED, Discard("parked_expired", SAMU.id, FACTS, REPORT)),
    "unreported": (Role.OVERDUE, Discard("not_reading", SAMU.id, FACTS, REPORT)),
    "lost": (Role.OVERDUE, Discard("lost", SAMU.id, FACTS, REPORT)),
    "forwarded": (
        Role.DISPATCH,
        Relay(
            vhost="w",
            queue="q",
            expiration_ms=None,
            bodies=(),
            format=Format.JSON,
            conversion="",
            lost=(),
            client=SAMU,
            client_id=SAMU.id,
            facts=FACTS,
            left_out=REPORT,
        ),
    ),
}
"""Each action of an input that has a report, with its queue's role and its decision."""


def settle(recorder: Recorder, action: str, unreported: UndeliverableReport | None) -> None:
    taken = delivery(body())
    (taken.role, taken.decision), taken.unreported = WITH_REPORT[action], unreported
    recorder.settled(taken, 0.001)


@pytest.mark.parametrize(
    "why", (None, UndeliverableReason.INBOX_FULL, UndeliverableReason.READS_NO_REPORTS)
)
@pytest.mark.parametrize("action", WITH_REPORT)
def test_an_undeliverable_error_report_is_logged_with_its_cause_and_counted_as_unreported(
    tmp_path: Path, action: str, why: UndeliverableReason | None
) -> None:
    def tell(recorder: Recorder) -> None:
        recorder.know((SAMU,))
        settle(recorder, action, why and UndeliverableReport(SAMU.id, why))

    (line,), counts = routes_of(tmp_path, tell)
    is_recorded = why is not None
    assert counts.cell("hubex_unreported_total", "v", SAMU.id, "", "").n == is_recorded
    assert ("not told" in line["message"], line.get("hubex.unreported")) == (is_recorded, why)
    if is_recorded:
        assert (line["event.action"], line["hubex.distribution_id"]) == (
            action,
            FACTS.distribution_id,
        )
        assert (line["hubex.unreported_to"], line["hubex.status_code"]) == (SAMU.id, 500)
        assert line["hubex.cause"] and "Dupont" not in str(line)
        assert line["log.level"] != "info" and line.get("hubex.queue") != SAMU.inbox("info")


@pytest.mark.parametrize(
    ("asked", "said"), (("unreported", ("noticed", "not_reading")), ("lost", ("lost", "lost")))
)
def test_an_overdue_notice_is_logged_as_an_event_of_the_overdue_message(
    tmp_path: Path, asked: str, said: tuple[str, str]
) -> None:
    (line,), _ = routes_of(tmp_path, lambda recorder: settle(recorder, asked, None))
    assert (line["event.action"], line["event.reason"]) == said and line[
        "event.dataset"
    ] == "hubex.message"
    ids = [line[f"hubex.{key}"] for key in ("distribution_id", "client", "sender", "recipient")]
    assert ids == [FACTS.distribution_id, SAMU.id, SAMU.id, SDIS.id]


def test_retrying_a_request_for_an_overdue_notice_logs_no_message_event() -> None:
    log, taken = Mock(), delivery(body(), role=Role.OVERDUE)
    taken.decision = Retry("report_failed", SAMU.id, FACTS)
    Recorder(log, Counts(), 0, "v").settled(taken, 0.001)
    log.event.assert_not_called()


def test_a_partly_delivered_message_is_logged_as_a_success_with_its_error_report(
    tmp_path: Path,
) -> None:
    (line,), _ = routes_of(tmp_path, lambda recorder: settle(recorder, "forwarded", None))
    assert (line["event.outcome"], line["hubex.status_code"], line["hubex.cause"]) == (
        "success",
        500,
        "why",
    )


@pytest.mark.parametrize(("quoted", "pages"), [("createCase", 1), ("geoPositionsUpdate", 0)])
def test_an_undeliverable_client_error_report_is_logged_and_counted_unless_about_a_position(
    tmp_path: Path, quoted: str, pages: int
) -> None:
    """A report about a position is logged too, but is not counted."""
    deaf = replace(SDIS, reports=False)

    def tell(recorder: Recorder) -> None:
        recorder.know((SAMU, replace(deaf, vhosts=("elsewhere",))))
        report = error(sourceMessage={quoted: {}})
        taken = delivery(body(distributionKind="Error", content=[report]), SAMU.publish_keys[2])
        taken.traffic = Traffic.ANSWER
        taken.decision = decide(taken, rules(EasyPack(), (SAMU, deaf)), NOW)
        taken.unreported = UndeliverableReport(SDIS.id, UndeliverableReason.READS_NO_REPORTS)
        recorder.settled(taken, 0.001)

    (line,), counts = routes_of(tmp_path, tell)
    assert (line["event.reason"], line["hubex.status_code"]) == ("reads_no_reports", 300)
    assert (line["hubex.references"], line["hubex.unreported_to"]) == (f"{SDIS.id}_1", SDIS.id)
    assert counts.cell("hubex_unreported_total", "v", SDIS.id, "", SAMU.id).n == pages


def test_a_refusal_for_an_exhausted_quota_is_flagged_in_the_log_and_counted_per_client(
    tmp_path: Path,
) -> None:
    def tell(recorder: Recorder) -> None:
        recorder.know((SAMU,))
        taken = delivery(body())
        taken.decision = replace(REPORT, code=Code.UNROUTABLE_MESSAGE, is_over_quota=True)
        recorder.received(taken, 1.0)
        recorder.settled(taken, 0.001)

    (_, line), counts = routes_of(tmp_path, tell)
    assert line["hubex.over_quota"] is True
    assert (
        counts.cell(
            "hubex_sender_messages_total", "v", SAMU.id, "", "other", "case", "over_quota"
        ).n
        == 1
    )


def test_only_batches_with_undeliverable_reports_force_a_synchronous_log_write_once_each(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Metrics are also sent at once, but only for a client's first undeliverable report."""
    monkeypatch.setattr("router.observe.recorder.FLUSH_SECONDS", 3600.0)
    log, send_counts = Mock(), Mock()
    recorder = Recorder(log, Counts(), 0, "v", (SAMU, SDIS), send_counts)
    done = []
    for client in (None, SAMU, SAMU, None, SDIS):
        for _ in range(100):
            settle(
                recorder,
                "refused",
                client and UndeliverableReport(client.id, UndeliverableReason.INBOX_FULL),
            )
        recorder.write_records()
        done.append((log.write_now.call_count, send_counts.call_count))
    assert done == [(0, 0), (1, 1), (2, 1), (2, 1), (3, 2)], (
        "a count goes at once only when its client begins"
    )


def test_a_held_message_is_logged_with_its_client_and_reason(tmp_path: Path) -> None:
    def tell(recorder: Recorder) -> None:
        taken = delivery(body(), "fr.health.new.out.message")
        taken.decision = decide(taken, rules(EasyPack()), NOW)
        recorder.held(taken, REASON_UNKNOWN_KEY)

    ((line,), _) = routes_of(tmp_path, tell)
    assert (line["event.action"], line["log.level"]) == ("held", "warning")
    assert (line["labels"]["client"], line["labels"]["reason"]) == (
        "fr.health.new",
        REASON_UNKNOWN_KEY,
    )


def test_a_refusal_is_logged_with_its_delivery_time_and_a_cause_without_payload_values(
    tmp_path: Path,
) -> None:
    def tell(recorder: Recorder) -> None:
        first, later = (
            delivery(body(Dupont="Jean", distributionStatus="Durand"), SAMU.publish_keys[0])
            for _ in "12"
        )
        for seconds, taken in enumerate((first, later)):
            taken.decision = decide(taken, rules(), NOW)
            recorder.received(taken, NOW + seconds)
        assert "Dupont" in first.decision.cause, "its sender may read it"
        recorder.settled(first, 2.0)

    (received, _, refused), _ = routes_of(tmp_path, tell)
    assert refused["@timestamp"] == received["@timestamp"]
    assert (
        "$.distributionStatus: code outside" in refused["hubex.cause"]
        and "$.…: unknown" in refused["hubex.cause"]
    )
    assert not [word for word in ("Dupont", "Jean", "Durand") if word in str(refused)]


@pytest.mark.parametrize(
    ("path", "rule", "logged"),
    [
        ("$.a[0].b", "required", "$.a[0].b"),
        ("$.a[0].Dupont", "unknown", "$.a[0].…"),
        ('$.a["M. Dupont/Jean"]', "unknown", "$.a.…"),
        ("/a/b[1]/Dupont[2]", "unknown", "/a/b[1]/…"),
        ("/a/Dupont.Jean", "unknown", "/a/…"),
        ("/a/@Dupont.Jean", "attribute", "/a/…"),
        ("/a/@{urn:x/Dupont/\\u2026", "attribute", "/a/…"),
        ("$.free.Dupont.b", "repeated", "$.…"),
        ("/free/Dupont/b", "torn", "/…"),
        ("$", "doctype", "$"),
    ],
)
def test_a_logged_error_path_omits_field_names_invented_by_the_sender(
    path: str, rule: str, logged: str
) -> None:
    found = cause_of([Fault(path, rule, "", "")] * 12)
    assert found.startswith(f"{path} : ") and found.logged.startswith(f"{logged} : ")
    assert "Dupont" not in found.logged and found.logged.endswith("Further faults not listed: 2.")


@pytest.mark.parametrize("changed", [b"<Dupont.Jean/><language>", b'<language Dupont.Jean="1">'])
def test_a_logged_refusal_omits_xml_element_names_invented_by_the_sender(changed: bytes) -> None:
    pack = rules().pack
    xml = pack.xml.write_message(encoded(message(SAMU.id, SAMU.id)))
    found = read_xml(xml.replace(b"<language>", changed), pack)
    assert isinstance(found, Unread) and isinstance(found.cause, Cause)
    assert (
        found.cause.logged.startswith("/edxlDistribution/descriptor/")
        and "Dupont" not in found.cause.logged
    )


def test_only_a_well_formed_trace_context_is_logged(tmp_path: Path) -> None:
    context = f"00-{'a' * 32}-{'b' * 16}-01"

    def tell(recorder: Recorder) -> None:
        for text in (context, "M. Dupont".ljust(len(context)), f"{context} Dupont"):
            taken = delivery(body(), SAMU.publish_keys[0], headers={"traceparent": text})
            taken.decision = decide(taken, rules(EasyPack()), NOW)
            recorder.settled(taken, 0.001)

    lines, _ = routes_of(tmp_path, tell)
    assert [line.get("hubex.traceparent") for line in lines] == [context, None, None]


def test_a_logged_refusal_by_the_sharing_policy_omits_names_written_by_the_sender() -> None:
    found = cause(
        "sharing", rule="r1", use_case="RC-EDA", sender="M. Dupont", recipient="Mme Dupont"
    )
    assert "Dupont" in found and "Dupont" not in found.logged and "rule r1" in found.logged
