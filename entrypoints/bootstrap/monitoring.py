"""Set up metrics and tracing for a process.

The library for each feature is imported only if the settings enable that feature.
"""

from contextlib import ExitStack, nullcontext
from typing import TYPE_CHECKING

import structlog

from orderwright.application.concurrency.once import once
from orderwright.application.diagnostics.heartbeat_probes import HeartbeatPort
from orderwright.application.engine.telemetry import Telemetry
from orderwright.application.settings.startup_settings import Settings, parse_metrics_address

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry

    from orderwright.application.intake.accept import TraceSubmissions
    from orderwright.infrastructure.monitoring.tracing import OtlpTracer

log = structlog.get_logger()


class Monitoring:
    """Factory for the metrics server and the tracer, which close with `exit_stack`."""

    def __init__(self, settings: Settings, exit_stack: ExitStack) -> None:
        self._settings = settings
        self._exit_stack = exit_stack
        self._registry: CollectorRegistry | None = None

    def serve_metrics(self, process_type: str, heartbeat: HeartbeatPort) -> HeartbeatPort:
        """Listen on `metrics_address`, if set. Return the heartbeat for the process to use. Raises `Misconfigured`."""
        if not self._settings.metrics_address:
            return heartbeat
        from orderwright.infrastructure.monitoring.metrics_server import HeartbeatMetrics, metrics_server

        host, ports = parse_metrics_address(self._settings.metrics_address)
        self._registry = self._exit_stack.enter_context(metrics_server(host, ports))
        return HeartbeatMetrics(heartbeat, process_type, self._registry)

    def worker_telemetry(self) -> Telemetry:
        """Create the worker's instrumentation. It includes metrics only after `serve_metrics`."""
        if self._registry is None:
            return Telemetry(tracer=self._tracer)
        from orderwright.infrastructure.monitoring.worker_metrics import PrometheusWorkerMetrics

        return Telemetry(metrics=PrometheusWorkerMetrics(self._registry), tracer=self._tracer)

    def submission_tracer(self) -> "TraceSubmissions":
        """Return the intake's instrumentation."""
        return self._tracer.trace_submissions if self._tracer else nullcontext

    @property
    @once
    def _tracer(self) -> "OtlpTracer | None":
        if not self._settings.otlp_endpoint:
            return None
        try:
            from orderwright.infrastructure.monitoring.tracing import OtlpTracer
        except ImportError:  # a checkout application that shares the settings file must still submit orders
            log.warning("otlp_endpoint is set, but tracing needs more packages: pip install 'orderwright[otel]'")
            return None
        tracer = OtlpTracer(self._settings.otlp_endpoint)
        self._exit_stack.callback(tracer.close)
        return tracer
