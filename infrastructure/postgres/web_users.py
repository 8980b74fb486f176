"""Stores the dashboard's users, sessions and login attempts in PostgreSQL.

This module also records which users have accessed customers' personal data.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from orderwright.domain.redaction import redact_repr
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.queries import load

_SQL = load("web_users")


@redact_repr("password")
class WebUser(NamedTuple):
    """A dashboard user. `password` is a hash, or None if a proxy authenticates the user."""

    name: str
    role: str
    password: str | None


class ListedUser(NamedTuple):
    """A user without the password hash."""

    name: str
    role: str
    has_password: bool
    made_at: datetime


class DataAccessRecord(NamedTuple):
    """A log entry for one access to personal data."""

    at: datetime
    who: str
    what: str


class WebUsers:
    """The dashboard's user store. Thread-safe. Any method may raise `StoreUnavailable`."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def add(self, name: str, role: str, password: str | None) -> bool:
        """Add a user, and discard earlier sign-in attempts with that name. Return False if the name is taken."""
        is_added = self._execute("add", name=name, role=role, password=password)
        if is_added:
            self._execute("end_user_lockout", name=name)
        return is_added

    def remove(self, name: str) -> bool:
        """Delete a user and end their sessions. Return False if the user does not exist."""
        return self._execute("remove", name=name)

    def set_password(self, name: str, password: str) -> bool:
        """Set the password hash, and end the user's sessions and lockout. Return False if the user does not exist."""
        exists = self._execute("set_password", name=name, password=password)
        if exists:
            self._execute("end_user_lockout", name=name)
        return exists

    def set_role(self, name: str, role: str) -> bool:
        """Set the role, effective from the next request. Return False if the user does not exist."""
        return self._execute("set_role", name=name, role=role)

    def find(self, name: str) -> WebUser | None:
        return next((WebUser(*row) for row in self._rows("find", name=name)), None)

    def all(self) -> list[ListedUser]:
        """Return all users, sorted by name."""
        return [ListedUser(*row) for row in self._rows("all")]

    def is_empty(self) -> bool:
        return bool(self._rows("is_empty")[0][0])

    def create_session(self, token: bytes, name: str) -> None:
        """Create a session and delete expired ones."""
        self._execute("delete_expired")
        self._execute("create_session", token=token, name=name)

    def delete_session(self, token: bytes) -> None:
        """Sign out."""
        self._execute("delete_session", token=token)

    def delete_all_sessions(self) -> int:
        """Sign everyone out. Return the number of sessions, which can include expired ones."""
        return self._database.execute(_SQL["delete_all_sessions"])

    def session(self, token: bytes, *, record_activity: bool = True) -> WebUser | None:
        """Return the user of a valid session. By default, also record activity, at most once a minute."""
        for name, role, needs_refresh in self._rows("session", token=token):
            if needs_refresh and record_activity:
                self._execute("record_activity", token=token)
            return WebUser(name, role, None)
        return None

    def record_login_attempt(self, who: str, window: timedelta = timedelta(minutes=15)) -> int:
        """Record a login attempt and return the count for the current window. Call before checking the password."""
        return int(self._rows("record_login_attempt", who=who, window=window)[0][0])

    def discount_login_attempt(self, who: str) -> None:
        """Remove one attempt from the count, because it succeeded."""
        self._execute("discount_login_attempt", who=who)

    def reset_login_attempts(self, who: str) -> None:
        """Reset the count of login attempts."""
        self._execute("reset_login_attempts", who=who)

    def login_attempts(self, who: str) -> int:
        """Return the count for the current window."""
        return int(self._rows("login_attempts", who=who)[0][0])

    def lift_lockout(self, who: str, attempts: int, *, actor: str, entry: str) -> bool:
        """Reset a count of at least `attempts` and log `entry`, in one transaction. Return False if it is lower."""
        return self._execute("lift_lockout", who=who, attempts=attempts, actor=actor, entry=entry)

    def can_log_data_access(self) -> bool:
        """Return False for a read-only database role."""
        return bool(self._rows("can_log_data_access")[0][0])

    def log_data_access(self, who: str, whats: Sequence[str]) -> None:
        """Log a user's access to personal data."""
        self._execute("log_data_access", who=who, whats=list(whats))

    def data_access_log(self, limit: int) -> list[DataAccessRecord]:
        """Return the access log, newest first."""
        return [DataAccessRecord(*row) for row in self._rows("data_access_log", limit=limit)]

    def _execute(self, statement: str, /, **arguments: Any) -> bool:  # noqa: ANN401 - columns
        return self._database.execute(_SQL[statement], arguments) > 0

    def _rows(self, statement: str, /, **arguments: Any) -> list[tuple[Any, ...]]:  # noqa: ANN401 - columns
        return self._database.rows(_SQL[statement], arguments)
