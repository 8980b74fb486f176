"""Structured logging with structlog, including records from standard library loggers.

Output is formatted text on a terminal and JSON lines otherwise. Only allowlisted field names are logged, which keeps
payloads out of the log. Field values are truncated and escaped, so a value cannot inject a fake log line or a terminal
escape sequence. Tracebacks omit local variables.

A retry loop logs with `throttle=True`, so that an outage does not flood the log.
"""

import logging
import sys
import time
from collections.abc import Callable, MutableMapping
from typing import Any, Literal, TextIO

import structlog

from orderwright.application.diagnostics.trace_context import current_traceparent, parse_traceparent
from orderwright.domain.id_encoding import decode_id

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
        "shop", "shop_order_id", "action", "detail", "roles", "throttle",
    }
)  # fmt: skip
ID_KEYS = frozenset({"order_id", "correlation_id"})
"""Log keys that hold encoded IDs, which are decoded for output."""
VALUE_LIMIT = 1000
TRACEBACK_LIMIT = 20_000
THROTTLE_S = 60.0
THROTTLED_LOGGERS = frozenset({"psycopg.pool"})


def configure(
    *, pretty: bool, level: Literal["debug", "info", "warning", "error"], stream: TextIO | None = None
) -> None:
    """Set up logging for this process. `stream` defaults to standard error."""
    out = stream or sys.stderr
    shared: list[Any] = [
        Throttle(),
        structlog.contextvars.merge_contextvars,
        structlog.processors.add_log_level,
        structlog.processors.TimeStamper(fmt="iso", utc=True),
        structlog.processors.format_exc_info,
        _add_trace_ids,
        _drop_unlisted_keys,
        _sanitize,
    ]
    renderer: Any = (
        structlog.dev.ConsoleRenderer(colors=out.isatty(), exception_formatter=structlog.dev.plain_traceback)
        if pretty
        else structlog.processors.JSONRenderer()
    )
    structlog.configure(
        processors=[*shared, renderer],
        wrapper_class=structlog.make_filtering_bound_logger(getattr(logging, level.upper())),
        logger_factory=structlog.WriteLoggerFactory(file=out),  # one write per line: processes can share the stream
        cache_logger_on_first_use=True,
    )
    root = logging.getLogger()
    root.handlers[:] = [_StructlogHandler()]
    root.setLevel(max(logging.WARNING, getattr(logging, level.upper())))


class Throttle:
    """A processor that passes an entry with `throttle=True` once per `THROTTLE_S` for each text, name and reason."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._quiet_until: dict[tuple[str, ...], float] = {}  # replaced, never changed, because any thread can log

    def __call__(self, _: object, __: str, entry: MutableMapping[str, Any]) -> MutableMapping[str, Any]:
        if not entry.pop("throttle", False):
            return entry
        now = self._clock()
        key = tuple(str(entry.get(field)) for field in ("event", "name", "reason"))
        if now < self._quiet_until.get(key, now):
            raise structlog.DropEvent
        unexpired = {other: until for other, until in self._quiet_until.items() if until > now}
        self._quiet_until = unexpired | {key: now + THROTTLE_S}
        return entry


class _StructlogHandler(logging.Handler):
    """Forward standard library log records to structlog."""

    def emit(self, record: logging.LogRecord) -> None:
        try:
            message = record.getMessage()
        except Exception:  # noqa: BLE001 - a malformed log call must not break the caller
            message = str(record.msg)
        throttle = record.name in THROTTLED_LOGGERS or getattr(record, "throttle", False)
        structlog.get_logger().log(
            record.levelno, message, logger=record.name, exc_info=record.exc_info, throttle=throttle
        )


def _add_trace_ids(_: object, __: str, entry: MutableMapping[str, Any]) -> MutableMapping[str, Any]:
    """Add the IDs from the entry's `traceparent` or the current one, so that log viewers can link to the trace."""
    if traceparent := parse_traceparent(entry.pop("traceparent", "")) or current_traceparent():
        entry["trace_id"], entry["span_id"] = traceparent.split("-")[1:3]
    return entry


def _drop_unlisted_keys(_: object, __: str, entry: MutableMapping[str, Any]) -> MutableMapping[str, Any]:
    return {key: value for key, value in entry.items() if key in ALLOWED}


def _sanitize(_: object, __: str, entry: MutableMapping[str, Any]) -> MutableMapping[str, Any]:
    for key, value in entry.items():
        if key == "exception" and isinstance(value, str):
            entry[key] = "\n".join(printable(line) for line in value[-TRACEBACK_LIMIT:].split("\n"))
        elif isinstance(value, str):
            entry[key] = printable((decode_id(value) if key in ID_KEYS else value)[:VALUE_LIMIT])
        elif isinstance(value, (list, tuple)):
            entry[key] = [printable(str(item)[:VALUE_LIMIT]) for item in value[:50]]
    return entry


def printable(text: str) -> str:
    """Escape control and bidirectional characters, which could manipulate a terminal or mislead a reader."""
    if text.isascii() and text.isprintable():
        return text
    return "".join(c if c.isprintable() else c.encode("unicode_escape").decode() for c in text)
