"""Rebuilds read models from the first event while the live tables keep serving queries.

The rebuild fills shadow tables page by page. Near the head, one transaction locks the projection, catches up to its
checkpoint, replaces the live tables and updates the checkpoint, so readers never see a partial table. Checkpoints never
move backward: all partitions advance to the highest one.

Shadow tables left by a crashed rebuild are dropped, because different code may have built them. A concurrent rebuild of
the same projection is rejected. A projection that cannot apply an event keeps its old tables; the others are switched.
"""

import time
from collections.abc import Iterable
from dataclasses import dataclass
from types import TracebackType
from typing import Any, Self

import psycopg
from psycopg import errors as pg
from psycopg.sql import SQL

from orderwright.application.support.failpoints import reach
from orderwright.domain.errors import CommandRefused, StoreUnavailable
from orderwright.infrastructure.postgres.database import Connection, translate_errors
from orderwright.infrastructure.postgres.projections import checkpoints
from orderwright.infrastructure.postgres.projections.event_pages import EventPageReader
from orderwright.infrastructure.postgres.projections.models import ReadModel, read_models
from orderwright.infrastructure.postgres.projections.session import connect_dedicated, garbage_collector_paused
from orderwright.infrastructure.postgres.projections.shadow_tables import (
    BUILD_SCHEMA,
    ShadowTables,
    prepend_search_path,
)
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.postgres.watermark import LowWaterMark

_SQL = load("projections")
_EVENTS = load("events")


@dataclass(frozen=True, slots=True, kw_only=True)
class Rebuilt:
    """The result of rebuilding one projection. `reason` is empty on success."""

    name: str
    position: int
    rows: int
    reason: str = ""


class PostgresRebuild:
    """A single-threaded context manager: call `fill` until done, then `switch`. Exiting early changes nothing."""

    def __init__(
        self, dsn: str, names: Iterable[str] | None = None, *, page: int = 20_000, switch_timeout_s: float = 60.0
    ) -> None:
        self._dsn = dsn
        self._models = read_models(names)
        self._switch_timeout_s = switch_timeout_s
        self._pages = EventPageReader(size=page, models=self._models)
        self._mark = LowWaterMark()
        self._connection: Connection | None = None
        self._builds: list[ShadowTables] = []

    def __enter__(self) -> Self:
        self._connection = connection = connect_dedicated(self._dsn, application="orderwright replay")
        try:
            with translate_errors():
                self._builds = [self._reserve(connection, model) for model in self._models]
                prepend_search_path(connection, BUILD_SCHEMA)
        except BaseException:
            connection.close()
            raise
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        connection = self._connected()
        try:
            for build in self._builds:
                build.drop()
            connection.execute(_SQL["release_rebuilds"])  # closing alone would release the locks slightly later
        except psycopg.Error:
            pass  # the next rebuild drops them
        finally:
            connection.close()

    def fill(self) -> tuple[int, int]:
        """Apply one page to each model. Return (position, target), which are equal when filling is complete."""
        connection = self._connected()
        with translate_errors(), garbage_collector_paused():
            total = self._observe(connection)
            for build in self._builds:
                build.fill(self._pages, up_to=total)
                reach("filling")
        return min((build.position for build in self._builds if not build.stop), default=total), total

    def switch(self) -> list[Rebuilt]:
        """Replace the live tables with the rebuilt ones, in one transaction per projection."""
        reach("before_switch")
        with translate_errors(), garbage_collector_paused():
            return [self._finish(build) for build in self._builds]

    def _connected(self) -> Connection:
        if self._connection is None:
            raise RuntimeError("PostgresRebuild must be used in a `with` block")
        return self._connection

    @staticmethod
    def _reserve(connection: Connection, model: ReadModel) -> ShadowTables:
        if connection.execute(_SQL["reserve_rebuild"], {"name": model.name}).fetchone() != (True,):
            raise CommandRefused(f"the projection {model.name} is being rebuilt by another process")
        build = ShadowTables(connection, model, schema=BUILD_SCHEMA)
        build.create()
        return build

    def _observe(self, connection: Connection) -> int:
        head: Any = connection.execute(_EVENTS["head"]).fetchone()
        holders = {row[0] for row in connection.execute(_EVENTS["appenders"])}
        return self._mark.observe(head[0], holders)

    def _finish(self, build: ShadowTables) -> Rebuilt:
        name = build.model.name
        if build.stop is None:
            self._switch_with_retries(build)
        if build.stop is not None:
            return Rebuilt(name=name, position=build.position, rows=0, reason=build.stop.reason)
        rows: Any = (
            self._connected()
            .execute(SQL("SELECT count(*) FROM {}").format(build.live(build.model.tables[0].name)))
            .fetchone()
        )
        return Rebuilt(name=name, position=build.position, rows=rows[0])

    def _switch_with_retries(self, build: ShadowTables) -> None:
        """Retry the switch with a short lock timeout, so that queries do not queue behind a blocked DROP TABLE."""
        deadline = time.monotonic() + self._switch_timeout_s
        position = build.position
        while True:
            try:
                return self._switch(build)
            except pg.LockNotAvailable as error:
                build.position = position  # the catch-up was rolled back
                if time.monotonic() > deadline:
                    raise StoreUnavailable(
                        f"timed out locking {build.model.name}; nothing was switched, retry when it is less busy"
                    ) from error

    def _switch(self, build: ShadowTables) -> None:
        connection, name = self._connected(), build.model.name
        with connection.transaction():
            connection.execute("SET LOCAL lock_timeout = '500ms'")
            connection.execute(_SQL["wait_for"], {"name": name})
            locked = checkpoints.lock_all(connection, name)
            position = max(checkpoint.position for checkpoint in locked)
            while build.fill(self._pages, up_to=position):
                pass
            if build.stop is not None:
                return
            build.promote()
            checkpoints.move(connection, [checkpoint.name for checkpoint in locked], build.position)
            connection.execute(_SQL["rebuilt"], {"name": name})
            reach("before_switch_commit")
