"""Disks that fill up: a full one stops PostgreSQL, and with it everything."""

import shutil
from collections.abc import Iterable, Iterator
from pathlib import Path

from orderwright.application.doctor import Finding

SHARE = 0.1
ENOUGH = 10 * 1024**3
"""Bytes that are no trouble, however small a share of a large disk they are."""


def disks(folders: Iterable[Path]) -> Iterator[Finding]:
    """One finding a disk, under the name of the first folder that is on it."""
    seen = set()
    for folder in folders:
        try:
            device, usage = folder.stat().st_dev, shutil.disk_usage(folder)
        except OSError:  # it is not there yet, or not ours to see
            continue
        if device not in seen:
            seen.add(device)
            yield judge(folder, total=usage.total, free=usage.free)


def judge(folder: Path, *, total: int, free: int) -> Finding:
    """`free` is what is left for those who are not root."""
    why = f"{free / 1024**3:.1f} of {total / 1024**3:.1f} GB are free"
    if free >= min(SHARE * total, ENOUGH):
        return Finding(check=f"disk of {folder}", state="ok", why=why)
    fix = f"df --human-readable {folder}; then make room there, or give it a larger disk"
    return Finding(check=f"disk of {folder}", state="fail", why=why, fix=fix)
