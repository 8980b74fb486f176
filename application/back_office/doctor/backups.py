"""Health checks for the backup of a single server: the stream, the base backups, their disk and the off-site copy."""

from collections.abc import Iterator
from datetime import datetime, timedelta

from orderwright.application.back_office.doctor.disk_space import check_disks
from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.pipeline.ports.health_queries import BackupStatus
from orderwright.domain.event_summary_formatting import format_time

MAX_LAG_BYTES = 16 * 1024**2
MAX_BACKUP_AGE = timedelta(hours=26)


def examine(status: BackupStatus | None, now: datetime) -> Iterator[Finding]:
    """Check the enabled parts of the backup, and warn about the others."""
    if status is None:
        return
    yield from _disabled_units(status)
    if status.is_stream_enabled:
        yield _stream(status)
    if status.backed_up_at is None and status.backed_up_clusters:
        yield _only_other_clusters(status)
    elif status.is_timer_enabled:
        yield _base_backup(status, now)
    if status.is_stream_enabled or status.is_timer_enabled:
        yield from check_disks([status.directory])
    if not status.is_off_site_enabled:
        why = "the hourly off-site copy is not enabled, so losing this server would also lose its backups"
        yield Finding.warn("off-site copy", why, fix="follow docs/operations/backup.md#off-site-copy")


def _disabled_units(status: BackupStatus) -> Iterator[Finding]:
    units = {
        f"pg_receivewal@{status.cluster}": status.is_stream_enabled,
        f"pg_basebackup@{status.cluster}.timer": status.is_timer_enabled,
        **dict.fromkeys(status.disabled_timers, False),
    }
    if disabled := [unit for unit, is_enabled in units.items() if not is_enabled]:
        why = f"these units are installed but disabled: {', '.join(disabled)}"
        yield Finding.warn("systemd units", why, fix=f"run `sudo systemctl enable --now {' '.join(disabled)}`")


def _only_other_clusters(status: BackupStatus) -> Finding:
    """An upgrade of PostgreSQL creates a new cluster, which the old cluster's units do not back up."""
    why = f"this server has backed up {', '.join(status.backed_up_clusters)}, but {status.cluster} has no backup"
    fix = f"run the `systemctl` commands of docs/operations/one-server.md#start for the cluster {status.cluster}"
    return Finding.fail("base backup", why, fix=fix)


def _stream(status: BackupStatus) -> Finding:
    fix = f"read `journalctl --unit pg_receivewal@{status.cluster}`, and see docs/operations/runbook.md#backups"
    if status.lag_bytes is None:
        return Finding.fail("backup stream", "the stream has stopped, so a restore would lack new orders", fix=fix)
    if status.lag_bytes > MAX_LAG_BYTES:
        why = f"the backup is {status.lag_bytes / 1024**2:.0f} MB behind the database"
        return Finding.warn("backup stream", why, fix=fix)
    return Finding.ok("backup stream", "new commits reach the backup")


def _base_backup(status: BackupStatus, now: datetime) -> Finding:
    fix = f"take a backup with `sudo systemctl start pg_basebackup@{status.cluster}`"
    if status.backed_up_at is None:  # only a warning, because earlier releases did not record their backups
        return Finding.warn("base backup", "no base backup is recorded for the current stream of commits", fix=fix)
    why = f"the newest complete base backup is from {format_time(status.backed_up_at)}"
    if now - status.backed_up_at > MAX_BACKUP_AGE:
        return Finding.fail("base backup", why, fix=fix)
    return Finding.ok("base backup", why)
