"""Export OpenTelemetry spans over OTLP/HTTP. Each order submission, job and call to an external service has a span.

A span contains the order ID and fixed labels, such as the name of the operation. Spans never contain error messages,
because an error message can include personal data.

A background thread exports the spans from a size-limited queue. If the OpenTelemetry collector is unavailable, spans
may be lost, but order processing does not slow down.
"""

import os
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager

from opentelemetry.context import Context
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.resources import SERVICE_NAME, Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
from opentelemetry.trace import Span, SpanKind, StatusCode
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from orderwright.application.pipeline.engine.order_runner import AdvanceResult, Call
from orderwright.application.pipeline.engine.telemetry import Send, call_outcome, job_outcomes
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.diagnostics.trace_context import HEADER, format_traceparent
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.outside import Answer
from orderwright.domain.process.core.jobs import JobKey
from orderwright.domain.process.steps.job_dependencies import dependency_of

FLUSH_TIMEOUT_S = 3.0
_PROPAGATOR = TraceContextTextMapPropagator()


class OtlpTracer:
    """Implements `WorkerTracer`. It has its own provider, so it leaves a host application's tracing unchanged."""

    def __init__(self, traces_url: str) -> None:
        resource = Resource.create({"process.pid": os.getpid()})
        if str(resource.attributes[SERVICE_NAME]).startswith("unknown_service"):
            resource = resource.merge(Resource({SERVICE_NAME: "orderwright"}))
        exporter = OTLPSpanExporter(traces_url)
        self._provider = TracerProvider(resource=resource, shutdown_on_exit=False)
        self._provider.add_span_processor(BatchSpanProcessor(exporter))
        self._tracer = self._provider.get_tracer("orderwright")

    @contextmanager
    def trace_submissions(self, traceparents: Mapping[str, str]) -> Iterator[Mapping[str, str]]:
        """Open a span per order ID and yield the spans' `traceparent` values. An order without one starts a trace."""
        spans = {
            order_id: self._tracer.start_span(
                "submit order", _context(traceparent), SpanKind.PRODUCER, {"orderwright.order_id": decode_id(order_id)}
            )
            for order_id, traceparent in traceparents.items()
        }
        try:
            yield {order_id: _traceparent(span) or traceparents[order_id] for order_id, span in spans.items()}
        except Exception as error:
            for span in spans.values():
                _record_error(span, error)
            raise
        finally:
            for span in spans.values():
                span.end()

    def trace_call(self, call: Call, send: Send) -> Answer | Exception:
        """Run `send` in a client span. The span is current only in this thread or greenlet."""
        key = call.job.key
        service = dependency_of(call.job)
        with self._tracer.start_as_current_span(
            f"{service} {key.step}",
            _context(call.traceparent),
            SpanKind.CLIENT,
            {**_job_attributes(key), "peer.service": service, "orderwright.attempt": call.job.attempts},
            record_exception=False,
            set_status_on_exception=False,
        ) as span:
            response = send()
            span.set_attribute("orderwright.outcome", call_outcome(response))
            if isinstance(response, Exception):
                _record_error(span, response)
            return response

    def record_commit(self, results: Sequence[AdvanceResult], elapsed_s: float) -> None:
        """Record a span per job attempt. Spans are created after the commit, so a version conflict produces none."""
        ended = time.time_ns()
        started = ended - int(elapsed_s * 1e9)
        for result in results:
            if not result.order.traceparent:
                continue
            parent = _context(result.order.traceparent)
            events = [type(event).__name__ for _, event in result.append_request.events]
            for key, outcome in job_outcomes(result):
                span = self._tracer.start_span(
                    f"step {key.step}", parent, SpanKind.CONSUMER, _job_attributes(key), start_time=started
                )
                span.set_attributes({"orderwright.outcome": outcome, "orderwright.events": list(dict.fromkeys(events))})
                if outcome == "dead_letter":
                    span.set_status(StatusCode.ERROR)
                span.end(ended)

    def close(self) -> None:
        """Export the remaining spans. The SDK's own timeout is longer than a process may take to shut down."""
        thread = OwnThread(target=self._provider.shutdown, name="trace-flush", daemon=True)
        thread.start()
        thread.join(FLUSH_TIMEOUT_S)


def _context(traceparent: str) -> Context:
    return _PROPAGATOR.extract({HEADER: traceparent})


def _traceparent(span: Span) -> str:
    context = span.get_span_context()
    return format_traceparent(context.trace_id, context.span_id, context.trace_flags) if context.is_valid else ""


def _job_attributes(key: JobKey) -> dict[str, str]:
    return {
        "orderwright.order_id": decode_id(key.order_id),
        "orderwright.step": key.step.value,
        "orderwright.job": str(key),
    }


def _record_error(span: Span, error: Exception) -> None:
    span.set_attribute("error.type", type(error).__name__)
    span.set_status(StatusCode.ERROR)
