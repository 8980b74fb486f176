"""Delay the import of an order that lacks stock, until the connector has looked at the shop's stock.

Staff may just have created the product or typed in a delivery. A worker would otherwise split the order into a parcel
and a backorder, moments before the missing units are booked. A completed order would find no units to deduct.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import NamedTuple

from orderwright.application.connectors.shops.api import OrderSnapshot
from orderwright.application.connectors.shops.pass_report import Outcome
from orderwright.application.connectors.shops.saleable_stock import SaleableStock
from orderwright.application.pipeline.ports.shop_store import ShopOrderRow

RETRY_DELAY = timedelta(minutes=1)  # applies only if no pass releases the order earlier
MAX_WAIT = timedelta(minutes=15)  # from the order's last change


class _Wait(NamedTuple):
    skus: set[str]  # encoded
    until: datetime  # on the shop's clock


@dataclass(slots=True)
class ImportGate:
    """`waiting` has the delayed orders by the shop's ID. A released order passes at its next read.

    A completed order reserves nothing while it waits. So it waits only if the shop's listing has no lag, because the
    same pass then releases it before it publishes any stock.
    """

    saleable: SaleableStock
    stock_includes_orders: bool
    has_listing_lag: bool
    waiting: dict[str, _Wait] = field(default_factory=dict)
    _released: set[str] = field(default_factory=set)

    def delay(self, rows: Sequence[ShopOrderRow], orders: Mapping[str, OrderSnapshot]) -> list[Outcome]:
        """Return the outcomes of the orders that must wait. Their reserved units stay off sale."""
        new = [
            (row, order)
            for row in rows
            if not (row.order_id or row.shop_order_id in self._released)
            and (order := orders.get(row.shop_order_id))
            and (order.status == "open" or (order.status == "completed" and not self.has_listing_lag))
        ]
        self._released -= orders.keys()
        for row in rows:
            self.waiting.pop(row.shop_order_id, None)
        needed = Counter[str]()
        for _, order in new:
            for line in order.lines:
                needed[line.sku] += line.quantity
        lacking = self.saleable.lacking(needed) if needed else {}
        outcomes = []
        for row, order in new:
            skus = {sku for line in order.lines if line.sku for sku in lacking[line.sku]}
            if row.problem:  # such an order is read often, so it waits only for the first stock of a product
                stocks = self.saleable.stock_of(skus)
                skus = {sku for sku in skus if not stocks[sku].recorded_at} if not row.decision else set()
            is_completed = order.status == "completed"
            if is_completed and not all(stock.recorded_at for stock in self.saleable.stock_of(skus).values()):
                continue  # the first stock of a product already omits the goods that have left
            if skus:
                self.waiting[order.id] = _Wait(skus, order.updated_at + MAX_WAIT)
                included = order.committed() if self.stock_includes_orders else {}
                delayed = replace(row, failures=0)
                if not is_completed:
                    delayed = replace(delayed, uncounted=order.reserved, included=included)
                outcomes.append(Outcome(row=delayed, delay=RETRY_DELAY, label=order.id))
        return outcomes

    def release(self, rising: Collection[str], now: datetime) -> list[str]:
        """Let the orders pass that lack none of the `rising` SKUs, or have waited too long. Return the oldest first."""
        released = [key for key, wait in self.waiting.items() if wait.skus.isdisjoint(rising) or wait.until <= now]
        for key in released:
            del self.waiting[key]
        self._released.update(released)
        return sorted(released, key=lambda key: (len(key), key))
