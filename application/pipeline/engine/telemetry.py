"""Record metrics and traces for a worker's database commits and external service calls.

Metrics and tracing are optional.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

from orderwright.application.pipeline.engine.order_runner import AdvanceResult, Call
from orderwright.application.support.diagnostics.trace_context import use_traceparent
from orderwright.domain.errors import OutcomeUnknown, RateLimited, Transient
from orderwright.domain.outside import Answer, CustomStepResult, PaymentDeclined, Refused
from orderwright.domain.process.core.jobs import Job, JobKey, Step
from orderwright.domain.process.steps.job_dependencies import dependency_of

CALL_OUTCOMES = ("ok", "declined", "rate_limited", "unavailable", "unknown", "error")
JOB_OUTCOMES = ("completed", "waiting", "retry", "dead_letter")

Send = Callable[[], Answer | Exception]


class WorkerMetrics(Protocol):
    def record_commit(self, results: Sequence[AdvanceResult], elapsed_s: float) -> None: ...

    def record_call(self, service: str, step: Step, outcome: str, elapsed_s: float) -> None: ...

    def export_limits(self, limits: Callable[[], Mapping[str, int]]) -> None: ...


class WorkerTracer(Protocol):
    def record_commit(self, results: Sequence[AdvanceResult], elapsed_s: float) -> None: ...

    def trace_call(self, call: Call, send: Send) -> Answer | Exception: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Telemetry:
    """The worker's instrumentation. Any thread may report calls, but only the worker loop reports commits."""

    metrics: WorkerMetrics | None = None
    tracer: WorkerTracer | None = None

    def record_commit(self, results: Sequence[AdvanceResult], elapsed_s: float) -> None:
        """Record committed orders. `elapsed_s` is the time since the worker began to process their batch."""
        for recorder in (self.metrics, self.tracer):
            if recorder:
                recorder.record_commit(results, elapsed_s)

    def record_call(self, job: Job, response: Answer | Exception, elapsed_s: float) -> None:
        """Record a call that finished or was abandoned."""
        if self.metrics:
            self.metrics.record_call(dependency_of(job), job.key.step, call_outcome(response), elapsed_s)

    def trace_call(self, call: Call, send: Send) -> Answer | Exception:
        """Run `send` in the order's trace. Without a tracer, the submitter's `traceparent` is forwarded unchanged."""
        if not call.traceparent:
            return send()
        if self.tracer:
            return self.tracer.trace_call(call, send)
        with use_traceparent(call.traceparent):
            return send()


NO_TELEMETRY = Telemetry()


def call_outcome(response: Answer | Exception) -> str:
    """Classify a call's result as one of `CALL_OUTCOMES`."""
    if isinstance(response, CustomStepResult) and response.outcome == "refused":
        return "declined"
    if not isinstance(response, Exception):
        return "declined" if isinstance(response, (Refused, PaymentDeclined)) else "ok"
    if isinstance(response, RateLimited):
        return "rate_limited"
    if isinstance(response, OutcomeUnknown):
        return "unknown"
    return "unavailable" if isinstance(response, Transient) else "error"


def job_outcomes(result: AdvanceResult) -> Iterator[tuple[JobKey, str]]:
    """Yield each job attempt that ended in this commit, with one of `JOB_OUTCOMES`."""
    for job in result.append_request.settled:
        if job.state == "done":
            yield job.key, "completed"
        elif job.state == "dead":
            yield job.key, "dead_letter"
        elif job.state != "running":
            yield job.key, "retry" if job.state == "ready" and not job.parked_on else "waiting"
    for key in result.follow_ups:
        if key not in result.order.desired_jobs:  # it completed in memory and never had a row in the job queue
            yield key, "completed"
