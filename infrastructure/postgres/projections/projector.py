"""Keeps the read models in PostgreSQL up to date by applying new events in batches.

A read model can be split into partitions that advance through the event log independently. The projector first updates
the partitions that lag behind the others. Once all partitions are at the same event, it reads each new batch only once
and applies the batch to all of them.
"""

import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, MutableMapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import groupby
from operator import attrgetter
from typing import Any

from orderwright.application.pipeline.ports.leases import Grant, LeaseLost
from orderwright.application.pipeline.ports.partition_hashing import partition_of
from orderwright.application.pipeline.ports.projector import AdvanceResult, Stopped
from orderwright.application.pipeline.projections.projection import Projection
from orderwright.application.support.diagnostics.failpoints import reach
from orderwright.domain.streams import partition_key
from orderwright.infrastructure.postgres import leases
from orderwright.infrastructure.postgres.database import Connection, transaction, translate_errors, with_timeout
from orderwright.infrastructure.postgres.projections import checkpoints, set_aside, versions
from orderwright.infrastructure.postgres.projections.apply_events import Stop, apply, take_up
from orderwright.infrastructure.postgres.projections.builtin_projections import read_models
from orderwright.infrastructure.postgres.projections.checkpoints import Checkpoint
from orderwright.infrastructure.postgres.projections.event_pages import EventPageReader, PartitionFilter, page_readers
from orderwright.infrastructure.postgres.projections.session import connect, garbage_collector_paused
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.postgres.watermark import LowWaterMark
from orderwright.infrastructure.postgres_failover import is_stale_primary

_SQL, _EVENTS = load("projections"), load("events")
ROUND_DEADLINE_S = 120.0
RETRY_INTERVAL_S = 10.0  # for set-aside orders, because no notification announces a repair

Guard = Callable[[Any, Grant], None]


class PostgresProjector:
    """A single-threaded projector that reconnects after `StoreUnavailable`. `guard` verifies its leases.

    The projector skips a read model that a rebuild or another projector has locked. If an event cannot be applied to a
    read model, the projector stops updating that read model and records the reason in its checkpoint. It tries again
    after a restart, or after another process, such as a rebuild, moves the checkpoint. A built-in read model sets a damaged
    order aside instead, and the projector retries such orders at intervals.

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
        self._retry_at = float("-inf")
        self._retrying: Collection[str] = ()
        self._code = {model.name: _CodeCheck(model) for model in self._models}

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
        self._retrying = self._projections_to_retry(connection)
        groups = self._group_by_model(
            [
                name
                for name in owned
                if self._reached.get(name, -1) < mark or checkpoints.model_of(name) in self._retrying
            ]
        )
        if built_in := [group for group in groups if group[0].built_in]:
            self._advance_together(connection, built_in, held, mark, result)
        for group in groups:
            if not group[0].built_in:
                self._advance_together(connection, [group], held, mark, result)
        for name in result.at_barrier:
            result.changed |= checkpoints.swap_partitions(connection, name)

    def _projections_to_retry(self, connection: Connection) -> Collection[str]:
        if time.monotonic() < self._retry_at:
            return ()
        self._retry_at = time.monotonic() + RETRY_INTERVAL_S
        return set_aside.projections_to_retry(connection)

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
            names = [name for _, group in groups for name in group]
            guarded = [name for name in names if held is None or self._holds_lease(connection, held[name], result)]
            acquired = checkpoints.try_lock(connection, guarded)
            locked = checkpoints.read(connection, acquired) if acquired else []
            result.changed |= len(locked) < len(acquired)
            moves: dict[str, int] = {}
            for model, group in groups:
                pages, code = self._pages[model.name], self._code[model.name]
                advance = _CatchUp(connection, model, pages, code, self._failed_at, result, moves)
                own = [checkpoint for checkpoint in locked if checkpoint.name in group]
                if model.name in self._retrying and advance.retry_set_aside(own):
                    self._retry_at = float("-inf")  # one repair can cover more orders than one retry
                    result.more = True
                self._reached |= advance.run(own, mark)
            checkpoints.move(connection, moves)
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
        if head[0] == self._mark.safe:  # skip the query of pg_locks while there are no new events
            return head[0], head[0]
        appenders = {row[0] for row in connection.execute(_EVENTS["appenders"])}
        return self._mark.observe(head[0], appenders), head[0]


class _CodeCheck:
    """Decides whether a projector's code may write a projection's live tables.

    A projector may start on tables that other code of the same version built, for example after the fix of a handler.
    It stops if a replay with other code replaces them while it runs, because its rows would spoil the rebuilt tables.
    """

    def __init__(self, model: Projection) -> None:
        self._model = model
        self._own = None if model.built_in else versions.of_code(model).fingerprint  # a deploy may replace the file
        self._accepted: str | None = None

    def mismatch(self, checkpoint: Checkpoint) -> str:
        """Return why this code must not write the tables, or "" if it may."""
        reason = versions.mismatch(self._model, checkpoint.live_version)
        if self._model.built_in:
            return reason
        if self._accepted is None or checkpoint.live_fingerprint == self._own:
            self._accepted = checkpoint.live_fingerprint
        if not reason and checkpoint.live_fingerprint != self._accepted:
            return (
                f"the tables of {self._model.name} were rebuilt with other code: restart the projector with that code"
            )
        return reason


@dataclass(frozen=True, slots=True)
class _CatchUp:
    """One catch-up iteration for one read model, inside the caller's transaction."""

    connection: Connection
    model: Projection
    pages: EventPageReader
    code: _CodeCheck
    failed_at: MutableMapping[str, int]
    result: AdvanceResult
    moves: dict[str, int]
    """The checkpoints' new positions, which the caller stores before it commits."""

    def run(self, locked: list[Checkpoint], mark: int) -> Mapping[str, int]:
        """Advance the locked checkpoints, and return the new position of each."""
        reached = {checkpoint.name: checkpoint.position for checkpoint in locked}
        runnable = [
            checkpoint
            for checkpoint in locked
            if checkpoint.stopped_at is None or self.failed_at.get(checkpoint.name) != checkpoint.stopped_at
        ]
        if runnable and (reason := self.code.mismatch(runnable[0])):
            for checkpoint in runnable:
                if checkpoint.position < mark or not self.model.built_in:
                    self._record_stop(checkpoint.name, checkpoint.position + 1, reason)
            return reached
        self._resume_idle(runnable, mark)
        barriers = {checkpoint.name: checkpoint.barrier for checkpoint in runnable if checkpoint.barrier is not None}
        limit = min([mark, *barriers.values()])
        in_order = sorted(runnable, key=attrgetter("position", "partition"))
        groups = [list(members) for _, members in groupby(in_order, attrgetter("position"))]
        merged: list[Checkpoint] = []
        for index, group in enumerate(groups):
            merged += group
            after = group[0].position
            next_position = groups[index + 1][0].position if index + 1 < len(groups) else limit
            if after < next_position:
                moved = self._apply_page(merged, after, next_position)
                reached |= moved
                merged = [checkpoint for checkpoint in merged if moved[checkpoint.name] == next_position]
        if any(reached[name] >= barrier for name, barrier in barriers.items()):
            self.result.at_barrier.append(self.model.name)
        return reached

    def retry_set_aside(self, locked: list[Checkpoint]) -> bool:
        """Retry set-aside orders of the locked checkpoints, and return whether any is current again."""
        has_succeeded = False
        for checkpoint in locked:
            if not self.code.mismatch(checkpoint):
                has_succeeded |= take_up(
                    self.connection,
                    self.model,
                    self.pages,
                    up_to=checkpoint.position,
                    partition=checkpoint.partition,
                    partitions=checkpoint.partitions,
                )
        return has_succeeded

    def _resume_idle(self, runnable: list[Checkpoint], mark: int) -> None:
        """Clear a custom projection's resolved version mismatch when there is no event to apply."""
        for checkpoint in runnable:
            if checkpoint.stopped_at is not None and checkpoint.position >= mark and not self.model.built_in:
                self.moves[checkpoint.name] = checkpoint.position

    def _apply_page(self, group: list[Checkpoint], after: int, up_to: int) -> dict[str, int]:
        page = self.pages.read(self.connection, after=after, up_to=up_to, only=_partition_filter(group))
        stop = apply(self.connection, self.model, page.events)
        reach("before_checkpoint")
        if stop is not None:
            return self._halt(group, stop)
        moved = {checkpoint.name: page.last for checkpoint in group}
        self.moves.update(moved)
        self.result.events = max(self.result.events, len(page.events))
        self.result.more |= page.full
        return moved

    def _halt(self, group: list[Checkpoint], stop: Stop) -> dict[str, int]:
        """Stop the failing event's partition. The others advance to the same position and continue next time."""
        number = partition_of(partition_key(stop.stream), group[0].partitions)
        (halted,) = [
            checkpoint.name for checkpoint in group if checkpoint.partition == number or checkpoint.partitions == 1
        ]
        if others := [checkpoint.name for checkpoint in group if checkpoint.name != halted]:
            self.moves.update(dict.fromkeys(others, stop.position - 1))
            self.result.more = True
        self._record_stop(halted, stop.position, stop.reason, stop.traceback)
        return {checkpoint.name: stop.position - 1 for checkpoint in group}

    def _record_stop(self, name: str, position: int, reason: str, traceback: str = "") -> None:
        self.moves.pop(name, None)  # that of an earlier page would clear the stop
        checkpoints.stop(self.connection, name, position, reason, traceback)
        self.failed_at[name] = position
        self.result.stopped.append(Stopped(name=name, position=position, reason=reason))


def _partition_filter(group: Iterable[Checkpoint]) -> PartitionFilter | None:
    """Return a filter for the group's partitions, or None if the group has all of them."""
    numbers = sorted(checkpoint.partition for checkpoint in group)
    partitions = next(iter(group)).partitions
    return None if len(numbers) == partitions else PartitionFilter(partitions=partitions, numbers=tuple(numbers))
