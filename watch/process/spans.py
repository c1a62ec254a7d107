"""Exports the outcome of each message as an OpenTelemetry span under its sender's `traceparent`.

This module needs the extra `otel`, so the watch imports it only if `otlp.url` is set. Spans hold
only ids, parties and outcomes. The SDK sends them from its own thread. Spans that the collector
does not accept are dropped and counted.
"""

from collections.abc import Iterable, Sequence
from typing import Final

import requests
from opentelemetry.context import Context
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, SpanExportResult
from opentelemetry.trace import SpanKind, StatusCode
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from router.observe.events import SERVICE, Action, MessageEvent
from router.settings.sections import OtlpConfig

MOST_SPANS: Final = 8192
"""The most spans that may wait for the collector, which take about 20 MB."""
GATHER_MS: Final = 1000
TIMEOUT_SECONDS: Final = 5.0


class _CountingExporter(OTLPSpanExporter):
    """Counts exported and failed spans, in the SDK's thread."""

    done_spans = failed_spans = 0

    def export(self, spans: Sequence[ReadableSpan]) -> SpanExportResult:
        result = SpanExportResult.FAILURE
        try:
            result = super().export(spans)
            return result
        finally:
            self.done_spans += len(spans)
            self.failed_spans += len(spans) if result is SpanExportResult.FAILURE else 0


def _refuse_redirect(response: requests.Response, **_: object) -> None:
    """Fail an export that the collector redirects, which the SDK would count as a success."""
    if 300 <= response.status_code < 400:
        response.close()
        raise requests.HTTPError(f"the collector redirects ({response.status_code})")


class Spans:
    """Exports spans to the collector at `otlp.url`. Only one thread may call `add`."""

    def __init__(self, settings: OtlpConfig) -> None:
        session = requests.Session()
        # As for every request of the hub, the environment's proxy is not used.
        session.trust_env = False
        session.hooks["response"].append(_refuse_redirect)
        self._exporter = _CountingExporter(
            settings.url,
            certificate_file=settings.ca_file or None,
            timeout=TIMEOUT_SECONDS,
            session=session,
        )
        self._provider = TracerProvider(
            resource=Resource.create({"service.name": SERVICE}), shutdown_on_exit=False
        )
        self._provider.add_span_processor(BatchSpanProcessor(self._exporter, MOST_SPANS, GATHER_MS))
        self._tracer = self._provider.get_tracer(SERVICE)
        self._added_spans = self._surplus_spans = 0

    @property
    def lost_spans(self) -> int:
        """How many spans were dropped because the queue was full or the export failed."""
        return self._surplus_spans + self._exporter.failed_spans

    def add(self, events: Iterable[MessageEvent]) -> None:
        """Queue a span for each outcome, unless its sender's trace is not sampled. Never blocks.

        While `MOST_SPANS` are waiting, further spans are dropped and counted in `lost_spans`.
        """
        for event in events:
            if event.action == Action.RECEIVED:
                continue
            # The SDK would drop the surplus too, but without a count.
            if self._added_spans - self._exporter.done_spans >= MOST_SPANS:
                self._surplus_spans += 1
            else:
                self._add(event)

    def _add(self, event: MessageEvent) -> None:
        facts = {
            "messaging.system": "rabbitmq",
            "messaging.destination.name": event.queue,
            "messaging.message.id": event.distribution_id,
            "host.name": event.host,
            "hubex.sender": event.sender,
            "hubex.recipient": event.recipient,
            "hubex.use_case": event.use_case,
            "hubex.status_code": str(event.status_code or ""),
        }
        start_ns = round(event.at.timestamp() * 1e6) * 1000
        span = self._tracer.start_span(
            f"hub {event.action}",
            TraceContextTextMapPropagator().extract({"traceparent": event.traceparent}, Context()),
            SpanKind.CONSUMER,
            {key: value for key, value in facts.items() if value},
            start_time=start_ns,
        )
        self._added_spans += span.is_recording()
        span.set_status(StatusCode.ERROR if event.outcome == "failure" else StatusCode.OK)
        span.end(start_ns + event.duration_ns)

    def close(self) -> None:
        """Send the waiting spans, and stop the SDK's thread."""
        self._provider.shutdown()
