"""Prometheus metrics for one worker: the jobs it runs, the events it stores and its calls to external services.

At startup, the worker creates all of its time series and sets them to zero. The number of series therefore never grows.
Without the initial zero, Prometheus's `rate()` function would miss a counter's first increment.
"""

import collections
from collections.abc import Callable, Mapping, Sequence
from functools import partial

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram

from orderwright.application.engine.order_runner import AdvanceResult
from orderwright.application.engine.telemetry import CALL_OUTCOMES, JOB_OUTCOMES, job_outcomes
from orderwright.domain.event_types import EVENT_TYPES
from orderwright.domain.process.jobs import Step
from orderwright.domain.process.steps.definitions import DEPENDENCY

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
        calls = counter("calls_total", "Calls to external services.", "service", "step", "outcome")
        durations = histogram("call_duration_seconds", "Duration of calls to external services.", "service", "step")
        self._batches = histogram("batch_duration_seconds", "Time to load, process and commit a batch of orders.")
        self._limits = Gauge(
            "orderwright_concurrency_limit", "Maximum concurrent calls of this worker.", ["service"], registry=registry
        )
        self._finished_calls: collections.deque[tuple[Step, str, float]] = collections.deque()
        self._jobs = {(step, outcome): jobs.labels(step, outcome) for step in Step for outcome in JOB_OUTCOMES}
        self._events = {kind: events.labels(name) for name, kind in EVENT_TYPES.items()}
        self._durations = {step: durations.labels(service, step) for step, service in DEPENDENCY.items()}
        self._calls = {
            (step, outcome): calls.labels(service, step, outcome)
            for step, service in DEPENDENCY.items()
            for outcome in CALL_OUTCOMES
        }

    def export_limits(self, limits: Callable[[], Mapping[str, int]]) -> None:
        """Read the concurrency limit of each service during every scrape."""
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

    def record_call(self, step: Step, outcome: str, elapsed_s: float) -> None:
        """Buffer the call until the commit of its response. Updating the metrics in bulk costs much less CPU time."""
        self._finished_calls.append((step, outcome, elapsed_s))

    def _flush_calls(self) -> None:
        calls = [self._finished_calls.popleft() for _ in range(len(self._finished_calls))]
        for labels, count in collections.Counter([call[:2] for call in calls]).items():
            self._calls[labels].inc(count)
        for step, _, elapsed_s in calls:
            self._durations[step].observe(elapsed_s)
