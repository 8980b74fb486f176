"""The report of one synchronization pass with a connected shop: what the pass did with each order and SKU."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import timedelta
from typing import Literal, NamedTuple

from orderwright.application.connectors.shops.api import OrderSnapshot, ParcelReport, RefundRequest
from orderwright.application.pipeline.ports.shop_store import ShopOrderRow
from orderwright.domain.values import Money, format_money

StockAction = Literal["first stock", "stock", "stock later", "stock kept"]
Action = Literal["import", "update", "report", "refund", "complete", "skip", "older", "problem"] | StockAction


class Entry(NamedTuple):
    """One line of the report. `subject` is an order ID or a SKU."""

    subject: str
    action: Action
    detail: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """The result of one read of an order. `delay` is the time until the next read, and `action` is None without news.

    The next write to the shop's `order` is the parcel in `report`, then a refund of `refund_due`, and then its
    completion. `refund` is the request for that amount, once its intent is stored.
    """

    row: ShopOrderRow
    delay: timedelta | None = None
    label: str  # the order's ID in messages
    order: OrderSnapshot | None = None
    action: Action | None = None
    detail: str = ""
    report: ParcelReport | None = None
    refund_due: Money | None = None
    refund: RefundRequest | None = None
    complete: bool = False

    def has_write(self) -> bool:
        return bool(self.report or self.refund_due or self.complete)

    def entries(self, *, with_writes: bool = False) -> Iterator[Entry]:
        if self.action:
            yield Entry(self.label, self.action, self.detail)
        if with_writes and self.report:
            yield Entry(self.label, "report", describe_parcel(self.report))
        if with_writes and self.refund_due:
            yield Entry(self.label, "refund", format_money(self.refund_due))


def describe_parcel(parcel: ParcelReport) -> str:
    return f"parcel {parcel.number}, {sum(parcel.units.values())} unit(s) {parcel.carrier} {parcel.tracking}".strip()
