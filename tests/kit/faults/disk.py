"""Simulate a full disk with a small tmpfs. Mounting it requires root."""

import errno
import os
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

CHUNK = b"\0" * 65536
RETRY_INTERVAL_S = 0.02


def skip_reason() -> str:
    """Return the reason a tmpfs cannot be mounted here, or an empty string."""
    return "" if os.geteuid() == 0 else "only root can mount a disk to fill"


@contextmanager
def small_disk(folder: Path, megabytes: int) -> Iterator[None]:
    """Mount a tmpfs for the duration of the block, then discard its contents."""
    folder.mkdir(parents=True, exist_ok=True)
    options = f"size={megabytes}m,mode=0755"
    mount = ["mount", "-t", "tmpfs", "-o", options, "orderwright-tests", str(folder)]
    subprocess.run(mount, check=True, capture_output=True, timeout=20)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", str(folder)], check=False, capture_output=True, timeout=20)


@contextmanager
def filled(folder: Path) -> Iterator[None]:
    """Keep the disk full during the block, consuming any space that is freed."""
    stop = threading.Event()
    full = threading.Event()
    filler = threading.Thread(target=_fill, args=(folder / "filler", full, stop), name="filler", daemon=True)
    filler.start()
    try:
        assert full.wait(30), "the disk is not full"
        yield
    finally:
        stop.set()
        filler.join(30)


def reserve(file: Path, megabytes: int) -> None:
    """Allocate space after the end of the file, so that it can grow on a full disk."""
    space = [f"--offset={file.stat().st_size}", f"--length={megabytes}MiB"]
    subprocess.run(["fallocate", "--keep-size", *space, str(file)], check=True, capture_output=True, timeout=20)


def free_bytes(folder: Path) -> int:
    stats = os.statvfs(folder)
    return stats.f_bavail * stats.f_frsize


def _fill(path: Path, full: threading.Event, stop: threading.Event) -> None:
    with path.open("wb", buffering=0) as file:
        while not stop.is_set():
            try:
                file.write(CHUNK)
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise
                full.set()
                stop.wait(RETRY_INTERVAL_S)
    path.unlink()
