"""Stores checkpoints, which record how far each read model has processed the event log.

A read model that is split into partitions has one checkpoint per partition. The transaction that updates the read
model's rows also locks and updates the checkpoint.

A change of the number of partitions is immediate if all partitions have processed the event log up to the same event.
Otherwise, the new count is saved as a pending change, and the projectors apply it once that is the case.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from orderwright.application.pipeline.ports.partition_hashing import MAX_PARTITIONS
from orderwright.application.pipeline.projections.projection import Projection
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.postgres.append_notifier import AppendNotifier
from orderwright.infrastructure.postgres.database import Connection, translate_errors
from orderwright.infrastructure.postgres.projections.builtin_projections import read_models
from orderwright.infrastructure.postgres.projections.session import connect
from orderwright.infrastructure.postgres.queries import load

_SQL = load("projections")


@dataclass(frozen=True, slots=True)
class Checkpoint:
    """The progress of one partition. The only checkpoint of an unpartitioned read model has the model's name.

    While the number of partitions is changing, no partition may advance past the event position `barrier`. See
    `migrations/0009_partitions.sql`.
    """

    name: str
    position: int
    stopped_at: int | None
    partitions: int
    partition: int
    barrier: int | None
    live_version: int | None
    live_fingerprint: str | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Partitioning:
    """The result of a repartitioning request. `done` is False until all partitions reach the same position."""

    name: str
    partitions: int
    done: bool


def model_of(name: str) -> str:
    """Return the read model name for a checkpoint name."""
    return name.partition("/")[0]


def names(connection: Connection, models: Iterable[str]) -> list[str]:
    """Return the models' checkpoint names, including those of models that have not started."""
    rows = connection.execute(_SQL["names"], {"models": list(models)})
    return [name or model for model, name in rows]


def positions(connection: Connection, model: str) -> list[int]:
    """Return the position of each partition, in partition order, without locking."""
    return [position for (position,) in connection.execute(_SQL["positions"], {"name": model})] or [0]


def try_lock(connection: Connection, checkpoint_names: Sequence[str]) -> list[str]:
    """Try to lock checkpoints until commit, and return the names of those acquired."""
    arguments = {"names": list(checkpoint_names), "models": [model_of(name) for name in checkpoint_names]}
    return [name for (name,) in connection.execute(_SQL["take"], arguments)]


def read(connection: Connection, checkpoint_names: Sequence[str]) -> list[Checkpoint]:
    """Read checkpoints and lock them until commit. Create the checkpoint of a model that has not started."""
    checkpoints = _read(connection, checkpoint_names)
    found = {model_of(checkpoint.name) for checkpoint in checkpoints}
    missing = [name for name in checkpoint_names if name == model_of(name) and name not in found]
    for name in missing:
        connection.execute(_SQL["begin"], {"name": name})
    return _read(connection, checkpoint_names) if missing else checkpoints


def lock_all(connection: Connection, model: str) -> list[Checkpoint]:
    """Read and lock all of a model's checkpoints, which also blocks repartitioning until commit."""
    read(connection, [model])
    return read(connection, names(connection, [model]))


def move(connection: Connection, positions: Mapping[str, int]) -> None:
    """Set the position of each named checkpoint, and clear its stopped state."""
    if positions:
        connection.execute(_SQL["move"], {"names": list(positions), "positions": list(positions.values())})


def stop(connection: Connection, name: str, at: int, reason: str, traceback: str) -> None:
    """Mark a checkpoint as stopped just before the failing event."""
    connection.execute(
        _SQL["stop"], {"name": name, "position": at - 1, "stopped_at": at, "reason": reason, "traceback": traceback}
    )


def partition(dsn: str, partitions: int, names: Iterable[str | Projection] | None = None) -> list[Partitioning]:
    """Request a partition count. Idempotent. Requesting the current count cancels a pending change."""
    if not 1 <= partitions <= MAX_PARTITIONS:
        raise Misconfigured(f"a projection has 1 to {MAX_PARTITIONS} partitions, not {partitions}")
    models = read_models(names)
    if custom := [model.name for model in models if not model.built_in]:
        raise Misconfigured(
            f"cannot partition a custom projection ({custom[0]}); only built-in projections support partitions"
        )
    results = []
    with translate_errors(), connect(dsn, application="orderwright partitions") as connection:
        for model in models:
            row = connection.execute(_SQL["want_partitions"], {"name": model.name, "partitions": partitions}).fetchone()
            results.append(Partitioning(name=model.name, partitions=partitions, done=row == (True,)))
        AppendNotifier().notify(connection)
    return results


def swap_partitions(connection: Connection, model: str) -> bool:
    """Apply a pending partition count if the partitions are ready. Return whether it was applied."""
    return connection.execute(_SQL["swap_partitions"], {"name": model}).fetchone() == (True,)


def _read(connection: Connection, checkpoint_names: Sequence[str]) -> list[Checkpoint]:
    rows = connection.execute(_SQL["checkpoints"], {"names": list(checkpoint_names)}).fetchall()
    return [
        Checkpoint(name, position, stopped_at, partitions, partition or 0, barrier, version, fingerprint)
        for name, position, stopped_at, partitions, partition, barrier, version, fingerprint in rows
        if position is not None
    ]
