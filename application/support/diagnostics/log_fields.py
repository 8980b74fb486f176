"""What Orderwright's own log entries may contain, and how often they may repeat.

Only allowlisted field names are logged, which keeps payloads out of the log. Values are truncated and escaped, so a value
cannot inject a fake log line or a terminal escape sequence.
"""

import time
from collections.abc import Callable
from typing import Any

from orderwright.domain.id_encoding import decode_id

Entry = dict[str, Any]

ALLOWED = frozenset(
    {
        "event", "level", "timestamp", "logger", "exception", "exc_info", "trace_id", "span_id",
        "order_id", "correlation_id", "causation_id", "event_id", "message_id", "run", "runs", "step", "worker",
        "holder", "epoch", "attempt", "attempts", "reason", "failures", "orders", "events", "batches", "conflicts",
        "fenced", "dead", "swept", "wake_ups", "queue", "size", "sha256", "position", "projection", "name", "port",
        "url", "pid", "path", "count", "seconds", "accepted", "refused", "already_known", "read", "signal", "version",
        "role", "lag_events", "state", "requests", "queues", "calls", "open_connections", "ledger", "seed",
        "dependency", "before", "after", "who", "elapsed_s", "thread", "lost", "lease", "letter",
        "setting", "advice", "file", "changed", "kept", "seen", "found", "why", "service", "hint", "kind", "subject",
        "shop", "shop_order_id", "action", "detail", "roles", "throttle", "subscription",
    }
)  # fmt: skip
ID_KEYS = frozenset({"order_id", "correlation_id"})
"""Log keys that hold encoded IDs, which are decoded for output."""
VALUE_LIMIT = 1000
TRACEBACK_LIMIT = 20_000
THROTTLE_S = 60.0


def allowed_fields(entry: Entry) -> Entry:
    """Return the entry's allowlisted fields, truncated and escaped."""
    return {key: _sanitize(key, value) for key, value in entry.items() if key in ALLOWED}


def printable(text: str) -> str:
    """Escape control and bidirectional characters, which could manipulate a terminal or mislead a reader."""
    if text.isascii() and text.isprintable():
        return text
    return "".join(c if c.isprintable() else c.encode("unicode_escape").decode() for c in text)


def printable_traceback(text: str) -> str:
    return "\n".join(printable(line) for line in text[-TRACEBACK_LIMIT:].split("\n"))


class Throttle:
    """Passes an entry with `throttle=True` once per `THROTTLE_S` for each text, name and reason."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._quiet_until: dict[tuple[str, ...], float] = {}  # replaced, never changed, because any thread can log

    def allows(self, entry: Entry) -> bool:
        """Remove the entry's `throttle` field, and return whether to log the entry."""
        if not entry.pop("throttle", False):
            return True
        now = self._clock()
        key = tuple(str(entry.get(field)) for field in ("event", "name", "reason"))
        if now < self._quiet_until.get(key, now):
            return False
        unexpired = {other: until for other, until in self._quiet_until.items() if until > now}
        self._quiet_until = unexpired | {key: now + THROTTLE_S}
        return True


def _sanitize(key: str, value: object) -> object:
    if key == "exception" and isinstance(value, str):
        return printable_traceback(value)
    if isinstance(value, str):
        return printable((decode_id(value) if key in ID_KEYS else value)[:VALUE_LIMIT])
    if isinstance(value, (list, tuple)):
        return [printable(str(item)[:VALUE_LIMIT]) for item in value[:50]]
    return value
