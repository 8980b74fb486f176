"""The logger of Orderwright's own modules. It ignores structlog's global configuration, which belongs to the shop.

An entry goes to `Logger.output`. In an application that imports the client, that is the standard logger `orderwright`.
Orderwright's own commands replace the output in `logs.py`. This module imports no structlog, which would take a tenth of
a client's startup time.
"""

import logging
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partialmethod
from typing import ClassVar

from orderwright.application.support.diagnostics.log_fields import Entry, Throttle, allowed_fields
from orderwright.application.support.diagnostics.log_records import (
    LOGGER_NAME,
    is_for_trackers,
    make_record,
    send_to_trackers,
)

_throttle = Throttle()


def get_logger(name: str | None = None) -> "Logger":
    """Return a logger. A `name` appears in the field `logger`."""
    return Logger({"logger": name} if name else {})


def log_to_application(level: int, entry: Entry) -> None:
    """Pass an entry to the application's `logging` setup, as any library does."""
    logger = logging.getLogger(entry.pop("logger", LOGGER_NAME))
    if not (logger.isEnabledFor(level) and _throttle.allows(entry)):
        return
    entry = allowed_fields(entry)
    if is_for_trackers(entry):
        send_to_trackers(level, entry)
        entry = entry | {"exc_info": None}
        level = min(level, logging.WARNING)  # Sentry would make a second event of a second error
    with suppress(OSError):  # a `FileHandler` raises if it cannot open its file
        logger.handle(make_record(logger, level, entry))


@dataclass(frozen=True)
class Logger:
    """Logs a fixed text with the fields in `log_fields.ALLOWED`. Three fields have a special meaning.

    - `throttle=True` marks the entry of a retry loop, so that an outage does not flood the log.
    - `exc_info` is an exception, or True for the current one. Its traceback includes the message.
    - `exception` is the text to print instead. With both fields, only the shop's error tracker gets the exception.
    """

    output: ClassVar[Callable[[int, Entry], None]] = log_to_application

    fields: Entry = field(default_factory=dict)
    min_level: int = logging.DEBUG

    def bind(self, **fields: object) -> "Logger":
        return replace(self, fields=self.fields | fields)

    def log(self, level: int, event: str, *arguments: object, **fields: object) -> None:
        if level >= self.min_level:
            Logger.output(level, {**self.fields, **fields, "event": event % arguments if arguments else event})

    debug = partialmethod(log, logging.DEBUG)
    info = partialmethod(log, logging.INFO)
    warning = partialmethod(log, logging.WARNING)
    error = partialmethod(log, logging.ERROR)
    exception = partialmethod(log, logging.ERROR, exc_info=True)
    critical = partialmethod(log, logging.CRITICAL)
