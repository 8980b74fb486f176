"""Health checks for the backup of a single server: the stream of commits, the base backups and their disk."""

from collections.abc import Iterator
from datetime import datetime, timedelta

from orderwright.application.doctor.disk_space import check_disks
from orderwright.application.doctor.findings import Finding
from orderwright.application.ports.health_queries import BackupStatus
from orderwright.domain.event_summary_formatting import format_time

MAX_LAG_BYTES = 16 * 1024**2
MAX_BACKUP_AGE = timedelta(hours=26)


def examine(status: BackupStatus | None, now: datetime) -> Iterator[Finding]:
    """Check the parts of the backup that the operator has enabled."""
    if status is None:
        return
    if status.is_stream_enabled:
        yield _stream(status)
    if status.is_timer_enabled:
        yield _base_backup(status, now)
    yield from check_disks([status.directory])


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
