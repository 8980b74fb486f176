"""Health check that reminds the operator to run `orderwright recover` after a detected restore."""

from collections.abc import Iterator
from datetime import datetime, timedelta

from orderwright.application.doctor.findings import Finding
from orderwright.domain.event_summary_formatting import format_time
from orderwright.domain.process.core.restore import Restore

LONGEST_FAILOVER = timedelta(minutes=10)
REMINDER_PERIOD = timedelta(days=7)


def examine(restore: Restore | None, now: datetime) -> Iterator[Finding]:
    """Report a recent new timeline that no operator has handled. Warn if its gap is too long for a failover."""
    if restore is None or restore.confirmed or now - restore.at > REMINDER_PERIOD:
        return
    why = f"the database was restored or failed over at {format_time(restore.at)}"
    if restore.at - restore.since <= LONGEST_FAILOVER:
        yield Finding.ok("restore", f"{why}; if it may have lost commits, run `orderwright recover`")
    else:
        why += f", and has no record of the time since {format_time(restore.since)}"
        yield Finding.warn("restore", why, fix="run `orderwright recover`, unless nothing was lost")
