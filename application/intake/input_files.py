"""Open a file, pipe or terminal to read orders from."""

import os
import stat
from collections.abc import Iterable, Iterator
from io import FileIO

from orderwright.application.concurrency.batches import batches
from orderwright.application.files.json_stream_splitter import NumberedLine
from orderwright.domain.errors import OrderwrightError


class UnreadableSourceError(OrderwrightError):
    """The input cannot be opened for reading."""


def open_source(name: str) -> FileIO:
    """Open a file, a FIFO, or standard input for `-`. Raise `UnreadableSourceError` on failure.

    The file is unbuffered. A thread that waits in a buffered read holds a lock that prevents the program from exiting.
    """
    label = "the standard input" if name == "-" else name.encode(errors="backslashreplace").decode()
    try:
        file = FileIO(os.dup(0)) if name == "-" else FileIO(name)
    except (OSError, ValueError) as error:
        reason = error.strerror if isinstance(error, OSError) else "invalid file name"
        raise UnreadableSourceError(f"{label} cannot be read: {reason}") from error
    if stat.S_ISDIR(os.fstat(file.fileno()).st_mode):
        file.close()
        raise UnreadableSourceError(f"{label} is a directory; specify a JSON Lines file")
    os.set_blocking(file.fileno(), True)  # otherwise an empty pipe looks like end of file
    return file


def number_lines(lines: Iterable[bytes], *, limit: int, batch_size: int) -> Iterator[list[NumberedLine]]:
    """Number the lines and return them in batches, dropping the content of lines over `limit` bytes."""
    numbered = (
        NumberedLine(number, raw if len(raw) <= limit + 1 else None) for number, raw in enumerate(lines, start=1)
    )
    return batches(numbered, batch_size)
