"""A standard error stream that drops what it cannot write, so that a full disk or a closed pipe ends no process.

Python's own stream raises `OSError` and keeps the text in its buffer. The flush at exit then fails too, which changes
the exit code to 120.
"""

import io
import os
import sys
from contextlib import suppress
from typing import TYPE_CHECKING, TextIO

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer


def open_standard_error() -> TextIO:
    """Return a new stream, which still works after the shop's code has detached or closed `sys.stderr`.

    If the program has redirected `sys.stderr`, return that stream instead.
    """
    current = sys.stderr
    is_original = current is not None and current is sys.__stderr__
    if not (is_original or isinstance(getattr(current, "buffer", None), _LossyFile)):
        return current
    file = _LossyFile(current.fileno(), "w", closefd=False)
    file.name = "<stderr>"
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
