"""Divides a large rebuild among processes, so that it uses several CPU cores.

One child process takes two of the built-in projections. A custom projection with `independent_orders` is divided into
shares of the orders, one per process. Each share commits its rows with its own position, so an interrupted rebuild
resumes with the same shares. All stop at one position, from which the parent continues alone and switches the tables.

If a share fails, the parent empties the tables and repeats the rebuild alone, which finds the first failing event.
"""

import os
import sys
from collections.abc import Mapping
from pathlib import Path

from orderwright.application.pipeline.projections.projection import Projection
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.projections import versions
from orderwright.infrastructure.postgres.projections.builtin_projections import StockLevels
from orderwright.infrastructure.postgres.projections.bulk_load import BulkLoader, unfinished
from orderwright.infrastructure.postgres.projections.child_loader import Assignment, ChildLoader
from orderwright.infrastructure.postgres.projections.event_pages import Share
from orderwright.infrastructure.postgres.projections.reporting_tables import Overview
from orderwright.infrastructure.postgres.queries import load

_SQL = load("projections")

MIN_EVENTS = 200_000  # with fewer, a child's startup takes longer than the work that it saves
MIN_EVENTS_FOR_SHARES = 600_000  # a custom projection handles few of the events
MAX_PROCESSES = 4  # each one makes PostgreSQL scan the whole log
_CHILD_MODELS = frozenset({StockLevels.name, Overview.name})  # these need few of an order's events


class ParallelLoad:
    """The caller fills `own_shares`, and must not use `loaders` until `stop` has returned."""

    def __init__(self, connection: Connection) -> None:
        self.loaders: list[BulkLoader] = []
        self.own_shares: dict[BulkLoader, int] = {}
        self._connection = connection
        self._children: list[ChildLoader] = []

    def start(self, dsn: str, targets: Mapping[BulkLoader, int], *, page: int) -> None:
        """Take over the loaders that gain from further processes, if there are any, and start those processes."""
        processes = _usable_processes()
        assignments: dict[int, list[Assignment]] = {}  # by process; this one is 0
        for loader in _built_in_for_child(targets) if processes > 1 else ():
            self.loaders.append(loader)
            assignments.setdefault(1, []).append(Assignment.of(loader.tables.model, None, targets[loader]))
        for loader, target in targets.items():
            model = loader.tables.model
            if model.built_in:
                continue
            usable = processes if _can_divide(model) else 1
            positions = self._share_positions(
                loader, usable if target - loader.position >= MIN_EVENTS_FOR_SHARES else 1
            )
            if len(positions) == 1:
                continue
            if not model.independent_orders:  # the declaration came from a setting or a library, and has changed
                versions.forbid_resuming(self._connection, model, 0)
                loader.reload_position()
                loader.resumed_from = 0
                continue
            self.loaders.append(loader)
            end = max(target, *positions)
            for number, position in enumerate(positions):
                share = Share(number, len(positions))
                if (process := number % usable) and position < end:
                    assignments.setdefault(process, []).append(Assignment.of(model, share, end))
                else:
                    self.own_shares[loader.for_share(share, position)] = end
        for loader in self.loaders:  # the children's sessions need the lock too
            self._connection.execute(_SQL["share_rebuild"], {"name": loader.tables.model.name})
            self._connection.execute(_SQL["release_exclusive_rebuild"], {"name": loader.tables.model.name})
        position = min((loader.position for loader in self.loaders), default=0)
        for work in assignments.values():
            self._children.append(ChildLoader(dsn, self._connection, work, position=position, page=page))

    def positions(self) -> list[int]:
        """Return the position that each child has last reported."""
        return [child.position for child in self._children]

    def poll(self, timeout_s: float) -> bool:
        """Return whether all work is done. Raise `StoreUnavailable` if a child has failed."""
        have_finished = [child.poll(timeout_s) for child in self._children]
        return all(have_finished) and not unfinished(self.own_shares)

    def stop(self) -> None:
        """Save the progress of all processes, and move the loaders to the stored positions."""
        for share in self.own_shares:
            share.save()
        for child in self._children:
            child.stop()
        for loader in self.loaders:
            loader.reload_position()
        self.loaders, self.own_shares, self._children = [], {}, []

    def kill(self) -> None:
        for child in self._children:
            child.kill()

    def _share_positions(self, loader: BulkLoader, count: int) -> list[int]:
        """Return the positions of an interrupted rebuild's shares, or else divide the build into `count` shares."""
        name = loader.tables.model.name
        stored = versions.read(self._connection, name, "build")
        if stored and len(stored.positions) > 1:
            return stored.positions
        positions = [loader.position] * count
        if count > 1:
            versions.move(self._connection, name, "build", *positions)
        return positions


def usable_cores() -> int:
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1


def _usable_processes() -> int:
    is_python = Path(sys.executable or "").name.startswith("python")  # a host program may embed the interpreter
    return min(usable_cores(), MAX_PROCESSES) if is_python else 1


def _built_in_for_child(targets: Mapping[BulkLoader, int]) -> list[BulkLoader]:
    """Return none unless both processes would have much work."""
    large = [loader for loader, target in targets.items() if target - loader.position >= MIN_EVENTS]
    selected = [loader for loader in large if loader.tables.model.name in _CHILD_MODELS]
    return selected if len(selected) < len(large) else []


def _can_divide(model: Projection) -> bool:
    """A child must be able to import the class. Only `Batch` enforces independence, and an own `apply` bypasses it."""
    kind = type(model)
    is_importable = (
        kind.__module__ != "__main__" and getattr(sys.modules.get(kind.__module__), kind.__name__, None) is kind
    )
    return model.independent_orders and kind.apply is Projection.apply and is_importable
