"""Set up the log of a process that Orderwright owns: formatted text on a terminal, and JSON lines otherwise.

The shop's code shares the process, and may reconfigure `logging` and structlog at any time. Our own entries therefore
pass through neither: a private structlog logger writes them to the stream. Only an exception from the shop's code also
becomes a standard record, for error trackers (`log_records.py`). Tracebacks omit local variables.

For the shop's code and for libraries, `shop_logs.py` sets defaults with the same format, which the shop can replace.
"""

import logging
from contextlib import suppress
from typing import Literal, TextIO

import structlog
from structlog.typing import EventDict, Processor

from orderwright.application.support.diagnostics import shop_logs
from orderwright.application.support.diagnostics.log_fields import Entry, Throttle, allowed_fields
from orderwright.application.support.diagnostics.log_policy import log_messages, owns_process
from orderwright.application.support.diagnostics.log_records import is_for_trackers, send_to_trackers
from orderwright.application.support.diagnostics.log_streams import LineWriter, open_standard_error
from orderwright.application.support.diagnostics.logger import Logger
from orderwright.application.support.diagnostics.trace_context import current_traceparent, parse_traceparent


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
    owns_process.set()
    if is_development:
        log_messages.set()
    else:
        log_messages.clear()
    out = stream or open_standard_error()
    min_level: int = getattr(logging, level.upper())
    shared: list[Processor] = [
        structlog.processors.add_log_level,
        structlog.processors.TimeStamper(fmt="iso", utc=True),
        structlog.processors.format_exc_info,
        _add_trace_ids,
    ]
    renderer: Processor = (
        structlog.dev.ConsoleRenderer(colors=out.isatty(), exception_formatter=structlog.dev.plain_traceback)
        if pretty
        else structlog.processors.JSONRenderer()
    )
    Logger.output = _OwnLog(out, min_level, [*shared, _keep_allowed_fields, renderer]).write
    shop_logs.set_defaults(out, level=min_level, shared=shared, renderer=renderer)


class _OwnLog:
    def __init__(self, stream: TextIO, min_level: int, processors: list[Processor]) -> None:
        self._min_level = min_level
        self._throttle = Throttle()
        writer = LineWriter(stream)
        self._logger = structlog.wrap_logger(writer, processors, structlog.make_filtering_bound_logger(0), dict).bind()

    def write(self, level: int, entry: Entry) -> None:
        if level < self._min_level or not self._throttle.allows(entry):
            return
        printed = entry | {"exc_info": None} if is_for_trackers(entry) else entry
        with suppress(OSError, ValueError):  # a redirected stream can be full or closed
            self._logger.log(level, **printed)
        if is_for_trackers(entry):
            send_to_trackers(level, allowed_fields(entry))


def _add_trace_ids(_: object, __: str, entry: EventDict) -> EventDict:
    """Add the IDs from the entry's `traceparent` or the current one, so that log viewers can link to the trace."""
    if traceparent := parse_traceparent(entry.pop("traceparent", "")) or current_traceparent():
        entry["trace_id"], entry["span_id"] = traceparent.split("-")[1:3]
    return entry


def _keep_allowed_fields(_: object, __: str, entry: EventDict) -> EventDict:
    return allowed_fields(dict(entry))
