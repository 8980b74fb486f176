"""Idempotency keys as Stripe remembers them: for 24 hours, with the first answer, be it an error (docs.stripe.com/api/idempotent_requests)."""

from dataclasses import dataclass, replace

from orderwright.infrastructure.simulator.stripe.behaviour import DAY_S
from orderwright.infrastructure.simulator.stripe.errors import Refusal


@dataclass(frozen=True, slots=True, kw_only=True)
class Reply:
    """`lost`: the connection ends instead."""

    status: int
    body: bytes
    headers: tuple[tuple[str, str], ...] = ()
    lost: bool = False


@dataclass(slots=True)
class _Entry:
    """`reply` is None while the first request still runs."""

    asked: str
    since: float
    reply: Reply | None = None


class IdempotencyStore:
    def __init__(self) -> None:
        self._entries: dict[str, _Entry] = {}

    def begin(self, key: str, asked: str, now: float) -> Reply | None:
        """The answer of the first request with this key; None if this is the first."""
        entry = self._entries.get(key)
        if entry is None or now >= entry.since + DAY_S:
            self._entries[key] = _Entry(asked, now)
            return None
        if entry.asked != asked:
            message = f"Keys are for repeats with the same parameters; try another key than '{key}'."
            raise Refusal(400, "idempotency_error", message)
        if entry.reply is None:
            message = "Another request with this idempotency key is in progress."
            raise Refusal(409, "invalid_request_error", message, code="idempotency_key_in_use")
        return replace(entry.reply, headers=(*entry.reply.headers, ("Idempotent-Replayed", "true")))

    def end(self, key: str, reply: Reply | None) -> None:
        """None: nothing had begun, so the key is free."""
        if reply is None:
            del self._entries[key]
        else:
            self._entries[key].reply = reply
