"""What outside services told us by themselves, until all was done that follows from it."""

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from datetime import timedelta
from typing import Any

from msgspec.structs import asdict

from orderwright.application.ports.webhooks import Tally, WebhookEvent
from orderwright.domain.process.runs import Step
from orderwright.infrastructure.postgres.database import Connection, transaction
from orderwright.infrastructure.postgres.queries import load

_SQL = load("hints")
_LONGEST = 500


class PostgresWebhookInbox:
    def __init__(self, connection: Callable[[], AbstractContextManager[Connection]]) -> None:
        self._connection = connection

    def keep(self, hint: WebhookEvent) -> bool:
        """True if it is new."""
        with self._connection() as connection:
            return connection.execute(_SQL["keep"], asdict(hint)).rowcount == 1

    def take(self, limit: int) -> Sequence[tuple[WebhookEvent, int]]:
        """Some that are due, each with how often it was taken."""
        with self._connection() as connection:
            rows = connection.execute(_SQL["take"], {"limit": limit}).fetchall()
        names = WebhookEvent.__struct_fields__
        return [(WebhookEvent(**dict(zip(names, row, strict=False))), row[-1]) for row in rows]

    def settle(self, hint: WebhookEvent, *, order_id: str = "", trouble: str = "") -> None:
        """All was done that follows from it, or will never be."""
        self._note("settle", hint, trouble, order_id=order_id or hint.order_id)

    def put_off(self, hint: WebhookEvent, pause: timedelta, trouble: str) -> None:
        self._note("put_off", hint, trouble, pause=pause)

    def forget(self) -> int:
        """Remove what is old."""
        with self._connection() as connection:
            return connection.execute(_SQL["forget"], {}).rowcount

    def hasten(self, order_id: str, steps: Sequence[Step], part: int | None) -> tuple[Sequence[Step], bool]:
        """What waits for an answer of the outside asks again now. True: something is asking at this moment, and may hear the old answer."""
        wanted = {"order": order_id, "steps": list(steps), "part": part}
        with self._connection() as connection, transaction(connection):
            hastened = [Step(step) for (step,) in connection.execute(_SQL["hasten"], wanted)]
            [(is_asking,)] = connection.execute(_SQL["is_asking"], wanted).fetchall()
        return hastened, bool(is_asking)

    def tally(self) -> Tally:
        with self._connection() as connection:
            [row] = connection.execute(_SQL["tally"]).fetchall()
        return Tally(*row)

    def disputes(self, limit: int) -> Sequence[tuple[str, str]]:
        """Those that are not closed: what the gateway calls each, and the order."""
        with self._connection() as connection:
            return connection.execute(_SQL["disputes"], {"limit": limit}).fetchall()

    def _note(self, name: str, hint: WebhookEvent, trouble: str, **more: Any) -> None:  # noqa: ANN401 - columns
        known = {"service": hint.service, "id": hint.id, "trouble": trouble[:_LONGEST].replace("\0", "")}
        with self._connection() as connection:
            connection.execute(_SQL[name], known | more)
