"""Reports each projection's position, lag, partition count and state."""

from collections.abc import Iterable

from orderwright.application.projections.read_models import ProjectionStatus
from orderwright.infrastructure.postgres.database import translate_errors
from orderwright.infrastructure.postgres.projections.models import read_models
from orderwright.infrastructure.postgres.projections.session import connect
from orderwright.infrastructure.postgres.queries import load

_SQL = load("projections")


def status(dsn: str, names: Iterable[str] | None = None) -> list[ProjectionStatus]:
    """Return the status of each projection, including those that have not started."""
    model_names = [model.name for model in read_models(names)]
    with translate_errors(), connect(dsn, application="orderwright status") as connection:
        rows = connection.execute(_SQL["status"], {"names": model_names}).fetchall()
    return [
        ProjectionStatus(
            name=row[0],
            position=row[1],
            head=row[2],
            lag_events=max(0, row[2] - row[1]),
            lag_s=max(0.0, row[3] or 0.0),
            state=row[4],
            reason=row[5],
            rebuilds=row[6],
            partitions=row[7],
            wanted=row[8],
            barrier=row[9],
            positions=row[10],
        )
        for row in rows
    ]
