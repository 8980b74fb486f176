"""Delay the import of an order that lacks stock, until the connector has looked at the shop's stock.

Staff may just have created the product or typed in a delivery. A worker would otherwise split the order into a parcel
and a backorder, moments before the missing units are booked.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import timedelta

from orderwright.application.ports.shop_store import ShopOrderRow
from orderwright.application.shops.api import OrderSnapshot
from orderwright.application.shops.pass_report import Outcome
from orderwright.application.shops.saleable_stock import SaleableStock

RETRY_DELAY = timedelta(minutes=1)  # applies only if the process ends before it releases the order


@dataclass(slots=True)
class ImportGate:
    """`waiting` has the shop's IDs of the delayed orders. A released order passes at its next read."""

    saleable: SaleableStock
    stock_includes_orders: bool
    waiting: set[str] = field(default_factory=set)
    _released: set[str] = field(default_factory=set)

    def delay(self, rows: Sequence[ShopOrderRow], orders: Mapping[str, OrderSnapshot]) -> list[Outcome]:
        """Return the outcomes of the orders that must wait. Their reserved units stay off sale."""
        new = [
            (row, order)
            for row in rows
            if not (row.order_id or row.problem or row.shop_order_id in self._released)
            and (order := orders.get(row.shop_order_id))
            and order.status == "open"
        ]
        self._released -= orders.keys()
        self.waiting -= orders.keys()
        needed = Counter[str]()
        for _, order in new:
            for line in order.lines:
                needed[line.sku] += line.quantity
        lacking = self.saleable.lacking(needed) - {""} if needed else set()
        outcomes = []
        for row, order in new:
            if any(line.sku in lacking for line in order.lines):
                self.waiting.add(order.id)
                included = order.reserved if self.stock_includes_orders else {}
                delayed = replace(row, failures=0, uncounted=order.reserved, included=included)
                outcomes.append(Outcome(row=delayed, delay=RETRY_DELAY, label=order.id))
        return outcomes

    def release(self) -> set[str]:
        """Return the waiting orders, and let them pass."""
        released = self.waiting
        self._released |= released
        self.waiting = set()
        return released
