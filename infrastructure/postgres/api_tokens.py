"""Creates, verifies and revokes the bearer tokens of the HTTP API.

PostgreSQL stores only a token's SHA-256 hash. A slow password hash such as bcrypt is unnecessary, because a token has
256 random bits and cannot be guessed.
"""

import re
import secrets
from collections.abc import Iterable, Sequence
from datetime import datetime
from hashlib import sha256
from typing import NamedTuple

from orderwright.application.support.concurrency.call_batching import CallBatcher
from orderwright.domain.errors import CommandRefused, NotFound
from orderwright.infrastructure.postgres.database import Database, fetch_all
from orderwright.infrastructure.postgres.queries import load

_SQL = load("api_tokens")
_SECRET = re.compile(r"ow_[0-9a-f]{64}")


class ApiToken(NamedTuple):
    """A token without its secret. `last_used_at` is updated at most once a minute."""

    name: str
    scopes: list[str]
    created_at: datetime
    last_used_at: datetime | None
    revoked_at: datetime | None


class ApiTokens:
    """The token store. Thread-safe. Any method may raise `StoreUnavailable`."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._find = CallBatcher(self._find_all)

    def create(self, name: str, scopes: Iterable[str], *, actor: str) -> str:
        """Create a token and return its secret. Raises `CommandRefused` if the name was ever used."""
        secret = f"ow_{secrets.token_hex(32)}"
        arguments = {"name": name, "sha256": _hash(secret), "scopes": sorted(set(map(str, scopes))), "actor": actor}
        if not self._database.execute(_SQL["create"], arguments):
            raise CommandRefused(f"the name {name} is already used by an active or revoked token; choose another name")
        return secret

    def revoke(self, name: str, *, actor: str) -> None:
        """Revoke a token. Raises `NotFound`."""
        if not self._database.execute(_SQL["revoke"], {"name": name, "actor": actor}):
            raise NotFound(f"there is no token {name}; see `orderwright tokens list`")

    def all(self) -> list[ApiToken]:
        """Return all tokens, sorted by name."""
        return [ApiToken(*row) for row in self._database.rows(_SQL["all"])]

    def authenticate(self, secret: str) -> ApiToken | None:
        """Return the active token with this secret, if there is one, and record its use."""
        return self._find(_hash(secret)) if _SECRET.fullmatch(secret) else None

    def _find_all(self, hashes: Sequence[bytes]) -> list[ApiToken | None]:
        """Look up each distinct token once. A cache would accept a token after its revocation."""
        with self._database.connection() as connection:
            rows = {key: fetch_all(connection, _SQL["authenticate"], {"sha256": key}) for key in set(hashes)}
        return [ApiToken(*rows[key][0]) if rows[key] else None for key in hashes]


def _hash(secret: str) -> bytes:
    return sha256(secret.encode()).digest()
