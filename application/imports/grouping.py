"""Group the rows of an import file by order ID, even if an order's rows are not adjacent.

The rows are kept in a temporary SQLite database, so memory use does not grow with the file.
"""

import sqlite3
from collections.abc import Iterable, Iterator
from itertools import groupby
from operator import itemgetter

from orderwright.application.files.json_stream_splitter import NumberedLine
from orderwright.domain.errors import CommandRefused

MAX_ORDER_BYTES = 16 * 1_048_576

_GROUPS = """
    SELECT first.rowid, first.line, other.data
    FROM records AS first CROSS JOIN records AS other ON other.key = first.key
    WHERE first.rowid = (SELECT min(rowid) FROM records WHERE key = first.key)
    ORDER BY first.rowid, other.rowid"""


class RecordGroups:
    """A temporary SQLite database. SQLite unlinks its file on creation, so a crash leaves no personal data behind."""

    def __init__(self) -> None:
        self._database = sqlite3.connect("")
        self._database.executescript("PRAGMA journal_mode = OFF; CREATE TABLE records (key TEXT, line INT, data BLOB)")

    def close(self) -> None:
        self._database.close()

    def load(self, records: Iterable[tuple[str, int, bytes]]) -> None:
        """Store all records, each as its order's key, its line number and its JSON."""
        try:
            self._database.executemany("INSERT INTO records VALUES (?, ?, ?)", records)
            self._database.execute("CREATE INDEX by_key ON records (key)")
        except sqlite3.OperationalError as error:
            raise CommandRefused(f"cannot write a temporary file ({error}); free disk space or set TMPDIR") from None

    def __iter__(self) -> Iterator[NumberedLine]:
        """Yield a JSON array per order, in the order of their first records. An oversized order has no content."""
        for (_, line), records in groupby(self._database.execute(_GROUPS), itemgetter(0, 1)):
            parts, size = [], 0
            for _, _, data in records:
                size += len(data)
                if size <= MAX_ORDER_BYTES:
                    parts.append(data)
            yield NumberedLine(line, b"[%b]" % b",".join(parts) if size <= MAX_ORDER_BYTES else None)
