"""Reports the progress and state of each projection.

A caller can also wait until a projection has processed a given event.
"""

import time
from collections.abc import Iterable
from typing import Literal

from orderwright.application.pipeline.projections.query_interface import ProjectionStatus
from orderwright.domain.errors import CommandRefused, StoreUnavailable
from orderwright.infrastructure.postgres.database import Connection, Database, borrow_or_open, translate_errors
from orderwright.infrastructure.postgres.projections import versions
from orderwright.infrastructure.postgres.projections.builtin_projections import READ_MODELS, select_names
from orderwright.infrastructure.postgres.projections.session import connect
from orderwright.infrastructure.postgres.queries import load

_SQL = load("projections")
_POLL_INTERVAL_S = 0.05


def status(
    source: Database | str, names: Iterable[str] | None = None, *, configured: Iterable[str] = ()
) -> list[ProjectionStatus]:
    """Return the status of each projection. `configured` names custom ones that the database may not know yet."""
    with borrow_or_open(source, application="orderwright status") as connection:
        return _status(connection, _select(connection, names, configured))


def build_state(source: Database | str, name: str) -> Literal["failed", "running", "idle"]:
    """Return the state of a projection's rebuild. A replay holds its lock until it exits or is killed."""
    with borrow_or_open(source, application="orderwright status") as connection:
        build = versions.read(connection, name, "build")
        if build and build.fingerprint == versions.FAILED:
            return "failed"
        return "running" if connection.execute(_SQL["rebuild_sessions"], {"name": name}).fetchall() else "idle"


def wait_for_position(
    dsn: str, names: Iterable[str] | None, position: int | None, *, timeout_s: float, configured: Iterable[str] = ()
) -> int:
    """Wait until the projections reach a position, by default that of the newest event, and return it."""
    deadline = time.monotonic() + timeout_s
    with translate_errors(), connect(dsn, application="orderwright status") as connection:
        selected = _select(connection, names, configured)
        lines = _status(connection, selected)
        target = max((line.head for line in lines), default=0) if position is None else position
        while behind := [line for line in lines if line.position < target]:
            if time.monotonic() >= deadline:  # even a stopped projection may be about to resume
                line = behind[0]
                message = f"{line.name} is at position {line.position}, not {target}, after {timeout_s:g} s"
                if line.state == "stopped":
                    raise CommandRefused(f"{message}; it has stopped: {line.reason}")
                advice = "" if line.built_in else f", and restart it if it started before you registered {line.name}"
                raise StoreUnavailable(f"{message}; check that a projector is running{advice}")
            time.sleep(_POLL_INTERVAL_S)
            lines = _status(connection, selected)
    return target


def _select(connection: Connection, names: Iterable[str] | None, configured: Iterable[str]) -> list[str]:
    known = dict.fromkeys([*READ_MODELS, *(name for (name,) in connection.execute(_SQL["models"])), *configured])
    return select_names(names, known)


def _status(connection: Connection, names: list[str]) -> list[ProjectionStatus]:
    rows = connection.execute(_SQL["status"], {"names": names}).fetchall()
    return [
        ProjectionStatus(
            name=row[0],
            position=row[1],
            head=row[2],
            lag_events=row[-1],
            lag_s=max(0.0, row[3] or 0.0),
            state=row[4],
            reason=row[5],
            rebuilds=row[6],
            partitions=row[7],
            wanted=row[8],
            barrier=row[9],
            positions=row[10],
            stopped_at=row[11],
            traceback=row[12] or "",
            version=row[13] or (1 if row[0] in READ_MODELS else None),
            build_version=row[14],
            build_position=row[15],
            previous_version=row[16],
            built_in=row[0] in READ_MODELS,
        )
        for row in rows
    ]
