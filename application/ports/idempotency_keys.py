"""Interface for storing the results of API requests by idempotency key, so that clients can retry safely."""

from typing import Protocol


class IdempotencyKeys(Protocol):
    """Stores the fingerprint and result of a request for 24 hours. Every method may raise `StoreUnavailable`."""

    def contains(self, key: bytes) -> bool:
        """Return whether the key is stored and has not expired."""

    def claim(self, key: bytes, fingerprint: bytes) -> tuple[bytes, bytes | None]:
        """Store the fingerprint if the key is unused. Return the stored fingerprint and result."""

    def complete(self, key: bytes, fingerprint: bytes, result: bytes) -> None:
        """Store the result, unless the key already has one."""

    def release(self, key: bytes) -> None:
        """Delete the key, unless it has a result."""
