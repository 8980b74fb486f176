"""The defaults of `logging` and structlog for the shop's code and for libraries, in a process that Orderwright owns.

The root logger passes only warnings and errors, because a library's other records can contain credentials and payloads.
`user_code.py` gives the loggers of the shop's packages the configured level. The shop can replace these defaults as in
any program. Neither library forwards to the other here, so a setup of the shop that connects them cannot create a loop.

A line keeps all fields from structlog. A line from the shop's packages keeps the strings, numbers and dates in `extra`
too. Texts are truncated and escaped.
"""

import logging
from collections.abc import Mapping, Sequence
from datetime import date
from decimal import Decimal
from functools import partial
from typing import TextIO
from uuid import UUID

import structlog
from structlog.contextvars import get_contextvars, merge_contextvars
from structlog.stdlib import ProcessorFormatter
from structlog.typing import EventDict, Processor

from orderwright.application.support.diagnostics import log_policy
from orderwright.application.support.diagnostics.log_fields import (
    TRACEBACK_LIMIT,
    VALUE_LIMIT,
    Throttle,
    printable,
    printable_traceback,
)
from orderwright.application.support.diagnostics.log_records import RECORD_ATTRIBUTES
from orderwright.application.support.diagnostics.log_streams import LineWriter

_LEVELS = logging.getLevelNamesMapping()
_MAX_DEPTH = 6


def set_defaults(stream: TextIO, *, level: int, shared: Sequence[Processor], renderer: Processor) -> None:
    """Write the lines of the shop and of libraries to the stream, through the `shared` processors and the renderer."""
    log_policy.shop_level = level
    _set_up_logging(stream, level, [*shared, _escape_fields, renderer])
    _set_up_structlog(stream, level, [*shared, _escape_fields], renderer)


def _set_up_logging(stream: TextIO, level: int, processors: Sequence[Processor]) -> None:
    handler = logging.StreamHandler(stream)
    handler.setFormatter(ProcessorFormatter(processors=[_add_record_fields, *processors, _erase_progress_bar]))
    handler.addFilter(_drop_unfitting_arguments)
    handler.addFilter(partial(_limit_pool_warnings, Throttle()))
    logging.basicConfig(handlers=[handler], level=max(level, logging.WARNING), force=True)
    logging.lastResort = handler  # `dictConfig` can remove the root's handlers
    logging.raiseExceptions = False  # the report of a malformed call would print its arguments


def _set_up_structlog(stream: TextIO, level: int, processors: Sequence[Processor], renderer: Processor) -> None:
    """Change structlog's default processors in place, as its own `capture_logs` does.

    After a call of `structlog.configure`, the shop's `configure_once` would be skipped, including any processor that
    redacts its secrets. The processors therefore also apply the level and write the line.
    """
    structlog.reset_defaults()
    defaults = structlog.get_config()
    writer = LineWriter(stream)

    def filter_by_level(_: object, method: str, entry: EventDict) -> EventDict:
        if _LEVELS.get(method.upper(), logging.ERROR) < level:  # the method `exception` has no level of that name
            raise structlog.DropEvent
        return entry

    def render_and_write(logger: object, method: str, entry: EventDict) -> str:
        """One processor does both, because a shop may insert its own before the last one, or replace that."""
        line = str(renderer(logger, method, entry))
        if structlog.get_config()["logger_factory"] is not defaults["logger_factory"]:
            return line  # the shop has chosen another destination
        writer.msg(line)
        raise structlog.DropEvent

    defaults["processors"][:] = [filter_by_level, merge_contextvars, *processors, render_and_write]


def _drop_unfitting_arguments(record: logging.LogRecord) -> bool:
    """Keep the text of a malformed call, such as `log.error("%s failed for %s", order)`, which would leave no line."""
    try:
        record.getMessage()
    except (TypeError, ValueError, KeyError):
        record.args = ()
    return True


def _limit_pool_warnings(throttle: Throttle, record: logging.LogRecord) -> bool:
    """During an outage, the connection pool logs the same warning for every attempt to connect."""
    return record.name != "psycopg.pool" or throttle.allows({"event": record.getMessage(), "throttle": True})


def _erase_progress_bar(_: object, __: str, line: object) -> str:
    return f"{LineWriter.prefix}{line}"


def _add_record_fields(_: object, __: str, entry: EventDict) -> EventDict:
    record = entry.pop("_record")
    entry.setdefault("logger", record.name)
    is_from_shop = record.name.partition(".")[0] in log_policy.shop_packages
    if entry.pop("_from_structlog") or not is_from_shop:  # a library's `extra` can contain a whole request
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
