"""Compares what stock and orders say of each other, and the stock with what somebody counted."""

from collections.abc import Iterator, Mapping

from orderwright.application.ports.store import Reader
from orderwright.application.reconcile.event_pages import PAGE, Progress, walk
from orderwright.domain.reconciliation.ledgers import Difference, GoodsBook


def compare_goods(
    store: Reader, counted: Mapping[str, int] | None = None, *, on_progress: Progress = lambda _done, _total: None
) -> Iterator[Difference]:
    """Every difference at one position. `counted`: units on hand by stock stream.

    A transaction may lie across the position that a reading ends at, so only what still differs a little later is a difference.
    """
    book, first = GoodsBook(), store.low_water_mark()
    _read_into(book, store, 0, first, on_progress)
    found = {hash(difference) for difference in book.differences(counted)}
    if found:
        _read_into(book, store, first, store.low_water_mark(), on_progress)
        yield from (difference for difference in book.differences(counted) if hash(difference) in found)


def _read_into(book: GoodsBook, store: Reader, after: int, up_to: int, on_progress: Progress) -> None:
    for number, (stream, event) in enumerate(walk(store, up_to, None, on_progress, after=after), 1):
        book.read(stream, event)
        if number % PAGE == 0:
            book.turn_page()
    book.turn_page()
