"""Write CSV that is safe to open in a spreadsheet."""

import csv
import re
from collections.abc import Iterable, Iterator, Sequence
from io import StringIO

_CHUNK_LENGTH = 32_768
_FORMULA_START = re.compile('(^|[;\t\r\n])(?=[\\s"]*[=+\\-@\uff1d\uff0b\uff0d\uff20])')
"""In some locales, spreadsheets also start a cell after a semicolon, and accept full-width signs."""


class Verbatim(str):
    """Text that needs no apostrophe, because the caller has checked that it is harmless as a formula."""

    __slots__ = ()


def escape_formula(text: str) -> str:
    """Put an apostrophe before text that a spreadsheet could run as a formula."""
    return text if isinstance(text, Verbatim) else _FORMULA_START.sub(r"\1'", text)


def unescape_formula(text: str) -> str:
    """Remove the apostrophes that `escape_formula` has added."""
    plain = re.sub("(^|;)'", r"\1", text)
    return plain if escape_formula(plain) == text else text


def csv_chunks(columns: Sequence[str], rows: Iterable[Iterable[object]]) -> Iterator[str]:
    """Yield the header and rows in chunks. Text that could be a formula gets an apostrophe; numbers are unchanged."""
    buffer = StringIO()
    writer = csv.writer(buffer)
    writer.writerow(columns)
    for row in rows:
        writer.writerow([escape_formula(value) if isinstance(value, str) else value for value in row])
        if buffer.tell() >= _CHUNK_LENGTH:
            yield buffer.getvalue()
            buffer.seek(0)
            buffer.truncate()
    yield buffer.getvalue()
