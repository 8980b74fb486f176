"""Applies the next batch of events to a read model.

A read model can be split into partitions that advance through the event log independently. This module first updates
the partitions that lag behind the others. Once all partitions are at the same event, it reads each new batch only once
and applies the batch to all of them.
"""

from collections.abc import Iterable, Mapping, MutableMapping
from dataclasses import dataclass
from itertools import groupby
from operator import attrgetter

from orderwright.application.diagnostics.failpoints import reach
from orderwright.application.ports.partition_hashing import partition_of
from orderwright.application.ports.projector import AdvanceResult, Stopped
from orderwright.application.projections.projection import Projection
from orderwright.domain.streams import partition_key
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.projections import checkpoints, versions
from orderwright.infrastructure.postgres.projections.apply_events import Stop, apply
from orderwright.infrastructure.postgres.projections.checkpoints import Checkpoint
from orderwright.infrastructure.postgres.projections.event_pages import EventPageReader, PartitionFilter


@dataclass(frozen=True, slots=True)
class CatchUp:
    """One catch-up iteration for one read model, inside the caller's transaction."""

    connection: Connection
    model: Projection
    pages: EventPageReader
    failed_at: MutableMapping[str, int]
    result: AdvanceResult

    def run(self, names: list[str], mark: int) -> Mapping[str, int]:
        """Advance the named checkpoints. Return the new position of each one that could be locked."""
        locked = self._lock(names)
        reached = {checkpoint.name: checkpoint.position for checkpoint in locked}
        runnable = [
            checkpoint
            for checkpoint in locked
            if checkpoint.stopped_at is None or self.failed_at.get(checkpoint.name) != checkpoint.stopped_at
        ]
        if runnable and (reason := versions.mismatch(self.model, runnable[0].live_version)):
            for checkpoint in runnable:
                if checkpoint.position < mark or not self.model.built_in:
                    self._record_stop(checkpoint.name, checkpoint.position + 1, reason)
            return reached
        self._resume_idle(runnable, mark)
        limit = min([mark, *(checkpoint.barrier for checkpoint in runnable if checkpoint.barrier is not None)])
        groups = [list(members) for _, members in groupby(sorted(runnable, key=_sort_key), attrgetter("position"))]
        merged: list[Checkpoint] = []
        for index, group in enumerate(groups):
            merged += group
            after = group[0].position
            next_position = groups[index + 1][0].position if index + 1 < len(groups) else limit
            if after < next_position:
                moved = self._apply_page(merged, after, next_position)
                reached |= moved
                merged = [checkpoint for checkpoint in merged if moved[checkpoint.name] == next_position]
        if any(
            checkpoint.barrier is not None and reached[checkpoint.name] >= checkpoint.barrier for checkpoint in runnable
        ):
            self.result.at_barrier.append(self.model.name)
        return reached

    def _resume_idle(self, runnable: list[Checkpoint], mark: int) -> None:
        """Clear a custom projection's resolved version mismatch when there is no event to apply."""
        for checkpoint in runnable:
            if checkpoint.stopped_at is not None and checkpoint.position >= mark and not self.model.built_in:
                checkpoints.move(self.connection, [checkpoint.name], checkpoint.position)

    def _lock(self, names: list[str]) -> list[Checkpoint]:
        acquired = checkpoints.try_lock(self.connection, self.model.name, names)
        locked = checkpoints.read(self.connection, acquired) if acquired else []
        self.result.changed |= len(locked) < len(acquired)
        return locked

    def _apply_page(self, group: list[Checkpoint], after: int, up_to: int) -> dict[str, int]:
        page = self.pages.read(self.connection, after=after, up_to=up_to, only=_partition_filter(group))
        stop = apply(self.connection, self.model, page.events)
        reach("before_checkpoint")
        if stop is not None:
            return self._halt(group, stop)
        checkpoints.move(self.connection, [checkpoint.name for checkpoint in group], page.last)
        self.result.events = max(self.result.events, len(page.events))
        self.result.more |= page.full
        return {checkpoint.name: page.last for checkpoint in group}

    def _halt(self, group: list[Checkpoint], stop: Stop) -> dict[str, int]:
        """Stop the failing event's partition. The others advance to the same position and continue next time."""
        number = partition_of(partition_key(stop.stream), group[0].partitions)
        (halted,) = [
            checkpoint.name for checkpoint in group if checkpoint.partition == number or checkpoint.partitions == 1
        ]
        if others := [checkpoint.name for checkpoint in group if checkpoint.name != halted]:
            checkpoints.move(self.connection, others, stop.position - 1)
            self.result.more = True
        self._record_stop(halted, stop.position, stop.reason, stop.traceback)
        return {checkpoint.name: stop.position - 1 for checkpoint in group}

    def _record_stop(self, name: str, position: int, reason: str, traceback: str = "") -> None:
        checkpoints.stop(self.connection, name, position, reason, traceback)
        self.failed_at[name] = position
        self.result.stopped.append(Stopped(name=name, position=position, reason=reason))


def _sort_key(checkpoint: Checkpoint) -> tuple[int, int]:
    return checkpoint.position, checkpoint.partition


def _partition_filter(group: Iterable[Checkpoint]) -> PartitionFilter | None:
    """Return a filter for the group's partitions, or None if the group has all of them."""
    numbers = sorted(checkpoint.partition for checkpoint in group)
    partitions = next(iter(group)).partitions
    return None if len(numbers) == partitions else PartitionFilter(partitions=partitions, numbers=tuple(numbers))
