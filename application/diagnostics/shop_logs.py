"""The defaults of `logging` and structlog for the shop's code and for libraries, in a process that Orderwright owns.

The shop's lines keep their fields and follow the configured level. Libraries log only warnings and errors, because their
other records can contain credentials and payloads. A record's source file tells the two apart: no list of names could
cover the libraries that a shop installs.

The shop can replace any part of these defaults, so each part works without the others. Entries travel only from
structlog to `logging`, so no setup can create a loop.
"""

import logging
import site
from collections.abc import Mapping, Sequence
from contextlib import suppress
from copy import copy
from datetime import date
from decimal import Decimal
from functools import lru_cache, partial
from pathlib import PurePath
from typing import Any, TextIO
from uuid import UUID

import structlog
from structlog.contextvars import get_contextvars, merge_contextvars
from structlog.stdlib import ProcessorFormatter
from structlog.typing import EventDict, Processor

from orderwright.application.diagnostics.log_fields import (
    TRACEBACK_LIMIT,
    VALUE_LIMIT,
    Throttle,
    printable,
    printable_traceback,
)
from orderwright.application.diagnostics.log_policy import shop_packages
from orderwright.application.diagnostics.log_records import RECORD_ATTRIBUTES, handlers_for, is_console, is_reporting
from orderwright.application.diagnostics.log_streams import LineWriter

THROTTLED_LOGGERS = frozenset({"psycopg.pool"})
_LEVELS = {logging.CRITICAL: "CRITICAL", logging.ERROR: "ERROR", logging.WARNING: "WARNING", logging.INFO: "INFO"}
_MAX_DEPTH = 6


def set_defaults(stream: TextIO, *, level: int, shared: Sequence[Processor], renderer: Processor) -> None:
    """Write the lines of the shop and of libraries to the stream, through the `shared` processors and the renderer."""
    handler = _DefaultHandler(stream)
    handler.setFormatter(_Formatter(processors=[_add_record_fields, *shared, _escape_fields, renderer]))
    logging.root.handlers[:] = [handler]
    logging.root.setLevel(level)
    logging.lastResort = handler  # `dictConfig` can remove the root's handlers
    structlog.configure(
        processors=[_drop_repeats, merge_contextvars, *shared, _escape_fields, partial(_render_or_forward, renderer)],
        wrapper_class=structlog.make_filtering_bound_logger(level),
        logger_factory=lambda *_names: LineWriter(stream),
    )
    # Otherwise, `configure_once` would skip the shop's setup, including any processor that redacts its secrets.
    with suppress(AttributeError):  # structlog has no public way to change its defaults, and may rename these names
        structlog._config._CONFIG.is_configured = False  # noqa: SLF001


class _DefaultHandler(logging.StreamHandler[TextIO]):
    """Writes the records that none of the shop's own handlers prints."""

    def __init__(self, stream: TextIO) -> None:
        super().__init__(stream)
        self._throttle = Throttle()

    def handle(self, record: logging.LogRecord) -> bool:
        # This is no filter, because a library that replaces a handler can copy its filters.
        return self._is_wanted(record) and super().handle(record)

    def format(self, record: logging.LogRecord) -> str:
        return LineWriter.prefix + super().format(record)

    def _is_wanted(self, record: logging.LogRecord) -> bool:
        if is_reporting.get():
            return False
        if record.levelno < logging.WARNING and _is_from_library(record) and not _has_own_level(record.name):
            return False
        if any(other is not self and is_console(other) and other.filter(record) for other in handlers_for(record)):
            return False
        return record.name not in THROTTLED_LOGGERS or self._throttle.allows(
            {"event": _message(record), "throttle": True}
        )


class _Formatter(ProcessorFormatter):
    """Also accepts custom levels and malformed calls, whose arguments `logging` would print in its error report."""

    def format(self, record: logging.LogRecord) -> str:
        record = copy(record)
        record.levelname = next((name for level, name in _LEVELS.items() if level <= record.levelno), "DEBUG")
        if not _has_structlog_entry(record):
            record.msg = _message(record)
            vars(record).pop("_logger", None)  # a `QueueHandler` has already formatted the entry
        record.args = ()
        return super().format(record)


def _drop_repeats(_: object, __: str, entry: EventDict) -> EventDict:
    if is_reporting.get():
        raise structlog.DropEvent
    return entry


def _render_or_forward(renderer: Processor, logger: object, method: str, entry: EventDict) -> Any:  # noqa: ANN401 - the logger's arguments
    """Keep the fields apart if the shop has replaced only the logger factory, with the one for `logging`."""
    if isinstance(logger, logging.Logger):
        return ProcessorFormatter.wrap_for_formatter(logger, method, entry)
    line = str(renderer(logger, method, entry))
    return line.encode() if isinstance(logger, structlog.BytesLogger) else line


def _add_record_fields(_: object, __: str, entry: EventDict) -> EventDict:
    record = entry.pop("_record")
    entry.setdefault("logger", record.name)
    if entry.pop("_from_structlog") or _is_from_library(record):
        return entry
    if extra := {key: _extra_value(value) for key, value in vars(record).items() if key not in RECORD_ATTRIBUTES}:
        entry["extra"] = extra
    return {**get_contextvars(), **entry}


def _extra_value(value: object) -> object:
    """Return a simple value. Of an object, which could be a whole order or request, return only the type."""
    is_simple = value is None or isinstance(value, (int, float, str, Decimal, UUID, date))
    return value if is_simple else f"<{type(value).__name__}>"


def _escape_fields(_: object, __: str, entry: EventDict) -> EventDict:
    escaped = {printable(str(key)): _escape(value) for key, value in entry.items()}
    if isinstance(event := entry.get("event"), str):  # it can be a whole entry that the shop's setup has rendered
        escaped["event"] = printable(event[:TRACEBACK_LIMIT])
    if traceback := entry.get("exception"):
        escaped["exception"] = printable_traceback(str(traceback))
    return escaped


def _escape(value: object, depth: int = 0) -> object:
    """Return the value in JSON's types, with its texts truncated and escaped."""
    if value is None or isinstance(value, (int, float)):
        return value
    if isinstance(value, Mapping) and depth < _MAX_DEPTH:
        return {printable(str(key)): _escape(item, depth + 1) for key, item in value.items()}
    if isinstance(value, (list, tuple, set, frozenset)) and depth < _MAX_DEPTH:
        return [_escape(item, depth + 1) for item in value]
    text = str(value) if isinstance(value, (str, Decimal, UUID, date)) else repr(value)
    return printable(text[:VALUE_LIMIT])


def _message(record: logging.LogRecord) -> str:
    try:
        return record.getMessage()
    except Exception:  # noqa: BLE001 - a malformed log call must not break the caller
        return str(record.msg)


def _has_structlog_entry(record: logging.LogRecord) -> bool:
    return isinstance(record.msg, dict) and hasattr(record, "_logger")


def _is_from_library(record: logging.LogRecord) -> bool:
    """An entry from structlog counts as the shop's, because its record can name structlog's own file or thread."""
    package = _installed_package(record.pathname)
    return package not in {None, "structlog", *shop_packages} and not _has_structlog_entry(record)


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
