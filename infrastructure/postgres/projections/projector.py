"""Keeps the read models in PostgreSQL up to date by applying new events in batches.

A checkpoint records the last event applied to a read model. The projector saves the changed rows and the checkpoint in
one transaction, so a crash never causes it to skip an event or apply one twice.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from orderwright.application.diagnostics.failpoints import reach
from orderwright.application.ports.leases import Grant, LeaseLost
from orderwright.application.ports.projector import AdvanceResult
from orderwright.application.projections.projection import Projection
from orderwright.infrastructure.postgres import leases
from orderwright.infrastructure.postgres.database import Connection, transaction, translate_errors, with_timeout
from orderwright.infrastructure.postgres.projections import checkpoints
from orderwright.infrastructure.postgres.projections.builtin_projections import read_models
from orderwright.infrastructure.postgres.projections.catch_up import CatchUp
from orderwright.infrastructure.postgres.projections.event_pages import page_readers
from orderwright.infrastructure.postgres.projections.session import connect, garbage_collector_paused
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.postgres.watermark import LowWaterMark
from orderwright.infrastructure.postgres_failover import is_stale_primary

_SQL, _EVENTS = load("projections"), load("events")
ROUND_DEADLINE_S = 120.0

Guard = Callable[[Any, Grant], None]


class PostgresProjector:
    """A single-threaded projector that reconnects after `StoreUnavailable`. `guard` verifies its leases.

    The projector skips a read model that a rebuild or another projector has locked. If an event cannot be applied to a
    read model, the projector stops updating that read model and records the reason in its checkpoint. It tries again
    after a restart, or after another process, such as a rebuild, moves the checkpoint.

    While the number of partitions is being changed, all partitions stop at one agreed event position. A projector that
    reaches that position tries to apply the new partition count in a separate transaction.
    """

    def __init__(
        self,
        dsn: str,
        names: Iterable[str | Projection] | None = None,
        *,
        page: int = 20_000,
        guard: Guard = leases.guard,
    ) -> None:
        self._dsn = dsn
        self._models = read_models(names)
        self._guard = guard
        self._pages = page_readers(self._models, size=page)
        self._switches: object = None
        self._connection: Connection | None = None
        self._mark = LowWaterMark()
        self._names: list[str] | None = None
        self._reached: dict[str, int] = {}
        self._failed_at: dict[str, int] = {}

    def advance(self, held: Mapping[str, Grant] | None = None) -> AdvanceResult:
        """Apply the next page to every partition that is neither stopped nor locked by another process.

        With `held`, advance only the named partitions whose leases are still valid at commit.
        """
        result = AdvanceResult()
        with self._session() as connection:
            self._advance_all(connection, held, result)
        if result.changed:
            self._names = None
        if not result.more:
            self._clear_pages()
        return result

    def names(self) -> Sequence[str]:
        """Return the current checkpoint names, one per partition of each projection."""
        with self._session() as connection:
            self._names = checkpoints.names(connection, [model.name for model in self._models])
        return self._names

    def close(self) -> None:
        """Close the connection, rolling back any open transaction."""
        if self._connection is not None:
            self._connection.close()
        self._connection = None

    @contextmanager
    def _session(self) -> Iterator[Connection]:
        try:
            with translate_errors(), garbage_collector_paused():
                connection = self._connected()
                with with_timeout(connection, ROUND_DEADLINE_S):
                    yield connection
        except BaseException:
            self.close()
            raise

    def _clear_pages(self) -> None:
        for pages in self._pages.values():
            pages.clear_cache()

    def _connected(self) -> Connection:
        if self._connection is not None and is_stale_primary(self._connection):
            self.close()
        if self._connection is None:
            # Asynchronous commit is safe: a server crash loses rows and checkpoints together, and they are reapplied.
            self._connection = connect(self._dsn, application="orderwright projector", synchronous_commit="off")
            self._mark = LowWaterMark()
            self._names = None
            self._reached.clear()
            self._clear_pages()
        return self._connection

    def _advance_all(self, connection: Connection, held: Mapping[str, Grant] | None, result: AdvanceResult) -> None:
        """Apply one batch of events, up to the low-water mark (the position up to which the event log is complete).

        Built-in read models share one transaction, because the commit dominates the cost of a small batch. Savepoints
        isolate their failures. Each custom read model then gets its own transaction.
        """
        mark, head = self._observe(connection)
        result.held_back = mark < head
        owned = self._owned_checkpoints(connection, held)
        if any(self._reached.get(name, -1) >= mark for name in owned):
            self._detect_switch(connection)
        groups = self._group_by_model([name for name in owned if self._reached.get(name, -1) < mark])
        if built_in := [group for group in groups if group[0].built_in]:
            self._advance_together(connection, built_in, held, mark, result)
        for group in groups:
            if not group[0].built_in:
                self._advance_together(connection, [group], held, mark, result)
        for name in result.at_barrier:
            result.changed |= checkpoints.swap_partitions(connection, name)

    def _detect_switch(self, connection: Connection) -> None:
        """Discard the cached positions after a switch, because a rollback can move a custom projection backward."""
        if all(model.built_in for model in self._models):
            return
        switches = connection.execute(_SQL["switches"]).fetchone()
        if switches != self._switches:
            self._switches = switches
            self._reached.clear()

    def _advance_together(
        self,
        connection: Connection,
        groups: list[tuple[Projection, list[str]]],
        held: Mapping[str, Grant] | None,
        mark: int,
        result: AdvanceResult,
    ) -> None:
        reach("projector_began")
        with transaction(connection):
            for model, names in groups:
                if guarded := [
                    name for name in names if held is None or self._holds_lease(connection, held[name], result)
                ]:
                    advance = CatchUp(connection, model, self._pages[model.name], self._failed_at, result)
                    self._reached |= advance.run(guarded, mark)
            reach("before_projector_commit")

    def _owned_checkpoints(self, connection: Connection, held: Mapping[str, Grant] | None) -> Sequence[str]:
        if held is not None:
            return list(held)
        if self._names is None:
            self._names = checkpoints.names(connection, [model.name for model in self._models])
        return self._names

    def _group_by_model(self, names: Sequence[str]) -> list[tuple[Projection, list[str]]]:
        """Group checkpoint names by read model. Partitioned models with shared rows come last.

        Rows that several partitions share stay locked until commit, so updating them last shortens the lock.
        """
        groups = [(model, [n for n in names if checkpoints.model_of(n) == model.name]) for model in self._models]
        return sorted(
            (pair for pair in groups if pair[1]), key=lambda pair: pair[0].has_shared_rows and pair[1] != [pair[0].name]
        )

    def _holds_lease(self, connection: Connection, grant: Grant, result: AdvanceResult) -> bool:
        try:
            self._guard(connection, grant)
        except LeaseLost:
            result.lost.append(grant.name.partition(":")[2])
            return False
        return True

    def _observe(self, connection: Connection) -> tuple[int, int]:
        """Return the low-water mark and the head position."""
        head: Any = connection.execute(_EVENTS["head"]).fetchone()
        appenders = {row[0] for row in connection.execute(_EVENTS["appenders"])}
        return self._mark.observe(head[0], appenders), head[0]
