"""Query the figures of the shop's day and its trend. The query time depends on recent and open orders, not on all."""

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from datetime import date, datetime, timedelta, tzinfo
from itertools import pairwise
from typing import NamedTuple

from orderwright.application.back_office.shipping.pick_list_pages import PickListFilter, PickListPages
from orderwright.application.pipeline.damaged_orders import DamagedOrder, collect_omitted, omit
from orderwright.application.pipeline.order_views import readable, view_of
from orderwright.application.pipeline.ports.open_amounts import OpenAmount
from orderwright.application.pipeline.ports.store import EventReader
from orderwright.application.pipeline.projections.query_interface import OrderFilter, PeriodTotal, ReadModelRouter
from orderwright.application.support.concurrency.batches import batches
from orderwright.application.support.time_input import start_of_day
from orderwright.domain.process.accounts.capture_amounts import gross_value, units_not_cancelled
from orderwright.domain.streams import order_stream
from orderwright.domain.values import Money

TREND_DAYS = 14
HISTORY_REFRESH_MINUTES = 10
ORDERS_PER_READ = 500


@dataclass(frozen=True, slots=True, kw_only=True)
class Trend:
    """The revenue per day in one currency, or without a currency the number of orders. The last day is today.

    `earlier` is the total of the period before, up to the same time of its last day.
    """

    currency: str | None
    by_day: dict[date, int]
    earlier: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ShopDay:
    """The orders placed on `day`, and the open work of any day.

    `revenue` has one amount per currency: the current totals of the day's orders, which omit cancelled units.
    """

    day: date
    orders: int
    revenue: list[Money]
    parcels_to_ship: int
    late_parcels: int
    backorders: int
    unpaid: list[OpenAmount]
    trends: list[Trend]


class History(NamedTuple):
    """Past totals, with the orders that they lack, so that a cached copy can still name those."""

    totals: list[list[PeriodTotal]]
    omitted: Collection[DamagedOrder]


def history(models: ReadModelRouter, store: EventReader, zone: tzinfo, now: datetime) -> History:
    """Return the totals of the period before the trend, then those of each day of the trend except today."""
    starts = [start_of_day(day, zone) for day in _trend_days(now.date())]
    length = timedelta(days=TREND_DAYS)
    periods = [(start_of_day(now.date() - 2 * length + timedelta(days=1), zone), now - length), *pairwise(starts)]
    totals = models.query(lambda read: [read.period_totals(*period) for period in periods], models=["order_summary"])
    with collect_omitted() as omitted:
        return History([_with_partly_cancelled(store, rows) for rows in totals], omitted.values())


def shop_day(
    models: ReadModelRouter,
    store: EventReader,
    pick_list: PickListPages,
    now: datetime,
    zone: tzinfo,
    *,
    past: Callable[[datetime], History],
) -> ShopDay:
    """Return the figures of the day in `zone` that contains `now`. `past` is `history`, cached by its argument."""
    local = now.astimezone(zone)
    day = local.date()
    minute = local.minute - local.minute % HISTORY_REFRESH_MINUTES
    (earlier, *days), omitted = past(local.replace(minute=minute, second=0, microsecond=0))
    for failure in omitted:
        omit(failure)
    start, end = start_of_day(day, zone), start_of_day(day + timedelta(days=1), zone)
    totals, backorders, unpaid = models.query(
        lambda read: (read.period_totals(start, end), read.count_backordered(), read.open_amounts(OrderFilter())),
        models=["order_summary"],
    )
    totals = _with_partly_cancelled(store, totals)
    to_ship, late = pick_list.counts(PickListFilter(), PickListFilter(due_before=now))
    return ShopDay(
        day=day,
        orders=sum(row.orders for row in totals),
        revenue=[Money(amount=row.revenue, currency=row.currency) for row in totals if row.revenue is not None],
        parcels_to_ship=to_ship,
        late_parcels=late,
        backorders=backorders,
        unpaid=unpaid,
        trends=_trends(dict(zip(_trend_days(day), [*days, totals], strict=True)), earlier),
    )


def _with_partly_cancelled(store: EventReader, rows: Sequence[PeriodTotal]) -> list[PeriodTotal]:
    """Add the current totals of the partly cancelled orders to the revenue."""
    return [
        PeriodTotal(row.currency, row.orders, sum(_current_totals(store, row.partly_cancelled), row.revenue or 0))
        if row.partly_cancelled
        else row
        for row in rows
    ]


def _current_totals(store: EventReader, order_ids: Sequence[str]) -> Iterator[int]:
    """Yield the price of what each order still contains. Only the order's own stream affects it."""
    for batch in batches(order_ids, ORDERS_PER_READ):
        for view in readable(store, batch, view_of, streams=map(order_stream, batch)).values():
            yield gross_value(view.placed, units_not_cancelled(view))


def _trend_days(today: date) -> list[date]:
    return [today - timedelta(days=ago) for ago in reversed(range(TREND_DAYS))]


def _trends(totals: dict[date, list[PeriodTotal]], earlier: list[PeriodTotal]) -> list[Trend]:
    """Return the trend of the orders, then one for each currency with revenue in either period."""
    currencies = sorted({row.currency for rows in (*totals.values(), earlier) for row in rows if row.revenue})
    trends = []
    for currency in (None, *currencies):
        by_day = {day: _figure(rows, currency) for day, rows in totals.items()}
        trends.append(Trend(currency=currency, by_day=by_day, earlier=_figure(earlier, currency)))
    return trends


def _figure(rows: Sequence[PeriodTotal], currency: str | None) -> int:
    if currency is None:
        return sum(row.orders for row in rows)
    return sum(row.revenue or 0 for row in rows if row.currency == currency)
