"""The health check for free disk space."""

import shutil
from collections.abc import Iterable, Iterator
from pathlib import Path

from orderwright.application.back_office.doctor.findings import Finding, State

MIN_FREE_FRACTION = 0.1
SUFFICIENT_FREE_BYTES = 10 * 1024**3
"""This much free space never raises an alert, however large the disk is."""
FULL_BELOW_BYTES = 16 * 1024**2
"""PostgreSQL needs this much for one more WAL segment."""


def check_disks(directories: Iterable[Path], *, if_low: State = "fail") -> Iterator[Finding]:
    """Yield one finding per disk, named after the first of the directories on it.

    A full disk stops PostgreSQL and therefore all order processing, so it always fails the check.
    """
    devices = set()
    for directory in directories:
        try:
            device, usage = directory.stat().st_dev, shutil.disk_usage(directory)
        except OSError:  # missing or not accessible
            continue
        if device not in devices:
            devices.add(device)
            yield check_free_space(directory, total=usage.total, free=usage.free, if_low=if_low)


def check_free_space(directory: Path, *, total: int, free: int, if_low: State = "fail") -> Finding:
    """Evaluate one disk. `free` is the number of bytes available to non-root users."""
    why = f"{free / 1024**3:.1f} of {total / 1024**3:.1f} GB are free"
    if free >= min(MIN_FREE_FRACTION * total, SUFFICIENT_FREE_BYTES):
        return Finding.ok(f"disk of {directory}", why)
    fix = f"df --human-readable {directory}; then free up space or enlarge the disk"
    if free < FULL_BELOW_BYTES:
        return Finding.fail(f"disk of {directory}", f"the disk is full: {why}", fix=fix)
    return Finding(check=f"disk of {directory}", state=if_low, why=why, fix=fix)
