"""Log streams that drop what they cannot write, so that a full disk or a closed pipe ends no process.

Python's own stream raises `OSError` and keeps the text in its buffer. The flush at exit then fails too, which changes
the exit code to 120.
"""

import io
import os
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, ClassVar, TextIO

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer

_ERASE_LINE = "\r\x1b[2K"


def open_standard_error() -> TextIO:
    """Return a new stream, which still works after the shop's code has detached or closed `sys.stderr`.

    If the program has redirected `sys.stderr`, return that stream instead.
    """
    return _reopen(sys.stderr, sys.__stderr__)


def treat_standard_output_as_log() -> None:
    """Keep `print` in the shop's code from raising. Call it only in a command that writes no result."""
    sys.stdout = _reopen(sys.stdout, sys.__stdout__)


@contextmanager
def log_above_progress_bar(*, is_drawn: bool) -> Iterator[None]:
    """On a terminal, make each log line erase the progress bar, which then redraws itself on the next line.

    Unlike Rich's redirection of `sys.stderr`, this covers the log's own stream, and children forked inside the block.
    """
    previous = LineWriter.prefix
    LineWriter.prefix = _ERASE_LINE if is_drawn else ""
    try:
        yield
    finally:
        LineWriter.prefix = previous


class LineWriter:
    """A logger for structlog. Unlike its `WriteLogger`, it works in a child that was forked during a write."""

    prefix: ClassVar[str] = ""
    _lock = threading.Lock()

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def msg(self, message: str) -> None:
        line = f"{self.prefix}{message}\n"
        with self._lock:
            self._stream.write(line)  # one write per line, because processes can share the stream
            self._stream.flush()

    log = debug = info = warn = warning = err = error = exception = failure = fatal = critical = msg

    @classmethod
    def reset_lock(cls) -> None:
        cls._lock = threading.Lock()


os.register_at_fork(after_in_child=LineWriter.reset_lock)


def _reopen(current: TextIO, original: TextIO | None) -> TextIO:
    is_original = original is not None and current is original
    if not (is_original or isinstance(getattr(current, "buffer", None), _LossyFile)):
        return current
    file = _LossyFile(current.fileno(), "w", closefd=False)
    file.name = current.name
    is_unbuffered = getattr(current, "write_through", False)
    return io.TextIOWrapper(
        file, current.encoding, "backslashreplace", line_buffering=True, write_through=is_unbuffered
    )


class _LossyFile(io.FileIO):
    def write(self, data: "ReadableBuffer", /) -> int:
        content = bytes(data)
        written = 0
        with suppress(OSError):
            while written < len(content):
                written += os.write(self.fileno(), content[written:])
        return len(content)
