"""Cache runtime settings on disk, so that processes can start and run while the settings store is unavailable.

The settings store is either PostgreSQL or etcd. Settings have a version number, and the cache never replaces a newer
version with an older one. After a restore, processes therefore keep using the cached settings until the restored
settings get a newer version, which the SQL function `advance_counters` gives them in PostgreSQL.
"""

import fcntl
import json
import os
from contextlib import suppress
from pathlib import Path
from typing import Any

from orderwright.application.pipeline.ports.settings_store import Revision
from orderwright.application.support.diagnostics.logger import get_logger

log = get_logger()


class FileSettingsCache:
    """A settings cache in a JSON file. The file and its directory are created on the first save.

    The processes on a host share one file per settings store. Writes are atomic. Keeping the newest version also
    protects against a lagging replica.
    """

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
