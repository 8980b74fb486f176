"""Changes the number of partitions into which a read model is split for parallel updates.

The change is immediate if all partitions have processed the event log up to the same event. Otherwise, this module
saves the new partition count as a pending change. The processes that update the read model switch to the new count once
all partitions have reached the same event.
"""

from collections.abc import Iterable
from dataclasses import dataclass

from orderwright.application.ports.partition_hashing import MAX_PARTITIONS
from orderwright.application.projections.projection import Projection
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.postgres.append_notifier import AppendNotifier
from orderwright.infrastructure.postgres.database import translate_errors
from orderwright.infrastructure.postgres.projections import checkpoints
from orderwright.infrastructure.postgres.projections.builtin_projections import read_models
from orderwright.infrastructure.postgres.projections.session import connect


@dataclass(frozen=True, slots=True, kw_only=True)
class Partitioning:
    """The result of a repartitioning request. `done` is False until all partitions reach the same position."""

    name: str
    partitions: int
    done: bool


def partition(dsn: str, partitions: int, names: Iterable[str | Projection] | None = None) -> list[Partitioning]:
    """Request a partition count. Idempotent. Requesting the current count cancels a pending change."""
    if not 1 <= partitions <= MAX_PARTITIONS:
        raise Misconfigured(f"a projection has 1 to {MAX_PARTITIONS} partitions, not {partitions}")
    models = read_models(names)
    if custom := [model.name for model in models if not model.built_in]:
        raise Misconfigured(
            f"cannot partition a custom projection ({custom[0]}); only built-in projections support partitions"
        )
    model_names = [model.name for model in models]
    with translate_errors(), connect(dsn, application="orderwright partitions") as connection:
        results = [
            Partitioning(name=n, partitions=partitions, done=checkpoints.request_partitions(connection, n, partitions))
            for n in model_names
        ]
        AppendNotifier().notify(connection)
    return results
