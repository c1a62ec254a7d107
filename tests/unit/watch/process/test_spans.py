"""The watch exports outcomes as spans under their senders' spans, and counts lost spans."""

import sys
from pathlib import Path

import pytest

from router.observe.events import message_event
from router.settings.sections import OtlpConfig
from tests.support.collector import Collector
from tests.support.listening import free_port
from tests.support.redirecting import answering
from tests.support.shell import Shell
from tests.unit.admin.trace.making import BEGAN, common, passed
from watch.process import spans as spans_module
from watch.process.spans import Spans

TRACE, PARENT = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
AWAY = "http://127.0.0.1:1"


def test_each_message_outcome_becomes_a_span_unless_its_trace_is_not_sampled(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("http_proxy", AWAY)
    monkeypatch.setenv("no_proxy", "")
    with Collector() as collector:
        spans = Spans(OtlpConfig(url=collector.url))
        spans.add(passed("a_1", traceparent=f"00-{TRACE}-{PARENT}-01"))
        spans.add(passed("a_2", traceparent=f"00-{TRACE}-{PARENT}-00"))
        spans.add([message_event("refused", at=BEGAN, status_code=300, **common("a_3"))])
        spans.close()
        child, root = collector.spans()
    assert (child.name, child.trace_id.hex(), child.parent_span_id.hex()) == (
        "hub forwarded",
        TRACE,
        PARENT,
    )
    assert (
        child.start_time_unix_nano
        == BEGAN.timestamp() * 10**9
        == child.end_time_unix_nano - 2_500_000
    )
    assert (root.parent_span_id, root.status.code) == (b"", root.status.STATUS_CODE_ERROR)
    facts = {fact.key: fact.value.string_value for fact in root.attributes}
    assert (facts["messaging.message.id"], facts["hubex.status_code"], spans.lost_spans) == (
        "a_3",
        "300",
        0,
    )


def test_spans_are_counted_as_lost_when_the_collector_is_unreachable(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(spans_module, "TIMEOUT_SECONDS", 0.1)
    monkeypatch.setattr(spans_module, "MOST_SPANS", 512)
    spans = Spans(OtlpConfig(url=f"{AWAY}/v1/traces"))
    spans.add(passed("a_1") * 1000)
    spans.close()
    assert spans.lost_spans == 1000


def test_the_error_says_what_to_install_when_the_opentelemetry_sdk_is_missing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setitem(sys.modules, "watch.process.spans", None)
    config = tmp_path / "hubex.toml"
    config.write_text(f'[otlp]\nurl = "{AWAY}"\n[watch]\nport = {free_port()}\n')
    code, _, error = Shell(tmp_path, capsys)("watch", "--config", str(config))
    assert code == 2 and "requirements/otel.lock" in error


@pytest.mark.parametrize(("status", "lost"), [(302, 1), (307, 1), (200, 0)])
def test_spans_are_counted_as_lost_when_the_collector_redirects(status: int, lost: int) -> None:
    with answering(status) as url:
        spans = Spans(OtlpConfig(url=url))
        spans.add(passed("a_1"))
        spans.close()
    assert spans.lost_spans == lost
