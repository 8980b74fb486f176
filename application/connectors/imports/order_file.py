"""The base class for readers of order files, and the reader for Orderwright's own JSON format.

The readers of shop exports group a file's rows by order ID, even if an order's rows are not adjacent. They keep the
rows in a temporary SQLite database, so memory use does not grow with the file.
"""

import sqlite3
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator
from itertools import groupby
from operator import itemgetter
from pathlib import Path

import orjson

from orderwright.application.connectors.imports.order_conversion import ShopOrder
from orderwright.application.pipeline.intake.submit_file import SubmitSettings, batches_of
from orderwright.application.pipeline.intake.submit_report import RejectedLine
from orderwright.application.pipeline.submission import parse_order
from orderwright.application.support.files.json_stream_splitter import NumberedLine
from orderwright.application.support.files.text_files import check_text
from orderwright.domain.errors import CommandRefused

MAX_ORDER_BYTES = 16 * 1_048_576

_GROUPS = """
    SELECT first.rowid, first.line, other.data
    FROM records AS first CROSS JOIN records AS other ON other.key = first.key
    WHERE first.rowid = (SELECT min(rowid) FROM records WHERE key = first.key)
    ORDER BY first.rowid, other.rowid"""

_MAX_BATCH_BYTES = 4 * 1_048_576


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


class OrderFile(ABC):
    """A reader for a file of orders. One process reads `batches`. Forked processes may call the other methods."""

    description: str
    warnings: tuple[str, ...] = ()
    _groups: RecordGroups  # one record per order; a reader without it overrides `batches`

    @abstractmethod
    def convert(self, record: bytes) -> ShopOrder:
        """Convert a record. Raises `Refusal`."""

    def rejects_header(self) -> bytes:
        """Return the start of the rejects file."""
        return b""

    @abstractmethod
    def format_reject(self, record: bytes | None, rejection: RejectedLine) -> bytes:
        """Return a record's entry in the rejects file."""

    def batches(self, size: int) -> Iterator[list[NumberedLine]]:
        """Yield at most `size` records at a time, or fewer if they are large."""
        batch, length = [], 0
        for record in self._groups:
            batch.append(record)
            length += len(record.raw or b"")
            if len(batch) == size or length > _MAX_BATCH_BYTES:
                yield batch
                batch, length = [], 0
        if batch:
            yield batch


class NativeFile(OrderFile):
    """Orders that need no conversion, for dry runs and the demo. A real submission streams them instead.

    The constructor raises `UnreadableTextError` for a file that a real submission would refuse as a whole.
    """

    description = "Orderwright JSON"

    def __init__(self, path: Path, encoding: str | None) -> None:
        self._path = path
        self._encoding = encoding
        with path.open("rb") as file:
            check_text(file, encoding)

    def batches(self, size: int) -> Iterator[list[NumberedLine]]:
        """Yield batches as a real submission reads them. Raises `UnreadableTextError`."""
        with self._path.open("rb") as file:
            yield from batches_of(file, SubmitSettings(batch=size, encoding=self._encoding))

    def convert(self, record: bytes) -> ShopOrder:
        order = parse_order(record)
        document = orjson.loads(orjson.dumps(order.model_dump(exclude_defaults=True)))
        return ShopOrder(order_id=order.order_id, order=document)

    def format_reject(self, record: bytes | None, rejection: RejectedLine) -> bytes:
        return rejection.to_json()
