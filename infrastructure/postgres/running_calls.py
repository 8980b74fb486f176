"""The job queue operations for calls of custom steps that outlast their time limit or their worker's lease."""

from collections.abc import Sequence

from orderwright.application.pipeline.ports.store import LeaseOwner
from orderwright.domain.process.core.jobs import Job, JobKey
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.queries import load

_SQL = load("running_calls")


class PostgresRunningCalls:
    """Each method raises `StoreUnavailable`, and can be repeated."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def mark_overdue(self, job: Job) -> None:
        """List the job as needing attention until this claim ends."""
        self._database.execute(_SQL["mark_overdue"], _arguments(job.key) | {"epoch": job.epoch})

    def reclaim(self, key: JobKey, owner: LeaseOwner, former: Sequence[LeaseOwner]) -> Job | None:
        """Move a job from a worker's former leases to its new one. Return None if another worker has taken it."""
        holders = {"holder": owner.id, "former": [lease.id for lease in former]}
        rows = self._database.rows(_SQL["reclaim"], _arguments(key) | holders)
        return Job(key, *rows[0]) if rows else None


def _arguments(key: JobKey) -> dict[str, object]:
    return key._asdict() | {"step": key.step.value}
