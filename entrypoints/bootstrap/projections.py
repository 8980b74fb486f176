"""Build the components that update and rebuild read models, including custom projections listed in the settings."""

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import cached_property, partial

import structlog

from orderwright.application.diagnostics.heartbeat_probes import HeartbeatPort
from orderwright.application.leases.balancer import PartitionBalancer
from orderwright.application.leases.manager import LeaseManager
from orderwright.application.ports.append_listener import AppendListener
from orderwright.application.projections.projection import Projection, instantiate
from orderwright.application.user_code import import_object
from orderwright.domain.errors import CommandRefused, Misconfigured
from orderwright.infrastructure.postgres import projections
from orderwright.infrastructure.postgres.projections.builtin_projections import READ_MODELS, RETIRED_NAMES, read_models
from orderwright.infrastructure.postgres.projections.diff import TableDiff, diff
from orderwright.infrastructure.postgres.projections.install import drop, install
from orderwright.infrastructure.postgres.projections.projection_status import wait_for_position
from orderwright.infrastructure.postgres.projections.rebuild import Rebuilt, Resume
from orderwright.infrastructure.postgres.projections.table_swap import RolledBack, rollback
from orderwright.workers.projector.projector import Projector
from orderwright.workers.projector.replay import Replay

log = structlog.get_logger()


class Projections:
    """Projection administration. `direct` is a DSN that bypasses the pooler, for session-level operations.

    `paths` name the custom projections. `status` and `wait` do not import them, so monitoring needs no custom code.
    """

    def __init__(self, dsn: str, *, direct: str, paths: Sequence[str] = ()) -> None:
        self._dsn = dsn
        self._direct = direct
        self._paths = paths
        self.status = partial(projections.status, dsn)
        self.wait = partial(wait_for_position, dsn)

    def configured_names(self) -> list[str]:
        """Return the custom projections' names, or none if their code cannot be loaded."""
        with suppress(Misconfigured):
            return [model.name for model in self._custom]
        return []

    def install(self) -> list[str]:
        """Create the tables of new custom projections, and return those projections' names."""
        return [model.name for model in self._custom if install(self._dsn, model)]

    def projector(
        self, leases: LeaseManager, heartbeat: HeartbeatPort | None = None, listener: AppendListener | None = None
    ) -> Projector:
        """Build a projector that updates the partitions for which it holds leases."""
        for model in self._custom:
            try:
                install(self._dsn, model)
            except Misconfigured as error:  # a least-privilege role cannot create tables
                log.warning("projection.not_installed", projection=model.name, reason=str(error))
        projector = projections.PostgresProjector(self._dsn, self._select(None), guard=leases.table.guard)
        return Projector(projector, PartitionBalancer(leases, "projector", projector.names), heartbeat, listener)

    def projector_without_leases(self) -> projections.PostgresProjector:
        """Build a projector that updates all partitions each time the caller advances it."""
        return projections.PostgresProjector(self._dsn, self._select(None))

    def replay(
        self,
        names: Iterable[str] | None,
        *,
        on_progress: Callable[[int, int], object],
        stopping: Callable[[], bool],
        resume: Resume = "if_possible",
        build_only: bool = False,
    ) -> Replay[Rebuilt]:
        """Prepare a rebuild of the named projections, or of all if `names` is None."""
        rebuild = projections.PostgresRebuild(self._direct, self._select(names), resume=resume, build_only=build_only)
        return Replay(rebuild, on_progress=on_progress, stopping=stopping)

    def verify(
        self, names: Iterable[str] | None = None, *, on_progress: Callable[[int, int], object] = lambda *_: None
    ) -> list[projections.Difference]:
        return projections.verify(self._direct, self._select(names), on_progress=on_progress)

    def partition(self, partitions: int, names: Iterable[str] | None = None) -> list[projections.Partitioning]:
        return projections.partition(self._dsn, partitions, None if names is None else self._select(names))

    def diff(self, name: str, *, limit: int) -> list[TableDiff]:
        return diff(self._direct, self._one(name), limit=limit)

    def rollback(self, name: str) -> RolledBack:
        return rollback(self._direct, self._one(name))

    def drop(self, name: str, *, keep_live: bool) -> None:
        if keep_live:
            self.status([name])  # rejects an unknown name
        elif name in {model.name for model in self._select(None)}:
            raise CommandRefused(
                f"cannot drop the projection {name}, because it is in use. To drop a custom projection, first remove "
                "it from the `projections` setting. To keep the live tables and drop only their rebuild and rollback "
                "copies, use --keep-live"
            )
        drop(self._direct, name, keep_live=keep_live)

    @cached_property
    def _custom(self) -> list[Projection]:
        custom = [_load(path) for path in dict.fromkeys(self._paths)]
        models = [*READ_MODELS.values(), *custom]
        names = Counter(f"projection name {name}" for name in [*RETIRED_NAMES, *(model.name for model in models)])
        names.update(f"table name {table.name}" for model in models for table in model.tables)
        if repeated := [name for name, count in names.items() if count > 1]:
            raise Misconfigured(f"projections: the {repeated[0]} is already in use; choose another")
        return custom

    def _select(self, names: Iterable[str] | None) -> list[Projection]:
        return read_models(names, self._custom)

    def _one(self, name: str) -> Projection:
        if name in RETIRED_NAMES:
            raise CommandRefused(
                f"this command does not apply to {name}: that read model has no tables, because its data comes "
                "directly from the events"
            )
        return self._select([name])[0]


def _load(path: str) -> Projection:
    try:
        return instantiate(import_object(path))
    except Exception as error:  # third-party code can raise anything
        raise Misconfigured(f"projections: {path} cannot be loaded: {type(error).__name__}: {error}") from error
