"""Select what a customer may see of an order.

Templates get only these values, so they cannot reveal a risk result, a cancellation reason, a note, a decline code, or
any hold but that for a payment. All units that wait for anything but stock form one group, whether or not they
are allocated to a parcel.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from typing import Literal

from orderwright.application.back_office.payments.payment_link import payment_link
from orderwright.domain.bundles import rest_of_bundles
from orderwright.domain.carrier_names import common_carrier_name
from orderwright.domain.fulfillment import Fulfillment
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order.prices import Totals, kept_units, priced_items, totals
from orderwright.domain.process import OrderView
from orderwright.domain.process.accounts import payer
from orderwright.domain.process.accounts.balance import balance, outside_account
from orderwright.domain.process.core.manual_responses import MANUAL
from orderwright.domain.process.payments.amount_due import (
    due_from_customer,
    due_on_delivery,
    is_held_for_transfer,
    still_to_pay,
)
from orderwright.domain.process.payments.refunds import amount_awaiting_decision
from orderwright.domain.process.returns.eligibility import units_of
from orderwright.domain.redaction import redact_repr
from orderwright.domain.returns import ReturnStatus
from orderwright.domain.values import Money, Units, by_line, subtract_units


@dataclass(frozen=True, slots=True, kw_only=True)
class Item:
    """Units of one line. A complete bundle is one item. `expected_on` is when backordered units will be in stock.

    `price` is that of all the units, in minor units.
    """

    line: int
    name: str
    quantity: int
    expected_on: date | None = None
    price: int = 0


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
    fee: int = 0
    warehouse: str = ""


@redact_repr("url")
@dataclass(frozen=True, slots=True, kw_only=True)
class AwaitedPayment:
    """The payment that a held order waits for. A gift has no `amount`, and no `url`, which would reveal it."""

    cause: Literal["declined", "expired", "requested"]
    amount: Money | None
    deadline: datetime | None
    url: str


@dataclass(frozen=True, slots=True, kw_only=True)
class OrderContent:
    """An order without personal data.

    `id` and `replacements` are the shop's order IDs. `not_before` is the release date of a preorder that waits for it.
    Without `totals`, the page shows no prices. `return_days` is 0 if the order has no goods that could be returned.
    `still_to_pay` is an open invoice, transfer or cash on delivery, in minor units. It is 0 for a gift.
    `pay_on_delivery` is the part of it that the customer pays on receiving the goods.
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
    totals: Totals | None = None
    return_days: int = 0
    payment: AwaitedPayment | None = None
    still_to_pay: int = 0
    pay_on_delivery: int = 0

    def money(self, amount: int) -> Money:
        return Money(amount=amount, currency=self.refunded.currency)


def order_content(  # noqa: PLR0913 - the facts that the events lack
    view: OrderView,
    *,
    now: datetime,
    expected_on: Mapping[int, date],
    tracking_url: Callable[[str, str, str], str],
    is_gift: bool,
    return_days: int,
    payment_url: str,
) -> OrderContent:
    """Describe an order. `expected_on` has dates by line number.

    A gift has no prices, because its recipient may get the link. A free replacement and a cancelled order have none.
    """
    order = view.order
    placed = view.placed
    listed: list[Units] = []  # each group is priced after the earlier ones, so that the prices add up to the total
    visible = [p for p in view.parcels_by_departure().values() if p.units and _is_visible(p)]
    parcels = []
    for parcel in visible:
        parcels.append(_parcel(parcel, items(view, by_line(parcel.units), listed), tracking_url))
        listed += parcel.units
    backordered = by_line(backorder.units for backorder in order.backorders)
    unshipped = Counter({line.number: line.quantity for line in placed.lines}) - by_line(order.cancelled)
    unshipped -= by_line(units for parcel in visible for units in parcel.units)
    backordered = (backordered + by_line(rest_of_bundles(placed.bundles, units_of(view, +backordered)))) & unshipped
    refunded, refund_pending = _refunds(view)
    kept = kept_units(placed, order.cancelled)
    lines = placed.lines_by_number()
    has_goods = any(not lines[units.line].digital for units in kept)
    shows_prices = kept and not is_gift and not view.is_free_replacement()
    return OrderContent(
        id=view.shop_number() or decode_id(view.order_id),
        ordered_at=placed.ordered_at or placed.placed_at,
        status=_status(view, {parcel.status for parcel in parcels}, is_complete=not unshipped),
        parcels=parcels,
        unshipped=items(view, unshipped - backordered, listed),
        not_before=placed.not_before if placed.not_before and placed.not_before > now else None,
        backordered=items(view, backordered, subtract_units(kept, units_of(view, backordered)), expected_on),
        cancelled=items(view, by_line(order.cancelled) - by_line(order.edited_out), kept),
        returns=[
            CustomerReturn(
                number=number,
                status=str(item.status),
                items=items(view, by_line(item.opened.units)),
                has_label=item.is_open() and item.label.purchased is not None,
                awaits_label=item.status is ReturnStatus.APPROVED and bool(item.label_call()),
                fee=item.settlement.fee if item.settlement else 0,
                warehouse=item.opened.warehouse,
            )
            for number, item in view.returns.by_number.items()
            if not item.claim
        ],
        replacements=[decode_id(order_id) for order_id in view.returns.replacement_ids()],
        refunded=refunded,
        refund_pending=refund_pending,
        totals=totals(placed, order.cancelled) if shows_prices else None,
        return_days=return_days if has_goods else 0,
        payment=_awaited_payment(view, payment_url, is_gift=is_gift),
        still_to_pay=0 if is_gift else still_to_pay(view),
        pay_on_delivery=0 if is_gift else due_on_delivery(view),
    )


def items(
    view: OrderView,
    quantities: Counter[int],
    after: Sequence[Units] = (),
    expected_on: Mapping[int, date] | None = None,
) -> list[Item]:
    """Return the units with bundles instead of their components. For `after`, see `priced_items`."""
    return [
        Item(
            line=item.line,
            name=item.name or item.sku,
            quantity=item.quantity,
            expected_on=(expected_on or {}).get(item.line),
            price=item.price,
        )
        for item in priced_items(view.placed, units_of(view, +quantities), after)
    ]


def _awaited_payment(view: OrderView, payment_url: str, *, is_gift: bool) -> AwaitedPayment | None:
    due = due_from_customer(view)
    if due is None:
        return None
    failure: Literal["declined", "expired"] = "expired" if due.has_expired else "declined"
    return AwaitedPayment(
        cause="requested" if is_held_for_transfer(view) else failure,
        amount=None if is_gift else due.amount,
        deadline=due.deadline,
        url="" if is_gift else payment_link(payment_url, view.order_id, due.amount),
    )


def _is_visible(parcel: Fulfillment) -> bool:
    return parcel.handed_over or (parcel.ready_for_pickup and not parcel.stood_down)


def _parcel(parcel: Fulfillment, contents: list[Item], tracking_url: Callable[[str, str, str], str]) -> Parcel:
    warehouse = parcel.created.warehouse if parcel.created else ""
    if not warehouse:
        return Parcel(status="digital", items=contents)
    if parcel.is_pickup():
        status = "collected" if parcel.handed_over else "ready"
        return Parcel(status=status, items=contents, at=parcel.left_at, store=warehouse)
    is_delivered = parcel.delivered and parcel.followed  # the delivery of an untracked parcel is only assumed
    tracking = (parcel.tracking or "") if parcel.is_numbered else ""
    url = tracking_url(parcel.carrier, tracking, parcel.tracking_url)
    return Parcel(
        status=parcel.undelivered or ("delivered" if is_delivered else "shipped"),
        items=contents,
        at=None if parcel.undelivered else parcel.delivered_at if is_delivered else parcel.left_at,
        carrier="" if parcel.carrier == MANUAL else common_carrier_name(parcel.carrier),
        tracking=tracking,
        tracking_url=url if url.startswith(("https://", "http://")) else "",
    )


def _refunds(view: OrderView) -> tuple[Money, Money]:
    """Return what the customer has got back, and what is certain to follow."""
    money = balance(view)
    repayments = payer.repayments(view)
    refunds = [refund for refund in view.payment.refunds.values() if refund.currency() == view.placed.total.currency]
    at_provider = sum(refund.amount_in("pending") for refund in refunds)
    # Staff also settle a shop's debt without paying, for example if the customer got the goods from the shop.
    repaid = repayments.refunded if repayments.is_reported else money.repaid
    owed_outside = money.owed_outside
    if not repayments.is_by_staff:
        owed_outside = min(owed_outside, max(0, outside_account(view).reductions - repaid))
    payable = money.gateway_refunds_payable - amount_awaiting_decision(view)
    return view.money(money.refunded - at_provider + repaid), view.money(at_provider + payable + owed_outside)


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
