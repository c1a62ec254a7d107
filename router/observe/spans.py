"""OpenTelemetry spans, sent as OTLP over HTTP in JSON: one for each message, child of the span in its header
`traceparent`.

Exporting never raises, never blocks the event loop and keeps a limited number of spans. Spans that the collector does
not take are dropped and counted. They have ids, parties and outcomes only. Without `otlp.url` there are none.
"""

import os
import re
import socket
import threading
import time
import urllib.request
from collections import deque
from collections.abc import Iterable
from typing import Any, Final

import msgspec

from router.core.clients import Client
from router.core.decisions import Forward, Park, Refuse
from router.core.delivery import Delivery
from router.observe.events import SERVICE
from router.observe.logs import EventLog
from router.observe.metrics import Counts
from router.observe.recorder import Recorder
from router.settings.http_client import opener

MOST_SPANS: Final = 8192
"""Some 8 MB, enough for a collector that is away for a few seconds."""
BATCH_SPANS: Final = 512
GATHER_SECONDS: Final = 1.0
TIMEOUT_SECONDS: Final = 5.0
_CONSUMER: Final = 5  # SpanKind of what takes a message
_OK, _ERROR = 1, 2  # StatusCode
_TRACEPARENT: Final = re.compile(rb"\x0btraceparentS\x00\x00\x007(00-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2}))")
"""W3C Trace Context, version 00, as an entry of the AMQP headers table."""


class Span(msgspec.Struct, frozen=True, gc=False):
    """A message's way through the hub. Times are nanoseconds since 1970."""

    trace_id: str
    parent_id: str
    start_ns: int
    end_ns: int
    outcome: str
    failed: bool
    facts: tuple[tuple[str, str], ...]


class SpanExport:
    """Sends spans to `url` (…/v1/traces) from a thread of its own. Only the event loop's thread may call `add`."""

    def __init__(self, url: str, worker: int, proxy: str = "") -> None:
        self._url = url
        host = socket.gethostname()
        self._resource = _attributes(
            (("service.name", SERVICE), ("service.instance.id", f"{host}/worker-{worker}"), ("host.name", host))
        )
        self._waiting: deque[Span] = deque()
        self._stop = threading.Event()
        # Each is written by one thread only, so no lock is needed.
        self._refused_spans = self._failed_spans = 0
        self._opener = opener(proxy=proxy)
        self._thread = threading.Thread(target=self._run, name="hubex-spans", daemon=True)
        self._thread.start()

    @property
    def lost_spans(self) -> int:
        """Spans dropped since the start, for whatever reason."""
        return self._refused_spans + self._failed_spans

    def add(self, span: Span) -> None:
        """Queue a span, or count it as lost when too many wait."""
        if len(self._waiting) < MOST_SPANS:
            self._waiting.append(span)
        else:
            self._refused_spans += 1

    def close(self, deadline_seconds: float = 1.0) -> None:
        """Send the waiting spans. Blocks for `deadline_seconds` at most."""
        self._stop.set()
        self._thread.join(deadline_seconds)

    def _run(self) -> None:
        while not self._stop.wait(GATHER_SECONDS):
            self._send_all()
        self._send_all()

    def _send_all(self) -> None:
        while self._waiting:
            batch = [self._waiting.popleft() for _ in range(min(BATCH_SPANS, len(self._waiting)))]
            try:
                self._send(batch)
            except Exception:  # an error of the collector must not harm the hub
                self._failed_spans += len(batch)
                return

    def _send(self, batch: list[Span]) -> None:
        scope = {"scope": {"name": SERVICE}, "spans": [_written(span) for span in batch]}
        body = {"resourceSpans": [{"resource": {"attributes": self._resource}, "scopeSpans": [scope]}]}
        headers = {"Content-Type": "application/json"}
        request = urllib.request.Request(self._url, msgspec.json.encode(body), headers)
        with self._opener.open(request, timeout=TIMEOUT_SECONDS) as answer:
            answer.read()


class TracingRecorder(Recorder):
    """A recorder that also makes a span for each settled message, unless its client's trace is not sampled."""

    def __init__(
        self, export: SpanExport, log: EventLog, counts: Counts, worker: int, vhost: str, clients: Iterable[Client] = ()
    ) -> None:
        super().__init__(log, counts, worker, vhost, clients)
        self._export = export

    def settled(self, delivery: Delivery, latency_seconds: float) -> None:
        super().settled(delivery, latency_seconds)
        span = span_of(delivery, time.time_ns(), int(latency_seconds * 1e9))
        if span is not None:
            self._export.add(span)


def span_of(delivery: Delivery, now_ns: int, duration_ns: int) -> Span | None:
    """The span of a settled delivery, until its last confirm; None when its client's trace is not sampled."""
    properties = delivery.properties
    found = _TRACEPARENT.match(properties.headers.texts.get("traceparent", b"")) if properties is not None else None
    if found is not None and not int(found[4], 16) & 1:
        return None
    trace_id, parent_id = (found[2].decode(), found[3].decode()) if found is not None else (os.urandom(16).hex(), "")
    decision: Any = delivery.decision
    facts = (
        ("messaging.system", "rabbitmq"),
        ("messaging.destination.name", delivery.queue),
        ("messaging.message.id", decision.facts.distribution_id),
        ("hubex.sender", decision.facts.sender),
        ("hubex.recipient", decision.facts.recipient),
        ("hubex.use_case", decision.facts.use_case),
        ("hubex.status_code", str(int(decision.code)) if isinstance(decision, Refuse) else ""),
    )
    failed = isinstance(decision, Refuse | Park)
    outcome = "forward" if isinstance(decision, Forward) else type(decision).__name__.lower()
    return Span(trace_id, parent_id, now_ns - duration_ns, now_ns, outcome, failed, facts)


def _written(span: Span) -> dict[str, Any]:
    """A span in OTLP's JSON: ids in hexadecimal, times as text."""
    fields: dict[str, Any] = {
        "traceId": span.trace_id,
        "spanId": os.urandom(8).hex(),
        "name": f"hub {span.outcome}",
        "kind": _CONSUMER,
        "startTimeUnixNano": str(span.start_ns),
        "endTimeUnixNano": str(span.end_ns),
        "attributes": _attributes(span.facts),
        "status": {"code": _ERROR if span.failed else _OK},
    }
    return fields | ({"parentSpanId": span.parent_id} if span.parent_id else {})


def _attributes(facts: tuple[tuple[str, str], ...]) -> list[dict[str, Any]]:
    return [{"key": key, "value": {"stringValue": value}} for key, value in facts if value]
