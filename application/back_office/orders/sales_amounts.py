"""Split an order's prices into goods, shipping, fees, discount and the tax that the shop stated.

No tax is calculated from a rate. The order's own tax and discount are only divided among its units, so that the parts
of all units add up to the order's figures exactly. Amounts are in minor units.
"""

from collections import Counter
from collections.abc import Sequence

from msgspec import Struct
from msgspec.structs import astuple, replace

from orderwright.domain.order import OrderPlaced
from orderwright.domain.process import OrderView
from orderwright.domain.values import OrderLine, spread


class Amounts(Struct, frozen=True, gc=False):
    """The parts of `total`. `other` belongs to no goods, and `tax_unknown` is the part for which no tax is stated."""

    total: int = 0
    shipping: int = 0
    fees: int = 0
    discount: int = 0
    tax: int = 0
    other: int = 0
    tax_unknown: int = 0

    @classmethod
    def unitemized(cls, amount: int) -> "Amounts":
        return cls(total=amount, other=amount, tax_unknown=amount)

    @property
    def goods(self) -> int:
        return self.total - self.shipping - self.fees + self.discount - self.tax - self.other

    def __add__(self, other: "Amounts") -> "Amounts":
        return Amounts(*[a + b for a, b in zip(astuple(self), astuple(other), strict=True)])

    def __sub__(self, other: "Amounts") -> "Amounts":
        return Amounts(*[a - b for a, b in zip(astuple(self), astuple(other), strict=True)])

    def fraction(self, part: int, whole: int) -> "Amounts":
        """Return `part / whole` of each amount, rounded down like the price of a line's first units."""
        return self if part == whole else Amounts(*[amount * part // whole for amount in astuple(self)])


class Prices:
    """The `Amounts` of an order's lines, including those that edits appended, and of its shipping and fees."""

    def __init__(self, view: OrderView) -> None:
        self._placed = placed = view.placed
        submitted = view.order.original or placed
        *lines, self.shipping, self.fees = _submitted_amounts(submitted)
        self._lines = {line.number: amounts for line, amounts in zip(submitted.ordered_lines(), lines, strict=True)}
        if view.returns.link:  # the discount of a free replacement only records its customs value
            self._lines = dict.fromkeys(self._lines, Amounts())
        for line in placed.ordered_lines():
            if line.number not in self._lines:
                self._lines[line.number] = self._appended(line)
        by_number = placed.lines_by_number()
        for bundle in placed.bundles:
            components = [by_number[number] for number in bundle.numbers()]
            self._lines |= _component_amounts(self._lines[bundle.line.number], components)

    def of_units(self, units: Counter[int]) -> Amounts:
        """Return the amounts of these quantities by line number, without shipping and fees."""
        lines = [line for line in self._placed.lines if units[line.number]]
        return sum([self._lines[line.number].fraction(units[line.number], line.quantity) for line in lines], Amounts())

    def _appended(self, line: OrderLine) -> Amounts:
        """Return the amounts of an edit's line. A swap at the same price keeps those of the units that it replaces."""
        old = self._placed.lines_by_number().get(line.replaces)
        if old and _has_same_price(line, old):
            whole = self._lines[old.number]
            moved = whole - whole.fraction(old.quantity - line.quantity, old.quantity)
            return replace(moved, total=line.amount, tax_unknown=line.amount if whole.tax_unknown else 0)
        order_tax = self._placed.tax_in_total
        is_from_shop = order_tax is not None and line.line_id and not line.replaces
        is_stated = line.tax or order_tax == 0 or is_from_shop
        return Amounts(total=line.amount, tax=line.tax, tax_unknown=0 if is_stated else line.amount)


def _submitted_amounts(placed: OrderPlaced) -> list[Amounts]:
    """Return the amounts of each ordered line, then those of shipping, and last those of the fees."""
    lines = placed.ordered_lines()
    totals = [*[line.amount for line in lines], placed.shipping.amount, sum([fee.amount for fee in placed.fees])]

    # A line stores only `share`: its part of the order's tax less its part of the order's discount.
    own_prices = [line.amount - line.share for line in lines]
    order_discounts = spread(min(placed.discount - placed.shipping_discount, sum(own_prices)), own_prices)
    order_taxes = [line.share + discount for line, discount in zip(lines, order_discounts, strict=True)]
    discounts = [line.discount + discount for line, discount in zip(lines, order_discounts, strict=True)]
    discounts += [placed.discount - sum(order_discounts), 0]
    taxes = [line.tax + tax for line, tax in zip(lines, order_taxes, strict=True)]
    taxes += [placed.tax - sum(order_taxes) + placed.included_shipping_tax, 0]

    if placed.tax_in_total is not None:
        taxes = _adjusted_to(placed.tax_in_total, taxes, totals)
    is_complete = placed.tax_in_total is not None or placed.tax > 0
    is_stated = [any(taxes[:-2])] * len(lines) + [taxes[-2] > 0, False]
    *amounts, shipping, fees = [
        Amounts(total=total, discount=discount, tax=tax, tax_unknown=0 if is_complete or stated else total)
        for total, discount, tax, stated in zip(totals, discounts, taxes, is_stated, strict=True)
    ]
    return [*amounts, replace(shipping, shipping=shipping.goods), replace(fees, fees=fees.goods)]


def _adjusted_to(stated: int, taxes: Sequence[int], totals: Sequence[int]) -> list[int]:
    """Make the taxes add up to `stated`. More tax goes to the prices without any, if they can contain it."""
    difference = stated - sum(taxes)
    untaxed = [0 if tax else total for tax, total in zip(taxes, totals, strict=True)]
    if difference < 0:
        weights: Sequence[int] = [max(0, tax) for tax in taxes]
    else:
        weights = untaxed if sum(untaxed) >= difference else totals
    return [tax + part for tax, part in zip(taxes, spread(difference, weights), strict=True)]


def _has_same_price(line: OrderLine, old: OrderLine) -> bool:
    """Return whether a unit of both lines has the same price and tax, apart from rounding."""
    pairs = ((line.amount, old.amount), (line.tax, old.tax), (line.share, old.share))
    return all(abs(new * old.quantity - before * line.quantity) < 2 * old.quantity for new, before in pairs)


def _component_amounts(bundle: Amounts, components: Sequence[OrderLine]) -> dict[int, Amounts]:
    weights = [line.amount if bundle.total else 1 for line in components]
    parts = zip(components, spread(bundle.discount, weights), spread(bundle.tax, weights), strict=True)
    return {
        line.number: Amounts(
            total=line.amount, discount=discount, tax=tax, tax_unknown=line.amount if bundle.tax_unknown else 0
        )
        for line, discount, tax in parts
    }
