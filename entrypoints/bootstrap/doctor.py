"""Connect the health checks to what they inspect, for `orderwright doctor` and for the process that sends alerts."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from orderwright.application.attention import health_findings as attention_health_findings
from orderwright.application.diagnostics.heartbeat_probes import HeartbeatPort
from orderwright.application.doctor import (
    Checks,
    backups,
    encryption,
    etcd,
    installation,
    integrity,
    job_queue,
    messaging,
    pipeline_overview,
    postgres_safety,
    runtime_settings,
    shop_code,
    stuck_orders,
)
from orderwright.application.doctor.findings import Finding
from orderwright.application.settings.startup_settings import Settings
from orderwright.entrypoints.bootstrap.dependency_container import Runtime
from orderwright.entrypoints.bootstrap.storage import Storage
from orderwright.infrastructure.postgres.backup_status import read_backup_status

if TYPE_CHECKING:
    from orderwright.workers.alerts.scanner import HealthScanner
    from orderwright.workers.alerts.worker import AlertWorker


def health_checks(
    runtime: Runtime,
    *,
    verify_all: bool = False,
    on_progress: Callable[[int, int], object] = lambda _done, _total: None,
) -> Checks:
    """Build the checks. Each connects only when it runs, so that a connection error becomes its finding."""
    settings, storage = runtime.settings, runtime.storage
    embedded = settings.database_url is None
    return Checks(
        verify_all=verify_all,
        simulated_services=lambda: installation.simulated_services(runtime.gateway.simulated_services()),
        services=lambda: [
            *installation.required_settings(runtime.gateway.missing_settings()),
            *installation.services(runtime.gateway, settings.gateway_url),
        ],
        etcd=lambda: etcd.check_cluster(runtime.coordination.cluster()),
        database=lambda: installation.database(
            storage.diagnosis(), storage.pooler, embedded=embedded, durable_storage=settings.durable_storage
        ),
        migrations=lambda: installation.migrations(storage.migrations().check(), storage.diagnosis()),
        schema=lambda: installation.schema(storage.migrations().defects()),
        broker=lambda: installation.broker(
            runtime.broker_admin, settings.broker_url.get_secret_value().partition(":")[0]
        ),
        etcd_epochs=lambda: etcd.check_epochs(runtime.coordination.epoch_status()),
        settings=lambda: runtime_settings.examine(
            runtime.live_settings, uses_etcd=settings.coordination_url is not None
        ),
        data={
            "restore": lambda: postgres_safety.recent_restore(storage.store().restores.latest(), storage.store().now()),
            "backups": lambda: backups.examine(read_backup_status(storage.dsn()), datetime.now(UTC)),
            "replica": lambda: installation.replica(lambda: storage.read_models().lag(), settings.replica_lag_s),
            "projections": lambda: installation.projections(storage.projections().status(), runtime.coordination.held),
            integrity.SAMPLE_CHECK: lambda: [
                integrity.examine_sample(
                    storage.store(), storage.read_models().on_primary(), storage.projections().status()
                )
            ],
            "work": lambda: job_queue.examine(
                storage.diagnosis(), runtime.breakers.control(), runtime.live_settings.current
            ),
            "bottleneck": lambda: pipeline_overview.examine_bottleneck(runtime.queries.pipeline.bottleneck()),
            "planning": lambda: job_queue.allocation(storage.diagnosis(), runtime.live_settings.current),
            "outbox": lambda: messaging.outbox(storage.outbox()),
            "master key": lambda: encryption.examine_all(
                lambda: _master_key(storage, embedded=embedded),
                runtime.customers.email_links,
                has_plain_text=storage.diagnosis().has_plain_text(),
                verify_all=verify_all,
            ),
            "promises": lambda: postgres_safety.examine(storage.diagnosis(), embedded=embedded),
            "hints": lambda: messaging.incoming_webhooks(runtime.webhooks.inbox().counts()),
            "outgoing webhooks": lambda: messaging.outgoing_webhooks(runtime.outgoing_webhooks.store().statuses()),
            "subscriptions": lambda: messaging.subscriptions(runtime.open_feed().subscriptions()),
            "shops": lambda: [shop.finding for shop in runtime.queries.shops()],
            "orders": lambda: stuck_orders.examine(
                storage.store(),
                storage.diagnosis(),
                runtime.policy(),
                silence_s=settings.parcel_overdue_after_s,
                verify_all=verify_all,
            ),
            "custom steps": lambda: stuck_orders.check_custom_steps(
                storage.store(), storage.diagnosis(), settings.custom_steps
            ),
            shop_code.CHECK: lambda: shop_code.examine(storage.diagnosis().shop_code()),
            "attention": lambda: attention_health_findings.run_checks(runtime.queries.attention),
        },
        full_scans={
            "audit": lambda: stuck_orders.audit_all(
                storage.store(), storage.diagnosis(), runtime.policy(), on_progress
            ),
            "events": lambda: integrity.examine_all(
                storage.store(),
                storage.store().stock,
                storage.diagnosis(),
                lambda: storage.projections().verify(on_progress=on_progress),
                on_progress,
            ),
        },
    )


def _master_key(storage: Storage, *, embedded: bool) -> Iterator[Finding]:
    keys = storage.unchecked_key_store()
    return encryption.examine(keys.masters, storage.person_keys(), keys.check, embedded=embedded)


def health_scanner(settings: Settings) -> "HealthScanner":
    """Build a scanner that opens new connections for each scan."""
    from orderwright.workers.alerts.scanner import HealthScanner, ScanTarget

    @contextmanager
    def connect() -> Iterator[ScanTarget]:
        with Runtime(settings) as runtime:
            yield ScanTarget(health_checks(runtime), runtime.alerts.database_directory)

    return HealthScanner(connect, settings.data_dir)


def alert_worker(runtime: Runtime, heartbeat: HeartbeatPort | None = None) -> "AlertWorker":
    """Build the alert worker. Raises `Misconfigured` if no recipient or mail server is set."""
    from orderwright.workers.alerts.worker import AlertWorker

    settings = runtime.settings
    return AlertWorker(
        runtime.alerts,
        runtime.coordination.leases,
        hour=settings.alert_hour,
        run_scan=health_scanner(settings).scan,
        heartbeat=heartbeat,
    )
