"""Stores, updates, rebuilds, verifies and queries the read models in PostgreSQL.

The functions that compute rows from events are in `application.projections`. This package loads and saves those rows.
"""

from orderwright.application.projections.query_interface import Difference
from orderwright.infrastructure.postgres.projections.builtin_projections import READ_MODELS
from orderwright.infrastructure.postgres.projections.catch_up import AdvanceResult, Stopped
from orderwright.infrastructure.postgres.projections.partitioning import Partitioning, partition
from orderwright.infrastructure.postgres.projections.projection_status import status
from orderwright.infrastructure.postgres.projections.projector import PostgresProjector
from orderwright.infrastructure.postgres.projections.rebuild import PostgresRebuild
from orderwright.infrastructure.postgres.projections.verify import verify

__all__ = [
    "READ_MODELS",
    "AdvanceResult",
    "Difference",
    "Partitioning",
    "PostgresProjector",
    "PostgresRebuild",
    "Stopped",
    "partition",
    "status",
    "verify",
]
