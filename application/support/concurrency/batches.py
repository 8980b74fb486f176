"""Split a sequence into batches, by the number of items or by their size."""

from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from typing import TypeVar

T = TypeVar("T")


def batches(items: Iterable[T], size: int) -> Iterator[list[T]]:
    """Yield lists of up to `size` items, like `itertools.batched` in Python 3.12."""
    rest = iter(items)
    while batch := list(islice(rest, size)):
        yield batch


def batches_by_bytes(items: Iterable[T], size: int, max_bytes: int, length: Callable[[T], int]) -> Iterator[list[T]]:
    """Yield lists of up to `size` items and `max_bytes` bytes. An item that exceeds `max_bytes` gets its own list."""
    batch: list[T] = []
    total = 0
    for item in items:
        if batch and (len(batch) == size or total + length(item) > max_bytes):
            yield batch
            batch, total = [], 0
        batch.append(item)
        total += length(item)
    if batch:
        yield batch
