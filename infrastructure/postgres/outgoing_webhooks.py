"""PostgreSQL storage for outgoing webhooks: the registered endpoints and the status of each webhook delivery."""

from collections.abc import Sequence
from datetime import timedelta
from typing import Any

from msgspec import json

from orderwright.application.pipeline.ports import outgoing_webhooks as port
from orderwright.application.pipeline.ports.event_feed import Guard
from orderwright.domain.errors import CommandRefused
from orderwright.domain.personal import Sealed
from orderwright.infrastructure.postgres.append_notifier import wake_listeners
from orderwright.infrastructure.postgres.database import Connection, Database, transaction
from orderwright.infrastructure.postgres.queries import load

_SQL = load("outgoing_webhooks")
_AUDIT = load("web_users")["log_data_access"]
_DETECT_TIMELINE_CHANGE = load("job_queue")["detect_timeline_change"]


class PostgresOutgoingWebhooks:
    """Implements `OutgoingWebhookStore`. Thread-safe."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def add(self, url: str, events: Sequence[str], secret: Sealed, actor: str) -> int | None:
        return self._change("add", actor, "added", url=url, events=list(events), secret=_to_json(secret))

    def update(self, endpoint: int, url: str, events: Sequence[str], actor: str) -> bool:
        return self._change("update", actor, "changed", endpoint=endpoint, url=url, events=list(events)) is not None

    def remove(self, endpoint: int, actor: str) -> None:
        self._change("remove", actor, "removed", endpoint=endpoint)

    def set_enabled(self, endpoint: int, actor: str, *, enabled: bool) -> None:
        self._change("set_enabled", actor, "enabled" if enabled else "disabled", endpoint=endpoint, enabled=enabled)

    def rotate_secret(self, endpoint: int, secret: Sealed, overlap: timedelta, actor: str) -> None:
        action = "rotated the secret of"
        self._change("rotate_secret", actor, action, endpoint=endpoint, secret=_to_json(secret), overlap=overlap)

    def endpoints(self) -> Sequence[port.Endpoint]:
        return [
            port.Endpoint(key, url, events, enabled, name, [json.decode(text, type=Sealed) for text in secrets if text])
            for key, url, events, enabled, name, *secrets in self._query("endpoints")
        ]

    def statuses(self) -> Sequence[port.EndpointStatus]:
        return [port.EndpointStatus(*row) for row in self._query("statuses")]

    def sequence_offset(self) -> int:
        with self._database.connection() as connection:
            # Behind a pooler, a lease can outlive a failover, so no process may have detected the new timeline yet.
            connection.execute(_DETECT_TIMELINE_CHANGE)
            return int(_execute(connection, "sequence_offset")[0][0])

    def enqueue(
        self,
        endpoint: int,
        messages: Sequence[port.Message],
        guard: Guard,
        *,
        set_aside: Sequence[port.SetAsideOrder],
        resumed: Sequence[str],
    ) -> None:
        with self._database.connection() as connection, transaction(connection):
            guard(connection)
            _execute(connection, "enqueue", endpoint=endpoint, rows=_to_json(messages))
            if set_aside or resumed:
                _execute(connection, "set_aside", endpoint=endpoint, rows=_to_json(set_aside), resumed=list(resumed))

    def set_aside_orders(self, endpoint: int) -> Sequence[port.SetAsideOrder]:
        return [port.SetAsideOrder(*row) for row in self._query("set_aside_orders", endpoint=endpoint)]

    def count_pending(self, endpoint: int) -> int:
        return int(self._query("count_pending", endpoint=endpoint)[0][0])

    def due(self, endpoint: int, limit: int, *, newest_first: bool) -> Sequence[port.Delivery]:
        rows = self._query("due", endpoint=endpoint, limit=limit, newest_first=newest_first)
        return [port.Delivery(*row) for row in rows]

    def record(self, attempts: Sequence[port.Attempt], guard: Guard) -> None:
        ids = [attempt.id for attempt in attempts]  # their range keeps the planner from scanning the whole history
        with self._database.connection() as connection, transaction(connection):
            guard(connection)
            _execute(connection, "record", rows=_to_json(attempts), first=min(ids), last=max(ids))

    def record_health(self, endpoint: int, breaker: str, last_error: str) -> None:
        self._query("record_health", endpoint=endpoint, breaker=breaker, last_error=last_error)

    def deliveries(
        self, *, endpoint: int | None, state: str | None, subject: str | None, limit: int
    ) -> Sequence[port.Delivery]:
        rows = self._query("deliveries", endpoint=endpoint, state=state, subject=subject, limit=limit)
        return [port.Delivery(*row) for row in rows]

    def resend(self, ids: Sequence[int], actor: str) -> None:
        with self._database.connection() as connection, transaction(connection):
            found = {key for (key,) in _execute(connection, "resend", ids=list(ids))}
            if missing := set(ids) - found:
                raise CommandRefused(
                    f"there is no webhook delivery {min(missing)}; see `orderwright webhooks deliveries`"
                )
            connection.execute(_AUDIT, {"who": actor, "whats": [f"resent webhook delivery {key}" for key in found]})
            wake_listeners(connection)

    def prune(self, endpoint: int, max_age: timedelta, max_count: int) -> None:
        self._query("prune", endpoint=endpoint, max_age=max_age, max_count=max_count)

    def _change(self, name: str, actor: str, action: str, **arguments: object) -> int | None:
        """Change an endpoint and write the audit record. Return its ID, or None if nothing changed."""
        with self._database.connection() as connection, transaction(connection):
            for (endpoint,) in _execute(connection, name, **arguments):
                connection.execute(_AUDIT, {"who": actor, "whats": [f"{action} webhook endpoint {endpoint}"]})
                wake_listeners(connection)
                return int(endpoint)
        return None

    def _query(self, name: str, **arguments: object) -> list[tuple[Any, ...]]:
        with self._database.connection() as connection:
            return _execute(connection, name, **arguments)


def _execute(connection: Connection, name: str, **arguments: object) -> list[tuple[Any, ...]]:
    # Not prepared, because a plan made for an empty table becomes slow as the history grows.
    cursor = connection.execute(_SQL[name], {"queue": port.WEBHOOK_QUEUE, **arguments}, binary=True, prepare=False)
    return cursor.fetchall() if cursor.description else []


def _to_json(value: object) -> str:
    return json.encode(value).decode()
