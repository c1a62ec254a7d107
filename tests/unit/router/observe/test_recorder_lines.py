"""What the log says of messages that are neither delivered nor refused in the usual way."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from router.cause import Cause
from router.core.decide import decide, park_refused_report
from router.core.decisions import Refuse
from router.core.envelope import Unread, read_xml
from router.core.error_codes import cause, cause_of
from router.names import REASON_UNKNOWN_KEY
from router.observe.events import UNTOLD_TEXT
from router.observe.logs import EventLog
from router.observe.metrics import Counts
from router.observe.recorder import Recorder
from tests.support.messages import encoded, message
from tests.unit.router.core.making import NOW, SAMU, SDIS, EasyPack, body, delivery, error, rules, when
from validators import Fault


def routes_of(tmp_path: Path, tell: Callable[[Recorder], None]) -> tuple[list[dict[str, Any]], Counts]:
    """The log lines and the counts of what a recorder was told."""
    log, counts = EventLog(str(tmp_path / "log")), Counts()
    tell(Recorder(log, counts, 0, "v"))
    assert log.close()
    return [msgspec.json.decode(line) for line in (tmp_path / "log").read_bytes().splitlines()], counts


def test_a_refused_error_report_is_logged_as_parked_with_its_cause(tmp_path: Path) -> None:
    def tell(recorder: Recorder) -> None:
        late = body(distributionKind="Error", content=[error()], dateTimeExpires=when(-1))
        taken = delivery(late, SAMU.publish_keys[2])
        refused = decide(taken, rules(EasyPack()), NOW)
        assert isinstance(refused, Refuse)
        taken.decision = park_refused_report(refused)
        recorder.settled(taken, 0.001)

    (line,), counts = routes_of(tmp_path, tell)
    assert (line["event.action"], line["event.reason"], line["hubex.status_code"]) == ("parked", "report_refused", 400)
    assert "dateTimeExpires is past" in line["hubex.cause"] and line["hubex.client"] == SAMU.id
    assert counts.cell("hubex_messages_parked_total", "v", "report_refused").n == 1


@pytest.mark.parametrize("reports", (True, False))
def test_a_refusal_is_counted_as_unreported_if_its_sender_reads_no_reports(tmp_path: Path, reports: bool) -> None:
    sender = replace(SAMU, reports=reports)

    def tell(recorder: Recorder) -> None:
        recorder.know((sender,))
        taken = delivery(body(dateTimeExpires=when(-1)))
        taken.decision = decide(taken, rules(EasyPack(), (sender,)), NOW)
        recorder.settled(taken, 0.001)

    (line,), counts = routes_of(tmp_path, tell)
    told = ("message refused, its sender told", SAMU.inbox("info"))
    assert (line["message"], line.get("hubex.queue")) == (told if reports else (UNTOLD_TEXT, None))
    assert counts.cell("hubex_unreported_total", "v", SAMU.id).n == (not reports)
    assert counts.cell("hubex_inbox_messages_total", "v", SAMU.inbox("info")).n == reports


def test_a_report_for_a_client_that_reads_none_is_logged_and_counted_under_that_client(tmp_path: Path) -> None:
    deaf = replace(SDIS, reports=False)

    def tell(recorder: Recorder) -> None:
        recorder.know((SAMU, replace(deaf, vhosts=("elsewhere",))))
        taken = delivery(body(distributionKind="Error", content=[error()]), SAMU.publish_keys[2])
        taken.decision = decide(taken, rules(EasyPack(), (SAMU, deaf)), NOW)
        recorder.settled(taken, 0.001)

    (line,), counts = routes_of(tmp_path, tell)
    assert (line["event.reason"], line["hubex.status_code"]) == ("reads_no_reports", 300)
    assert line["hubex.references"] == f"{SDIS.id}_1"
    assert counts.cell("hubex_unreported_total", "v", SDIS.id).n == 1


def test_a_message_that_waits_names_its_client(tmp_path: Path) -> None:
    def tell(recorder: Recorder) -> None:
        taken = delivery(body(), "fr.health.new.out.message")
        taken.decision = decide(taken, rules(EasyPack()), NOW)
        recorder.held(taken, REASON_UNKNOWN_KEY)

    ((line,), _) = routes_of(tmp_path, tell)
    assert (line["event.action"], line["log.level"]) == ("held", "warning")
    assert (line["labels"]["client"], line["labels"]["reason"]) == ("fr.health.new", REASON_UNKNOWN_KEY)


def test_a_refusal_has_its_cause_and_the_time_of_its_delivery(tmp_path: Path) -> None:
    def tell(recorder: Recorder) -> None:
        first, later = (delivery(body(Dupont="Jean", distributionStatus="Durand"), SAMU.publish_keys[0]) for _ in "12")
        for seconds, taken in enumerate((first, later)):
            taken.decision = decide(taken, rules(), NOW)
            recorder.received(taken, NOW + seconds)
        assert "Dupont" in first.decision.cause, "its sender may read it"
        recorder.settled(first, 2.0)

    (received, _, refused), _ = routes_of(tmp_path, tell)
    assert refused["@timestamp"] == received["@timestamp"]
    assert "$.distributionStatus: code outside" in refused["hubex.cause"] and "$.…: unknown" in refused["hubex.cause"]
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
def test_a_logged_path_has_no_name_that_the_sender_chose(path: str, rule: str, logged: str) -> None:
    found = cause_of([Fault(path, rule, "", "")] * 12)
    assert found.startswith(f"{path} : ") and found.logged.startswith(f"{logged} : ")
    assert "Dupont" not in found.logged and found.logged.endswith("Further faults not listed: 2.")


@pytest.mark.parametrize("changed", [b"<Dupont.Jean/><language>", b'<language Dupont.Jean="1">'])
def test_a_logged_cause_has_no_xml_name_that_the_sender_chose(changed: bytes) -> None:
    pack = rules().pack
    xml = pack.xml.write_message(encoded(message(SAMU.id, SAMU.id)))
    found = read_xml(xml.replace(b"<language>", changed), pack)
    assert isinstance(found, Unread) and isinstance(found.cause, Cause)
    assert found.cause.logged.startswith("/edxlDistribution/descriptor/") and "Dupont" not in found.cause.logged


def test_only_a_well_formed_trace_context_is_logged(tmp_path: Path) -> None:
    context = f"00-{'a' * 32}-{'b' * 16}-01"

    def tell(recorder: Recorder) -> None:
        for text in (context, "M. Dupont".ljust(len(context)), f"{context} Dupont"):
            taken = delivery(body(), SAMU.publish_keys[0], headers={"traceparent": text})
            taken.decision = decide(taken, rules(EasyPack()), NOW)
            recorder.settled(taken, 0.001)

    lines, _ = routes_of(tmp_path, tell)
    assert [line.get("hubex.traceparent") for line in lines] == [context, None, None]


def test_a_logged_sentence_has_no_party_that_the_sender_wrote() -> None:
    found = cause("sharing", rule="r1", use_case="RC-EDA", sender="M. Dupont", recipient="Mme Dupont")
    assert "Dupont" in found and "Dupont" not in found.logged and "rule r1" in found.logged
