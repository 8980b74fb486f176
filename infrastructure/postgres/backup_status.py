"""Read the state of the backup that the units in `deploy/systemd` maintain on a single server."""

import os
from datetime import UTC, datetime
from pathlib import Path

from orderwright.application.pipeline.ports.health_queries import BackupStatus
from orderwright.infrastructure.postgres.database import Database, borrow_or_open
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.verified_tls import is_local_host

_UNITS = Path("/etc/systemd/system")
_BACKUPS = Path("/var/backups/postgresql")
_STAMPS = Path("/var/lib/orderwright-backup")
_OFF_SITE_SETTINGS = Path("/etc/default/orderwright-offsite")
_SQL = load("health_queries")


def read_backup_status(source: Database | str) -> BackupStatus | None:
    """Return None unless Orderwright's backup units are installed on this host and the database is a local cluster."""
    if not os.access(_UNITS / "pg_receivewal@.service.d/orderwright.conf", os.F_OK):
        return None
    with borrow_or_open(source, application="orderwright doctor") as connection:
        if not is_local_host(connection.info.host):
            return None
        [(cluster, lag_bytes)] = connection.execute(_SQL["backup_stream"]).fetchall()
    if not cluster:  # Debian names its clusters, so this is an embedded server or a container
        return None
    enabled = _UNITS / f"postgresql@{cluster}.service.wants"
    is_stream_enabled = (enabled / f"pg_receivewal@{cluster}.service").is_symlink()
    is_timer_enabled = (enabled / f"pg_basebackup@{cluster}.timer").is_symlink()
    timers = _UNITS / "timers.target.wants"
    has_off_site_timer = (timers / "orderwright-offsite.timer").is_symlink()
    unit_files = {
        f"orderwright-trial-restore@{cluster}.timer": _UNITS / "orderwright-trial-restore@.timer",
        "orderwright-reconcile.timer": _UNITS / "orderwright-reconcile.timer",
    }
    disabled_timers = [name for name, file in unit_files.items() if file.exists() and not (timers / name).is_symlink()]
    try:
        backed_up_at = datetime.fromtimestamp((_STAMPS / cluster).stat().st_mtime, UTC)
    except FileNotFoundError:
        backed_up_at = None
    return BackupStatus(
        cluster=cluster,
        directory=_BACKUPS,
        is_stream_enabled=is_stream_enabled,
        is_timer_enabled=is_timer_enabled,
        lag_bytes=lag_bytes,
        backed_up_at=backed_up_at,
        is_off_site_enabled=has_off_site_timer and _OFF_SITE_SETTINGS.exists(),
        disabled_timers=disabled_timers,
        backed_up_clusters=sorted(stamp.name for stamp in _STAMPS.glob("[0-9]*-*")),
    )
