"""Who may open the pages, on Postgres: users, sessions, tries to sign in, and whose data was opened by whom."""

from collections.abc import Sequence
from datetime import datetime
from typing import Any, NamedTuple

from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.queries import load

_SQL = load("web_users")


class WebUser(NamedTuple):
    """`password` is its hash; None: a proxy signs him in."""

    name: str
    role: str
    password: str | None


class ListedUser(NamedTuple):
    """A user as others may see him."""

    name: str
    role: str
    has_password: bool
    made_at: datetime


class DataAccessRecord(NamedTuple):
    """Somebody has opened personal data."""

    at: datetime
    who: str
    what: str


class WebUsers:
    """Thread-safe. Everything may raise `StoreUnavailable`."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def add(self, name: str, role: str, password: str | None) -> bool:
        """False if there is one of that name."""
        return self._change("add", name=name, role=role, password=password)

    def remove(self, name: str) -> bool:
        """He is signed out as well. False if there is none of that name, here and below."""
        return self._change("remove", name=name)

    def set_password(self, name: str, password: str) -> bool:
        """Whoever is signed in under that name is signed out."""
        return self._change("set_password", name=name, password=password)

    def set_role(self, name: str, role: str) -> bool:
        """It holds from the next request on."""
        return self._change("set_role", name=name, role=role)

    def find(self, name: str) -> WebUser | None:
        """The user of that name."""
        return next((WebUser(*row) for row in self._rows("find", name=name)), None)

    def all(self) -> list[ListedUser]:
        """Everybody, by name."""
        return [ListedUser(*row) for row in self._rows("all")]

    def is_empty(self) -> bool:
        """There is no user yet."""
        return bool(self._rows("is_empty")[0][0])

    def begin(self, token: bytes, name: str) -> None:
        """A session; what has ended is cleared away."""
        self._change("tidy")
        self._change("begin", token=token, name=name)

    def end(self, token: bytes) -> None:
        """Sign out."""
        self._change("end", token=token)

    def session(self, token: bytes, *, is_seen: bool = True) -> WebUser | None:
        """Whose it is, if it is in force. `is_seen`: he is there, which is written once a minute at most."""
        for name, role, is_old in self._rows("session", token=token):
            if is_old and is_seen:
                self._change("seen", token=token)
            return WebUser(name, role, None)
        return None

    def count_try(self, who: str) -> int:
        """The how manieth it is within a quarter of an hour; counted before the password is looked at."""
        return int(self._rows("try", who=who)[0][0])

    def forgive(self, who: str) -> None:
        """Nothing is held against him any more."""
        self._change("forgive", who=who)

    def note_openings(self, who: str, whats: Sequence[str]) -> None:
        """Record whose personal data he opened."""
        self._change("opened", who=who, whats=list(whats))

    def openings(self, limit: int) -> list[DataAccessRecord]:
        """What was recorded, the latest first."""
        return [DataAccessRecord(*row) for row in self._rows("openings", limit=limit)]

    def _change(self, statement: str, /, **arguments: Any) -> bool:  # noqa: ANN401 - columns
        with self._database.connection() as connection:
            return connection.execute(_SQL[statement], arguments).rowcount > 0

    def _rows(self, statement: str, /, **arguments: Any) -> list[tuple[Any, ...]]:  # noqa: ANN401 - columns
        with self._database.connection() as connection:
            return connection.execute(_SQL[statement], arguments).fetchall()
