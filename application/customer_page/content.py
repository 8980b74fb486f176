"""Select what a customer may see of an order.

Templates get only these values, so they cannot reveal a hold, a risk result, a cancellation reason or a note. All units
that wait for anything but stock form one group, whether or not they are allocated to a parcel.
"""

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import date, datetime

from orderwright.domain.bundles import as_ordered, rest_of_bundles
from orderwright.domain.fulfillment import Fulfillment
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.manual_responses import MANUAL
from orderwright.domain.process.returns.eligibility import units_of
from orderwright.domain.returns import ReturnStatus
from orderwright.domain.values import Money, by_line


@dataclass(frozen=True, slots=True, kw_only=True)
class Item:
    """Units of one line. A complete bundle is one item. `expected_on` is when backordered units will be in stock."""

    line: int
    name: str
    quantity: int
    expected_on: date | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Parcel:
    """A parcel that has shipped or awaits pickup. `at` is when it reached its status, if that is known."""

    status: str
    items: list[Item]
    at: datetime | None = None
    store: str = ""
    carrier: str = ""
    tracking: str = ""
    tracking_url: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class CustomerReturn:
    number: int
    status: str
    items: list[Item]
    has_label: bool
    awaits_label: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class OrderContent:
    """An order without personal data.

    `id` and `replacements` are the shop's order IDs. `not_before` is the release date of a preorder that waits for it.
    """

    id: str
    ordered_at: datetime
    status: str
    parcels: list[Parcel]
    unshipped: list[Item]
    not_before: datetime | None
    backordered: list[Item]
    cancelled: list[Item]
    returns: list[CustomerReturn]
    replacements: list[str]
    refunded: Money
    refund_pending: Money


def order_content(
    view: OrderView,
    *,
    now: datetime,
    refunded: int,
    expected_on: Mapping[int, date],
    tracking_url: Callable[[str, str], str],
) -> OrderContent:
    """Describe an order. `refunded` is what the gateway has paid back, and `expected_on` has dates by line number."""
    order = view.order
    placed = view.placed
    visible = [p for _, p in sorted(view.fulfillments.items()) if p.units and _is_visible(p)]
    parcels = [_parcel(view, parcel, tracking_url) for parcel in visible]
    backordered = by_line(backorder.units for backorder in order.backorders)
    unshipped = Counter({line.number: line.quantity for line in placed.lines}) - by_line(order.cancelled)
    unshipped -= by_line(units for parcel in visible for units in parcel.units)
    backordered = (backordered + by_line(rest_of_bundles(placed.bundles, units_of(view, +backordered)))) & unshipped
    process, currency = view.process, placed.total.currency
    outside = max(process.settled.get("outside", 0), process.shop.refunded)
    # A connected order's debt is also settled if the customer never paid it or got the goods from the shop.
    repaid = process.shop.refunded if process.shop.last_read else outside
    owed = sum(
        s.amount.amount for refund in view.payment.refunds.values() for s in refund.shares.values() if s.is_owed()
    )
    owed += max(0, sum(refund.amount.amount for refund in process.outside_refunds) - outside)
    return OrderContent(
        id=decode_id(view.order_id),
        ordered_at=placed.ordered_at or placed.placed_at,
        status=_status(view, {parcel.status for parcel in parcels}, is_complete=not unshipped),
        parcels=parcels,
        unshipped=items(view, unshipped - backordered),
        not_before=placed.not_before if placed.not_before and placed.not_before > now else None,
        backordered=items(view, backordered, expected_on),
        cancelled=items(view, by_line(order.cancelled) - by_line(order.edited_out)),
        returns=[
            CustomerReturn(
                number=number,
                status=str(item.status),
                items=items(view, by_line(item.opened.units)),
                has_label=item.is_open() and item.label.purchased is not None,
                awaits_label=item.status is ReturnStatus.APPROVED and bool(item.label_call()),
            )
            for number, item in view.returns.by_number.items()
            if not item.claim
        ],
        replacements=[decode_id(order_id) for order_id in view.returns.replacement_ids()],
        refunded=Money(amount=refunded + repaid, currency=currency),
        refund_pending=Money(amount=owed, currency=currency),
    )


def items(view: OrderView, quantities: Counter[int], expected_on: Mapping[int, date] | None = None) -> list[Item]:
    """Return the units as the customer ordered them: with bundles instead of their components."""
    placed = view.placed
    lines = placed.lines_by_number()
    return [
        Item(
            line=units.line,
            name=lines[units.line].name or decode_id(units.sku),
            quantity=units.quantity,
            expected_on=(expected_on or {}).get(units.line),
        )
        for units in as_ordered(placed.bundles, units_of(view, +quantities))
    ]


def _is_visible(parcel: Fulfillment) -> bool:
    return parcel.handed_over or (parcel.ready_for_pickup and not parcel.stood_down)


def _parcel(view: OrderView, parcel: Fulfillment, tracking_url: Callable[[str, str], str]) -> Parcel:
    contents, warehouse = items(view, by_line(parcel.units)), parcel.created.warehouse if parcel.created else ""
    if not warehouse:
        return Parcel(status="digital", items=contents)
    if parcel.is_pickup():
        status = "collected" if parcel.handed_over else "ready"
        return Parcel(status=status, items=contents, at=parcel.left_at, store=warehouse)
    is_delivered = parcel.delivered and parcel.followed  # the delivery of an untracked parcel is only assumed
    tracking = (parcel.tracking or "") if parcel.is_numbered else ""
    url = tracking_url(parcel.carrier, tracking) or parcel.tracking_url
    return Parcel(
        status=parcel.undelivered or ("delivered" if is_delivered else "shipped"),
        items=contents,
        at=None if parcel.undelivered else parcel.delivered_at if is_delivered else parcel.left_at,
        carrier="" if parcel.carrier == MANUAL else parcel.carrier,
        tracking=tracking,
        tracking_url=url if url.startswith(("https://", "http://")) else "",
    )


def _status(view: OrderView, parcels: set[str], *, is_complete: bool) -> str:
    if is_complete and not parcels:
        return "cancelled"
    if view.order.is_ending() and not is_complete:
        return "cancelling"
    if "ready" in parcels:
        return "ready"
    if not is_complete:
        return "partly_shipped" if parcels - {"digital"} else "received"
    if parcels & {"lost", "returned"}:
        return "undelivered"
    return next(status for status in ("shipped", "delivered", "collected", "digital") if status in parcels)
