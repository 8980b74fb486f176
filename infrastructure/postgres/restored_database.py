"""Repairs and reports what a restore rolls back outside the event log: counters, logins and credentials."""

from datetime import datetime
from typing import NamedTuple

from orderwright.domain.redaction import redact_repr
from orderwright.infrastructure.postgres.api_tokens import ApiToken, ApiTokens
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.postgres.web_users import ListedUser, WebUsers


@redact_repr("url")
class WebhookCredential(NamedTuple):
    """An outgoing webhook endpoint. `secret_set_at` is None if the audit log has no entry for its secret."""

    id: int
    url: str
    enabled: bool
    secret_set_at: datetime | None


class Credentials(NamedTuple):
    """Everyone who can sign in, call the API or receive webhooks. Contains no secrets."""

    users: list[ListedUser]
    tokens: list[ApiToken]
    endpoints: list[WebhookCredential]


def advance_counters(database: Database) -> None:
    """Move fencing tokens, lease owner IDs, the settings version and the webhook sequence past all lost values.

    Safe to repeat, also while other processes run. Needs the writer role. Raises `StoreUnavailable`.
    """
    database.execute("SELECT advance_counters()")


def list_credentials(database: Database) -> Credentials:
    """Return the dashboard users, the active API tokens and the webhook endpoints. Raises `StoreUnavailable`."""
    endpoints = [WebhookCredential(*row) for row in database.rows(load("outgoing_webhooks")["credentials"])]
    tokens = [token for token in ApiTokens(database).all() if token.revoked_at is None]
    return Credentials(WebUsers(database).all(), tokens, endpoints)
