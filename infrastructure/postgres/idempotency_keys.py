"""Stores the results of recent API requests by idempotency key, so that a retry returns the original result."""

from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.queries import load

_SQL = load("idempotency_keys")


class PostgresIdempotencyKeys:
    """Implements `IdempotencyKeys`. Each claim also deletes expired keys. Thread-safe."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def claim(self, key: bytes, fingerprint: bytes) -> tuple[bytes, bytes | None]:
        [(first_fingerprint, result)] = self._database.rows(_SQL["claim"], {"key": key, "fingerprint": fingerprint})
        return first_fingerprint, result

    def complete(self, key: bytes, fingerprint: bytes, result: bytes) -> None:
        self._database.execute(_SQL["complete"], {"key": key, "fingerprint": fingerprint, "result": result})

    def release(self, key: bytes) -> None:
        self._database.execute(_SQL["release"], {"key": key})
