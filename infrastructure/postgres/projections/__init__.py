"""Read models on Postgres: the tables, the projector that keeps them up to date, rebuild, check and queries.

The rules are pure and live in `application.projections`; here is what loads the rows a batch touches, saves those that changed,
and moves the checkpoint in the same transaction.
"""

from orderwright.application.projections.read_models import Difference, ProjectionStatus
from orderwright.infrastructure.postgres.projections.catch_up import Round, Stopped
from orderwright.infrastructure.postgres.projections.models import READ_MODELS, ReadModel, read_models
from orderwright.infrastructure.postgres.projections.partitioning import Partitioning, partition
from orderwright.infrastructure.postgres.projections.projector import PostgresProjector
from orderwright.infrastructure.postgres.projections.rebuild import PostgresRebuild
from orderwright.infrastructure.postgres.projections.status import status
from orderwright.infrastructure.postgres.projections.verify import verify

__all__ = [
    "READ_MODELS",
    "Difference",
    "Partitioning",
    "PostgresProjector",
    "PostgresRebuild",
    "ProjectionStatus",
    "ReadModel",
    "Round",
    "Stopped",
    "partition",
    "read_models",
    "status",
    "verify",
]
