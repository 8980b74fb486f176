"""Compute an imported order's tax, discount and shipping amounts so that they are consistent with the order total.

Export files rarely say whether prices include tax, or whether the order-level discount already includes the discounts
on individual order lines. This module tries each interpretation and uses the one that produces the order's total. If no
interpretation produces that total, the module rejects the order.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from decimal import Decimal, localcontext
from typing import Any

from orderwright.domain.currencies import DECIMAL_CONTEXT
from orderwright.domain.errors import CommandRefused
from orderwright.domain.redaction import redact_repr
from orderwright.domain.values import Money, format_money, spread

_NEGLIGIBLE_BALANCE = 5  # minor units
_TIP_NAMES = frozenset({"tip", "trinkgeld", "pourboire", "propina", "mancia", "fooi", "gorjeta"})


class TotalMismatch(CommandRefused):
    """The amounts of an order do not add up, or something else shows that its lines may be out of date."""


@redact_repr("text", "text_with_variant")
@dataclass(slots=True, kw_only=True)
class ExportedLine:
    """An order line. `amount` is the price of all units after `discount`.

    `text` is the personalization. `text_with_variant` also has the variant's options, as earlier releases stored it.
    """

    sku: str
    name: str
    quantity: int
    amount: int
    discount: int = 0
    tax: int = 0
    digital: bool = False
    line_id: str = ""
    text: str = ""
    text_with_variant: str = ""
    weight_g: int = 0

    def is_tip(self) -> bool:
        """Return whether the line is a tip, which Shopify lists among the products."""
        return self.digital and not self.sku and self.name.lower() in _TIP_NAMES


@dataclass(slots=True, kw_only=True)
class ExportedAmounts:
    """An order's amounts in minor units. None means that the export does not say.

    `tax` covers the lines, shipping and fees. `subtotal` is the price of the lines after all discounts.
    `rounding_step` is the number of minor units to which the shop rounds. `tax_percent` is the sum of the tax rates.
    `stated_tax` is the shop's own figure for all tax. It is less than `tax` if a negative fee has tax.
    `balance` is what the customer still owes, and `balance_field` is its name in the export.
    `payment_methods` names the customer's means of payment. `gift_cards` is the part of `total` that they do not cover.
    `duties_included` means that the prices cover the import duties.
    """

    currency: str
    lines: list[ExportedLine] = field(default_factory=list)
    fees: list[tuple[str, int]] = field(default_factory=list)
    shipping: int = 0
    shipping_tax: int = 0
    tax: int = 0
    stated_tax: int | None = None
    tax_included: bool | None = None
    discount: int = 0
    subtotal: int | None = None
    total: int | None = None
    rounding_step: int = 1
    tax_percent: Decimal = Decimal(0)
    balance: int = 0
    balance_field: str = ""
    payment_methods: Sequence[str] = ()
    gift_cards: int = 0
    duties_included: bool = False


def submission_amounts(amounts: ExportedAmounts) -> dict[str, Any]:
    """Return the order-level amounts of the submission, and move tax into the lines. Raises `CommandRefused`."""
    lines = amounts.lines
    goods, line_tax = sum([line.amount for line in lines]), sum([line.tax for line in lines])
    tax, base = max(amounts.tax, line_tax), goods + sum([amount for _, amount in amounts.fees])
    candidates = [
        (base + shipping - discount + added, discount, shipping, added)
        for discount, shipping in _discount_and_shipping(amounts, goods)
        for added in _added_tax(amounts, tax)
    ]
    total = candidates[0][0] if amounts.total is None else amounts.total
    expected, discount, shipping, added = min(candidates, key=lambda candidate: abs(candidate[0] - total))
    if abs(total - expected) > (len(lines) + bool(shipping)) * amounts.rounding_step:
        raise _mismatch("total", total, expected, amounts.currency)
    if added:
        for line in lines:
            line.amount += line.tax
    elif tax and not line_tax and goods > discount:
        on_goods = _included_tax_on_goods(amounts, tax, goods - discount, max(shipping, 0))
        for line, share in zip(lines, spread(on_goods, [line.amount for line in lines]), strict=True):
            line.tax = share
    fees, order_tax = [*amounts.fees, ("Rounding", total - expected)], added and added - line_tax
    shipping_tax = min(amounts.shipping_tax, order_tax) if added else _included_shipping_tax(amounts, tax, shipping)
    order = {
        "shipping": shipping,
        "total": total,
        "tax": order_tax,
        "shipping_tax": shipping_tax,
        "discount": discount - sum([amount for _, amount in fees if amount < 0]),
        "fees": [{"name": name, "amount": amount} for name, amount in fees if amount > 0],
    }
    if amounts.stated_tax is not None and 0 <= amounts.stated_tax <= total:
        order["tax_in_total"] = amounts.stated_tax
    return order


def check_balance(amounts: ExportedAmounts, total: int, warnings: list[str], *, is_unpaid: bool) -> None:
    """Raise `TotalMismatch` if the balance shows an edit. An export may still list and count the removed items."""
    balance, tolerance = amounts.balance, max(len(amounts.lines) + bool(amounts.shipping), _NEGLIGIBLE_BALANCE)
    is_whole_total = abs(balance - total) <= tolerance
    if abs(balance) <= tolerance or (is_unpaid and is_whole_total):
        return
    if is_whole_total:  # the payment is only authorized, or an app created the order as paid
        warnings.append("the shop shows the whole total as outstanding; check that you receive the payment")
        return
    if is_unpaid and 0 < balance < total:
        warnings.append("the balance is less than the total; unless the order is partly paid, check for removed items")
        return
    shown = format_money(Money(amount=abs(balance), currency=amounts.currency))
    cause = f"is negative ({shown} overpaid)" if balance < 0 else f"is {shown}, which does not fit the payment status"
    raise TotalMismatch(
        f"{cause}, so items may have been removed in the shop; check for removed items, correct the order's lines "
        "and amounts, and set the balance to 0",
        field=amounts.balance_field,
    )


def _included_tax_on_goods(amounts: ExportedAmounts, tax: int, goods: int, shipping: int) -> int:
    """Return the goods' part of the included tax. Unless the export shows otherwise, shipping has the same rate."""
    if amounts.shipping_tax > 0:
        return max(tax - amounts.shipping_tax, 0)
    with localcontext(DECIMAL_CONTEXT):
        if abs(goods * amounts.tax_percent / (100 + amounts.tax_percent) - tax) <= len(amounts.lines):
            return tax
    return tax * goods // (goods + shipping)


def _included_shipping_tax(amounts: ExportedAmounts, tax: int, shipping: int) -> int:
    """Return the tax that shipping includes. If the export does not state it, it is the tax that the lines leave."""
    rest = tax - sum([line.tax for line in amounts.lines])
    has_fees = any(amount for _, amount in amounts.fees)
    if amounts.shipping_tax or has_fees:
        rest = min(rest, amounts.shipping_tax)
    return max(0, min(rest, shipping))


def _added_tax(amounts: ExportedAmounts, tax: int) -> tuple[int, ...]:
    if amounts.tax_included is None:
        return tax, 0
    return (0,) if amounts.tax_included else (tax,)


def _discount_and_shipping(amounts: ExportedAmounts, goods: int) -> Iterator[tuple[int, int]]:
    """Yield the possible pairs of the order-level discount on goods and the shipping fee after its discount."""
    on_lines = sum([line.discount for line in amounts.lines])
    discounts = [amounts.discount]
    if 0 < on_lines <= amounts.discount:
        discounts.append(amounts.discount - on_lines)
    if amounts.subtotal is None:
        yield from ((discount, amounts.shipping) for discount in discounts)
        return
    on_goods, tolerance = goods - amounts.subtotal, len(amounts.lines)
    on_shipping = [
        rest for discount in discounts if -tolerance <= (rest := discount - on_goods) <= amounts.shipping + tolerance
    ]
    if on_goods < -tolerance or not on_shipping:
        raise _mismatch("subtotal", amounts.subtotal, goods - discounts[-1], amounts.currency)
    for rest in on_shipping:
        yield max(on_goods, 0), max(amounts.shipping - rest, 0) if rest > tolerance else amounts.shipping


def _mismatch(name: str, stated: int, computed: int, currency: str) -> TotalMismatch:
    shown = [format_money(Money(amount=n, currency=currency)) for n in (stated, computed, abs(stated - computed))]
    return TotalMismatch(
        f"is {shown[0]}, but the amounts add up to {shown[1]}, a difference of {shown[2]}; "
        "check for missing or repeated lines, or for an edit in the shop",
        field=name,
    )
