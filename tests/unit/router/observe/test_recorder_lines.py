"""What the log says of messages that are neither delivered nor refused in the usual way."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import msgspec

from router.core.decide import decide
from router.names import REASON_UNKNOWN_KEY
from router.observe.logs import EventLog
from router.observe.metrics import Counts
from router.observe.recorder import Recorder
from tests.unit.router.core.making import NOW, SAMU, EasyPack, body, delivery, error, rules, when


def routes_of(tmp_path: Path, tell: Callable[[Recorder], None]) -> tuple[list[dict[str, Any]], Counts]:
    """The log lines and the counts of what a recorder was told."""
    log, counts = EventLog(str(tmp_path / "log")), Counts()
    tell(Recorder(log, counts, 0, "v"))
    assert log.close()
    return [msgspec.json.decode(line) for line in (tmp_path / "log").read_bytes().splitlines()], counts


def test_a_refused_error_report_is_logged_and_counted_as_such(tmp_path: Path) -> None:
    """That nobody is told of it is no fault of an inbox: an alert is on those."""

    def tell(recorder: Recorder) -> None:
        late = body(distributionKind="Error", content=[error()], dateTimeExpires=when(-1))
        for payload, key in ((late, SAMU.publish_keys[2]), (body(dateTimeExpires=when(-1)), SAMU.publish_keys[0])):
            taken = delivery(payload, key)
            taken.decision = decide(taken, rules(EasyPack()), NOW)
            recorder.settled(taken, 0.001)

    (report, message), counts = routes_of(tmp_path, tell)
    assert "nobody gets a report about a report" in report["message"] and "hubex.queue" not in report
    assert (message["message"], message["hubex.queue"]) == ("message refused, its sender told", SAMU.inbox("info"))
    assert {report["hubex.client"], message["hubex.client"]} == {SAMU.id}
    assert counts.cell("hubex_messages_refused_total", "v", "400").n == 2
    assert counts.cell("hubex_unreported_total", "v").n == 0


def test_a_message_that_waits_names_its_client(tmp_path: Path) -> None:
    def tell(recorder: Recorder) -> None:
        taken = delivery(body(), "fr.health.new.out.message")
        taken.decision = decide(taken, rules(EasyPack()), NOW)
        recorder.held(taken, REASON_UNKNOWN_KEY)

    ((line,), _) = routes_of(tmp_path, tell)
    assert (line["event.action"], line["log.level"]) == ("held", "warning")
    assert (line["labels"]["client"], line["labels"]["reason"]) == ("fr.health.new", REASON_UNKNOWN_KEY)
