"""Simulate a power failure that loses all writes not yet synced to disk.

The disk is a loop-mounted ext4 image, which requires root. The ext4 shutdown ioctl stops it without flushing the
journal; every later write and fsync fails. The journal commit interval is long enough that only an explicit sync writes
to the image.
"""

import fcntl
import os
import shutil
import struct
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.kit.waiting import await_that

SHUTDOWN = 0x8004587D  # EXT4_IOC_SHUTDOWN
NO_JOURNAL_FLUSH = struct.pack("I", 2)
OPTIONS = "loop,commit=300"
UNMOUNT_TIMEOUT_S = 30.0


def skip_reason() -> str:
    """Return the reason a power failure cannot be simulated here, or an empty string."""
    if os.geteuid() != 0:
        return "only root can mount a disk that loses power"
    if shutil.which("mkfs.ext4", path=_path()) is None:
        return "mkfs.ext4 is not installed"
    return "" if os.access("/dev/loop-control", os.W_OK) else "there are no loop devices"


class Disk:
    """A mounted ext4 image."""

    def __init__(self, image: Path, folder: Path) -> None:
        self.folder = folder
        self._image = image
        self._canary = folder / "unsynchronized"

    def synchronize(self) -> None:
        """Flush all pending writes to the image."""
        _run("sync", "--file-system", str(self.folder))

    def lose_power(self) -> None:
        """Write an unsynced canary file, then shut down the file system immediately."""
        self._canary.write_text("gone", encoding="ascii")
        folder = os.open(self.folder, os.O_RDONLY)
        try:
            fcntl.ioctl(folder, SHUTDOWN, NO_JOURNAL_FLUSH)
        finally:
            os.close(folder)

    def restore_power(self) -> None:
        """Remount and replay the journal, as after a reboot. All open files must be closed first."""
        await_that(lambda: _run("umount", str(self.folder), check=False) == 0, within_s=UNMOUNT_TIMEOUT_S)
        self.mount()
        assert not self._canary.exists(), "an unsynced write survived the power failure"

    def mount(self) -> None:
        _run("mount", "-o", OPTIONS, str(self._image), str(self.folder))


@contextmanager
def disk(image: Path, folder: Path, megabytes: int) -> Iterator[Disk]:
    """Create and mount a disk image, and delete it when the block exits."""
    folder.mkdir(parents=True, exist_ok=True)
    with image.open("wb") as file:
        file.truncate(megabytes * 1024 * 1024)
    _run("mkfs.ext4", "-q", "-F", "-m", "0", str(image))
    new_disk = Disk(image, folder)
    new_disk.mount()
    try:
        yield new_disk
    finally:
        _run("umount", "--lazy", str(folder), check=False)
        image.unlink()


def _path() -> str:
    return os.pathsep.join([os.environ.get("PATH", ""), "/usr/sbin", "/sbin"])


def _run(*command: str, check: bool = True) -> int:
    environment = {**os.environ, "PATH": _path()}
    return subprocess.run(command, check=check, capture_output=True, timeout=30, env=environment).returncode
