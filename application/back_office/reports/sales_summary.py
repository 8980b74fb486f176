"""Add up the sales report per currency, and the movements report per currency and means of payment."""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from decimal import Decimal
from functools import partial
from time import monotonic
from typing import NamedTuple

from orderwright.application.back_office.reports.movements import MovementRow, movement_rows
from orderwright.application.back_office.reports.period import Period
from orderwright.application.back_office.reports.sales import SalesRow, sales_rows
from orderwright.application.back_office.reports.sales_journal import SALES_EVENTS
from orderwright.application.pipeline.damaged_orders import omit
from orderwright.application.pipeline.feed.reader import read_pages, type_names
from orderwright.application.pipeline.ports.event_feed import EventFilter
from orderwright.application.pipeline.queries.point_in_time import HistoryStore
from orderwright.domain.currencies import DECIMAL_CONTEXT, EXPONENTS


class Limit(NamedTuple):
    """How many of the events that can cause a row a summary may cover, and how long it may take."""

    events: int
    seconds: int


@dataclass(slots=True)
class Sums:
    """The sums of some rows in one currency, in minor units.

    `sales` is the `total` of the shipments and replacements, and `refunds` that of all other rows, so it is usually
    negative. Each has its own sum of `tax_unknown_for`, because the two would cancel out.
    """

    sales: int = 0
    refunds: int = 0
    tax: int = 0
    sales_with_unknown_tax: int = 0
    refunds_with_unknown_tax: int = 0

    @property
    def net(self) -> int:
        return self.sales + self.refunds

    def add(self, row: SalesRow) -> None:
        minor = partial(_minor_units, currency=row.currency)
        if row.type in {"shipment", "replacement"}:
            self.sales += minor(row.total)
            self.sales_with_unknown_tax += minor(row.tax_unknown_for)
        else:
            self.refunds += minor(row.total)
            self.refunds_with_unknown_tax += minor(row.tax_unknown_for)
        self.tax += minor(row.tax)


@dataclass(slots=True)
class MovementSums:
    """The sums of the movements by one means of payment, in minor units."""

    name: str
    received: int = 0
    returned: int = 0

    @property
    def net(self) -> int:
        return self.received - self.returned


@dataclass(frozen=True, slots=True)
class CurrencySummary:
    """One currency's sales, and its movements by their case-folded `payment_method`."""

    total: Sums = field(default_factory=Sums)
    by_method: dict[str, MovementSums] = field(default_factory=dict)

    def add(self, row: SalesRow | MovementRow) -> None:
        if isinstance(row, SalesRow):
            self.total.add(row)
            return
        sums = self.by_method.setdefault(row.payment_method.casefold(), MovementSums(row.payment_method))
        sums.received += _minor_units(row.received, row.currency)
        sums.returned += _minor_units(row.returned, row.currency)


def summarize_sales(
    store: HistoryStore, period: Period, limit: Limit, now: datetime
) -> dict[str, CurrencySummary] | None:
    """Return the period's sums by currency, or None if it exceeds `limit`. The rows are not kept in memory."""
    deadline = monotonic() + limit.seconds
    if any(count > limit.events or monotonic() > deadline for count in _count_events(store, period, now)):
        return None
    summaries = defaultdict[str, CurrencySummary](CurrencySummary)
    for rows in (sales_rows(store, period), movement_rows(store, period)):
        for row in rows:
            if monotonic() > deadline:
                return None
            summaries[row.currency].add(row)
    return dict(sorted(summaries.items()))


def _minor_units(amount: Decimal | None, currency: str) -> int:
    return int(amount.scaleb(EXPONENTS.get(currency, 2), DECIMAL_CONTEXT)) if amount else 0


def _count_events(store: HistoryStore, period: Period, now: datetime) -> Iterator[int]:
    """Yield the running count of the period's events, which is much quicker to get than its rows.

    The feed first scans an index for the whole time range, so the count goes backward in ranges that double.
    """
    count = 0
    until = period.end
    length = timedelta(hours=1)
    while True:
        latest = min(until, now)
        since = latest - length if latest - period.start > length else period.start
        matching = EventFilter(types=type_names(SALES_EVENTS), since=since, until=until)
        for page in read_pages(store.open_feed(), matching, on_damage=omit):
            count += len(page.events)
            yield count
        if since == period.start:
            return
        until = since - timedelta.resolution
        length *= 2
