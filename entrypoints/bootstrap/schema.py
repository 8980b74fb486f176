"""Connect the operations that migrate the schema and manage read model tables to a database."""

from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING

from orderwright.application.leases.balancer import PartitionBalancer
from orderwright.application.leases.manager import LeaseManager
from orderwright.application.ports.append_listener import AppendListener
from orderwright.application.support.health import HeartbeatPort
from orderwright.infrastructure.postgres import grants, migrate
from orderwright.infrastructure.postgres.migration_files import read_migrations
from orderwright.workers.projector.projector import Projector
from orderwright.workers.projector.replay import Replay

if TYPE_CHECKING:
    from orderwright.infrastructure.postgres.projections.rebuild import Rebuilt


class Migrations:
    """The migration runner on one database."""

    def __init__(self, dsn: str) -> None:
        self.up = partial(migrate.up, dsn)
        self.status = partial(migrate.status, dsn)
        self.check = partial(migrate.check, dsn)
        self.wait = partial(migrate.wait, dsn)
        self.grant = partial(grants.grant, dsn)
        self.revoke = partial(grants.revoke, dsn)
        self.grants_script = partial(grants.script, dsn)


class Projections:
    """Read model administration. `direct` is a DSN that bypasses the pooler, for session-level operations."""

    def __init__(self, dsn: str, *, direct: str) -> None:
        from orderwright.infrastructure.postgres import projections

        self._dsn = dsn
        self._direct = direct
        self._module = projections
        self.status = partial(projections.status, dsn)
        self.verify = partial(projections.verify, direct)
        self.partition = partial(projections.partition, dsn)

    def projector(
        self, leases: LeaseManager, heartbeat: HeartbeatPort | None = None, listener: AppendListener | None = None
    ) -> Projector:
        """Build a projector that updates the partitions for which it holds leases."""
        projections = self._module.PostgresProjector(self._dsn, guard=leases.table.guard)
        return Projector(projections, PartitionBalancer(leases, "projector", projections.names), heartbeat, listener)

    def replay(
        self,
        names: Iterable[str] | None,
        *,
        on_progress: Callable[[int, int], object],
        stopping: Callable[[], bool],
    ) -> "Replay[Rebuilt]":
        """Prepare a rebuild of the named read models, or of all if `names` is None."""
        return Replay(self._module.PostgresRebuild(self._direct, names), on_progress=on_progress, stopping=stopping)


def migration_sql() -> list[tuple[str, str]]:
    """Return the name and SQL of every migration, without connecting to a database."""
    return [(migration.name, migration.sql) for migration in read_migrations()]
