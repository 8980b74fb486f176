"""Circuit breaker state shared by all workers, stored as one PostgreSQL row per external service.

A worker reads a row and then updates it. The update fails if another worker has changed the row in between. The
transaction that changes a breaker's state also records the change and the reason in a history table. All timestamps
come from the database clock.
"""

from collections.abc import Mapping, Sequence
from dataclasses import fields
from datetime import datetime
from typing import Any

from psycopg.rows import dict_row

from orderwright.application.pipeline.breakers.model import Breaker, Changed, Outage, Permit, State, Transition
from orderwright.application.pipeline.breakers.service_health import ServiceHealth
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.steps.job_dependencies import jobs_calling
from orderwright.infrastructure.postgres.database import Database, column_arrays, transaction
from orderwright.infrastructure.postgres.job_queue import filter_arguments
from orderwright.infrastructure.postgres.queries import load

_SQL = load("breakers")
# `permits` is stored in three array columns.
_COLUMNS = [field.name for field in fields(Breaker) if field.name != "permits"]
_CALL_COUNT_RETENTION_S = 7200
_TEXT_LIMIT = 1000


class PostgresBreakers:
    """Implements `BreakerStore`. Thread-safe."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def read(self) -> tuple[datetime, Mapping[str, Breaker]]:
        with self._database.connection() as connection:
            rows = connection.cursor(row_factory=dict_row).execute(_SQL["read"], binary=True).fetchall()
        breakers = [_breaker_from_row(row) for row in rows if row["dependency"] is not None]
        return rows[0]["at"], {breaker.dependency: breaker for breaker in breakers}

    def compare_and_set(self, after: Breaker, changes: Sequence[Changed], *, process: str) -> bool:
        statement = _SQL["insert" if after.version == 0 else "update"]
        with self._database.connection() as connection, transaction(connection):
            if connection.execute(statement, _arguments(after)).rowcount == 0:
                return False
            if changes:
                connection.execute(_SQL["record"], _transition_arguments(after.dependency, changes, process))
        return True

    def add_call_counts(self, calls: Mapping[tuple[str, int], int], *, slot_s: float) -> None:
        names, slots = [name for name, _ in calls], [slot for _, slot in calls]
        arguments = {"dependencies": names, "slots": slots, "calls": list(calls.values())}
        with self._database.connection() as connection:
            connection.execute(_SQL["count"], arguments)
            oldest_kept = max(slots) - int(_CALL_COUNT_RETENTION_S / slot_s)
            connection.execute(_SQL["delete_old_counts"], {"before": oldest_kept})

    def normal_rate(self, dependency: str, *, slot_s: float) -> float:
        rows = self._database.rows(_SQL["normal_calls"], {"dependency": dependency, "slot_s": slot_s})
        return float(rows[0][0]) / slot_s if rows else 0.0

    def merge_health(self, observations: Mapping[str, ServiceHealth]) -> Mapping[str, ServiceHealth]:
        rows = [
            (name, health.succeeded_at, health.failing_since, health.retried_at, health.streak)
            for name, health in observations.items()
        ]
        with self._database.connection() as connection:
            merged = connection.execute(
                _SQL["merge_health"], column_arrays(rows, "dependencies", "successes", "failures", "retries", "streaks")
            )
            return {
                name: ServiceHealth(succeeded_at=success, failing_since=failure, retried_at=retried_at, streak=streak)
                for name, success, failure, retried_at, streak in merged
            }

    def outages(self, began_before: datetime) -> Mapping[str, Outage]:
        return {
            name: Outage(since=since, jobs=jobs, order_id=order_id, error=error)
            for name, since in self._database.rows(_SQL["failing_services"], {"before": began_before})
            for jobs, order_id, error in self._database.rows(_SQL["failed_jobs"], filter_arguments(jobs_calling(name)))
        }

    def count_waiting(self, steps: Sequence[Step], limit: int) -> int:
        rows = self._database.rows(_SQL["waiting"], {**filter_arguments(steps), "limit": limit})
        return int(rows[0][0]) if rows else 0

    def expedite_rate_limited(self, steps: Sequence[Step]) -> None:
        self._database.execute(_SQL["expedite_rate_limited"], filter_arguments(steps))

    def transitions(self, dependency: str | None = None, limit: int = 100) -> Sequence[Transition]:
        rows = self._database.rows(_SQL["transitions"], {"dependency": dependency, "limit": limit})
        return [
            Transition(
                dependency=name, at=at, before=State(before), after=State(after), why=reason, who=actor, process=process
            )
            for name, at, before, after, reason, actor, process in rows
        ]


def _breaker_from_row(row: Mapping[str, Any]) -> Breaker:
    values = {name: row[name] for name in _COLUMNS}
    permits = zip(row["permit_ids"], row["permit_holders"], row["permit_expiries"], strict=True)
    return Breaker(
        **{**values, "state": State(values["state"])},
        permits=tuple(Permit(id=number, holder=holder, expires_at=until) for number, holder, until in permits),
    )


def _arguments(breaker: Breaker) -> dict[str, Any]:
    return {
        **{name: getattr(breaker, name) for name in _COLUMNS},
        "why": _sanitize(breaker.why),
        "permit_ids": [permit.id for permit in breaker.permits],
        "permit_holders": [_sanitize(permit.holder) for permit in breaker.permits],
        "permit_expiries": [permit.expires_at for permit in breaker.permits],
    }


def _transition_arguments(dependency: str, changes: Sequence[Changed], process: str) -> dict[str, Any]:
    rows = [(change.before, change.after, _sanitize(change.why), _sanitize(change.who)) for change in changes]
    columns = column_arrays(rows, "befores", "afters", "whys", "whos")
    return {"dependency": dependency, "process": _sanitize(process), **columns}


def _sanitize(text: str) -> str:
    """Escape and truncate text from an external service so that it can always be stored."""
    return "".join(c if c.isprintable() else c.encode("unicode_escape").decode() for c in text)[:_TEXT_LIMIT]
