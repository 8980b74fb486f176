"""The base class for readers of order files, and the reader for Orderwright's own JSON format."""

from abc import ABC, abstractmethod
from collections.abc import Iterator
from itertools import chain
from pathlib import Path

import orjson

from orderwright.application.files.json_stream_splitter import NumberedLine
from orderwright.application.imports.order_conversion import ShopOrder
from orderwright.application.intake.submit_file import SubmitSettings, batches_of
from orderwright.application.intake.submit_report import RejectedLine
from orderwright.application.submission import parse_order

_MAX_BATCH_BYTES = 4 * 1_048_576


class OrderFile(ABC):
    """A reader for a file of orders. One process reads `records`. Forked processes may call the other methods."""

    description: str
    warnings: tuple[str, ...] = ()

    @abstractmethod
    def records(self) -> Iterator[NumberedLine]:
        """Yield one record per order."""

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
        for record in self.records():
            batch.append(record)
            length += len(record.raw or b"")
            if len(batch) == size or length > _MAX_BATCH_BYTES:
                yield batch
                batch, length = [], 0
        if batch:
            yield batch


class NativeFile(OrderFile):
    """Orders that need no conversion, for dry runs and the demo. A real submission streams them instead."""

    description = "Orderwright JSON"

    def __init__(self, path: Path, encoding: str | None) -> None:
        self._path = path
        self._encoding = encoding

    def records(self) -> Iterator[NumberedLine]:
        return chain.from_iterable(self.batches(500))

    def batches(self, size: int) -> Iterator[list[NumberedLine]]:
        """Yield batches as a real submission reads them. Raises `EndlessLineError` or `UnreadableTextError`."""
        with self._path.open("rb") as file:
            yield from map(list, batches_of(file, SubmitSettings(batch=size, encoding=self._encoding)))

    def convert(self, record: bytes) -> ShopOrder:
        order = parse_order(record)
        document = orjson.loads(orjson.dumps(order.model_dump(exclude_defaults=True)))
        return ShopOrder(order_id=order.order_id, order=document)

    def format_reject(self, record: bytes | None, rejection: RejectedLine) -> bytes:
        return rejection.to_json()
