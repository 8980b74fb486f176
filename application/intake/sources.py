"""Opens what orders are read from: a file of any size, a pipe, or a terminal.

Bytes are read unbuffered: a reader that is blocked in its thread then holds no lock that the end of the program would wait for.
"""

import os
import stat
from collections.abc import Iterable, Iterator
from io import FileIO
from itertools import islice

from orderwright.application.support.json_documents import NumberedLine
from orderwright.domain.errors import OrderwrightError


class UnreadableSourceError(OrderwrightError):
    """There is nothing to read lines from; the message says why."""


def open_source(name: str) -> FileIO:
    """A file, a FIFO, or `-` for the standard input."""
    place = "the standard input" if name == "-" else name.encode(errors="backslashreplace").decode()
    try:
        file = FileIO(os.dup(0)) if name == "-" else FileIO(name)
    except (OSError, ValueError) as error:
        why = error.strerror if isinstance(error, OSError) else "that is no name of a file"
        raise UnreadableSourceError(f"{place} cannot be read: {why}") from error
    if stat.S_ISDIR(os.fstat(file.fileno()).st_mode):
        file.close()
        raise UnreadableSourceError(f"{place} is a folder; give a file of JSON lines")
    os.set_blocking(file.fileno(), True)  # or an empty pipe would look like the end
    return file


def number_lines(lines: Iterable[bytes], *, limit: int, at_once: int) -> Iterator[list[NumberedLine]]:
    """Lines that are at hand already, a few at once."""
    numbered = (NumberedLine(place, raw if len(raw) <= limit + 1 else None) for place, raw in enumerate(lines, start=1))
    while piece := list(islice(numbered, at_once)):
        yield piece
