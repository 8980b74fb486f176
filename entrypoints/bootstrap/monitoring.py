"""Set up metrics and tracing for a process, and build the adapters that send alerts.

The library for each feature is imported only if the settings enable that feature.
"""

import os
from contextlib import ExitStack, nullcontext
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from orderwright.application.pipeline.engine.telemetry import Telemetry
from orderwright.application.pipeline.settings.startup_settings import Settings, parse_metrics_address
from orderwright.application.support.concurrency.once import once
from orderwright.application.support.diagnostics.heartbeat_probes import HeartbeatPort
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import Misconfigured, OrderwrightError
from orderwright.entrypoints.bootstrap.storage import DatabaseBackedFactory
from orderwright.infrastructure.gateways import providers
from orderwright.infrastructure.gateways.provider import AdapterContext
from orderwright.infrastructure.monitoring.tracing_environment import traces_url

if TYPE_CHECKING:
    from prometheus_client.registry import Collector, CollectorRegistry

    from orderwright.application.pipeline.intake.accept import TraceSubmissions
    from orderwright.application.pipeline.ports.alerts import AlertMailer, DailyStats
    from orderwright.application.support.diagnostics.worker_links import WorkerLink
    from orderwright.infrastructure.monitoring.tracing import OtlpTracer
    from orderwright.infrastructure.postgres.alerts import PostgresAlertState

log = get_logger()


class Monitoring:
    """Factory for the metrics server and the tracer, which close with `exit_stack`."""

    def __init__(self, settings: Settings, exit_stack: ExitStack) -> None:
        self._settings = settings
        self._exit_stack = exit_stack
        self._registry: CollectorRegistry | None = None
        self.further_workers: list[WorkerLink] = []  # their metrics are served with those of this process

    def serve_metrics(self, process_type: str, heartbeat: HeartbeatPort) -> HeartbeatPort:
        """Listen on `metrics_address`, if set. Return the heartbeat for the role to use. Raises `Misconfigured`.

        The roles of one process share the port.
        """
        if not self._settings.metrics_address:
            return heartbeat
        from orderwright.infrastructure.monitoring.metrics_server import HeartbeatMetrics, metrics_server

        if self._registry is None:
            host, ports = parse_metrics_address(self._settings.metrics_address)
            self._registry = self._exit_stack.enter_context(metrics_server(host, ports, self.further_workers))
        return HeartbeatMetrics(heartbeat, process_type, self._registry)

    def report_to_main_process(self, link: "WorkerLink", heartbeat: HeartbeatPort) -> HeartbeatPort:
        """Like `serve_metrics`, for a further worker of `run`. It opens no port."""
        from orderwright.application.support.diagnostics.worker_links import LinkedHeartbeat

        heartbeat = LinkedHeartbeat(heartbeat, link)
        if not self._settings.metrics_address:
            return heartbeat
        from orderwright.infrastructure.monitoring.metrics_server import HeartbeatMetrics, ProcessRegistry

        registry = self._registry = ProcessRegistry()
        link.serve_metrics(lambda: list(registry.collect()))
        return HeartbeatMetrics(heartbeat, "worker", registry)

    def check_metrics_host(self) -> None:
        """Raise `Misconfigured` if `serve_metrics` cannot use the host. A running process may occupy the ports."""
        if self._settings.metrics_address:
            from orderwright.infrastructure.monitoring.metrics_server import check_host

            check_host(parse_metrics_address(self._settings.metrics_address)[0])

    def export(self, collector: "Collector") -> None:
        """Add further metrics to those that `serve_metrics` serves."""
        if self._registry is not None:
            self._registry.register(collector)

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
        if not (url := traces_url(self._settings.otlp_endpoint, os.environ)):
            return None
        try:
            from orderwright.infrastructure.monitoring.tracing import OtlpTracer
        except ImportError:  # a checkout application that shares the settings file must still submit orders
            log.warning("an OTLP endpoint is set, but tracing needs more packages: pip install 'orderwright[otel]'")
            return None
        try:
            tracer = OtlpTracer(url)
        except ValueError as error:
            log.warning("tracing is off because an OTEL_* variable is invalid", reason=str(error))
            return None
        self._exit_stack.callback(tracer.close)
        return tracer


class Alerts(DatabaseBackedFactory):
    """Factory for the alerting adapters, which close with `exit_stack`."""

    def mailer(self) -> "AlertMailer":
        """Create the sender for `alert_mail`, using the SMTP server for customer emails. Raises `Misconfigured`."""
        settings = self._settings
        if not settings.alert_mail:
            raise Misconfigured(
                "alerts have no recipient: set `alert_mail` to an email address (docs/operations/monitoring.md)"
            )
        provider = providers.selected("mail", settings)
        if provider is None or provider.alert_mailer is None:
            raise Misconfigured(
                "`alert_mail` needs a mail server: set `mail_service` to smtps://user@host (docs/how-to/email.md)"
            )
        return provider.alert_mailer(AdapterContext(settings, self._exit_stack))

    def state_store(self) -> "PostgresAlertState":
        """Return the store that records which alerts were sent."""
        from orderwright.infrastructure.postgres.alerts import PostgresAlertState

        return PostgresAlertState(self._storage.store().pool)

    def are_deliverable(self) -> bool:
        """Return whether an alert worker, in any process, has recently finished a scan and can send email."""
        from orderwright.workers.alerts.throttling import decode_state, is_deliverable

        try:
            return is_deliverable(decode_state(self.state_store().read()), datetime.now(UTC))
        except OrderwrightError:
            return False

    def daily_stats(self, since: datetime, until: datetime) -> "DailyStats":
        """Return order and payment statistics for the period."""
        from orderwright.infrastructure.postgres.alerts import read_daily_stats

        return read_daily_stats(self._storage.dsn(), since, until)
