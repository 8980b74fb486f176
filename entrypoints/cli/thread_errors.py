"""Exit the process when a thread raises an unhandled exception, so that a broken process does not look healthy.

The process deliberately skips cleanup, because the normal crash recovery resumes any unfinished work. The nonzero exit
code tells a supervisor such as systemd that the process failed.
"""

import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager

from orderwright.entrypoints.cli.exit_codes import FAILED, error_message, is_thread_limit_error


@contextmanager
def exit_on_thread_error() -> Iterator[None]:
    """Exit immediately if any thread raises an unhandled exception while the block runs."""
    previous_hook, threading.excepthook = threading.excepthook, _log_and_exit
    try:
        yield
    finally:
        threading.excepthook = previous_hook


def _log_and_exit(failure: threading.ExceptHookArgs) -> None:
    name = failure.thread.name if failure.thread else "?"
    try:
        import structlog  # late, so that `--help` starts fast

        error = failure.exc_value
        fields = {"reason": error_message(error)} if error and is_thread_limit_error(error) else {"exc_info": error}
        structlog.get_logger().critical("unhandled exception in a thread; exiting", thread=name, **fields)
    finally:
        os._exit(FAILED)
