"""Turn an entry into a standard log record, and pass the record of an exception to error trackers."""

import logging
import sys
from contextlib import suppress

from orderwright.application.support.diagnostics.log_fields import Entry

LOGGER_NAME = "orderwright"
TRACKER_LOGGER_NAME = "orderwright.exceptions"
RECORD_ATTRIBUTES = frozenset({*vars(logging.LogRecord("", 0, "", 0, "", (), None)), "message", "asctime"})


def make_record(logger: logging.Logger, level: int, entry: Entry) -> logging.LogRecord:
    """Return a record that has the entry's fields in its message and, as with `extra`, in its attributes."""
    fields = {key: value for key, value in entry.items() if key not in {"event", "exc_info", "exception"}}
    template = entry["event"]
    if fields:  # the values are arguments, because error trackers group records by their template
        template = " ".join([template.replace("%", "%%"), *(f"{key}=%s" for key in fields)])
    error = sys.exception() if entry.get("exc_info") is True else entry.get("exc_info")
    exc_info = (type(error), error, error.__traceback__) if isinstance(error, BaseException) else None
    record = logger.makeRecord(logger.name, level, __file__, 0, template, tuple(map(str, fields.values())), exc_info)
    record.exc_text = entry.get("exception")  # a standard formatter prints this text instead of `exc_info`
    vars(record).update({key: value for key, value in fields.items() if key not in RECORD_ATTRIBUTES})
    return record


def is_for_trackers(entry: Entry) -> bool:
    """Return whether the entry has an exception of the shop's code, and the text to print in its place."""
    return "exception" in entry and "exc_info" in entry


def send_to_trackers(level: int, entry: Entry) -> None:
    """Pass an entry with its exception to Sentry and to the handlers of `orderwright.exceptions`.

    An exception's message can contain personal data, so the record must not propagate: the root logger and the logger
    `orderwright` often have a console handler. `dictConfig` can disable a registered logger or make it propagate again,
    so a copy without a parent handles the record. Sentry needs no handler, because it observes every logger.
    """
    registered = logging.getLogger(TRACKER_LOGGER_NAME)
    logger = logging.Logger(TRACKER_LOGGER_NAME)  # noqa: LOG001 - it must have no parent
    logger.filters = registered.filters
    logger.handlers = registered.handlers or [logging.NullHandler()]  # otherwise, `lastResort` would print the record
    with suppress(Exception):  # the shop's record factory, filter or handler can fail
        logger.handle(make_record(logger, level, entry))
