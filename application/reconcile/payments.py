"""Compares our payments with the gateway's books, line by line.

The books are read page by page; for each page the payments concerned are read as they are now, so what is under way is known to be. Then our own
results are walked through: those from before the reading began must have been in the books. Memory grows by one small number for each line
of the books, and not with the differences.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Protocol

from orderwright.application.ports.store import Reader
from orderwright.application.reconcile.event_pages import Progress, walk
from orderwright.domain.payment import Authorized
from orderwright.domain.process import payment_stream
from orderwright.domain.reconciliation import ledgers as books
from orderwright.domain.reconciliation.ledgers import Difference, Fact, Movement

PATIENCE = timedelta(minutes=5)


class BookStore(Reader, Protocol):
    """What reconciling needs of the store."""

    def now(self) -> datetime: ...


@dataclass(slots=True)
class Money:
    """`here` and `there`: minor units by (operation, currency). `differences` come one by one from `compare`."""

    store: BookStore
    statement: Iterable[Sequence[Movement]]
    patience: timedelta = PATIENCE
    on_progress: Progress = lambda _done, _total: None
    here: Counter[tuple[str, str]] = field(default_factory=Counter)
    there: Counter[tuple[str, str]] = field(default_factory=Counter)
    _seen: set[int] = field(default_factory=set)

    def compare(self) -> Iterator[Difference]:
        """Every difference, the gateway's books first."""
        started, mark = self.store.now(), self.store.low_water_mark()
        for page in self.statement:
            yield from self._compare_page(page)
        yield from self._unheard(started, mark)

    def _compare_page(self, page: Sequence[Movement]) -> Iterator[Difference]:
        facts = self._facts({books.order_of(movement.key) for movement in page})
        now = self.store.now()
        for movement in page:
            self.there[movement.operation, movement.amount.currency] += movement.amount.amount
            if hash(movement.key) in self._seen:
                yield books.doubled(movement)
                continue
            self._seen.add(hash(movement.key))
            difference = books.judge(movement, facts.get(movement.key), now=now, patience=self.patience)
            if difference:
                yield difference

    def _facts(self, order_ids: set[str]) -> dict[str, Fact]:
        streams = {payment_stream(order_id): 0 for order_id in sorted(order_ids)}
        by_stream: dict[str, list[Any]] = {}
        for recorded in self.store.read(streams):
            by_stream.setdefault(recorded.stream, []).append(recorded.event)
        facts: dict[str, Fact] = {}
        for events in by_stream.values():
            facts |= books.facts_of(events)
        return facts

    def _unheard(self, started: datetime, mark: int) -> Iterator[Difference]:
        """Our results that the books lack, unless they came while we read."""
        for stream, event in walk(self.store, mark, "payment", self.on_progress):
            if type(event) not in books.COMPLETED or not event.reference:
                continue
            is_known = hash(event.key) in self._seen
            fact = None if is_known else self._facts({stream.partition("-")[2]}).get(event.key)
            if not is_known and fact is None:
                continue  # out of money that was taken at once
            was_taken = isinstance(event, Authorized) and event.taken
            operation = "capture" if was_taken else books.COMPLETED[type(event)]
            self.here[operation, event.amount.currency] += event.amount.amount
            if fact is not None and event.at <= started:
                yield books.unheard(event.key, fact)
