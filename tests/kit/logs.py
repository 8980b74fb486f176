"""Capture Orderwright's own log entries."""

import logging
from contextlib import contextmanager
from unittest.mock import patch

from orderwright.application.support.diagnostics.logger import Logger


@contextmanager
def capture_logs():
    """Yield a list that receives each entry with its `log_level`, before any field is filtered."""
    entries = []

    def capture(level, entry):
        entries.append(entry | {"log_level": logging.getLevelName(level).lower()})

    with patch.object(Logger, "output", capture):
        yield entries
