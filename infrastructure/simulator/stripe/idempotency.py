"""Idempotency keys for the fake Stripe server (docs.stripe.com/api/idempotent_requests).

The server stores its first response to each key for 24 hours, even if that response is an error.
"""

from dataclasses import dataclass, replace

from orderwright.infrastructure.simulator.stripe.errors import ApiError
from orderwright.infrastructure.simulator.stripe.settings import DAY_S


@dataclass(frozen=True, slots=True, kw_only=True)
class Reply:
    """An HTTP response. If `lost` is set, the server closes the connection instead of sending it."""

    status: int
    body: bytes
    headers: tuple[tuple[str, str], ...] = ()
    lost: bool = False


@dataclass(slots=True)
class _Entry:
    """A stored request. `reply` is None while the request is in progress."""

    fingerprint: str
    created_at: float
    reply: Reply | None = None


class IdempotencyStore:
    def __init__(self) -> None:
        self._entries: dict[str, _Entry] = {}

    def begin(self, key: str, fingerprint: str, now: float) -> Reply | None:
        """Return the stored response for this key, or reserve the key and return None if it is new."""
        entry = self._entries.get(key)
        if entry is None or now >= entry.created_at + DAY_S:
            self._entries[key] = _Entry(fingerprint, now)
            return None
        if entry.fingerprint != fingerprint:
            message = f"Idempotency key '{key}' was already used with different parameters. Use a new key."
            raise ApiError(400, "idempotency_error", message)
        if entry.reply is None:
            message = "Another request with this idempotency key is in progress."
            raise ApiError(409, "invalid_request_error", message, code="idempotency_key_in_use")
        return replace(entry.reply, headers=(*entry.reply.headers, ("Idempotent-Replayed", "true")))

    def end(self, key: str, reply: Reply | None) -> None:
        """Store the response. None releases the key, because execution never started."""
        if reply is None:
            del self._entries[key]
        else:
            self._entries[key].reply = reply
