"""Spans: children of their client's, never in the way of a message."""

import time
from typing import Any

import pytest

from router.core.decide import decide
from router.core.delivery import Delivery
from router.observe import spans
from router.observe.spans import SpanExport, span_of
from tests.support.collector import Collector
from tests.support.spans import PARENT, TRACE, a_span
from tests.support.waiting import wait_until
from tests.unit.router.core.making import NOW, SAMU, body, delivery, rules

KEY = SAMU.publish_keys[0]


def settled(payload: bytes, **headers: Any) -> Delivery:
    made = delivery(payload, KEY, headers=headers)
    made.decision = decide(made, rules(), NOW)
    return made


def test_a_message_is_a_child_of_its_clients_span() -> None:
    found = span_of(settled(body(), traceparent=f"00-{TRACE}-{PARENT}-01", other="x"), 5000, 2000)
    assert found is not None
    assert (found.trace_id, found.parent_id, found.start_ns, found.end_ns) == (TRACE, PARENT, 3000, 5000)
    assert (found.outcome, found.failed) == ("forward", False)


@pytest.mark.parametrize("context", ["", "00-x", f"ff-{TRACE}-{PARENT}-01", f"00-{TRACE}-{PARENT}-zz", "é" * 55])
def test_without_a_context_that_can_be_read_it_begins_a_trace(context: str) -> None:
    found = span_of(settled(b"[]", **({"traceparent": context} if context else {})), 5000, 2000)
    assert found is not None and len(found.trace_id) == 32 and found.trace_id != TRACE and found.parent_id == ""
    assert (found.outcome, found.failed) == ("refuse", True)
    assert ("hubex.status_code", "300") in found.facts


def test_what_its_client_does_not_sample_is_no_span() -> None:
    assert span_of(settled(body(), traceparent=f"00-{TRACE}-{PARENT}-00"), 5000, 2000) is None


def test_every_span_is_sent_also_at_the_end() -> None:
    with Collector() as collector:
        export = SpanExport(collector.url, 3)
        for number in range(spans.BATCH_SPANS + 1):
            export.add(a_span(number))
        export.close(30.0)
        assert [span["startTimeUnixNano"] for span in collector.spans()] == [
            str(number) for number in range(spans.BATCH_SPANS + 1)
        ]
        assert len({span["spanId"] for span in collector.spans()}) == spans.BATCH_SPANS + 1
        resource = collector.posts[0][1]["resourceSpans"][0]["resource"]["attributes"]
        assert {"key": "service.name", "value": {"stringValue": "hubex"}} in resource
    assert export.lost_spans == 0


def test_a_collector_that_is_away_costs_spans_never_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(spans, "GATHER_SECONDS", 0.01)
    export = SpanExport("http://127.0.0.1:1/v1/traces", 0)
    began = time.thread_time()
    for number in range(2 * spans.MOST_SPANS):
        export.add(a_span(number))
    assert time.thread_time() - began < 5.0
    wait_until("all are counted as lost", lambda: export.lost_spans == 2 * spans.MOST_SPANS)
    export.close()
