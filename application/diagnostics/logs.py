"""Structured logging with structlog, including records from standard library loggers.

Output is formatted text on a terminal and JSON lines otherwise. Only allowlisted field names are logged, which keeps
payloads out of the log. Field values are truncated and escaped, so a value cannot inject a fake log line or a terminal
escape sequence. Tracebacks omit local variables.

The shop's own code logs at the configured level, with its `extra` fields. Libraries log only warnings and errors, because
their other records can contain credentials and payloads. A record's source file tells the two apart: no list of names
could cover the libraries that a shop installs.

A retry loop logs with `throttle=True`, so that an outage does not flood the log.
"""

import logging
import site
import sys
import time
from collections.abc import Callable, MutableMapping
from datetime import date
from decimal import Decimal
from functools import lru_cache
from pathlib import PurePath
from typing import Any, Literal, TextIO
from uuid import UUID

import structlog

from orderwright.application.diagnostics.log_policy import log_messages, shop_packages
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
        "shop", "shop_order_id", "action", "detail", "roles", "throttle", "extra",
    }
)  # fmt: skip
ID_KEYS = frozenset({"order_id", "correlation_id"})
"""Log keys that hold encoded IDs, which are decoded for output."""
VALUE_LIMIT = 1000
TRACEBACK_LIMIT = 20_000
THROTTLE_S = 60.0
THROTTLED_LOGGERS = frozenset({"psycopg.pool"})
_LEVELS = (logging.CRITICAL, logging.ERROR, logging.WARNING, logging.INFO)
_RECORD_ATTRIBUTES = frozenset({*vars(logging.makeLogRecord({})), "message", "asctime", "throttle"})


def configure(
    *,
    pretty: bool,
    level: Literal["debug", "info", "warning", "error"],
    stream: TextIO | None = None,
    is_development: bool = False,
) -> None:
    """Set up logging for this process. `stream` defaults to standard error.

    With `is_development`, the log shows the messages of exceptions from the shop's code and from services.
    """
    if is_development:
        log_messages.set()
    else:
        log_messages.clear()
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
    root.setLevel(level.upper())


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
        package = _installed_package(record.pathname)
        is_library = package is not None and package not in shop_packages
        if is_library and record.levelno < logging.WARNING and not _has_own_level(record.name):
            return
        try:
            message = record.getMessage()
        except Exception:  # noqa: BLE001 - a malformed log call must not break the caller
            message = str(record.msg)
        throttle = record.name in THROTTLED_LOGGERS or getattr(record, "throttle", False)
        fields = {"logger": record.name, "exc_info": record.exc_info, "throttle": throttle}
        extra = {} if is_library else _extra_fields(record)
        if extra:
            fields["extra"] = extra
        level = next((known for known in _LEVELS if known <= record.levelno), logging.DEBUG)  # structlog has no others
        structlog.get_logger().log(level, message, **fields)


@lru_cache(maxsize=1024)
def _installed_package(file: str) -> str | None:
    """Return the top-level name of the installed or standard package that contains the file, if any."""
    directories: list[str | PurePath] = [
        *site.getsitepackages(),
        site.getusersitepackages(),
        PurePath(structlog.__file__).parents[1],  # differs after `pip install --target`
        PurePath(logging.__file__).parents[1],  # last, because it can contain the others
    ]
    path = PurePath(file)
    for directory in directories:
        if path.is_relative_to(directory):
            return path.relative_to(directory).parts[0].removesuffix(".py")
    return None


def _has_own_level(name: str) -> bool:
    """Return whether the program has called `setLevel` on this logger or on a parent other than the root."""
    logger = logging.getLogger(name)
    while logger.parent and not logger.level:
        logger = logger.parent
    return logger.parent is not None


def _extra_fields(record: logging.LogRecord) -> dict[str, object]:
    """Return the record's simple `extra` values. Of an object, which could be a whole order, return only the type."""
    fields: dict[str, object] = {}
    for key, value in vars(record).items():
        if key in _RECORD_ATTRIBUTES:
            continue
        name = printable(str(key))
        if value is None or isinstance(value, (int, float)):
            fields[name] = value
        elif isinstance(value, (str, Decimal, UUID, date)):
            fields[name] = printable(str(value)[:VALUE_LIMIT])
        else:
            fields[name] = f"<{type(value).__name__}>"
    return fields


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
