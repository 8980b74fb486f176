"""Stores, updates, rebuilds, verifies and queries the read models in PostgreSQL.

The functions that compute rows from events are in `application.pipeline.projections`. This package loads and saves
those rows.
"""

from orderwright.application.pipeline.projections.query_interface import Difference as Difference
from orderwright.infrastructure.postgres.projections.builtin_projections import READ_MODELS as READ_MODELS
from orderwright.infrastructure.postgres.projections.checkpoints import Partitioning as Partitioning
from orderwright.infrastructure.postgres.projections.checkpoints import partition as partition
from orderwright.infrastructure.postgres.projections.comparison import verify as verify
from orderwright.infrastructure.postgres.projections.projection_status import status as status
from orderwright.infrastructure.postgres.projections.projector import PostgresProjector as PostgresProjector
from orderwright.infrastructure.postgres.projections.rebuild import PostgresRebuild as PostgresRebuild
