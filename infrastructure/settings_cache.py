"""Cache the latest runtime settings on disk, for use while the settings store is unavailable, even after a restart.

The processes on a host share one file per store. Writes are atomic and never replace a newer version. This also
prevents a rollback when the store loses recent changes (a restored backup or a lagging replica). To allow such a
rollback, delete the file.
"""

import fcntl
import json
import os
from contextlib import suppress
from pathlib import Path
from typing import Any

import structlog

from orderwright.application.ports.settings_store import Revision

log = structlog.get_logger()


class FileSettingsCache:
    """A settings cache in a JSON file. The file and its directory are created on the first save."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def load(self) -> Revision | None:
        """Return the cached settings, or None if the file is missing or unreadable."""
        try:
            cached: Any = json.loads(self.path.read_bytes())
            return Revision(version=int(cached["version"]), values=dict(cached["values"]))
        except FileNotFoundError:
            return None
        except (OSError, ValueError, KeyError, TypeError) as error:
            log.warning("cannot read the settings cache", file=str(self.path), reason=str(error))
            return None

    def save(self, revision: Revision) -> None:
        """Save a revision unless a newer one is cached. Write errors are logged, not raised."""
        try:
            self.path.parent.mkdir(parents=True, exist_ok=True)
            with self.path.with_suffix(".lock").open("ab") as lock:
                fcntl.flock(lock, fcntl.LOCK_EX)
                cached = self.load()
                if cached is None or cached.version < revision.version:
                    self._write(json.dumps({"version": revision.version, "values": revision.values}))
        except OSError as error:
            log.warning("cannot write the settings cache", file=str(self.path), reason=str(error))

    def _write(self, text: str) -> None:
        temporary = self.path.with_suffix(".new")
        with temporary.open("w", encoding="utf-8") as file:
            file.write(text)
            file.flush()
            os.fsync(file.fileno())
        temporary.replace(self.path)
        with suppress(OSError):  # not every file system can fsync a directory
            directory = os.open(self.path.parent, os.O_RDONLY)
            try:
                os.fsync(directory)
            finally:
                os.close(directory)
