"""Administrative operations on the database: migrations, read model rebuilds and job queue repair."""

from typing import TYPE_CHECKING

from orderwright.application.settings.model import Settings
from orderwright.entrypoints.bootstrap.role_config import policy
from orderwright.entrypoints.bootstrap.storage import Storage

if TYPE_CHECKING:
    from orderwright.application.engine.job_queue_repair import Progress, RebuildResult


class Maintenance:
    def __init__(self, settings: Settings, storage: Storage) -> None:
        self._settings = settings
        self._storage = storage
        self.migrations = storage.migrations
        self.projections = storage.projections
        self.restart_embedded_database = storage.restart_embedded

    def require_schema(self) -> None:
        """Migrate the embedded database. Raises `Misconfigured` if an external one has pending migrations."""
        self._storage.migrated_dsn()

    def rebuild_job_queue(self, on_progress: "Progress") -> "RebuildResult":
        """Insert the jobs that follow from the events and are missing."""
        from orderwright.application.engine.job_queue_repair import rebuild_job_queue

        return rebuild_job_queue(self._storage.store(), policy(self._settings), on_progress=on_progress)
