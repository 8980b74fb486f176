"""The items and prices that a customer sees in emails and on the order's page.

A price includes the line's tax and discount and its share of the order's, so it is the amount that a capture charges.
"""

from collections.abc import Sequence
from datetime import datetime
from typing import Literal

from msgspec import Struct

from orderwright.domain.bundles import as_ordered
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order.events import Fee, OrderPlaced
from orderwright.domain.personal import Sealed
from orderwright.domain.text import Part
from orderwright.domain.values import Address, Money, Units, by_line, subtract_units


class PricedItem(Struct, frozen=True, kw_only=True):
    """Units of one line, and the price of all of them in minor units. `sku` is decoded, and `name` may be empty."""

    line: int
    sku: str
    name: str
    quantity: int
    price: int
    includes_tax: bool = False  # the order has tax on its goods, although this line may be exempt


class Totals(Struct, frozen=True, kw_only=True):
    """The amounts of an order in minor units: `goods - cancelled + shipping + fees = total`."""

    goods: int
    cancelled: int
    shipping: int
    fees: tuple[Fee, ...]
    total: int
    has_tax_or_discount: bool


class AmountDue(Struct, frozen=True, kw_only=True):
    """What a customer must pay to end a payment hold. The unshipped goods are cancelled at the `deadline`, if any."""

    amount: Money
    deadline: datetime | None
    has_expired: bool  # the cause is an expired authorization


class EmailDetails(Struct, frozen=True, kw_only=True):
    """The items of an email, and those that an edit `removed`. Without `currency`, the email shows no prices.

    The built-in emails need these values besides the template variables in `NotifyCustomer.facts`. `facts` is a message
    format, and a service may reject a retry whose `facts` differ. These values never reach an HTTP service, so they may
    describe the order as it is at each attempt.

    `approval` lets a notifier send a return's approval and its label as one email:

    - `may_wait`: this is the approval, and the label's email is expected soon. The notifier may respond with `Pending`.
    - `is_unsent`: this is the label, and the approval is not sent yet. The notifier may respond with `ApprovalIncluded`.
    """

    items: tuple[PricedItem, ...] = ()
    removed: tuple[PricedItem, ...] = ()
    to_follow: tuple[PricedItem, ...] = ()  # the goods still to come, if the email is about a part of the order
    totals: Totals | None = None
    due: AmountDue | None = None
    still_to_pay: Money | None = None  # the order's open invoice, transfer or cash on delivery
    pay_on_delivery: Money | None = None  # what the customer pays on receiving the goods that the email announces
    received: Money | None = None  # the sum of the payments that staff have recorded
    owed: Money | None = None  # what staff have yet to repay outside the gateway
    currency: str = ""
    return_fee: Money | None = None
    outside_refund: Money | None = None  # the part of a refund that the shop pays outside the gateway
    repaid_by_choice: bool = False  # staff chose how to repay, as with store credit; shops' templates may read it
    is_repayment: bool = False  # staff repaid outside the gateway, so no bank may be involved
    has_cash_on_delivery: bool = False
    refunds_difference: bool = False  # the customer has paid more than the total after a cancellation or an edit
    is_label_coming: bool = False  # the customer gets a prepaid label for the return
    approval: Literal["", "may_wait", "is_unsent"] = ""
    latest_person: Sealed | None = None  # the worker takes the current email address, phone and `ship_to` from it
    link_holder: str = ""  # see `OrderView.link_holder`
    may_be_resubmitted: bool = False  # a database restore may have lost an earlier submission of the order
    shows_address: bool = False
    ship_to: Address | None = None  # set by the worker if `shows_address` is true
    fact_parts: tuple[tuple[str, tuple[Part, ...]], ...] = ()  # the `Text.parts` of the facts that list lines


def priced_items(placed: OrderPlaced, units: Sequence[Units], after: Sequence[Units] = ()) -> tuple[PricedItem, ...]:
    """Price the units, with complete bundles instead of their components.

    Three units for 10.00 cost 3.33, 3.33 and 3.34, so a price depends on the position: `units` follow those in `after`.
    """
    lines = placed.lines_by_number()
    earlier = by_line(as_ordered(placed.bundles, after))
    includes_tax = _has_tax_on_goods(placed)
    items = []
    for item in as_ordered(placed.bundles, units):
        line = lines[item.line]
        start = line.amount * earlier[item.line] // line.quantity
        end = line.amount * (earlier[item.line] + item.quantity) // line.quantity
        sku = decode_id(line.variation or item.sku)
        price = end - start
        items.append(
            PricedItem(
                line=item.line, sku=sku, name=line.name, quantity=item.quantity, price=price, includes_tax=includes_tax
            )
        )
    return tuple(items)


def kept_units(placed: OrderPlaced, cancelled: Sequence[Units] = ()) -> tuple[Units, ...]:
    ordered = [Units(line=line.number, sku=line.sku, quantity=line.quantity) for line in placed.lines]
    return subtract_units(ordered, cancelled)


def totals(placed: OrderPlaced, cancelled: Sequence[Units] = ()) -> Totals:
    """Return what the order costs. `placed.total` excludes the units that edits removed, but not other cancelled ones."""
    charges = placed.shipping.amount + sum(fee.amount for fee in placed.fees)
    goods = placed.total.amount - charges
    kept = sum(item.price for item in priced_items(placed, kept_units(placed, cancelled)))
    return Totals(
        goods=goods,
        cancelled=goods - kept,
        shipping=placed.shipping.amount,
        fees=placed.fees,
        total=kept + charges,
        has_tax_or_discount=any(line.tax or line.discount or line.share for line in placed.lines),
    )


def _has_tax_on_goods(placed: OrderPlaced) -> bool:
    """Return whether the goods have tax of their own, a share of the order's, or tax that only the total states."""
    shares = sum(line.share for line in placed.lines if not line.edit)  # the order's tax less its discount
    has_share_of_tax = placed.tax > 0 and shares + placed.discount - placed.shipping_discount > 0
    has_unitemized_tax = (placed.tax_in_total or 0) > placed.tax + placed.included_shipping_tax
    return has_share_of_tax or has_unitemized_tax or any(line.tax for line in placed.lines)
