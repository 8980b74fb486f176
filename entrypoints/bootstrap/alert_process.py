"""Build the background process that runs health checks and emails alerts to operators."""

from collections.abc import Iterator
from contextlib import contextmanager

from orderwright.application.diagnostics.heartbeat_probes import HeartbeatPort
from orderwright.application.settings.startup_settings import Settings
from orderwright.entrypoints.bootstrap.dependency_container import Runtime
from orderwright.entrypoints.bootstrap.doctor import health_checks
from orderwright.workers.alerts.scanner import HealthScanner, ScanTarget
from orderwright.workers.alerts.worker import AlertWorker


def health_scanner(settings: Settings) -> HealthScanner:
    """Build a scanner that opens new connections for each scan."""

    @contextmanager
    def connect() -> Iterator[ScanTarget]:
        with Runtime(settings) as runtime:
            yield ScanTarget(health_checks(runtime), runtime.alerts.database_directory)

    return HealthScanner(connect, settings.data_dir)


def alert_worker(runtime: Runtime, heartbeat: HeartbeatPort | None = None) -> AlertWorker:
    """Build the alert worker. Raises `Misconfigured` if no recipient or mail server is set."""
    settings = runtime.settings
    return AlertWorker(
        runtime.alerts,
        runtime.coordination.leases,
        hour=settings.alert_hour,
        run_scan=health_scanner(settings).scan,
        heartbeat=heartbeat,
    )
