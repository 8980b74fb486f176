"""Prometheus metrics for one worker: the jobs it runs, the events it stores and its calls to external services.

At startup, the worker creates its time series and sets them to zero. Without the initial zero, Prometheus's `rate()`
function would miss a counter's first increment. The series of a named dependency start with its first call.
"""

import collections
from collections.abc import Callable, Mapping, Sequence
from functools import partial

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram

from orderwright.application.pipeline.engine.order_runner import AdvanceResult
from orderwright.application.pipeline.engine.telemetry import CALL_OUTCOMES, JOB_OUTCOMES, job_outcomes
from orderwright.domain.event_types import EVENT_TYPES
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.steps.definitions import DEPENDENCY
from orderwright.domain.process.steps.job_dependencies import BUILT_IN_DEPENDENCIES

BUCKETS_S = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 60.0)


class PrometheusWorkerMetrics:
    """Implements `WorkerMetrics`."""

    def __init__(self, registry: CollectorRegistry) -> None:
        def counter(name: str, description: str, *labels: str) -> Counter:
            return Counter(f"orderwright_{name}", description, labels, registry=registry)

        def histogram(name: str, description: str, *labels: str) -> Histogram:
            return Histogram(f"orderwright_{name}", description, labels, registry=registry, buckets=BUCKETS_S)

        jobs = counter("job_attempts_total", "Job attempts that this worker committed.", "step", "outcome")
        events = counter("events_total", "Events that this worker stored.", "type")
        self._calls = counter("calls_total", "Calls to external services.", "service", "step", "outcome")
        self._durations = histogram(
            "call_duration_seconds", "Duration of calls to external services.", "service", "step"
        )
        self._batches = histogram("batch_duration_seconds", "Time to load, process and commit a batch of orders.")
        self._limits = Gauge(
            "orderwright_concurrency_limit", "Maximum concurrent calls of this worker.", ["service"], registry=registry
        )
        self._finished_calls: collections.deque[tuple[str, Step, str, float]] = collections.deque()
        self._jobs = {(step, outcome): jobs.labels(step, outcome) for step in Step for outcome in JOB_OUTCOMES}
        self._events = {kind: events.labels(name) for name, kind in EVENT_TYPES.items()}
        self._read_limits: Callable[[], Mapping[str, int]] = dict
        self._call_series: dict[tuple[str, Step], tuple[Histogram, dict[str, Counter]]] = {}
        for step, service in DEPENDENCY.items():
            if service in BUILT_IN_DEPENDENCIES:
                self._series(service, step)

    def export_limits(self, limits: Callable[[], Mapping[str, int]]) -> None:
        """Read the concurrency limit of each service during every scrape."""
        self._read_limits = limits
        for service in limits():
            self._limits.labels(service).set_function(partial(lambda name: limits()[name], service))

    def record_commit(self, results: Sequence[AdvanceResult], elapsed_s: float) -> None:
        """Record a committed batch. Each increment takes a lock, so this adds one total per counter."""
        self._batches.observe(elapsed_s)
        self._flush_calls()
        jobs = [(key.step, outcome) for result in results for key, outcome in job_outcomes(result)]
        for labels, count in collections.Counter(jobs).items():
            self._jobs[labels].inc(count)
        events = [type(event) for result in results for _, event in result.append_request.events]
        for kind, count in collections.Counter(events).items():
            self._events[kind].inc(count)

    def record_call(self, service: str, step: Step, outcome: str, elapsed_s: float) -> None:
        """Buffer the call until the commit of its response. Updating the metrics in bulk costs much less CPU time."""
        self._finished_calls.append((service, step, outcome, elapsed_s))

    def _flush_calls(self) -> None:
        calls = [self._finished_calls.popleft() for _ in range(len(self._finished_calls))]
        for (service, step, outcome), count in collections.Counter([call[:3] for call in calls]).items():
            self._series(service, step)[1][outcome].inc(count)
        for service, step, _, elapsed_s in calls:
            self._call_series[service, step][0].observe(elapsed_s)

    def _series(self, service: str, step: Step) -> tuple[Histogram, dict[str, Counter]]:
        """Return the duration histogram and the counters by outcome, creating them on first use."""
        if (service, step) not in self._call_series:
            counters = {outcome: self._calls.labels(service, step, outcome) for outcome in CALL_OUTCOMES}
            self._call_series[service, step] = self._durations.labels(service, step), counters
            self.export_limits(self._read_limits)
        return self._call_series[service, step]
