"""Query the figures of the shop's day. The query time depends on today's orders and the open ones, not on all orders."""

from dataclasses import dataclass
from datetime import date, datetime, timedelta, tzinfo

from orderwright.application.projections.query_interface import ReadModelRouter
from orderwright.application.shipping.pick_list_pages import PickListFilter, PickListPages
from orderwright.application.time_input import start_of_day
from orderwright.domain.values import Money


@dataclass(frozen=True, slots=True, kw_only=True)
class ShopDay:
    """The orders placed on `day`, and the open work of any day.

    `revenue` has one amount per currency: the totals of the day's orders, except those that were cancelled completely.
    """

    day: date
    orders: int
    revenue: list[Money]
    parcels_to_ship: int
    late_parcels: int
    backorders: int


def shop_day(models: ReadModelRouter, pick_list: PickListPages, now: datetime, zone: tzinfo) -> ShopDay:
    """Return the figures of the day in `zone` that contains `now`."""
    day = now.astimezone(zone).date()
    start, end = start_of_day(day, zone), start_of_day(day + timedelta(days=1), zone)
    totals, backorders = models.query(
        lambda read: (read.period_totals(start, end), read.count_backordered()), models=["order_summary"]
    )
    to_ship, late = pick_list.counts(PickListFilter(), PickListFilter(due_before=now))
    return ShopDay(
        day=day,
        orders=sum(row.orders for row in totals),
        revenue=[Money(amount=row.revenue, currency=row.currency) for row in totals if row.revenue is not None],
        parcels_to_ship=to_ship,
        late_parcels=late,
        backorders=backorders,
    )
